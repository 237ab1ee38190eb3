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
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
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
		f.causes = []v1alpha1.AlarmSpec{
			sourceOf(isa18.KindTalosMachine, ref.Name, isa18.ReasonUnreachable),
			sourceOf(isa18.KindTalosMachine, ref.Name, isa18.ReasonMachineFailed),
		}
	}
	e.raise(sourceOf(isa18.KindController, controller.Name, v1alpha1.ReasonNodeNotReady), f)
}

func (e *evaluation) addMachine(machine *talos.TalosMachine) {
	name := machinename.Of(machine)
	raise := func(reason string, f finding) {
		f.priority = v1alpha1.AlarmMedium
		e.raise(sourceOf(isa18.KindTalosMachine, machine.Name, reason), f)
	}
	if operation := machine.Status.Operation; operation.In(talos.StepFailed) {
		instruction, _ := machinestate.AfterFailure(machine)
		raise(isa18.ReasonOperationFailed, finding{
			summary: summarize(name, "Maintenance of NAME has failed"), instruction: instruction,
			details: fmt.Sprintf("%s: %s", operation.Type, operation.Message), since: timeOf(operation.StepStartedAt),
		})
	}
	if !talos.IsApproved(machine) || machinestate.PlannedOutage(machine) {
		return
	}
	state := machinestate.WithoutOperation(machine)
	f := finding{
		instruction: prose.Sentence(cmp.Or(machinestate.NextStep(machine, state.Reason), state.Message, "look at the machine's console")),
		details:     state.Reason + ": " + state.Message,
		since:       timeOf(state.Since),
	}
	// Operators cannot help a new machine that waits for an approver.
	onlyForApprover := state.Need == machinestate.NeedsApproval && !talos.IsConfigured(machine)
	switch {
	case state.LostContact:
		f.summary = summarizeMachine(name, state.Reason, "No contact with NAME")
		f.wait = settleDelay
		f.mayBeStarting = true
		raise(isa18.ReasonUnreachable, f)
	case state.Phase == talos.MachineFailed && !onlyForApprover:
		f.summary = summarizeMachine(name, state.Reason, "NAME cannot be set up")
		raise(isa18.ReasonMachineFailed, f)
	}
}

// summarizeMachine returns a summary that explains a machine's reason to operators. It uses general for other reasons, and for long names.
func summarizeMachine(name, reason, general string) string {
	summaries := map[string]string{
		talos.ReasonUnreachable:        "The machine NAME does not respond",
		talos.ReasonNodeError:          "Talos does not work at the address of NAME",
		talos.ReasonUntrusted:          "NAME and the server do not trust each other",
		talos.ReasonIdentityMismatch:   "Another machine responds instead of NAME",
		talos.ReasonClockSkew:          "The clocks of NAME and the server differ",
		talos.ReasonEndpointInvalid:    "The machine NAME has no valid address",
		talos.ReasonBackInMaintenance:  "The machine NAME has lost its configuration",
		talos.ReasonInstallationFailed: "The installation of NAME has failed",
	}
	return summarize(name, cmp.Or(summaries[reason], general), general)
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
		instruction: "Fix the problem. To continue, " + machinestate.HowToResume(cluster.Namespace, cluster.Name),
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
