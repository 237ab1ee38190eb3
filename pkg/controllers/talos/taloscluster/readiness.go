package taloscluster

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// This file derives the phase and the condition Ready of a machine that has got its first configuration. Ready shows the present health,
// and the phase shows how the installation went:
//
//	Installing   the machine has not run yet, and still has time
//	Running      the machine has run. The phase stays even if the machine is switched off
//	Failed       the machine has not started in time, or is back in maintenance mode
//
// A machine returns to maintenance mode if it was wiped, or if its installation has failed. The stage is Talos's own report of its
// progress, such as installing, booting or running.

const (
	// firstStartTimeout is the time in which a machine must run for the first time.
	firstStartTimeout = 20 * time.Minute
	// maintenanceGrace is the time after its first configuration in which a machine may still be in maintenance mode.
	maintenanceGrace = time.Minute
)

// setReadiness sets the phase and the conditions Ready, Paused and BackInMaintenance.
func (d *decision) setReadiness(m *member) {
	status := &m.Status
	status.ObservedGeneration = m.Generation
	status.TalosVersion = m.version()
	if warning := render.NewerTalosWarning(m.version()); warning != "" {
		m.warn(v1alpha1.WarningNewerTalos, warning)
	}
	if d.cluster.Spec.Paused {
		// Remove Ready, so that clients do not wait for it: no controller acts on the machine during a pause.
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionReady)
		d.setCondition(m, v1alpha1.ConditionPaused, yes, v1alpha1.ReasonPaused,
			"spec.paused is true in TalosCluster "+d.cluster.Name+", so the server does not check the machine")
		return
	}
	meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionPaused)
	if m.responds() {
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionBackInMaintenance)
	}

	switch {
	case d.pausedBy != nil:
		d.setCondition(m, v1alpha1.ConditionReady, unknown, d.pausedBy.Reason, d.pausedBy.Message)
	case m.maintenanceMode:
		d.setInMaintenance(m)
	case !m.responds() || m.statusProblem != nil:
		d.setNotRunning(m, unknown, cmp.Or(m.contactProblem, m.statusProblem))
	default:
		d.setReported(m)
	}
}

// setReported sets the phase and Ready from the stage that the machine reports. The cases without a return show that the installed
// Talos has started, so they lead to the phase Running even if the machine is not ready.
func (d *decision) setReported(m *member) {
	const kind = v1alpha1.ConditionReady
	// Before the bootstrap, treat the stage booting of a control plane as running, because it cannot get further without etcd.
	lacksEtcd := m.controlPlane() && !d.bootstrapped()
	// From Talos 1.15 on, the boot does not wait for etcd. So the stage running no longer shows that a new control plane has joined it.
	runsWithoutEtcd := m.controlPlane() && m.reported.Stage == machine.StageRunning && len(m.etcdMembers) == 0 &&
		render.IsAtLeast(m.version(), "v1.15.0")
	awaitsEtcd := lacksEtcd && (m.reported.Stage == machine.StageBooting || runsWithoutEtcd)
	failsBeforeEtcd := awaitsEtcd && m.failures() != ""
	switch {
	case m.reportsReady():
		d.setCondition(m, kind, yes, v1alpha1.ReasonReady, "the machine is ready")
	case m.reported.WaitsForTime:
		d.setCondition(m, kind, no, v1alpha1.ReasonWaitingForTime,
			"no time server has responded, so etcd and the kubelet wait. "+
				"Check spec.network.timeServers, DNS, UDP port 123, and for NTS TCP port 4460")
	case runsWithoutEtcd && !lacksEtcd && !m.hasRun():
		d.setNotRunning(m, no, problem(v1alpha1.ReasonNotRunning, withDetail("the machine has not joined etcd", m.whyNotReady())))
		return
	case m.reported.Stage == machine.StageRunning && !awaitsEtcd || failsBeforeEtcd:
		d.setCondition(m, kind, no, v1alpha1.ReasonNotReady,
			"the machine runs, but is not ready: "+cmp.Or(m.whyNotReady(), "it does not report why"))
	case awaitsEtcd:
		d.setCondition(m, kind, no, v1alpha1.ReasonAwaitingBootstrap, "the machine waits for the bootstrap of etcd")
	case m.reported.Stage == machine.StageInstalling:
		d.setNotRunning(m, no, problem(v1alpha1.ReasonNotRunning, withDetail("the machine installs Talos", m.reported.InstallProblem)))
		return
	default:
		d.setNotRunning(m, no, problem(v1alpha1.ReasonNotRunning, withDetail("the machine's stage is "+m.stage(), m.whyNotReady())))
		return
	}
	m.Status.Phase = v1alpha1.MachineRunning
}

// setNotRunning sets the phase and Ready for a machine that is not seen to run. ready and cause are what the caller proposes for the
// condition. Two cases replace them with a more helpful explanation.
func (d *decision) setNotRunning(m *member, ready metav1.ConditionStatus, cause *v1alpha1.Blocker) {
	workerBeforeBootstrap := !m.controlPlane() && !d.bootstrapped()
	switch {
	case v1alpha1.IsWiped(m.TalosMachine):
		m.Status.Phase = v1alpha1.MachineFailed
	// The phase Running records that the installation has succeeded. So it stays, and only the condition Ready shows the problem.
	case m.hasRun():
		m.Status.Phase = v1alpha1.MachineRunning
	// A worker gets the certificate of its API from a control plane, so it cannot respond before one runs.
	case workerBeforeBootstrap && cause.Reason == v1alpha1.ReasonUnreachable:
		m.Status.Phase = v1alpha1.MachineInstalling
		ready = no
		cause = d.missingControlPlane()
	// Without a host name from its configuration or from DHCP, Talos closes its API until it has installed. Then it reboots.
	case d.mayStillInstall(m) && cause.Reason == v1alpha1.ReasonUnreachable:
		m.Status.Phase = v1alpha1.MachineInstalling
		cause = problem(v1alpha1.ReasonLeavingMaintenance, cause.Message+", which is normal while Talos installs and reboots. "+
			"If it lasts for more than 10 minutes, read the machine's console. "+d.usualInstallFailures())
	case d.mayStillInstall(m):
		m.Status.Phase = v1alpha1.MachineInstalling
	// The time is over, and another machine responds at the address. Keep that cause, because the installation itself may have worked.
	case cause.Reason == v1alpha1.ReasonIdentityMismatch:
		m.Status.Phase = v1alpha1.MachineFailed
	default:
		m.Status.Phase = v1alpha1.MachineFailed
		ready = no
		message := fmt.Sprintf("the machine did not start within %s after its configuration: %s", firstStartTimeout, cause.Message)
		if cause.Reason == v1alpha1.ReasonUnreachable {
			message += ". " + d.usualInstallFailures() + ". It may also lack a time server, or have a new address"
		}
		cause = problem(v1alpha1.ReasonInstallationFailed, message)
	}
	d.setCondition(m, v1alpha1.ConditionReady, ready, cause.Reason, cause.Message)
}

// usualInstallFailures names the usual causes of an installation that does not end.
func (d *decision) usualInstallFailures() string {
	image := strings.TrimSpace("installer image " + d.cluster.Spec.InstallImage)
	return "Often the machine cannot pull the " + image + " (name, registry, proxy, DNS) or write the install disk"
}

// mayStillInstall reports whether a machine has time left for its first start. A worker cannot start without a control plane, so its
// firstStartTimeout begins again when the bootstrap completes.
func (d *decision) mayStillInstall(m *member) bool {
	if d.sinceConfiguration(m) <= firstStartTimeout {
		return true
	}
	recentBootstrap := d.bootstrapped() && d.now.Sub(d.cluster.Status.Bootstrap.CompletedAt.Time) <= firstStartTimeout
	return !m.controlPlane() && recentBootstrap
}

// missingControlPlane returns what a worker waits for in a cluster that is not bootstrapped.
func (d *decision) missingControlPlane() *v1alpha1.Blocker {
	if d.hasControlPlane() {
		return problem(v1alpha1.ReasonAwaitingControlPlane, "the worker waits until a control plane of cluster "+d.cluster.Name+" runs")
	}
	return problem(v1alpha1.ReasonNoControlPlane,
		"the worker waits for a control plane, and cluster "+d.cluster.Name+" has none. Approve a machine with the role controlplane")
}

// setInMaintenance handles a response in maintenance mode at the machine's address. Such a response proves no identity, and is normal at
// the start of an installation. So the machine counts as back in maintenance mode only if there is no other explanation.
func (d *decision) setInMaintenance(m *member) {
	if uncertainty := d.whyMaintenanceUncertain(m); uncertainty != nil {
		d.setNotRunning(m, unknown, uncertainty)
		return
	}
	cause := m.contactProblem
	// A machine that has never run, and has never shown a Kubernetes component, was not wiped. Its installation has failed.
	if !m.hasRun() && m.Status.Components == nil {
		cause = problem(v1alpha1.ReasonInstallationFailed,
			fmt.Sprintf("the installation failed: %s is in maintenance mode again. %s", m.address, d.usualInstallFailures()))
	}
	m.Status.Phase = v1alpha1.MachineFailed
	// Discovery sets this condition too. Keep its message. It comes first, because the next step in Ready depends on it.
	if !v1alpha1.IsWiped(m.TalosMachine) {
		d.setCondition(m, v1alpha1.ConditionBackInMaintenance, yes, v1alpha1.ReasonBackInMaintenance, cause.Message)
	}
	d.setCondition(m, v1alpha1.ConditionReady, no, cause.Reason, cause.Message)
}

// whyMaintenanceUncertain returns why a response in maintenance mode does not show that the machine has lost its configuration, or nil.
func (d *decision) whyMaintenanceUncertain(m *member) *v1alpha1.Blocker {
	leaving := problem(v1alpha1.ReasonLeavingMaintenance,
		"the machine has its configuration and pulls the installer image. It is still in maintenance mode")
	since := d.sinceConfiguration(m)
	// A machine has a new certificate after each start, so the same fingerprint shows that it has not restarted since its configuration.
	// Without this check, a short loss of the network would look like a restart.
	sameStart := maintenance.SameFingerprint(m.fingerprint, m.Status.Configuration.Fingerprint)
	// The condition is already set if discovery has read the identity of this machine in maintenance mode.
	identified := v1alpha1.IsWiped(m.TalosMachine)
	seenToLeave := m.hasRun() || m.leftMaintenance
	knownToHaveLeft := seenToLeave || identified
	newcomer := d.newcomers[m.address.String()]
	switch {
	// A machine stays in maintenance mode for a while after it has got its configuration. That is always plausible during
	// maintenanceGrace, and during firstStartTimeout if the machine has not restarted.
	case since <= maintenanceGrace:
		return leaving
	case since <= firstStartTimeout && sameStart:
		return leaving
	// Discovery has found an unconfigured machine at this address, so the response probably comes from that machine.
	case newcomer != "" && !identified:
		return problem(v1alpha1.ReasonIdentityMismatch,
			fmt.Sprintf("TalosMachine %s responds at %s, in maintenance mode", newcomer, m.address))
	case !m.atEndpoint:
		return problem(v1alpha1.ReasonIdentityMismatch,
			fmt.Sprintf("another machine responds at %s, in maintenance mode", m.address))
	// The fingerprint does not help, but the machine was never seen outside maintenance mode. So it may still be installing.
	case since <= firstStartTimeout && !knownToHaveLeft:
		return leaving
	}
	return nil
}

func (d *decision) sinceConfiguration(m *member) time.Duration {
	return d.now.Sub(m.Status.Configuration.AppliedAt.Time)
}

func (m *member) stage() string { return cmp.Or(m.reported.Stage, "unknown") }
