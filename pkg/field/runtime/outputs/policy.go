package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// permission defines what may be written to devices.
type permission uint8

const (
	// allowNothing: no writes.
	allowNothing permission = iota
	// allowUserValues: only values of users.
	allowUserValues
	// allowHoldValues: only hold values and stop commands.
	allowHoldValues
	// allowSteps: only the steps of a sequence.
	allowSteps
)

// writePolicy defines what may be written. Each change starts a new epoch and cancels earlier writes.
type writePolicy struct {
	permission permission
	// id identifies the hold or the sequence. Each hold begins with a write of all hold values.
	id int
}

// permissionOf derives the permission without steps from the current desired state, the latch, whether that state came since the program
// started, and the runtime's own pod. After a restart, an old desired state still holds the Unit but does not allow users' values.
func permissionOf(desired *runtimeapi.DesiredState, latch *runtimeapi.Latch, fresh bool, pod string) permission {
	switch {
	case latch != nil, desired != nil && isa88.Holds(desired.State):
		return allowHoldValues
	case desired != nil && desired.LetsUsersWrite(pod, 0) && fresh:
		return allowUserValues
	default:
		return allowNothing
	}
}

// refreshPolicy defines what the tags with a refresh period get.
type refreshPolicy uint8

const (
	// refreshNothing: no refreshes.
	refreshNothing refreshPolicy = iota
	// refreshLastValue: the last value that the device has accepted.
	refreshLastValue
	// refreshShownValue: the last value, but only if a reading shows it. A stop command or a person may have switched the output off.
	refreshShownValue
	// refreshHoldValue: the hold value, whatever the device shows.
	refreshHoldValue
)

// refreshPolicy returns what the runtime of a pod refreshes at a device.
// Hold values need no recent desired state: a runtime cannot distinguish a lost server from being replaced, and they start nothing.
func (m controlMode) refreshPolicy(pod string, outOfService bool, now time.Time) refreshPolicy {
	switch {
	case !m.isActiveRuntime(pod):
		return refreshNothing
	case m.holds() && outOfService:
		return refreshShownValue
	case m.holds():
		return refreshHoldValue
	case m.desired.State == isa88.Idle, !m.fresh, !m.desired.IsOnlyActiveRuntime(pod, now.Sub(m.lastContact)):
		return refreshNothing
	case m.goal.EndsWithHoldValues():
		return refreshShownValue
	default:
		return refreshLastValue
	}
}
