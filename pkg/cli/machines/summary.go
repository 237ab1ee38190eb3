package machines

import (
	"cmp"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Summary is what a machine waits for, or why it failed.
type Summary struct {
	// Name is the host name of the machine, else its serial number, else its UUID.
	Name string
	// At most one of these is true.
	AwaitsApproval, Failed, AwaitsReboot bool
	// Problem is what it waits for, why it failed, or what is wrong while it runs.
	Problem string
	// Since is nil if the time is unknown.
	Since *metav1.Time
}

// Summarize returns the summary of a machine.
func Summarize(machine *v1alpha1.TalosMachine) Summary {
	s := Summary{Name: shortName(machine), Problem: approvalReason(machine)}
	s.AwaitsApproval = s.Problem != ""
	s.Failed = !s.AwaitsApproval && machine.Status.Phase == v1alpha1.MachineFailed
	if s.Failed {
		s.Problem = failureReason(machine)
		if found := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionConfigured); found != nil {
			s.Since = &found.LastTransitionTime
		}
	}
	reboot := condition(machine, v1alpha1.ConditionRebootRequired)
	if s.Problem == "" && reboot != nil && v1alpha1.IsApproved(machine) && !rebootPending(machine) && !machine.Status.Operation.Underway() {
		s.AwaitsReboot = true
		s.Problem = reboot.Message
		s.Since = &reboot.LastTransitionTime
	}
	if problem := runningProblem(machine); s.Problem == "" && problem != nil {
		s.Problem = problem.Message
		s.Since = &problem.LastTransitionTime
	}
	return s
}

// Product returns manufacturer and model of a machine.
func Product(machine *v1alpha1.TalosMachine) string { return product(hardwareOf(machine)) }

// DescribeDisk describes a disk by properties that do not change with its path.
func DescribeDisk(disk *v1alpha1.MachineDisk) string { return describeDisk(disk) }

// BackInMaintenance reports whether a machine has lost its configuration.
func BackInMaintenance(machine *v1alpha1.TalosMachine) bool {
	return condition(machine, v1alpha1.ConditionBackInMaintenance) != nil
}

// SharedWith returns the warning that another machine has the same hardware, or "".
func SharedWith(machine *v1alpha1.TalosMachine) string {
	if found := condition(machine, v1alpha1.ConditionSharesHardware); found != nil {
		return cmp.Or(found.Message, "another machine has the same serial number or MAC address")
	}
	return ""
}
