package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
)

// An approver who sends no hash, as with a manifest, may not have seen a review. This file has the warnings of such a write. Each is one
// line, because it is sent as an HTTP header.

// MissingRenewal returns why a stored machine gets nothing until its approval is renewed, and how to do that. It returns "" otherwise.
func MissingRenewal(machine *v1alpha1.TalosMachine) string {
	const prefix = "nothing is sent to the machine: "
	if lapse := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionApprovalLapsed); lapse != nil {
		return oneLine(prefix + lapse.Message) // The message has the next step.
	}
	if renewal := renewalOf(machine, machine); renewal != nil {
		return oneLine(prefix + renewal.Message + ". " + v1alpha1.HowToRenew)
	}
	return ""
}

// Summary returns the role, the endpoint and the install disk that a write approves. installDisk is nil if it is unknown.
func Summary(machine *v1alpha1.TalosMachine, installDisk *v1alpha1.MachineDisk) string {
	if installDisk != nil {
		// Name its present path. Since the approval, the recorded one may have passed to another disk.
		installDisk = cmp.Or(diskplan.Find(*installDisk, reportedDisks(machine)), installDisk)
	}
	endpoint := cmp.Or(machine.Spec.Endpoint, "an unknown address")
	install := DescribeInstall(erasesDisk(machine), installDisk)
	return oneLine(escape(fmt.Sprintf("this approves a %s at %s, and %s", machine.Spec.Role, endpoint, install)))
}

// Roles returns the disks that the new disk roles of a write may erase. stored is the machine before the write.
func Roles(stored, machine *v1alpha1.TalosMachine, installDisk *v1alpha1.MachineDisk) []string {
	return linesOf(roleWarnings(stored, machine, installDisk))
}

// Problems returns the blockers and the warnings of a review.
func Problems(review *v1alpha1.MachineReview) []string {
	return linesOf(slices.Concat(review.Blockers, review.Warnings))
}

func linesOf(problems []v1alpha1.ReviewWarning) []string {
	return xslices.Map(problems, func(problem v1alpha1.ReviewWarning) string { return oneLine(problem.Message) })
}

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", " ") }
