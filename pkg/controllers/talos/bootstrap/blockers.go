package bootstrap

import (
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// firstBlocker returns the decision to wait if any machine might have an etcd that it has not reported. A bootstrap would then risk a
// second etcd cluster. firstBlocker returns false if there is no such machine.
//
// The required machines are the approved control planes that may have got a configuration. Each of them must confirm that it has no etcd.
// All checks lead to waiting, so their order only selects the message: problems that a user must solve come first.
func firstBlocker(reports []etcdReport, bundleHash string, now time.Time) (decision, bool) {
	required := xslices.Filter(reports, func(report etcdReport) bool { return report.policy == responseRequired })
	requiredIn := func(state etcdState) []etcdReport {
		return xslices.Filter(required, func(report etcdReport) bool { return report.state == state })
	}
	shouldRun := func(report etcdReport) bool { return report.shouldRun(now) }
	hasOtherBundle := func(report etcdReport) bool { return report.hasOtherBundle(bundleHash) }

	if found := xslices.Filter(requiredIn(untrusted), hasOtherBundle); len(found) > 0 {
		return waitForOriginalBundle(found[0]), true
	}

	if found := requiredIn(otherMachine); len(found) > 0 {
		return wait(v1alpha1.ReasonIdentityMismatch,
			"another machine responds at %s instead of control plane %s: %s. The bootstrap waits for that control plane",
			found[0].address, found[0].title, found[0].detail), true
	}
	if found := requiredIn(untrusted); len(found) > 0 {
		return wait(v1alpha1.ReasonUntrusted,
			"the machine that responds for control plane %s at %s does not prove that it belongs to this cluster: %s",
			found[0].title, found[0].address, found[0].detail), true
	}

	if found := xslices.Filter(requiredIn(inMaintenance), shouldRun); len(found) > 0 {
		return wait(v1alpha1.ReasonBackInMaintenance,
			"control plane %s is in maintenance mode again at %s: it was wiped, or its installation failed. %s",
			found[0].title, found[0].address, v1alpha1.HowToRenew), true
	}
	if found := xslices.Filter(requiredIn(unresponsive), shouldRun); len(found) > 0 {
		return wait(v1alpha1.ReasonUnreachable,
			"control plane %s does not respond and may have an etcd. Repair it, or withdraw its approval if it is lost", names(found)), true
	}

	unknown := xslices.Filter(reports, func(report etcdReport) bool { return report.state == etcdUnknown })
	if found := xslices.Filter(unknown, func(report etcdReport) bool { return report.installing }); len(found) > 0 {
		return wait(v1alpha1.ReasonAwaitingControlPlane, "control plane %s installs Talos", names(found)), true
	}
	// Wait even if the machine is not approved: it has a certificate of the cluster, so it may have an etcd that does not run now.
	if len(unknown) > 0 {
		return wait(v1alpha1.ReasonEtcdUnknown, "control plane %s at %s does not report yet whether it has an etcd: %s",
			unknown[0].title, unknown[0].address, unknown[0].detail), true
	}
	if found := xslices.Filter(required, func(report etcdReport) bool { return !report.confirmsNoEtcd() }); len(found) > 0 {
		return wait(v1alpha1.ReasonAwaitingControlPlane, "control plane %s is being configured or installed", names(found)), true
	}
	return decision{}, false
}
