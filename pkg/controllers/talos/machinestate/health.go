package machinestate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

const (
	// installTime is the time in which a machine must run for the first time.
	installTime = 20 * time.Minute
	// maintenanceGrace is the time after its first configuration in which a machine may still be in maintenance mode.
	maintenanceGrace = time.Minute
)

// health sets the phase and the conditions Ready, IdentityMismatch and BackInMaintenance.
func (d *decision) health() {
	problem := d.blocker
	if problem == nil {
		problem = d.observed.contactProblem
	}
	if problem == nil || problem.reason != v1alpha1.ReasonPaused {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionPaused)
	}

	if problem == nil {
		d.identified()
		return
	}
	d.set(problem.reason, problem.message)
	switch problem.reason {
	case v1alpha1.ReasonBackInMaintenance, v1alpha1.ReasonInstallationFailed:
		d.status.Phase = v1alpha1.MachineFailed
		// Discovery sets this condition too. Keep its message.
		if !meta.IsStatusConditionTrue(d.status.Conditions, v1alpha1.ConditionBackInMaintenance) {
			d.condition(v1alpha1.ConditionBackInMaintenance, yes, v1alpha1.ReasonAnswersInMaintenance, problem.message)
		}
	case v1alpha1.ReasonIdentityMismatch:
		d.condition(v1alpha1.ConditionIdentityMismatch, yes, v1alpha1.ReasonIdentityMismatch, problem.message)
		d.installing(problem.message)
	case v1alpha1.ReasonPaused:
		// No controller acts on the machine, so clients have nothing to wait for: see settle in package talosmachine.
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionReady)
	case v1alpha1.ReasonClusterNotFound:
		// The machine was not asked, so nothing is new.
	default:
		d.installing(problem.message)
	}
}

// identified handles a machine that proved its identity.
func (d *decision) identified() {
	meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionIdentityMismatch)
	meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionBackInMaintenance)
	if problem := d.observed.statusProblem; problem != nil {
		d.set(problem.reason, problem.message)
		d.installing(problem.message)
		return
	}

	status := d.observed.status
	if status.TalosVersion != "" {
		d.status.TalosVersion = status.TalosVersion
	}
	// A control plane stays in stage booting until etcd runs.
	waits := status.Stage == machine.StageBooting && d.machine.Spec.Role == v1alpha1.RoleControlPlane && !machines.Bootstrapped(d.cluster)
	switch {
	case status.Stage == machine.StageRunning && status.Ready:
		d.set(v1alpha1.ReasonReady, "the machine is ready")
	case status.Stage == machine.StageRunning:
		d.set(v1alpha1.ReasonNotReady, "the machine runs, but is not ready: "+unmet(status))
	case waits:
		d.set(v1alpha1.ReasonAwaitingBootstrap, "the machine waits for the bootstrap of etcd")
	default:
		d.set(v1alpha1.ReasonNotRunning, "the machine's stage is "+stageOf(status))
	}

	if status.Stage == machine.StageRunning || waits {
		d.status.Phase = v1alpha1.MachineRunning
		return
	}
	d.installing("its stage is " + stageOf(status))
}

// installing handles a machine that does not run yet.
func (d *decision) installing(why string) {
	switch {
	case meta.IsStatusConditionTrue(d.status.Conditions, v1alpha1.ConditionBackInMaintenance):
		d.status.Phase = v1alpha1.MachineFailed
	case hasRun(d.machine):
		d.status.Phase = v1alpha1.MachineRunning
	case d.now.Sub(d.status.Configuration.AppliedAt.Time) <= installTime:
		d.status.Phase = v1alpha1.MachineInstalling
	default:
		d.status.Phase = v1alpha1.MachineFailed
		if reasonOf(d.status, v1alpha1.ConditionReady) != v1alpha1.ReasonIdentityMismatch {
			d.set(v1alpha1.ReasonInstallTimedOut, fmt.Sprintf(
				"the machine did not start within %s after its configuration: %s. Read its console", installTime, why))
		}
	}
}

func unmet(status machine.Status) string {
	if len(status.Unmet) == 0 {
		return "it does not report why"
	}
	return strings.Join(slices.Sorted(slices.Values(status.Unmet)), "; ")
}

func stageOf(status machine.Status) string {
	if status.Stage == "" {
		return "unknown"
	}
	return status.Stage
}
