package bootstrap

import (
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// This file decides from the machines' etcd reports which control plane to bootstrap.
//
// The recorded machine is the one that status.bootstrap names.

// decision has either the machine to bootstrap now, or the progress to report instead.
type decision struct {
	target   *etcdReport
	progress progress
}

// progress has the reason and the message of the condition Bootstrapped.
type progress struct {
	reason  string
	message string
	// bootstrap replaces status.bootstrap, unless it is nil.
	bootstrap *v1alpha1.ClusterBootstrap
	// warning is the message of an additional Warning Event.
	warning string
}

// wait returns the decision to bootstrap no machine now, with the reason and the message for the status.
func wait(reason, format string, args ...any) decision {
	return decision{progress: progress{reason: reason, message: fmt.Sprintf(format, args...)}}
}

// decide selects the control plane to bootstrap. It has no side effects. intent is status.bootstrap, which names the machine of an earlier
// request.
// intentFailed is true if that request certainly had no effect.
//
// The order of the checks matters. If any machine has an etcd, no bootstrap is needed. Wait until each machine that may have an etcd has
// reported that it has none. Never bootstrap a cluster with an adopted control plane. Then prefer the recorded machine, as long as it is
// approved, and otherwise take the first eligible one.
func decide(intent *v1alpha1.ClusterBootstrap, reports []etcdReport, bundleHash string, now time.Time, intentFailed bool) decision {
	if withEtcd := xslices.Filter(reports, func(report etcdReport) bool { return report.state == etcdMember }); len(withEtcd) > 0 {
		return decision{progress: progressWithEtcd(intent, subjectsOf(reports), withEtcd, now)}
	}
	if blocked, ok := firstBlocker(reports, bundleHash, now); ok {
		return blocked
	}
	if adopted := xslices.Filter(reports, func(report etcdReport) bool { return report.adopted }); len(adopted) > 0 {
		return wait(v1alpha1.ReasonEtcdUnknown,
			"control plane %s was adopted from a running cluster, so the server does not bootstrap. No machine reports its etcd yet",
			names(adopted))
	}
	if intended(intent) {
		if decided, ok := followIntent(intent, reports, bundleHash, now, intentFailed); ok {
			return decided
		}
	}

	eligible := xslices.Filter(reports, etcdReport.canBootstrap)
	if len(eligible) == 0 {
		if waiting := xslices.Filter(reports, func(report etcdReport) bool { return report.approved }); len(waiting) > 0 {
			return wait(v1alpha1.ReasonAwaitingControlPlane, "no control plane has its configuration yet: %s", names(waiting))
		}
		return wait(v1alpha1.ReasonNoControlPlane, "no control plane of this cluster is approved")
	}
	return chooseTarget(eligible[0], bundleHash)
}

// followIntent decides for a cluster in which an earlier request may have been sent, but no etcd has appeared. That request gets
// settleTime to take effect, and is then repeated on the same machine. followIntent returns false if another machine may be chosen.
func followIntent(
	intent *v1alpha1.ClusterBootstrap, reports []etcdReport, bundleHash string, now time.Time, intentFailed bool,
) (decision, bool) {
	mayStillTakeEffect := now.Sub(intent.IntendedAt.Time) < settleTime
	if report, found := reportOfRecorded(reports); found && report.approved {
		switch {
		case !report.canBootstrap():
			return wait(v1alpha1.ReasonAwaitingControlPlane,
				"control plane %s will be bootstrapped when it has its configuration", report.title), true
		case mayStillTakeEffect && !intentFailed:
			return wait(v1alpha1.ReasonBootstrapping, "waiting for etcd to start on control plane %s at %s",
				report.title, intent.Endpoint), true
		default:
			return chooseTarget(report, bundleHash), true
		}
	}
	// The recorded machine is gone or has lost its approval. Select another one only when the request can no longer have an effect.
	if mayStillTakeEffect {
		return wait(v1alpha1.ReasonBootstrapping,
			"control plane %s no longer belongs to the cluster, but may have been bootstrapped. Waiting for its etcd",
			recordedTitle(intent, subjectsOf(reports))), true
	}
	return decision{}, false
}

// reportOfRecorded returns the report of the machine that status.bootstrap names.
func reportOfRecorded(reports []etcdReport) (etcdReport, bool) {
	for _, report := range reports {
		if report.recorded {
			return report, true
		}
	}
	return etcdReport{}, false
}

func subjectsOf(reports []etcdReport) []subject {
	return xslices.Map(reports, func(report etcdReport) subject { return report.subject })
}

func (r etcdReport) canBootstrap() bool { return r.eligible() && r.state == noEtcd }

func (r etcdReport) confirmsNoEtcd() bool { return r.state == noEtcd || r.state == notControlPlane }

func (r etcdReport) hasOtherBundle(bundleHash string) bool {
	return r.bundleHash != "" && r.bundleHash != bundleHash
}

// shouldRun reports whether a machine has had enough time to start with its configuration.
func (r etcdReport) shouldRun(now time.Time) bool {
	justConfigured := r.installing || now.Sub(r.appliedAt) < maintenanceGrace
	return r.configured && !justConfigured
}

// chooseTarget returns a machine as the target, unless it was configured with another bundle.
func chooseTarget(report etcdReport, bundleHash string) decision {
	if report.hasOtherBundle(bundleHash) {
		return waitForOriginalBundle(report)
	}
	return decision{target: &report}
}

func waitForOriginalBundle(report etcdReport) decision {
	return wait(v1alpha1.ReasonBundleRotated,
		"control plane %s was configured with another bundle. Restore that bundle, or configure the machine again", report.title)
}

// intended reports whether the server has recorded that it bootstraps a machine.
func intended(intent *v1alpha1.ClusterBootstrap) bool {
	if intent == nil {
		return false
	}
	return intent.IntendedAt != nil && intent.MachineName != ""
}

// progressWithEtcd returns the progress of a cluster that has an etcd. withEtcd has the machines that report one.
// The etcd counts as bootstrapped by the server if it runs on the recorded machine, and otherwise as adopted. The progress has a warning if
// the machines are in separate etcd clusters.
func progressWithEtcd(intent *v1alpha1.ClusterBootstrap, asked []subject, withEtcd []etcdReport, now time.Time) progress {
	at := metav1.NewTime(now)
	etcdHost := withEtcd[0]
	completed := &v1alpha1.ClusterBootstrap{CompletedAt: &at}
	result := progress{reason: v1alpha1.ReasonAdopted, bootstrap: completed}
	if report, ok := reportOfRecorded(withEtcd); ok && intended(intent) {
		etcdHost = report
		result.reason = v1alpha1.ReasonBootstrapped
		completed.IntendedAt = intent.IntendedAt
	}

	completed.MachineName = etcdHost.name
	completed.Endpoint = etcdHost.address.String()
	result.message = fmt.Sprintf("etcd runs on control plane %s at %s, with %s",
		etcdHost.title, etcdHost.address, prose.Count(len(etcdHost.members), "member"))
	switch {
	case result.reason == v1alpha1.ReasonBootstrapped:
		// The etcd is the expected one, so the message is complete.
	case intended(intent):
		result.message += fmt.Sprintf(". The result of the bootstrap of control plane %s is unknown", recordedTitle(intent, asked))
	default:
		result.message += ". The server did not bootstrap it"
	}

	for _, other := range withEtcd {
		if !haveCommonMember(etcdHost, other) {
			result.warning = fmt.Sprintf(
				"control planes %s and %s have separate etcd clusters. Keep one and reset the other",
				etcdHost.title, other.title)
			break
		}
	}
	return result
}

// haveCommonMember reports whether two machines list a common etcd member, which means that they are in the same etcd cluster.
func haveCommonMember(a, b etcdReport) bool {
	return slices.ContainsFunc(a.members, func(member machine.EtcdMember) bool {
		return slices.ContainsFunc(b.members, func(other machine.EtcdMember) bool { return other.ID == member.ID })
	})
}

func names(reports []etcdReport) string {
	const shown = 4
	return shortlist.Join(xslices.Map(reports, func(report etcdReport) string { return report.title }), shown)
}
