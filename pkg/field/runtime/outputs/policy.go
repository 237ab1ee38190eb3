package outputs

import (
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
