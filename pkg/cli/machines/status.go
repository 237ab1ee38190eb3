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

// MachineRow returns the row of a machine, and true if the machine waits for a user, has a problem or failed.
func MachineRow(machine *v1alpha1.TalosMachine) (terminal.Row, bool) {
	waits, rank, emphasis := attention(machine)
	return terminal.Row{
		State: strings.TrimSpace(string(machine.Status.Phase) + " " + waits),
		Rank:  rank,
		Cells: []terminal.Span{
			{Text: machine.Spec.ClusterRef.Name},
			{Text: machine.Spec.Endpoint},
			{Text: string(machine.Status.Phase), Tone: emphasis},
			{Text: waits},
		},
		Wide: terminal.Cells(machine.Name, seenAt(machine), machine.Spec.Identity.Serial, frontend.Product(machine)),
	}, waits != "" || machine.Status.Phase == v1alpha1.MachineFailed
}

// attention returns what a machine waits for or its problem, and how urgent that is.
func attention(machine *v1alpha1.TalosMachine) (string, int, terminal.Tone) {
	// The row shows one reason. The checks below are in order of precedence: the first one that sets waits wins.
	waits := frontend.ApprovalReason(machine)
	rank := rankWaiting
	emphasis := terminal.Warning
	if frontend.BackInMaintenance(machine) {
		rank = rankProblem
	}
	if machine.Status.Phase == v1alpha1.MachineFailed {
		rank = rankFailed
		emphasis = terminal.Alarm
		if waits == "" {
			waits = frontend.FailureReason(machine)
		}
	}
	switch operation := frontend.OperationOf(machine); {
	case operation == nil || waits != "":
		// There is no operation to show, or an earlier reason has precedence.
	case operation.Failed():
		rank = rankFailed
		emphasis = terminal.Alarm
		waits = frontend.JoinParts(operation.Title+" failed", operation.Message)
	case operation.AwaitsConsent:
		waits = frontend.JoinParts("consent", operation.Title, operation.Summary)
	case machine.Status.Operation.Underway() || machine.Status.Operation.Requested():
		// Show only operations that run or that a user has requested. During a rollout, all other machines wait for their turn, and
		// would fill the table.
		rank = rankRoutine
		waits = frontend.JoinParts(operation.Title, string(operation.Step), operation.Message)
	}
	reboot := frontend.TrueCondition(machine, v1alpha1.ConditionRebootRequired)
	needsReboot := reboot != nil && v1alpha1.IsApproved(machine)
	if waits == "" && needsReboot {
		rank = rankRoutine
		waits = "reboot: " + reboot.Message
	}
	if problem := frontend.RunningProblem(machine); waits == "" && problem != nil {
		rank = rankProblem
		waits = problem.Reason + ": " + problem.Message
	}
	if readyCondition := missingControlPlane(machine); waits == "" && readyCondition != nil {
		waits = "a control plane"
		if readyCondition.Reason == v1alpha1.ReasonNoControlPlane {
			waits += ": approve one"
		}
	}
	return waits, rank, emphasis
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
		Cells: []terminal.Span{{Text: reason, Tone: emphasis}, {Text: findings}},
		Wide:  []terminal.Span{{Text: message}},
	}
	return row, reason != "" || findings != ""
}

// clusterAttention returns the one reason that the row of a cluster shows, or "", and how urgent it is. The first of these wins:
// a pause, a False condition, a failed backup, an unfinished upgrade. A failed upgrade also replaces a pause or a failed backup.
func clusterAttention(cluster *v1alpha1.TalosCluster) (reason, message string, rank int, emphasis terminal.Tone) {
	rank = rankWaiting
	emphasis = terminal.Plain
	if cluster.Spec.Paused {
		reason = v1alpha1.ReasonPaused
		rank = rankProblem
		emphasis = terminal.Warning
	}
	for _, kind := range []string{v1alpha1.ConditionBundleReady, v1alpha1.ConditionDiscoveryReady, v1alpha1.ConditionBootstrapped} {
		found := meta.FindStatusCondition(cluster.Status.Conditions, kind)
		isFalse := found != nil && found.Status == metav1.ConditionFalse
		// A cluster without address ranges only does not search for machines, which is no problem.
		if isFalse && found.Reason != v1alpha1.ReasonNoRanges {
			if reason == "" {
				reason = found.Reason
				rank = rankFailed
				emphasis = terminal.Alarm
			}
			// A pause has no message, so a paused cluster shows the message of the condition too.
			message = cmp.Or(message, found.Message)
		}
	}
	if failure := frontend.BackupFailure(cluster); failure != nil && reason == "" {
		reason = failure.Reason
		message = failure.Message
		rank = rankProblem
		emphasis = terminal.Warning
	}
	for _, upgrade := range frontend.UpgradesOf(cluster) {
		if upgrade.Phase == v1alpha1.UpgradeComplete {
			continue
		}
		// The row has room for one reason. Only a failed upgrade replaces another reason, and never another failure.
		outranked := reason != "" && !upgrade.Failed()
		if rank == rankFailed || outranked {
			continue
		}
		reason = string(v1alpha1.OperationUpgrade) + string(upgrade.Phase)
		message = frontend.JoinParts(upgrade.Title, upgrade.Describe(nil))
		if upgrade.Phase == v1alpha1.UpgradeFailed {
			rank = rankFailed
			emphasis = terminal.Alarm
		}
	}
	return reason, message, rank, emphasis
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
