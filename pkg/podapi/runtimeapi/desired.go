package runtimeapi

import (
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const (
	// KeepAlive is how often the controllers repeat an unchanged DesiredState.
	KeepAlive = time.Second
	// Lease is how long after DesiredState.LeaseStart the active runtime may send writes that can start something. The server names another
	// active runtime only after that time, or after this one has stepped down or ended.
	Lease = 3 * time.Second
	// RenewalWait is how long such a write waits for the next lease.
	RenewalWait = 2 * time.Second
	// ContactTimeout is the time without a desired state after which the runtime assumes that the server is unavailable.
	ContactTimeout = 10 * time.Second
	// EndLimit is how long a runtime may continue after its pod was asked to end. It is also how long the server waits for safe values
	// before it removes the runtime of a deleted Unit.
	EndLimit = 30 * time.Second
	// StopLimit is when a runtime that was asked to end sends all safe values and stop commands, even in the middle of a sequence. A node
	// that shuts down does not wait for EndLimit: Talos kills its pods after 20 s.
	StopLimit = 16 * time.Second
)

// DesiredState is the state of a Unit that the server has stored, and what the runtime needs to pursue it. The controllers repeat it every
// KeepAlive. Its slices, maps and pointers are shared, and must not be changed.
//
// A Unit can have two runtimes during a move to another node. Only the active runtime operates the equipment, and it needs a lease to
// start anything. The other one is a standby.
type DesiredState struct {
	// UID of the Unit. The runtime refuses a desired state for another Unit with 409.
	UID string `json:"uid"`
	// Revision is a resourceVersion of the Unit. The runtime refuses a lower revision than the current one with 409,
	// because it comes from a previous leader.
	Revision int64 `json:"revision"`
	// State of the Unit. A state that ends in -ing begins with its sequence. In the states of isa88.Holds, the runtime then pursues the
	// safe state.
	State isa88.State `json:"state"`
	// Deleted is true if the Unit no longer exists. State is then Aborting, and no other state follows.
	Deleted bool `json:"deleted,omitempty"`
	// Steps limits the sequence of State.
	Steps StepPolicy `json:"steps,omitempty"`
	// Run is the Unit's run, or nil.
	Run *v1alpha1.UnitRun `json:"run,omitempty"`
	// RunFinished is true if Run has reached Complete, Stopped or Aborted. Later events do not belong to it.
	RunFinished bool `json:"runFinished,omitempty"`
	// RunFinishedAt is when that was, by the server's clock.
	RunFinishedAt time.Time `json:"runFinishedAt,omitzero"`
	// Check is a START or RESTART that waits for ReportedState.Permissive, or nil.
	Check *Check `json:"check,omitempty"`
	// CheckEquipment asks for ReportedState.EquipmentCheck, after a restore of the store.
	CheckEquipment bool `json:"checkEquipment,omitempty"`
	// Bypasses has the end of each bypass, by the name of its interlock or the path of its tag.
	Bypasses map[string]time.Time `json:"bypasses,omitempty"`
	// OutOfService is the list in the Unit's status. A new active runtime continues from it.
	OutOfService []v1alpha1.DeviceOutOfService `json:"outOfService,omitempty"`
	// Written has the last values that were sent to devices, from the Unit's status.writes. The runtime expects them at the Outputs and
	// Setpoints that it has not written itself.
	Written []WrittenValue `json:"written,omitempty"`
	// WrittenIncomplete is true if the run may have written an Output that has no certain value in Written.
	WrittenIncomplete bool `json:"writtenIncomplete,omitempty"`

	// Episode identifies the hold. Each episode begins with a write of all safe values.
	Episode string `json:"episode,omitempty"`
	// Cause is the first cause of that hold. The runtime only publishes it.
	Cause HoldCause `json:"cause,omitzero"`
	// Command is the ID of the last HOLD, STOP, ABORT or CLEAR while the Unit holds. A new one repeats all safe values and stop commands.
	Command string `json:"command,omitempty"`
	// Clear is true if that command is CLEAR. Only the runtime that sees it arrive ends a pause of the watchdogs.
	Clear bool `json:"clear,omitempty"`
	// Stop is the state in the Unit's status. A new active runtime continues from it.
	Stop v1alpha1.StopState `json:"stop,omitempty"`
	// Skipped has the tags that get no safe value and no command, because their output belongs to another tag.
	Skipped []TagKey `json:"skipped,omitempty"`
	// FailedStop is the one in the Unit's status, or nil. Each runtime keeps it latched until it has ClearedAt.
	FailedStop *v1alpha1.FailedStop `json:"failedStop,omitempty"`
	// AcknowledgedDecision is the ID of the runtime's LocalDecision that the server has stored as a hold. The runtime then releases the
	// decision when the state allows it to.
	AcknowledgedDecision string `json:"acknowledgedDecision,omitempty"`

	// ActiveRuntime is the UID of the pod whose runtime operates the Unit. Other runtimes that get this desired state write only safe
	// values, and a previous active runtime steps down.
	ActiveRuntime string `json:"activeRuntime,omitempty"`
	// Phase is the state of the failover or switchover to that runtime.
	Phase Phase `json:"phase,omitempty"`
	// LeaseStart is the RuntimeInfo.Uptime in the last reported state that the server received. The lease counts from that uptime, so a
	// delay in the network cannot extend it. With LeaseStart at 100 s, the lease ends at an uptime of 103 s, whenever the message arrives.
	// With 0, the desired state grants no lease.
	LeaseStart time.Duration `json:"leaseStart,omitempty"`
	// Previous is the progress that the last active runtime has reported, or nil. A new active runtime continues it.
	Previous *PreviousProgress `json:"previous,omitempty"`
	// Probes has the host:port of the probes through which the runtime uses devices, by the name of the IOModule. The config file has
	// these addresses too, but its update can take a minute. The runtime needs them sooner, because a new probe takes over the only
	// connection to the device at once.
	Probes map[string]string `json:"probes,omitempty"`
}

// Phase is how far the active runtime is in taking over from the previous one.
type Phase string

const (
	// PhaseSteady means that no other runtime acts on the Unit.
	PhaseSteady Phase = ""
	// PhaseFencing means that another runtime may still have a lease. So the active runtime gets none.
	PhaseFencing Phase = "Fencing"
	// PhaseSwitchover is Fencing in a planned move. The previous runtime had no sequence to execute, and has not operated the Unit in a
	// later state. So the new one may execute the sequence of this desired state. It lasts at least until the new runtime has accepted it.
	PhaseSwitchover Phase = "Switchover"
	// PhaseFailover means that the lease of an unresponsive runtime has expired. It may have sent stop commands, or may still do so. So the
	// active runtime holds a Running Unit with Commands if safeWhen is true when it takes over, or becomes true in this phase.
	PhaseFailover Phase = "Failover"
	// PhaseUnwatched means that the server has started, and does not know whether any runtime has supervised the running Unit meanwhile.
	// A runtime that has had a desired state in another phase ignores this. Any other holds the Unit when it becomes the active runtime.
	PhaseUnwatched Phase = "Unwatched"
)

// GrantsLease reports whether a desired state in this phase is a lease for the active runtime.
func (p Phase) GrantsLease() bool { return p == PhaseSteady || p == PhaseFailover }

// StepPolicy limits the sequence of a desired state. The zero value does not.
type StepPolicy string

const (
	// StepsNone means that the state has no sequence this time, for example after STOP in Idle.
	StepsNone StepPolicy = "None"
	// StepsExpired means that it is too late to begin a start, restart or reset sequence.
	StepsExpired StepPolicy = "Expired"
)

// WrittenValue is the last value that was sent to a tag.
type WrittenValue struct {
	TagWrite
	// Uncertain is true if the device may not have got it. It then counts only if a reading shows it.
	Uncertain bool `json:"uncertain,omitempty"`
}

// Check is a START or RESTART that waits until the runtime has read whether the Unit may start. The result is a Permissive.
type Check struct {
	// ID is that of the command.
	ID      string                   `json:"id"`
	Command v1alpha1.UnitCommandName `json:"command"`
	Manual  bool                     `json:"manual,omitempty"`
	// Parameters are those that the run will have. Conditions use them while the check lasts.
	Parameters []v1alpha1.ParameterValue `json:"parameters,omitempty"`
}

// Bypassed reports whether an interlock or a tag of safeWhen is bypassed at a time. d may be nil.
func (d *DesiredState) Bypassed(subject string, now time.Time) bool {
	return d != nil && now.Before(d.Bypasses[subject])
}

// Manual returns the manual run while the Unit is Running in one, and otherwise nil.
func (d *DesiredState) Manual() *v1alpha1.ManualRun {
	if d.Run == nil || d.State != isa88.Running {
		return nil
	}
	return d.Run.Manual
}

// OpenRun returns the id of the run, or "" if there is none or it is finished.
func (d *DesiredState) OpenRun() string {
	if d.Run == nil || d.RunFinished {
		return ""
	}
	return d.Run.ID
}

// StepsDown reports whether the pod was the active runtime in the previous desired state and no longer is.
func (d *DesiredState) StepsDown(pod string, previous *DesiredState) bool {
	wasActive := previous != nil && previous.ActiveRuntime == pod
	otherIsActive := d.ActiveRuntime != pod && d.ActiveRuntime != ""
	return wasActive && otherIsActive
}

// RevisionOf returns the resourceVersion of a Unit as a number, or 0. A runtime compares these numbers to refuse outdated requests.
func RevisionOf(unit *v1alpha1.Unit) int64 {
	revision, err := strconv.ParseInt(unit.ResourceVersion, 10, 64)
	if err != nil {
		return 0
	}
	return revision
}
