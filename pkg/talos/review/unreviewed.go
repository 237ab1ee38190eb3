package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/installdisk"
)

// An approver who sends no hash, as with a manifest, may not have seen a review. This file has the warnings of such a write. Each is one
// line, because it is sent as an HTTP header.

// MissingRenewal returns why a stored machine gets nothing until its approval is renewed, and how to do that. It returns "" otherwise.
func MissingRenewal(machine *v1alpha1.TalosMachine) string {
	const prefix = "nothing is sent to the machine: "
	if lapse := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionApprovalLapsed); lapse != nil {
		return oneLine(prefix + lapse.Message) // The message has the next step.
	}
	if renewal := RenewalOf(machine, machine); renewal != nil {
		return oneLine(prefix + renewal.Message + ". " + v1alpha1.HowToRenew)
	}
	return ""
}

// Summary returns the role, the endpoint and the install disk that the approval of a stored machine covers.
func Summary(machine *v1alpha1.TalosMachine) string {
	disk := "no disk"
	if erasesDisk(machine) {
		disk = "the first disk that matches spec.install"
		if approved := ptr.Deref(machine.Status.Approval, v1alpha1.MachineApproval{}).InstallDisk; approved != nil {
			disk = installdisk.Describe(withCurrentPath(*approved, machine))
		}
	}
	endpoint := cmp.Or(machine.Spec.Endpoint, "an unknown address")
	return oneLine(escape(fmt.Sprintf("this approves a %s at %s, and erases %s", machine.Spec.Role, endpoint, disk)))
}

// withCurrentPath returns a disk as the machine lists it now. Since the approval, its path may have passed to another disk.
func withCurrentPath(disk v1alpha1.MachineDisk, machine *v1alpha1.TalosMachine) v1alpha1.MachineDisk {
	for _, listed := range ptr.Deref(machine.Status.Hardware, v1alpha1.MachineHardware{}).Disks {
		if installdisk.Same(disk, listed) {
			return listed
		}
	}
	return disk
}

// Problems returns the blockers and the warnings of a review.
func Problems(review *v1alpha1.MachineReview) []string {
	var lines []string
	for _, problem := range slices.Concat(review.Blockers, review.Warnings) {
		lines = append(lines, oneLine(problem.Message))
	}
	return lines
}

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", " ") }
