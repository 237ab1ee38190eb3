package schedule

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// Inputs is a snapshot of the runtime's mode and of the state of one device. It is the input of the pure functions that decide
// what to write to the device, such as Due and Feeds.
type Inputs struct {
	// The embedded struct has the time and the health of the device. compareOutput fills in the remaining fields for each tag.
	safevalue.Inputs
	// Epoch identifies the runtime's present activity, such as one start sequence.
	Epoch     Epoch
	Authority permit.Authority
	Phase     Phase
	// RunOn lists which Outputs keep running during a long stop sequence, like a cooling fan, and which get their safe values early.
	RunOn RunOn
	Stop  stopstate.Phase
	Grace Grace
	// Skipped has the tags that must not be written, because another tag writes the same output.
	Skipped map[runtimeapi.TagKey]bool

	Link    Link
	Service ServiceState
	// CommandedAt is the end of the last write of a Command.
	CommandedAt time.Time
}

// Enforces reports whether a tag is an Output that must get its safe value now.
func (c *Inputs) Enforces(p *Point) bool {
	if p.Tag.SafeValue == nil {
		return false
	}
	return c.Phase == PhaseSafeValues || c.RunOn.Enforced[p.Tag.TagKey]
}

// EnforcesAny reports whether any Output must get its safe value now.
func (c *Inputs) EnforcesAny() bool {
	return c.Phase == PhaseSafeValues || len(c.RunOn.Enforced) > 0
}

// AwaitsPendingStop reports whether the device does not yet show the effect of its pending stop.
func (c *Inputs) AwaitsPendingStop() bool {
	return c.Service == AwaitingStop && c.Grace != GraceOnProbation
}

// Epoch is an opaque identity for one activity of the runtime, such as a run or a sequence. This package only compares it.
type Epoch any

// Phase is what the state of the Unit means for its Outputs.
type Phase uint8

// The values of Phase.
const (
	// PhaseRun: Outputs keep their values, during a run and during a complete or reset sequence.
	PhaseRun Phase = iota
	// PhaseIdle: Outputs are only observed.
	PhaseIdle
	// PhaseStopSteps: a hold, stop or abort sequence runs.
	PhaseStopSteps
	// PhaseSafeValues: all safe values are enforced.
	PhaseSafeValues
)

// Link is whether a device responds to requests.
type Link uint8

// The values of Link.
const (
	LinkUp Link = iota
	// LinkIgnoresStop: the device does not respond to its stop commands, or has refused both them and its watchdog.
	LinkIgnoresStop
	// LinkDown: the device is disconnected, or a device with another identity responds at its address.
	LinkDown
)

// Grace is whether the runtime still has a reason to feed the watchdogs of equipment that has not confirmed its stop.
type Grace uint8

// The values of Grace.
const (
	// GraceOver: safeWithin has passed, and so has the time that a reading needs to show the result.
	GraceOver Grace = iota
	// GraceRunning: the equipment still has time to stop, or no stop is in progress.
	GraceRunning
	// GraceAfterClear: a user has just sent CLEAR, which resumes all watchdogs for safeWithin.
	GraceAfterClear
	// GraceOnProbation: a device that has a pending stop appears stopped. Its watchdog is fed to test whether the equipment stays stopped.
	GraceOnProbation
)

// ServiceState is who is in charge of the equipment at a device.
//
//	InService ── leaves service ──────────────────────────────────► Released ── back in service ──► InService
//	    └─────── leaves before it has its stop ──► AwaitingStop ─ takes it ┘
type ServiceState uint8

// The values of ServiceState.
const (
	// InService: the device takes part in runs and stops.
	InService ServiceState = iota
	// AwaitingStop: the device has left service, or a user has ended the Unit's stop, before the device had taken that stop. The runtime
	// keeps sending the stop, in any state of the Unit.
	AwaitingStop
	// Released: people may work on the device. The runtime only feeds its watchdogs, and refreshes safe values that the device still
	// shows.
	Released
)

// RunOn is the state of the Outputs during the steps of a hold, stop or abort sequence. At all other times it is the zero value. Its maps
// are replaced but never changed, because copies of the mode share them.
type RunOn struct {
	// Since is when the steps began. It stays if another sequence takes over, as with ABORT during a hold sequence.
	Since time.Time
	// Running has the tags that the remaining steps write, like the fan. These Outputs keep the values of the run.
	Running map[runtimeapi.TagKey]bool
	// Enforced has the Outputs that already get their safe values, like the valve. It is empty until the run-on delay has passed.
	Enforced map[runtimeapi.TagKey]bool
	// DueAt is the end of the run-on delay. It is zero if no run-on is waiting.
	DueAt time.Time
}
