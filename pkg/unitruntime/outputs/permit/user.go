package permit

import (
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// UserWrites decides which values users may write.
type UserWrites struct {
	Role
	Config *config.Config
	// ObservedState is the state of the Unit as the runtime knows it.
	ObservedState isa88.State
	// Revision is the revision of the desired state when the current epoch began.
	Revision int64
	// AwaitsSetpoints is true if a run has begun before the last Setpoints for it are written.
	AwaitsSetpoints bool
	// Tolerated has the tripped interlocks that a manual run tolerates.
	Tolerated []string
}

// Check returns why users may not make these writes now, or nil.
func (u *UserWrites) Check(request runtimeapi.WriteRequest, now time.Time) *wire.Error {
	switch {
	case u.Decision.Holds():
		// The server may not know of the local decision yet.
		return Conflict("the runtime holds the Unit: %s", u.Decision.Causes[0].Message)
	case !u.FromServer:
		return Conflict("the runtime does not know yet whether the Unit is Running; try again")
	case u.Decision != nil || !acceptsWrites(u.Desired.State):
		return Conflict("the Unit is %s: values can be written only while it is Running, Setpoints also in Idle and Held",
			u.ObservedState)
	case !u.IsActive():
		return Conflict("another runtime of the Unit has taken over; try again")
	case u.LeaseLeft(now) == 0:
		return Conflict("the server has not renewed the runtime's lease; try again")
	case u.AwaitsSetpoints:
		return Conflict("Setpoints from before the start are still being written; try again")
	case request.Revision != 0 && request.Revision < u.Revision:
		// The server accepted the request before the current epoch began. Revision 0 disables this check.
		return Conflict("the Unit has restarted since the request; write again if you still want the values")
	}
	for _, write := range request.Writes {
		if t := u.Config.Tag(write.TagKey); t != nil {
			if refusal := u.checkWrite(t, write.Value, now); refusal != nil {
				return refusal
			}
		}
	}
	return nil
}

func acceptsWrites(state isa88.State) bool {
	return state == isa88.Running || isa88.AcceptsSetpoints(state)
}

// checkWrite returns why the role of a tag forbids a user's write now, or nil.
func (u *UserWrites) checkWrite(t *config.Tag, value string, now time.Time) *wire.Error {
	isSetpoint := t.Role == v1alpha1.TagRoleSetpoint
	switch {
	case u.Desired.State != isa88.Running && !isSetpoint:
		return Conflict("the Unit is %s: values can be written only while it is Running, Setpoints also in Idle and Held", u.Desired.State)
	case isSetpoint:
		return nil
	case u.Desired.Manual() == nil && t.WrittenByStep:
		return Conflict("%s belongs to the Unit's sequences: to write it, send HOLD, then RESTART with --manual", t.Path())
	case Stops(u.Config, t, value, v1alpha1.SequenceHold, v1alpha1.SequenceStop, v1alpha1.SequenceAbort):
		// A write that stops equipment is allowed despite interlocks.
		return nil
	case t.Role == v1alpha1.TagRoleCommand && plantconfig.SameValue(value, "0"):
		// Writing 0 only sets a Command back, like releasing a button.
		return nil
	}
	return u.checkToleratedInterlocks(t, now)
}

// checkToleratedInterlocks returns why an interlock forbids switching a tag on, or nil.
//
// A manual run may begin although an interlock is tripped, for example to drain a tank that is too full. The interlock is then
// tolerated. Until it clears, users may switch on only the tags that it allows.
func (u *UserWrites) checkToleratedInterlocks(t *config.Tag, now time.Time) *wire.Error {
	for _, interlock := range u.Config.Logic.Interlocks {
		restricts := slices.Contains(u.Tolerated, interlock.Name) && !u.Desired.Bypassed(interlock.Name, now)
		if restricts && !slices.Contains(interlock.Allows, t.Path()) {
			return Conflict("%s cannot be switched on until interlock %s has cleared. It allows: %s",
				t.Path(), interlock.Name, strings.Join(interlock.Allows, ", "))
		}
	}
	return nil
}
