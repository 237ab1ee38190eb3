package console

import (
	"strings"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Mark shows the state of a device. It is empty for a normal device.
type Mark string

// The letters are those of NAMUR NE 107.
const (
	MarkFailure       Mark = "F"
	MarkFunctionCheck Mark = "C"
	MarkSpecification Mark = "S"
	MarkMaintenance   Mark = "M"
	MarkUnknown       Mark = "?"
)

// explainUnit returns what to do for the reason of a Unit's condition, or "". The condition's own message describes the problem.
func explainUnit(reason string) string {
	switch reason {
	case physical.ReasonNotReached:
		return "Find out why it does not stop, then repeat the command."
	case physical.ReasonHoldValuesRefused:
		return "Correct the tag or the device."
	case physical.ReasonHoldValuesNotKept:
		return "Find what changes the output, then repeat the command."
	case physical.ReasonHoldValuesSkipped:
		return "Give each output only one tag."
	case physical.ReasonHoldPlanOutdated:
		return "Check the runtime's version and the last edit of the tags."
	case physical.ReasonWatchdogRefused:
		return "Correct the watchdog tag."
	case physical.ReasonStateTooLong:
		return "Check what the equipment waits for."
	case physical.ReasonRuntimeUnschedulable:
		return "Check the nodes, and the node selector of the Unit."
	case physical.ReasonRuntimeNodeLost, physical.ReasonRuntimeUnreachable, physical.ReasonRuntimeReplaced:
		return "Check the node of the runtime."
	case physical.ReasonRuntimeConfigRefused:
		return "Correct the tags of the Unit."
	case physical.ReasonTagNotFound, physical.ReasonTagInvalid:
		return "Correct the Unit or its ControlModule."
	case physical.ReasonConfigTooLarge:
		return "Spread the tags over several Units."
	case physical.ReasonRuntimeNameTaken:
		return "Rename or remove the other object."
	case physical.ReasonDeviceLost:
		return "Check the network between the runtime's node and the device."
	case physical.ReasonDeviceHalted:
		return "Clear the fault of the device, or start its program."
	case physical.ReasonDeviceUnreadable:
		return "Check the device and the addresses of its tags."
	case physical.ReasonDeviceExchanged:
		return "Connect the right device, or accept the new one in its IOModule."
	case physical.ReasonValuesTooOld:
		return "Read fewer tags from the device, or give them a longer period."
	case physical.ReasonFromSnapshot:
		return "Check the equipment before you start the Unit."
	default:
		return ""
	}
}

// markOf returns the mark of a device, or "" if it is normal.
func markOf(module *physical.IOModule, outOfService bool) Mark {
	switch {
	case outOfService:
		return MarkFunctionCheck
	case module.Status.State == physical.ModuleFault || module.Status.State == physical.ModuleOffline:
		return MarkFailure
	case module.Status.State != physical.ModuleOnline:
		return MarkUnknown
	}
	switch module.Status.Health {
	case physical.HealthFailure:
		return MarkFailure
	case physical.HealthFunctionCheck:
		return MarkFunctionCheck
	case physical.HealthOutOfSpecification:
		return MarkSpecification
	case physical.HealthMaintenanceRequired:
		return MarkMaintenance
	default:
		return ""
	}
}

// sentence returns a message of the server as a sentence.
func sentence(message string) string {
	message = strings.TrimSpace(message)
	if message == "" {
		return ""
	}
	first := []rune(message)[0]
	out := strings.ToUpper(string(first)) + message[len(string(first)):]
	if !strings.ContainsAny(out[len(out)-1:], ".!?") {
		out += "."
	}
	return out
}
