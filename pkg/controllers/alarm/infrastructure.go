package alarm

import (
	"cmp"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/machinename"
)

// These rules find the alarms of nodes, machines, clusters and the server.

func (e *evaluation) addController(controller *v1alpha1.Controller) {
	if controller.Status.Phase != v1alpha1.ControllerNotReady {
		return
	}
	f := finding{
		priority: v1alpha1.AlarmMedium, summary: summarize(controller.Name, "The node of NAME is not ready"),
		instruction: strings.TrimSpace("Check power and network of the node "+controller.Status.NodeName) + ".",
		wait:        settleDelay, mayBeStarting: true,
	}
	if ready := meta.FindStatusCondition(controller.Status.Conditions, v1alpha1.ConditionReady); ready != nil {
		f.details = ready.Message
		f.since = ready.LastTransitionTime.Time
	}
	if ref := controller.Spec.MachineRef; ref != nil {
		f.causes = []v1alpha1.AlarmSpec{sourceOf(isa18.KindTalosMachine, ref.Name, isa18.ReasonUnreachable)}
	}
	e.raise(sourceOf(isa18.KindController, controller.Name, v1alpha1.ReasonNodeNotReady), f)
}

func (e *evaluation) addMachine(machine *talos.TalosMachine) {
	status := &machine.Status
	raise := func(reason, summary string, f finding) {
		f.priority = v1alpha1.AlarmMedium
		f.summary = summarize(machinename.Of(machine), summary)
		e.raise(sourceOf(isa18.KindTalosMachine, machine.Name, reason), f)
	}
	if status.Phase == talos.MachineFailed && !machine.AwaitsApproval() {
		f := finding{instruction: "Look at the machine's own screen."}
		if configured := meta.FindStatusCondition(status.Conditions, talos.ConditionConfigured); configured != nil {
			f.details = cmp.Or(configured.Message, configured.Reason)
			f.since = configured.LastTransitionTime.Time
		}
		raise(isa18.ReasonMachineFailed, "The machine NAME has failed", f)
	}
	ready := meta.FindStatusCondition(status.Conditions, talos.ConditionReady)
	plannedOutage := status.Operation.In(talos.StepRebooting, talos.StepRemoving, talos.StepErasing)
	lostContact := ready != nil && hasLostContact(status.Phase, ready.Reason)
	if lostContact && !plannedOutage {
		raise(isa18.ReasonUnreachable, "The machine NAME does not respond", finding{
			instruction: "Check power and network of the machine, and look at its own screen.", details: ready.Message,
			since: ready.LastTransitionTime.Time, wait: settleDelay, mayBeStarting: true,
		})
	}
	if operation := status.Operation; operation.In(talos.StepFailed) {
		raise(isa18.ReasonOperationFailed, "Maintenance of NAME has failed", finding{
			instruction: instructionForOperation(machine), details: fmt.Sprintf("%s: %s", operation.Type, operation.Message),
			since: timeOf(operation.StepStartedAt),
		})
	}
}

// hasLostContact reports whether a machine that has run no longer proves its identity. A wrong response counts as no response.
func hasLostContact(phase talos.MachinePhase, readyReason string) bool {
	switch readyReason {
	case talos.ReasonUnreachable, talos.ReasonNodeError, talos.ReasonUntrusted, talos.ReasonIdentityMismatch, talos.ReasonClockWrong,
		talos.ReasonEndpointInvalid, talos.ReasonLeavingMaintenance:
		return phase == talos.MachineRunning
	}
	// This reason needs no check of the phase (which is Failed), because only a machine that has run gets it.
	return readyReason == talos.ReasonBackInMaintenance
}

func instructionForOperation(machine *talos.TalosMachine) string {
	switch kind := machine.Status.Operation.Type; kind {
	case talos.OperationConfigure:
		if machine.Status.Rollback != nil {
			return "The machine has its previous configuration again. Correct the TalosMachine or its TalosCluster."
		}
		return "Correct the TalosMachine or its TalosCluster. The server then sends the correction."
	case talos.OperationUpgrade:
		return solveThen(machine.Namespace, "cluster resume "+machine.Spec.ClusterRef.Name)
	case talos.OperationReset:
		return solveThen(machine.Namespace, "machine erase "+machinename.Of(machine))
	default:
		return solveThen(machine.Namespace, "machine "+strings.ToLower(string(kind))+" "+machinename.Of(machine))
	}
}

func solveThen(namespace, command string) string {
	return "Solve the problem, then run: kubectl fieldplane -n " + namespace + " " + command
}

func (e *evaluation) addCluster(cluster *talos.TalosCluster) {
	if upgrades := cluster.Status.Upgrade; upgrades != nil {
		// Add Talos first: both upgrades share one alarm, and the first finding wins.
		e.addFailedUpgrade(cluster, "Talos", upgrades.Talos)
		e.addFailedUpgrade(cluster, "Kubernetes", upgrades.Kubernetes)
	}
	e.addFailedBackup(cluster)
}

func (e *evaluation) addFailedUpgrade(cluster *talos.TalosCluster, product string, upgrade *talos.UpgradeProgress) {
	if upgrade == nil || upgrade.Phase != talos.UpgradeFailed {
		return
	}
	e.raise(sourceOf(isa18.KindTalosCluster, cluster.Name, isa18.ReasonUpgradeFailed), finding{
		priority: v1alpha1.AlarmMedium, summary: summarize(cluster.Name, "The upgrade of the cluster NAME has stopped"),
		instruction: solveThen(cluster.Namespace, "cluster resume "+cluster.Name),
		details:     fmt.Sprintf("%s %s: %s", product, upgrade.Version, upgrade.Message), since: timeOf(upgrade.StepStartedAt),
		causes: []v1alpha1.AlarmSpec{sourceOf(isa18.KindTalosMachine, upgrade.MachineName, isa18.ReasonOperationFailed)},
	})
}

func (e *evaluation) addFailedBackup(cluster *talos.TalosCluster) {
	backup := meta.FindStatusCondition(cluster.Status.Conditions, talos.ConditionBackedUp)
	notBackedUp := backup != nil && backup.Status == metav1.ConditionFalse
	if notBackedUp && backup.Reason != talos.ReasonFirstBackup {
		e.raise(sourceOf(isa18.KindTalosCluster, cluster.Name, isa18.ReasonBackupFailed), finding{
			priority: v1alpha1.AlarmLow, summary: summarize(cluster.Name, "The backup of the cluster NAME has failed"),
			instruction: "Check the target of the backups, and etcd.", details: backup.Message, since: backup.LastTransitionTime.Time,
		})
	}
}

func (e *evaluation) addProblems(problems []isa18.Problem) {
	for _, p := range problems {
		source := sourceOf(isa18.KindServer, isa18.ServerName, p.Reason)
		if p.Namespace != "" {
			source = sourceOf(isa18.KindNamespace, p.Namespace, p.Reason)
		}
		e.raise(source, finding{priority: p.Priority, summary: p.Summary, instruction: p.Instruction, details: p.Details})
		e.recheckIn(pollPeriod)
	}
}
