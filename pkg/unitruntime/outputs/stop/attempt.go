package stop

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
)

// A stop command can itself make safeWhen false for a while. For example, safeWhen asks for the PLC's state "Stopped", and the PLC reacts
// to each stop command with "Stopping". So only readings from after the last command can confirm a stop.

// Attempt is the work to stop the equipment for one goal. It begins when the goal's sequence has ended or failed. A new one replaces it
// when a user repeats the command, as with a second HOLD.
//
//	sequence | repetition, for pending commands | time to stop ............ | overdue
//	         ^ the attempt begins               ^ clockStart                ^ deadline
//
// At first, the equipment is neither safe nor unsafe. Readings that show safeWhen set safeSince. If they do not come by the deadline, or
// the equipment starts again, notSafe is set instead and further repetitions follow.
type Attempt struct {
	// devices are those that get stop commands, by their names.
	devices map[string]*Device
	// resumeAt is the index of the step at which the first repetition resumes a failed sequence.
	resumeAt int
	// clockStart is the beginning of the time to stop. It is zero while that time waits for the first run of the stop sequence.
	clockStart time.Time
	// sequenceRan is true once the stop sequence has had its first run, or is in it. Later repetitions do not extend the time to stop.
	sequenceRan bool
	// repetitions counts the repetitions in progress. There are several if devices get their retries during a long wait of the first run.
	repetitions int
	// lateTakeover is true if the Unit was already in a final state, such as Held, when this runtime took over. The equipment has then had
	// its time to stop under the previous runtime. The flag is cleared by a repetition, or when the time begins again.
	lateTakeover bool
	// expired is true if the equipment had no time left to stop at the last check.
	expired bool
	// wroteAt is the time of the last stop command, or at first the beginning of the attempt. Earlier readings cannot confirm the stop.
	wroteAt time.Time
	// effectVisible is true if a safe reading counts directly after the last stop command. Normally it counts only delivery.SettleDelay
	// later, because the PLC may still show its previous state. That wait is unnecessary if the previous state was not safe, or if the
	// sequence has already waited as long.
	effectVisible bool
	// moving is true if a Good value has contradicted safeWhen at the last check.
	moving bool
	// safeSince is when readings confirmed safeWhen. It is zero while the equipment is not known to be safe.
	safeSince time.Time
	// notSafe is set if safeWhen is not true although it should be, or if a device does not take a command. It is cleared when safeSince
	// is set.
	notSafe bool
	// lacksSensor is true if a sensor of safeWhen is bypassed or out of service. The stop commands then get all their repetitions, because
	// no reading can show that they have worked.
	lacksSensor bool
}

// Sequence is how the sequence of the goal has ended. Its status is empty if it has not run.
type Sequence struct {
	v1alpha1.SequenceStatus
	Executed permit.Steps
	// Began is its beginning. CommandedAt is the end of the last write of a Command.
	Began, CommandedAt time.Time
	// FailedWrite is the result of the write that made it fail, or nil.
	FailedWrite *delivery.Result
	// Stops is true if it has the steps of hold, stop or abort. Otherwise it is the Unit's own complete sequence.
	Stops bool
	// Inherited is true if it began under a previous runtime. LateTakeover is true if it has also ended there.
	Inherited, LateTakeover bool
}

// pendingAttempt returns an attempt in which all stop commands are due.
func pendingAttempt(devices []*Device, now time.Time) *Attempt {
	a := &Attempt{devices: map[string]*Device{}, wroteAt: now}
	for _, d := range devices {
		// A device that reconnects gets further repetitions. Set Recovered, so that only reconnects from now on have that effect.
		a.add(d, delivery.Tracker{Pending: true, Needed: true, Recovered: now})
	}
	return a
}

// NewAttempt returns the first attempt for a goal. The commands of its devices are pending, except those that the goal's sequence has
// already sent or made unnecessary.
func NewAttempt(devices []*Device, s Sequence, now time.Time) *Attempt {
	a := pendingAttempt(devices, now)
	// The effect is visible if the sequence is done and its last command is at least delivery.SettleDelay old. Being done is not enough,
	// because an "until" step ends at once if the PLC's state from before the command satisfies it.
	a.effectVisible = s.Phase == v1alpha1.SequenceDone && now.Sub(s.CommandedAt) >= delivery.SettleDelay
	switch {
	case s.LateTakeover:
		// The commands stay pending, because this runtime does not know which of them the previous runtime has delivered.
		a.lateTakeover = true
	case !s.Stops && !s.Inherited && s.Phase != v1alpha1.SequenceFailed:
		// The complete sequence has run to its end, so the stop commands are sent only if safeWhen fails.
		for _, d := range devices {
			d.commands = delivery.Tracker{Recovered: now}
		}
	case s.Stops && s.Step > 0:
		a.recordSentCommands(s, now)
	}
	// Begin the time to stop, unless it must wait for a repetition that sends the pending commands.
	if !a.hasPendingCommands() || a.lateTakeover {
		a.clockStart = now
	}
	return a
}

// recordSentCommands records the stop commands that a hold, stop or abort sequence has sent. They are then no longer pending.
func (a *Attempt) recordSentCommands(s Sequence, now time.Time) {
	// done is the number of steps that need no other attempt. s.Step counts from 1, and includes a failed step. A failed write or wait
	// must run again. An "until" step that has timed out need not, because a repetition goes on after a timeout anyway.
	done := int(s.Step)
	if s.Phase == v1alpha1.SequenceFailed && s.Executed[done-1].Until == nil {
		done--
	}
	a.resumeAt = done
	for module, d := range a.devices {
		// Count a resume during the sequence as new, because the halted program may have missed the commands.
		d.commands.Recovered = s.Began
		switch {
		case s.Executed.LastCommand(module) < done:
			d.commands.Record(now, delivery.Result{Response: delivery.Accepted})
		case s.FailedWrite != nil && s.Executed[done].Commands(module):
			// The failed step was a command of this device, so it counts as the device's first attempt.
			d.commands.Record(now, *s.FailedWrite)
		}
	}
	// If the sequence has failed before some device's turn, the first repetition counts as its first run.
	a.sequenceRan = !a.hasPendingCommands()
}

// Repeat ends the attempt, and returns the one that follows when a user repeats the command. All stop commands are pending again.
func (a *Attempt) Repeat(devices []*Device, atStandstill bool, now time.Time) *Attempt {
	a.End()
	next := pendingAttempt(devices, now)
	switch {
	case !atStandstill && !a.clockStart.IsZero():
		// Moving equipment keeps its deadline, so that users cannot postpone the alarm by repeating HOLD.
		next.clockStart = a.clockStart
		next.sequenceRan = true
	case len(devices) == 0:
		// There are no stop commands to wait for, so the new time to stop begins at once.
		next.clockStart = now
	}
	return next
}

// Edit adapts the attempt to an edit of the config, which may add or remove devices. An edit must not act like a user's command. So an
// added device has no pending stop commands, and gets them only if safeWhen is not true.
func (a *Attempt) Edit(devices []*Device, now time.Time) {
	previous := a.devices
	a.End()
	for _, d := range devices {
		commands := delivery.Tracker{Recovered: now}
		if known := previous[d.Name]; known != nil {
			commands = known.commands
		}
		// Allow all repetitions again, because the edit may have corrected the commands.
		commands.ResetRepetitions()
		a.add(d, commands)
	}
	// If the edit has removed all stop commands, the time to stop has nothing left to wait for.
	if len(devices) == 0 {
		a.clockStart = cmp.Or(a.clockStart, now)
	}
}

// Replace passes the results of a device's commands to a new record with the same name, as after the repair of an invalid Command.
func (a *Attempt) Replace(d *Device) {
	if known := a.devices[d.Name]; known != nil {
		a.add(d, known.commands)
	}
}

// End drops all devices, so that late results of the attempt no longer reach them. a may be nil.
func (a *Attempt) End() {
	if a == nil {
		return
	}
	for _, d := range a.devices {
		d.inAttempt = false
	}
	a.devices = map[string]*Device{}
}

func (a *Attempt) add(d *Device, commands delivery.Tracker) {
	a.devices[d.Name] = d
	d.inAttempt = true
	d.commands = commands
}

// remove drops a device that has left service. If the time to stop was waiting only for this device's commands, the time begins now.
func (a *Attempt) remove(d *Device, now time.Time) {
	delete(a.devices, d.Name)
	d.inAttempt = false
	if !a.hasPendingCommands() && a.repetitions == 0 {
		a.clockStart = cmp.Or(a.clockStart, now)
	}
}

// hasStopped reports whether a device needs no further stop commands: either it has none, or they are delivered and safeWhen is true.
func (a *Attempt) hasStopped(d *Device) bool {
	return !d.inAttempt || !d.commands.Needed && !a.safeSince.IsZero()
}

// hasPendingCommands reports whether any device still waits for the end of the first attempt to send its stop commands.
func (a *Attempt) hasPendingCommands() bool {
	return a.anyDevice(func(d *Device) bool { return d.commands.Pending })
}

func (a *Attempt) anyDevice(matches func(*Device) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(a.devices)), matches)
}
