// Package outputs writes to the devices of a Unit: users' values, steps, pulses, refreshes, watchdogs, safe values and stop commands
// (requirements P-16b, S-11, S-13, S-14, S-21, E-02, E-05, E-08, E-09, E-11, E-12, F-13).
//
//	desired state ────────▶ mode ─┬─▶ steps, stop commands, users' values ─▶ requests ─┐
//	local decision ────────────┘  └─▶ the goal of each tag ────────────────────────────┼─▶ due ─▶ one writer for each device
//	readings, results of writes ───────────────────────────────────────────────────────┘
//
// The mode says what may be written. One goroutine for each device does all its writes, so that no device delays another, and no write
// overtakes another. The pure function schedule.Due returns its next write.
//
// docs/glossary.md defines the terms that users see. This package and its subpackages also use these:
//   - The goal is the sequence that the state of the Unit asks for, such as start or hold.
//   - The mode holds after the sequence of a hold, stop, abort or completion has ended. The runtime then enforces the safe values: it
//     writes them, reads them back, and corrects them.
//   - An epoch is a period with one activity, such as a run or a sequence. Its end cancels its writes.
//   - A pulse is a Command that is set back after a time, like a push button. It is open until then.
//   - A refresh repeats a value for a device that would otherwise fall back to its own.
//   - safeWhen is the Unit's list of conditions for a standstill, such as "speed below 1". The time to stop is its safeWithin.
//   - A released device is out of service and gets no stop, because people may be working on it.
//
// Most decisions are in subpackages that know no lock, clock, device or file:
//   - permit: what may be written, and when the runtime must end a run.
//   - schedule: which write is due at a device. It uses safevalue for each Output, and delivery for retries.
//   - stopstate: whether the equipment has stopped.
//   - stop: which device owes a stop, when it gets its stop commands again, and when it is released.
//
// This package collects their inputs under its lock, executes their results, and saves its state with statefile. Read it in this order:
//   - The mode: desired.go, localdecision.go, update.go, mode.go, sequence.go, takeover.go.
//   - What each tag must have: commanded.go, runon.go, writeinputs.go.
//   - How it is written: writer.go, writerloop.go, tasks.go, write.go, enforce.go, steps.go, repeatstop.go.
//   - The stop: unitstop.go, assess.go, service.go, failedstop.go, shutdown.go.
package outputs

import (
	"context"
	"sync"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
)

// Outputs writes to the devices of a Unit. Apply and Stop must not run at the same time.
type Outputs struct {
	environment
	started time.Time
	// commandsDue wakes the goroutine that repeats stop commands.
	commandsDue chan struct{}
	// pendingStops wakes the goroutine that sends stop commands to devices that were taken out of service before they had stopped.
	pendingStops notify.Broadcaster
	// waits is cancelled at shutdown, when no time is left for the waits between stop commands.
	waits    context.Context
	endWaits context.CancelFunc

	// commitMu is held while a new desired state or local decision is saved and put in effect. Take it before mu.
	commitMu sync.Mutex
	// saved is what this process has last saved to the state file. commitMu guards it.
	saved statefile.State

	// mu guards the remaining fields.
	current mode
	unit    configfile.Unit
	stop    unitStop
	result  runResult
	// permissive is the result of the last check for a command, or nil.
	permissive *permissive
	// suspects has the tags that have not shown a standstill since a restore, with their last activity. It is nil without that check.
	// sawActivity is true if one of them has had an activity.
	suspects    map[runtimeapi.TagKey]string
	sawActivity bool
}

func (o *Outputs) mode() *mode {
	o.mu.Lock()
	defer o.mu.Unlock()
	return new(o.current)
}

// State returns the current DesiredState.State, or "".
func (o *Outputs) State() isa88.State {
	return ptr.Deref(o.mode().Desired, runtimeapi.DesiredState{}).State
}

// IsActiveRuntime reports whether the current desired state names this pod as the active runtime.
func (o *Outputs) IsActiveRuntime() bool { return o.mode().IsNamed() }

// SteppedDown reports whether another runtime has taken over.
func (o *Outputs) SteppedDown() bool { return o.mode().SteppedDown }

// Uptime returns the time since the process started.
func (o *Outputs) Uptime() time.Duration { return o.now().Sub(o.started) }

// SinceDesiredState returns the time since the last desired state, or since the process started.
func (o *Outputs) SinceDesiredState() time.Duration { return o.now().Sub(o.mode().LastContact) }

func (o *Outputs) failedStop() *v1alpha1.FailedStop {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.stop.failed
}

func (o *Outputs) stopStatus() stopStatus {
	s := &o.stop
	stepsEnded := s.attempt != nil && !s.attempt.Repeating()
	return stopStatus{phase: s.state.Phase(), deadline: s.deadline(&o.current), trialEnd: s.state.TrialEnd(), stepsEnded: stepsEnded}
}

func (o *Outputs) recordReadback(output runtimeapi.TagKey, end time.Time) {
	o.stop.readback.Record(output, end)
}
