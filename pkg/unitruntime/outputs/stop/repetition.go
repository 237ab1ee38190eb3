package stop

import (
	"maps"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
)

// Repetition is one run of the stop sequence, only for the devices whose commands are due.
type Repetition struct {
	Steps   permit.Steps
	Modules map[string]bool
	// Refused is true for the devices that get a retry because they have refused their last attempt.
	Refused map[string]bool
	// Busy has the devices that an outer repetition still has to stop. It is nil outside the waits of a run-on.
	Busy map[string]bool
	// FirstRun is true if the sequence has not run before. Only then do long waits (a run-on, such as cooling) get their full time.
	FirstRun bool
	// Record takes the result of a device's commands. End ends the repetition. Neither changes a later stop.
	Record func(module string, result delivery.Result, now time.Time)
	End    func(now time.Time)
}

// BeginRepetition begins a repetition of the steps for the due devices, except the busy ones. It returns nil if none is left.
func (a *Attempt) BeginRepetition(steps permit.Steps, due, busy map[string]bool, timeToStop time.Duration, now time.Time) *Repetition {
	if busy != nil {
		// The run-on is not over, so a false safeWhen is no reason to repeat accepted commands.
		due = maps.Clone(due)
		maps.DeleteFunc(due, func(module string, _ bool) bool { return busy[module] || a.devices[module].commands.Delivered() })
	}
	if len(due) == 0 {
		return nil
	}
	r := &Repetition{Modules: map[string]bool{}, Refused: map[string]bool{}, Busy: busy, Record: a.record}
	r.End = func(now time.Time) {
		a.repetitions--
		if a.clockStart.IsZero() && a.repetitions == 0 && !a.hasPendingCommands() {
			a.beginTimeAfter(steps, now)
		}
	}
	// After a late takeover, the first run was the previous runtime's.
	r.FirstRun = !a.sequenceRan && !a.lateTakeover
	resumeAt := a.beginRepetition(timeToStop, now)
	r.Steps = steps[min(resumeAt, len(steps)):]
	for module := range due {
		// A retry must begin with the device's first command. If the sequence resumes after that, the retry gets its own repetition.
		if d := a.devices[module]; d.commands.Pending || resumeAt == 0 || steps.FirstCommand(module) >= resumeAt {
			r.add(d)
			if steps.LastCommand(module) < resumeAt {
				// The device would otherwise get none of its commands.
				r.Steps = steps
			}
		}
	}
	return r
}

// beginRepetition returns the index of the first step. Only the first repetition resumes a failed sequence in the middle, and only if
// commands are pending.
func (a *Attempt) beginRepetition(timeToStop time.Duration, now time.Time) (resumeAt int) {
	if a.hasPendingCommands() {
		resumeAt = a.resumeAt
	}
	a.resumeAt = 0
	hasTime := a.lateTakeover || !a.over(now, timeToStop)
	if !a.sequenceRan && hasTime {
		// This is the first run of the stop sequence, and the equipment is not overdue under this runtime. Cancel the time to stop,
		// because the steps may lead through unsafe states such as Stopping. The end of the repetition begins the time again.
		a.clockStart = time.Time{}
	}
	a.sequenceRan = true
	a.repetitions++
	a.lateTakeover = false
	return resumeAt
}

// Repeating reports whether a repetition is in progress.
func (a *Attempt) Repeating() bool { return a.repetitions > 0 }

// BeginRepetition begins a repetition for the device's pending stop. It ends with the last of the steps that commands the device.
func (d *Device) BeginRepetition(steps permit.Steps) *Repetition {
	generation := d.generation
	d.pending.due = false
	d.pending.sending = true
	r := &Repetition{Steps: steps[:steps.LastCommand(d.Name)+1], Modules: map[string]bool{}, Refused: map[string]bool{}}
	r.Record = func(_ string, result delivery.Result, now time.Time) {
		if d.generation == generation {
			d.commands.Record(now, result)
		}
	}
	r.End = func(time.Time) {
		if d.generation == generation {
			d.pending.sending = false
		}
	}
	r.add(d)
	return r
}

func (r *Repetition) add(d *Device) {
	r.Modules[d.Name] = true
	r.Refused[d.Name] = d.commands.RetriesRefusal()
	d.commands.Begin()
}

// SkipServedWaits lets a retry of refusals begin with its first command, because the refused attempts have already waited for the steps
// before it.
func (r *Repetition) SkipServedWaits() {
	first := len(r.Steps)
	for module := range r.Modules {
		if !r.Refused[module] {
			return
		}
		first = min(first, r.Steps.FirstCommand(module))
	}
	r.Steps = r.Steps[max(first, 0):]
}
