package machines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// MachineRow returns the row of a machine, and true if the machine waits for a user, has a problem or failed.
func MachineRow(machine *v1alpha1.TalosMachine, now time.Time) (terminal.Row, bool) {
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
	waits := frontend.ApprovalReason(machine)
	rank := 2
	emphasis := terminal.Warning
	if frontend.BackInMaintenance(machine) {
		rank = 1
	}
	if machine.Status.Phase == v1alpha1.MachineFailed {
		rank = 0
		emphasis = terminal.Alarm
		if waits == "" {
			waits = frontend.FailureReason(machine)
		}
	}
	switch operation := frontend.OperationOf(machine); {
	case operation == nil || waits != "":
	case operation.Failed():
		rank = 0
		emphasis = terminal.Alarm
		waits = frontend.JoinParts(operation.Title+" failed", operation.Message)
	case operation.AwaitsConsent:
		waits = frontend.JoinParts("consent", operation.Title, operation.Summary)
	case machine.Status.Operation.Underway() || machine.Status.Operation.Requested():
		// Machines that only wait for the lock in a rollout would fill the table.
		rank = 3
		waits = frontend.JoinParts(operation.Title, string(operation.Step), operation.Message)
	}
	reboot := frontend.TrueCondition(machine, v1alpha1.ConditionRebootRequired)
	if waits == "" && reboot != nil && v1alpha1.IsApproved(machine) {
		rank = 3
		waits = "reboot: " + reboot.Message
	}
	if problem := frontend.RunningProblem(machine); waits == "" && problem != nil {
		rank = 1
		waits = problem.Reason + ": " + problem.Message
	}
	if missing := missingControlPlane(machine); waits == "" && missing != nil {
		waits = "a control plane"
		if missing.Reason == v1alpha1.ReasonNoControlPlane {
			waits += ": approve one"
		}
	}
	return waits, rank, emphasis
}

// missingControlPlane returns the condition that shows that an approved worker waits for a control plane, or nil.
func missingControlPlane(machine *v1alpha1.TalosMachine) *metav1.Condition {
	ready := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionReady)
	reasons := []string{v1alpha1.ReasonNoControlPlane, v1alpha1.ReasonAwaitingControlPlane}
	if ready == nil || !v1alpha1.IsApproved(machine) || !slices.Contains(reasons, ready.Reason) {
		return nil
	}
	return ready
}

// ClusterRow returns the row of a cluster, and true if it has a problem or is being upgraded. Missing address ranges are no problem.
func ClusterRow(cluster *v1alpha1.TalosCluster, now time.Time) (terminal.Row, bool) {
	reason := ""
	message := ""
	rank := 2
	emphasis := terminal.Plain
	if cluster.Spec.Paused {
		reason = v1alpha1.ReasonPaused
		rank = 1
		emphasis = terminal.Warning
	}
	for _, kind := range []string{v1alpha1.ConditionBundleReady, v1alpha1.ConditionDiscoveryReady, v1alpha1.ConditionBootstrapped} {
		found := meta.FindStatusCondition(cluster.Status.Conditions, kind)
		if found != nil && found.Status == metav1.ConditionFalse && found.Reason != v1alpha1.ReasonNoRanges {
			if reason == "" {
				reason = found.Reason
				rank = 0
				emphasis = terminal.Alarm
			}
			message = cmp.Or(message, found.Message)
		}
	}
	if failure := frontend.BackupFailure(cluster); failure != nil && reason == "" {
		reason = failure.Reason
		message = failure.Message
		rank = 1
		emphasis = terminal.Warning
	}
	for _, upgrade := range frontend.UpgradesOf(cluster) {
		outranked := reason != "" && !upgrade.Failed()
		if rank == 0 || outranked || upgrade.Phase == v1alpha1.UpgradeComplete {
			continue
		}
		reason = string(v1alpha1.OperationUpgrade) + string(upgrade.Phase)
		message = frontend.JoinParts(upgrade.Title, upgrade.Describe(nil))
		if upgrade.Phase == v1alpha1.UpgradeFailed {
			rank = 0
			emphasis = terminal.Alarm
		}
	}
	found := ""
	if swept := cluster.Status.Discovery; swept != nil {
		var parts []string
		if count := len(swept.Weak); count > 0 {
			parts = append(parts, fmt.Sprintf("%d with an incomplete identity", count))
		}
		if count := len(swept.Collisions); count > 0 {
			parts = append(parts, fmt.Sprintf("%d with the identity of another machine", count))
		}
		found = strings.Join(parts, ", ")
	}
	return terminal.Row{
		State: strings.TrimSpace(reason + " " + found),
		Rank:  rank,
		Cells: []terminal.Span{{Text: reason, Tone: emphasis}, {Text: found}},
		Wide:  []terminal.Span{{Text: message}},
	}, reason != "" || found != ""
}
