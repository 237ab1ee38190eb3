package decision

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// These rules of status.advice bring devices back into service. A device that works again stays out of service until a user ends that.

// returnToService applies if the sequence of the command writes to a device that is out of service.
func (a advisor) returnToService() *v1alpha1.UnitAdvice {
	blocker := findBlocker(a.blocked, v1alpha1.ReasonModuleOutOfService)
	if blocker == nil {
		return nil
	}
	return a.adviseOnReturn(blocker.Object)
}

// adviseOnReturn returns how a device gets back into service.
func (a advisor) adviseOnReturn(device string) *v1alpha1.UnitAdvice {
	fallback := a.manualFallback()
	if a.manual() != nil {
		fallback = onlyIf("that is not possible", commandStep(v1alpha1.CommandStop, noRemark))
	}
	if !a.works(device) {
		return adviseRepair(device, "Repair "+device+", and then put it back into service.", fallback)
	}
	advice := adviceOf(checkStep(device, "Make sure that the work at "+device+" has ended."),
		v1alpha1.AdviceStep{Action: v1alpha1.AdviceReturnToService, Object: device, Message: "Then put it back into service."})
	advice.Fallback = fallback
	return advice
}

// works reports whether a device would block no start if it were in service.
func (a advisor) works(device string) bool {
	problem, _ := a.moduleNamed(device).problem()
	return problem == ""
}

// withReturnToService adds a step for the devices that are out of service to the steps of any rule. It comes before the first command that
// they would refuse. If they refuse none, it is a reminder before the run, which would leave out their equipment.
func (a advisor) withReturnToService(steps []v1alpha1.AdviceStep) []v1alpha1.AdviceStep {
	for i, step := range steps {
		if devices := a.devicesThatRefuse(step); len(devices) > 0 {
			return slices.Insert(steps, i, a.laterReturnStep(devices))
		}
	}
	var returned []string
	for _, m := range a.Modules {
		if a.outOfService(m) && a.works(m.Name) {
			returned = append(returned, m.Name)
		}
	}
	run := slices.IndexFunc(steps, func(step v1alpha1.AdviceStep) bool { return beginsRun(step.Command) && !step.Manual })
	if run < 0 || len(returned) == 0 {
		return steps
	}
	message := "Put " + shortlist.Join(returned, namedTags) + " back into service if the work there has ended."
	return slices.Insert(steps, run, checkStep(returned[0], message))
}

// devicesThatRefuse returns the devices that refuse the command of a step because they are out of service.
func (a advisor) devicesThatRefuse(step v1alpha1.AdviceStep) []string {
	if !beginsRun(step.Command) && step.Command != v1alpha1.CommandReset {
		return nil
	}
	var devices []string
	for _, blocker := range a.serviceBlockers(&v1alpha1.UnitCommandRecord{Command: step.Command, Manual: step.Manual}) {
		if blocker.Reason == v1alpha1.ReasonModuleOutOfService {
			devices = append(devices, blocker.Object)
		}
	}
	return devices
}

// laterReturnStep returns the step that ends the time out of service of devices, after other steps.
func (a advisor) laterReturnStep(devices []string) v1alpha1.AdviceStep {
	back := shortlist.Join(devices, namedTags) + " back into service"
	if broken := slices.IndexFunc(devices, func(device string) bool { return !a.works(device) }); broken >= 0 {
		message := "Then repair " + devices[broken] + ", and put " + back + "."
		return v1alpha1.AdviceStep{Action: v1alpha1.AdviceRepair, Object: devices[broken], Message: message}
	}
	message := "Then put " + back + ", once the work there has ended."
	return v1alpha1.AdviceStep{Action: v1alpha1.AdviceReturnToService, Object: devices[0], Message: message}
}
