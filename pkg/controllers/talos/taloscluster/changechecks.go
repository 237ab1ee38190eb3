package taloscluster

import (
	"fmt"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
)

// These checks decide whether a running machine may get a changed configuration.

// changeCheck is a condition for sending a configuration. Each check function is named after the condition. It returns "" if the condition
// is met, and otherwise the message for users.
type changeCheck struct {
	reason    string
	needsUser bool
	check     func(*observedState, *member) string
}

// changeChecks returns the conditions in their order.
func changeChecks() []changeCheck {
	return []changeCheck{
		{reason: v1alpha1.ReasonRenderFailed, check: checkRendered, needsUser: true},
		{reason: v1alpha1.ReasonRolledBack, check: checkNoRollback, needsUser: true},
		{reason: v1alpha1.ReasonUpdating, check: checkNoTrial},
		{reason: v1alpha1.ReasonBundleRotated, check: checkCurrentBundle, needsUser: true},
		{reason: v1alpha1.ReasonUnreachable, check: checkResponds},
		{reason: v1alpha1.ReasonDriftNotAccepted, check: checkNoOpenDrift, needsUser: true},
		{reason: v1alpha1.ReasonEndpointInvalid, check: checkAtEndpoint, needsUser: true},
		{reason: v1alpha1.ReasonMachineBusy, check: checkConfigReadable},
		{reason: v1alpha1.ReasonNoControlPlane, check: checkOwnsKeys, needsUser: true},
		{reason: v1alpha1.ReasonRoleDiskNotFound, check: checkVolumesNameDisks, needsUser: true},
		{reason: v1alpha1.ReasonChangeRefused, check: checkSameNetworks, needsUser: true},
		{reason: v1alpha1.ReasonChangeRefused, check: checkServicesStayOpen, needsUser: true},
		{reason: v1alpha1.ReasonChangeRefused, check: checkKubePrismFindsServer, needsUser: true},
		{reason: v1alpha1.ReasonChangeRefused, check: checkStoredKeyStays, needsUser: true},
		{reason: v1alpha1.ReasonWaitingForUpgrade, check: checkVersionsAllowed, needsUser: true},
	}
}

func checkRendered(_ *observedState, m *member) string { return m.desired.problem }

func checkResponds(_ *observedState, m *member) string {
	return unless(m.responds(), "the change waits until the machine responds")
}

func checkNoOpenDrift(s *observedState, m *member) string {
	return unless(m.Status.Drift == "" || m.Status.Drift == m.Spec.AcceptedDrift,
		"the machine has drifted, so it gets nothing. %s", s.howToResolveDrift(m))
}

func checkAtEndpoint(_ *observedState, m *member) string {
	return unless(m.atEndpoint,
		"the change waits: spec.endpoint is %q, but the machine responds at %s. Set spec.endpoint (talosmachines/endpoint)",
		m.Spec.Endpoint, m.address)
}

func checkConfigReadable(_ *observedState, m *member) string {
	return unless(m.running.hash != "", "the change waits until the server can read the configuration (stage %s)", m.stage())
}

// checkOwnsKeys protects the keys in the configuration of a control plane: only a machine that already has these keys may get them. The
// check of the machine's identity is not enough, because a compromised worker also has a certificate of the cluster, and can report any
// UUID.
func checkOwnsKeys(_ *observedState, m *member) string {
	return unless(!m.controlPlane() || m.running.hasKeys,
		"the machine at %s has no control plane keys of this cluster, so it gets no configuration. "+
			"Another machine responds, or it was installed as a worker: reinstall it", m.address)
}

// volumeChange returns the change from a configuration of a machine to its desired one.
func (s *observedState) volumeChange(m *member, from []byte) volumeplan.Change {
	return volumeplan.Change{Input: render.Input{Cluster: s.cluster, Machine: m.TalosMachine}, Running: from, Wanted: m.desired.config}
}

func checkVolumesNameDisks(s *observedState, m *member) string {
	cause := s.volumeChange(m, m.running.config).Check(m.hardware)
	if cause == "" {
		return ""
	}
	return "the configuration is not sent: " + notice.Redacted(cause, s.bundle)
}

func checkSameNetworks(s *observedState, m *member) string {
	err := render.CheckNetwork(m.running.summary.Network, m.desired.summary.Network)
	return unless(err == nil || !s.bootstrapped(), "the configuration is not sent: %v. Set it in a patch", err)
}

func checkVersionsAllowed(s *observedState, m *member) string {
	cause := s.whyVersionChangeMustWait(m)
	return unless(cause == "", "the change of the Kubernetes version waits: %s", cause)
}

// unless returns a message if a condition is not met, and otherwise "".
func unless(met bool, format string, args ...any) string {
	if met {
		return ""
	}
	return fmt.Sprintf(format, args...)
}
