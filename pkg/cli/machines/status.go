package machines

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// Ranks of machines and clusters in the tables of "status", most urgent first.
const (
	rankFailed = iota
	rankProblem
	rankWaiting
	rankRoutine
)

// MachineRow returns the row of a machine, and whether it is worth showing: the machine needs a user, or is busy with an operation. A
// planned operation that only waits for its turn does not count: during an upgrade, nearly all machines have one.
func MachineRow(machine *v1alpha1.TalosMachine) (terminal.Row, bool) {
	state := machinestate.Of(machine)
	waits := waitingFor(machine)
	rank, emphasis := urgency(machine, state)
	busy := state.FromOperation && !isQueued(machine.Status.Operation)
	return terminal.Row{
		State: strings.TrimSpace(string(state.Phase) + " " + waits),
		Rank:  rank,
		Cells: []terminal.Span{
			{Text: machine.Spec.ClusterRef.Name},
			{Text: machine.Spec.Endpoint},
			{Text: string(state.Phase), Severity: emphasis},
			{Text: waits},
		},
		Wide: terminal.Cells(machine.Name, seenAt(machine), machine.Spec.Identity.Serial, frontend.Product(machine)),
	}, state.Need != machinestate.NeedsNothing || busy
}

func isQueued(operation *v1alpha1.MachineOperation) bool {
	return operation.In(v1alpha1.StepWaiting) && !operation.Requested()
}

// urgency returns the rank and the colour of a machine's row.
func urgency(machine *v1alpha1.TalosMachine, state machinestate.State) (rank int, emphasis terminal.Severity) {
	switch {
	case state.Phase == v1alpha1.MachineFailed || machine.Status.Operation.In(v1alpha1.StepFailed):
		return rankFailed, terminal.Alarm
	case state.Need == machinestate.NeedsRepair:
		return rankProblem, terminal.Warning
	case state.Need == machinestate.NeedsApproval || state.Need == machinestate.NeedsConsent:
		return rankWaiting, terminal.Warning
	default:
		return rankRoutine, terminal.Warning
	}
}

// ClusterRow returns the row of a cluster, and true if it has a problem or is being upgraded.
func ClusterRow(cluster *v1alpha1.TalosCluster) (terminal.Row, bool) {
	reason, message, rank, emphasis := clusterAttention(cluster)
	found := countFindings(cluster)
	row := terminal.Row{
		State: strings.TrimSpace(reason + " " + found),
		Rank:  rank,
		Cells: []terminal.Span{{Text: reason, Severity: emphasis}, {Text: found}},
		Wide:  []terminal.Span{{Text: message}},
	}
	return row, reason != "" || found != ""
}

// clusterAttention returns the one reason that the row of a cluster has space for, or "", and how urgent it is. The first of these wins:
//  1. A False condition, unless the cluster is paused.
//  2. A failed upgrade.
//  3. A pause, or a failed backup.
//  4. An upgrade in progress.
func clusterAttention(cluster *v1alpha1.TalosCluster) (reason, message string, rank int, emphasis terminal.Severity) {
	reason, message, rank, emphasis = clusterProblem(cluster)
	if rank == rankFailed {
		return reason, message, rank, emphasis
	}
	for _, upgrade := range frontend.UpgradesOf(cluster) {
		upgradeReason := string(v1alpha1.OperationUpgrade) + string(upgrade.Phase) // For example UpgradeFailed.
		// Without a TalosMachine (nil), Describe names the current machine by its UUID.
		upgradeMessage := frontend.JoinParts(upgrade.Title, upgrade.Describe(nil))
		if upgrade.Failed() {
			return upgradeReason, upgradeMessage, rankFailed, terminal.Alarm
		}
		if reason == "" && upgrade.Phase != v1alpha1.UpgradeComplete {
			reason = upgradeReason
			message = upgradeMessage
		}
	}
	return reason, message, rank, emphasis
}

// clusterProblem returns the first of these that the cluster has: a pause, a False condition, a failed backup. reason is "" for none.
func clusterProblem(cluster *v1alpha1.TalosCluster) (reason, message string, rank int, emphasis terminal.Severity) {
	conditionReason, conditionMessage := firstFalseCondition(cluster)
	if cluster.Spec.Paused {
		// A pause has no message of its own, which leaves space for the message of a condition.
		return v1alpha1.ReasonPaused, conditionMessage, rankProblem, terminal.Warning
	}
	if conditionReason != "" {
		return conditionReason, conditionMessage, rankFailed, terminal.Alarm
	}
	if failure := frontend.BackupFailure(cluster); failure != nil {
		return failure.Reason, failure.Message, rankProblem, terminal.Warning
	}
	return "", "", rankWaiting, terminal.Plain
}

// firstFalseCondition returns the reason and the message of the first condition that shows a failure of the cluster. If that condition has
// no message, the message comes from the next such condition.
func firstFalseCondition(cluster *v1alpha1.TalosCluster) (reason, message string) {
	for _, kind := range []string{v1alpha1.ConditionBundleReady, v1alpha1.ConditionDiscoveryReady, v1alpha1.ConditionBootstrapped} {
		found := meta.FindStatusCondition(cluster.Status.Conditions, kind)
		isFalse := found != nil && found.Status == metav1.ConditionFalse
		// NoRanges is not a failure. It means that the user has declared no addresses at which to search for machines.
		if isFalse && found.Reason != v1alpha1.ReasonNoRanges {
			reason = cmp.Or(reason, found.Reason)
			message = cmp.Or(message, found.Message)
		}
	}
	return reason, message
}

// countFindings counts the findings of a cluster's last search by reason. It returns "" if there are none.
func countFindings(cluster *v1alpha1.TalosCluster) string {
	counts := map[string]int{}
	for _, one := range findings([]v1alpha1.TalosCluster{*cluster}) {
		counts[one.reason]++
	}
	var parts []string
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%d %s", counts[reason], reason))
	}
	return strings.Join(parts, ", ")
}
