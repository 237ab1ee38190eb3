package machines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Ranks of machines and clusters in the tables of "status", most urgent first.
const (
	rankFailed = iota
	rankProblem
	rankWaiting
	rankRoutine
)

// MachineRow returns the row of a machine, and whether it is worth showing: the machine waits, is busy with an operation, has a problem or
// has failed.
func MachineRow(machine *v1alpha1.TalosMachine) (terminal.Row, bool) {
	reason, rank, emphasis := attention(machine)
	return terminal.Row{
		State: strings.TrimSpace(string(machine.Status.Phase) + " " + reason),
		Rank:  rank,
		Cells: []terminal.Span{
			{Text: machine.Spec.ClusterRef.Name},
			{Text: machine.Spec.Endpoint},
			{Text: string(machine.Status.Phase), Severity: emphasis},
			{Text: reason},
		},
		Wide: terminal.Cells(machine.Name, seenAt(machine), machine.Spec.Identity.Serial, frontend.Product(machine)),
	}, reason != "" || machine.Status.Phase == v1alpha1.MachineFailed
}

// attention returns what a machine waits for or its problem, or "" if there is nothing to report. The row has space for only one reason, so
// the first that applies wins: a missing approval, a failure of the machine, an operation, a required reboot, a problem of the running
// machine, a missing control plane. rank is the position of the row in the table, and emphasis is its colour.
func attention(machine *v1alpha1.TalosMachine) (reason string, rank int, emphasis terminal.Severity) {
	rank, emphasis = defaultUrgency(machine)
	if approval := frontend.ApprovalReason(machine); approval != "" {
		return approval, rank, emphasis
	}
	if machine.Status.Phase == v1alpha1.MachineFailed {
		if failure := frontend.FailureReason(machine); failure != "" {
			return failure, rank, emphasis
		}
	}
	if operation := frontend.OperationOf(machine); operation != nil {
		// Report an operation only in these cases, and leave out a planned one that just waits for its turn. During an upgrade of the
		// cluster, nearly all machines have such an operation, and they would fill the table.
		switch {
		case operation.Failed():
			return frontend.JoinParts(operation.Title+" failed", operation.Message), rankFailed, terminal.Alarm
		case operation.AwaitsConsent:
			return frontend.JoinParts("consent", operation.Title, operation.Summary), rank, emphasis
		case machine.Status.Operation.Underway() || machine.Status.Operation.Requested():
			return frontend.JoinParts(operation.Title, string(operation.Step), operation.Message), rankRoutine, emphasis
		}
	}
	if reboot := frontend.TrueCondition(machine, v1alpha1.ConditionRebootRequired); reboot != nil && v1alpha1.IsApproved(machine) {
		return "reboot: " + reboot.Message, rankRoutine, emphasis
	}
	if problem := frontend.RunningProblem(machine); problem != nil {
		return problem.Reason + ": " + problem.Message, rankProblem, emphasis
	}
	if readyCondition := missingControlPlane(machine); readyCondition != nil {
		if readyCondition.Reason == v1alpha1.ReasonNoControlPlane {
			return "a control plane: approve one", rank, emphasis
		}
		return "a control plane", rank, emphasis
	}
	return "", rank, emphasis
}

// defaultUrgency returns the rank and the colour of a machine's row, for the reasons that do not have their own.
func defaultUrgency(machine *v1alpha1.TalosMachine) (rank int, emphasis terminal.Severity) {
	switch {
	case machine.Status.Phase == v1alpha1.MachineFailed:
		return rankFailed, terminal.Alarm
	case frontend.BackInMaintenance(machine):
		return rankProblem, terminal.Warning
	default:
		return rankWaiting, terminal.Warning
	}
}

// missingControlPlane returns the condition that shows that an approved worker waits for a control plane, or nil.
func missingControlPlane(machine *v1alpha1.TalosMachine) *metav1.Condition {
	ready := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionReady)
	reasons := []string{v1alpha1.ReasonNoControlPlane, v1alpha1.ReasonAwaitingControlPlane}
	waits := ready != nil && slices.Contains(reasons, ready.Reason)
	if !waits || !v1alpha1.IsApproved(machine) {
		return nil
	}
	return ready
}

// ClusterRow returns the row of a cluster, and true if it has a problem or is being upgraded.
func ClusterRow(cluster *v1alpha1.TalosCluster) (terminal.Row, bool) {
	reason, message, rank, emphasis := clusterAttention(cluster)
	findings := countIdentityProblems(cluster)
	row := terminal.Row{
		State: strings.TrimSpace(reason + " " + findings),
		Rank:  rank,
		Cells: []terminal.Span{{Text: reason, Severity: emphasis}, {Text: findings}},
		Wide:  []terminal.Span{{Text: message}},
	}
	return row, reason != "" || findings != ""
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

// countIdentityProblems describes how many discovered machines have no usable identity. It returns "" if there are none.
func countIdentityProblems(cluster *v1alpha1.TalosCluster) string {
	search := cluster.Status.Discovery
	if search == nil {
		return ""
	}
	var parts []string
	if count := len(search.Weak); count > 0 {
		parts = append(parts, fmt.Sprintf("%d with an incomplete identity", count))
	}
	if count := len(search.Collisions); count > 0 {
		parts = append(parts, fmt.Sprintf("%d with the identity of another machine", count))
	}
	return strings.Join(parts, ", ")
}
