package alarm

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/explain"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	// requiredPeriod is the time between two checks whether a Unit requires a device that is not online.
	requiredPeriod = 10 * time.Second
	// serverPeriod is the time between two checks of the server itself.
	serverPeriod = 5 * time.Second
	// serverStart is the time in which a new leader finds its problems again.
	serverStart = 30 * time.Second
)

// ofModule observes a device. required is true if a Unit requires it.
func ofModule(module *v1alpha1.IOModule, required bool, now time.Time) *observation {
	o := newObservation(isa18.KindIOModule, module.Name, module.Spec.Description, now)
	status := &module.Status
	if status.State == v1alpha1.ModuleOnline {
		return o
	}
	if module.Spec.OutOfServiceAt(now) {
		o.recheckIn(module.Spec.OutOfService.Until.Sub(now))
		return o
	}
	source := notOnline(module.Name)
	explanation := explain.Module(module)
	f := finding{
		priority: v1alpha1.AlarmLow, message: explanation.What, response: explanation.Todo, since: timeOf(status.LastTransitionTime),
	}
	// The Units that require an IOModule change without an event of the IOModule, also while a new leader fills its caches.
	o.recheckIn(requiredPeriod)
	if required {
		f.priority = v1alpha1.AlarmMedium
	}
	if ref := module.Spec.ControllerRef; ref != nil {
		f.causes = []v1alpha1.AlarmSpec{{Kind: isa18.KindController, Name: ref.Name, Reason: v1alpha1.ReasonNodeNotReady}}
	}
	switch {
	case explanation.Passes || status.Reason == "":
		o.unknown[source] = true
	case status.State == v1alpha1.ModuleFault:
		// Users can look the reason up in the documentation.
		f.message += " (" + status.Reason + ")"
		o.raise(source, f)
	case status.State == v1alpha1.ModuleOffline:
		o.raise(source, f)
	default:
		o.raiseSettled(source, f)
	}
	return o
}

func ofController(controller *v1alpha1.Controller, now time.Time) *observation {
	o := newObservation(isa18.KindController, controller.Name, "", now)
	if controller.Status.Phase != v1alpha1.ControllerNotReady {
		return o
	}
	f := finding{
		priority: v1alpha1.AlarmMedium, message: "its node is not ready",
		response: strings.TrimSpace("Check power and network of the node "+controller.Status.NodeName) + ".",
	}
	if ready := meta.FindStatusCondition(controller.Status.Conditions, v1alpha1.ConditionReady); ready != nil {
		f.since = ready.LastTransitionTime.Time
	}
	if ref := controller.Spec.MachineRef; ref != nil {
		f.causes = []v1alpha1.AlarmSpec{{Kind: isa18.KindTalosMachine, Name: ref.Name, Reason: isa18.ReasonUnreachable}}
	}
	o.raiseSettled(o.source(v1alpha1.ReasonNodeNotReady), f)
	return o
}

func ofMachine(machine *talos.TalosMachine, now time.Time) *observation {
	status := &machine.Status
	o := newObservation(isa18.KindTalosMachine, machine.Name, cmp.Or(status.NodeName, machine.Spec.Identity.Serial), now)
	if status.Phase == talos.MachineFailed && !machine.AwaitsApproval() {
		f := finding{priority: v1alpha1.AlarmMedium, message: "failed", response: "Look at the machine's own screen."}
		if configured := meta.FindStatusCondition(status.Conditions, talos.ConditionConfigured); configured != nil {
			f.message = "failed: " + cmp.Or(configured.Message, configured.Reason)
			f.since = configured.LastTransitionTime.Time
		}
		o.raise(o.source(isa18.ReasonMachineFailed), f)
	}
	ready := meta.FindStatusCondition(status.Conditions, talos.ConditionReady)
	plannedOutage := status.Operation.In(talos.StepRebooting, talos.StepRemoving, talos.StepErasing)
	if status.Phase == talos.MachineRunning && ready != nil && ready.Reason == talos.ReasonUnreachable && !plannedOutage {
		o.raiseSettled(o.source(isa18.ReasonUnreachable), finding{
			priority: v1alpha1.AlarmMedium, message: "does not answer", response: "Check power and network of the machine.",
			since: ready.LastTransitionTime.Time,
		})
	}
	if operation := status.Operation; operation.In(talos.StepFailed) {
		o.raise(o.source(isa18.ReasonOperationFailed), finding{
			priority: v1alpha1.AlarmMedium, message: fmt.Sprintf("operation %s failed: %s", operation.Type, operation.Message),
			response: responseToOperation(machine), since: timeOf(operation.StepStartedAt),
		})
	}
	return o
}

func responseToOperation(machine *talos.TalosMachine) string {
	switch kind := machine.Status.Operation.Type; kind {
	case talos.OperationConfigure:
		return "Correct the TalosMachine or its TalosCluster. The server then sends the correction."
	case talos.OperationUpgrade:
		return solveThen(machine.Namespace, "cluster resume "+machine.Spec.ClusterRef.Name)
	case talos.OperationReset:
		return solveThen(machine.Namespace, "machine erase "+machine.Name)
	default:
		return solveThen(machine.Namespace, "machine "+strings.ToLower(string(kind))+" "+machine.Name)
	}
}

func solveThen(namespace, command string) string {
	return "Solve the problem, then run: kubectl fieldplane -n " + namespace + " " + command
}

func ofCluster(cluster *talos.TalosCluster, now time.Time) *observation {
	o := newObservation(isa18.KindTalosCluster, cluster.Name, "", now)
	addUpgrade := func(product string, upgrade *talos.UpgradeProgress) {
		if upgrade != nil && upgrade.Phase == talos.UpgradeFailed {
			o.raise(o.source(isa18.ReasonUpgradeFailed), finding{
				priority: v1alpha1.AlarmMedium,
				message:  fmt.Sprintf("upgrade to %s %s failed: %s", product, upgrade.Version, upgrade.Message),
				response: solveThen(cluster.Namespace, "cluster resume "+cluster.Name), since: timeOf(upgrade.StepStartedAt),
				causes: []v1alpha1.AlarmSpec{
					{Kind: isa18.KindTalosMachine, Name: upgrade.MachineName, Reason: isa18.ReasonOperationFailed},
				},
			})
		}
	}
	if upgrades := cluster.Status.Upgrade; upgrades != nil {
		// If both have failed, the alarm names Talos.
		addUpgrade("Kubernetes", upgrades.Kubernetes)
		addUpgrade("Talos", upgrades.Talos)
	}
	backup := meta.FindStatusCondition(cluster.Status.Conditions, talos.ConditionBackedUp)
	if backup != nil && backup.Status == metav1.ConditionFalse && backup.Reason != talos.ReasonFirstBackup {
		o.raise(o.source(isa18.ReasonBackupFailed), finding{
			priority: v1alpha1.AlarmMedium, message: "not backed up: " + backup.Message,
			response: "Check the target of the backups, and etcd.", since: backup.LastTransitionTime.Time,
		})
	}
	return o
}

// ofServer observes fieldplane itself.
func ofServer(problems []func() []isa18.Problem, startedAt, now time.Time) *observation {
	o := newObservation(isa18.KindServer, isa18.ServerName, "", now)
	o.incomplete = now.Sub(startedAt) < serverStart
	o.recheckIn(serverPeriod)
	for _, find := range problems {
		for _, p := range find() {
			o.raise(o.source(p.Reason), finding{priority: p.Priority, message: p.Summary, response: p.Instruction})
		}
	}
	return o
}
