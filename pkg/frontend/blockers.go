package frontend

import (
	"slices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// OverridableInManual reports whether an override ignores an entry of status.blockers for the manual form of a command. The status is
// about the automatic form, whose sequence may need the failed device.
func OverridableInManual(blocker physical.UnitBlocker) bool {
	return blocker.Overridable || IsDeviceFailure(blocker)
}

// IsDeviceFailure reports whether the object of a blocker is a device that has failed, or is not being monitored.
func IsDeviceFailure(blocker physical.UnitBlocker) bool {
	return slices.Contains([]string{
		physical.ReasonModuleFault, physical.ReasonModuleUnknown, physical.ReasonModuleMissing, physical.ReasonModuleNotMeasured,
		physical.ReasonDeviceLost, physical.ReasonDeviceUnreadable, physical.ReasonDeviceHalted,
	}, blocker.Reason)
}
