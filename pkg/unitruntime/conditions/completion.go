package conditions

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// This file follows completeWhen, the condition that ends a run. It is a plain comparison, or has a counter such as a flow meter.
// With a counter, the run ends when the amount since START reaches the limit. counter.go computes that amount.
// With "afterHold: Continue", the amount is a time, which timer.go adds up.

// applyCounter creates, updates or removes the counter after a change of the config or the parameters. It reuses an existing counter, so
// that an edit does not lose the amount of the run.
func (m *Monitor) applyCounter() {
	defer m.applyTimer()
	when := m.logic.CompleteWhen
	if when == nil {
		m.counter = nil
		return
	}
	counted := when.Counter != "" && when.Above != nil
	// A counted run ends when its amount is at least the limit. A plain comparison needs no counter.
	m.completion.atLeast = counted
	if !counted {
		m.counter = nil
		return
	}
	m.counter = cmp.Or(m.counter, &counter{})
	m.counter.tag = when.Tag
	m.counter.kind = when.Counter
	m.counter.limit = *when.Above
	// If another device switches the equipment, the flow can continue while the meter has no power. The counter then checks for missed
	// flow.
	m.counter.onSeparateDevice = !m.switchesEquipment(when.Tag)
	m.counter.follow(m.run)
}

// switchesEquipment reports whether the device of a tag has an Output, or gets a stop command. Any other Command there may only
// clear the counter.
func (m *Monitor) switchesEquipment(tag string) bool {
	own := m.set.Config.Tag(runtimeapi.ParseTagKey(tag))
	stopSteps := m.set.Config.Logic.Sequences.Declared(v1alpha1.SequenceStop)
	return own != nil && slices.ContainsFunc(m.set.Config.Tags, func(t *config.Tag) bool {
		if t.IOModule != own.IOModule || !t.Writable() {
			return false
		}
		return t.Role == v1alpha1.TagRoleOutput || plantconfig.WritesTag(stopSteps, t.Path())
	})
}

// followCounter passes the current run to the counter.
func (m *Monitor) followCounter(previous isa88.State) {
	c := m.counter
	if c == nil {
		return
	}
	c.follow(m.run)
	if m.run.State == isa88.Running && c.onSeparateDevice {
		// Remember until when material has flowed, to detect later that the meter has missed a part of it.
		c.pace.ranAt = m.clock.Now()
	}
	// clearsLeft is the number of steps that will still wait for the cleared meter. Only the sequences of Starting and Restarting have such
	// steps, so it is 0 in all other states.
	switch state := m.run.State; {
	case !isa88.Holdable(state):
		c.clearsLeft = 0
	case !isa88.Holdable(previous):
		// A start or restart begins. Forget the fall of the meter that may have held the Unit, and that the meter was at rest.
		c.fall = ""
		c.resting = false
		c.clearsLeft = c.clearsIn(m.logic.Sequences.Steps(v1alpha1.UnitState(state).Sequence()))
	case state == isa88.Running:
		c.clearsLeft = 0
	}
}

// recordCompletion passes readings to completeWhen. It returns false if completeWhen has ignored them all.
func (m *Monitor) recordCompletion(readings []values.Reading) (recorded bool) {
	if m.counter != nil {
		readings = m.countReadings(readings)
	}
	return m.completion.record(readings)
}

// completeIfMet sets m.completed, which ends the run, if the last readings meet completeWhen. The message of the first such reading stays.
func (m *Monitor) completeIfMet() {
	completion := m.completion
	if completion.unusable() {
		return
	}
	switch {
	case m.timer == nil && completion.met() && m.mayComplete():
		m.completed = cmp.Or(m.completed, m.describe(&completion.watch))
	case m.timer != nil && m.recordTime():
		m.completed = fmt.Sprintf("%s was %s in total", completion.condition.Tag, completion.condition.Comparison())
	}
}

// countReadings passes readings to the counter. It returns them with the counted amount in place of the counter's value.
func (m *Monitor) countReadings(readings []values.Reading) []values.Reading {
	c := m.counter
	key := runtimeapi.ParseTagKey(c.tag)
	n := slices.IndexFunc(readings, func(r values.Reading) bool { return r.Tag.TagKey == key })
	if n < 0 {
		return readings
	}
	readings = slices.Clone(readings)
	r := &readings[n]
	// Parse the text instead of converting the number, so that a float32 of 0.1 counts as 0.1 and not as 0.10000000149.
	number, err := strconv.ParseFloat(r.Value.Text(), 64)
	// A value outside the tag's range is a fault of the meter. The exception is the end of a batch: a batch of 200 l may run on to 203 l on
	// a meter with a range up to 200 l.
	possible := r.Tag.CheckRange(r.Value.Text(), r.Tag.Limits) == nil || c.overruns(number)
	if err != nil || !possible {
		r.Good = false
	}
	if r.Good && !r.At.Before(c.last.at) {
		c.wrap.span = 0
		if c.kind == v1alpha1.CounterTotal {
			c.wrap.span = r.Tag.Span(r.Raw)
		}
		m.completion.readAgain = c.record(sample{number, r.At}, r.Tag.Period, m.run)
	}
	// Replace the value by the amount. The amount is already in engineering units, so it needs no scaling.
	r.Value, _ = reading.ValueOf(c.amount(), driver.Scaling{})
	return readings
}

// mayComplete reports whether completeWhen can end the run in the current state.
func (m *Monitor) mayComplete() bool {
	switch {
	case m.completion.tolerated:
		// This manual run began with a true condition, for example to drain a full tank. It must not end at once.
		return false
	case m.completion.condition.Delay() > 0:
		// The time of a start sequence does not count towards a delay, such as a soak time.
		return m.run.State == isa88.Running
	default:
		return isa88.Holdable(m.run.State)
	}
}

// startProblem returns why completeWhen refuses an automatic START, or "". The text contains no live value, because the server stores
// each change of it.
func (m *Monitor) startProblem() string {
	if c := m.counter; c != nil {
		// A Batch counter must already be near 0, unless the start sequence clears it.
		needsZero := c.kind == v1alpha1.CounterBatch && c.clearsIn(m.logic.Sequences.Steps(v1alpha1.SequenceStart)) == 0
		if needsZero && !c.nearZero(c.last.value) {
			return fmt.Sprintf("completeWhen: %s is not cleared, but a Batch counter must begin near 0", c.tag)
		}
		return ""
	}
	completion := m.completion
	isTrue := completion != nil && completion.isTrue()
	if isTrue && completion.condition.Delay() == 0 {
		return fmt.Sprintf("completeWhen: %s, so the run would end at once", completion.condition.Describe())
	}
	return ""
}

// startBlockers returns a blocker if completeWhen refuses an automatic START.
func (m *Monitor) startBlockers() []v1alpha1.UnitBlocker {
	problem := m.startProblem()
	if problem == "" {
		return nil
	}
	return []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonAlreadyComplete, Object: v1alpha1.ObjectCompleteWhen, Message: problem}}
}

// CounterUncertain reports whether the meter was read since a time, but its last two readings do not agree. The caller should read it
// again, because a run must not count from a single wrong value.
func (m *Monitor) CounterUncertain(since time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counterReadSince(since) && !m.counter.confirmed()
}

func (m *Monitor) counterReadSince(since time.Time) bool {
	return m.counter != nil && !m.counter.last.at.Before(since)
}

// countAfter returns the count that the run has if a START or RESTART is executed. START begins a new count, and RESTART continues the
// open one. The result is nil until two readings of the meter agree, and for a manual run that counts nothing.
func (m *Monitor) countAfter(start Start) *v1alpha1.RunCount {
	if m.timer != nil {
		return m.timer.countAfter(start)
	}
	c := m.counter
	if !m.counterReadSince(start.Since) || !c.confirmed() {
		return nil
	}
	count := c.count
	if start.Command == v1alpha1.CommandStart || !c.hasOpenCount() {
		if start.Manual && c.kind == v1alpha1.CounterBatch {
			// Count nothing, because the operator may clear a Batch counter at any time in a manual run.
			return nil
		}
		// Begin a new count at 0.
		count = runtimeapi.Count{}
		count.Tag = c.tag
		// A RESTART has no count if an edit has added the counter during the hold. The amount before the hold is then unknown.
		count.Uncertain = start.Command == v1alpha1.CommandRestart && !start.Manual
	} else if count.Phase == v1alpha1.CountPaused {
		count = c.withFlowDuringPause()
	}
	switch {
	case m.clearsMeter(start):
		// The sequence will clear the meter. Pause until then, so that the reset is not mistaken for a faulty meter.
		count = inPhase(count, v1alpha1.CountPaused)
	case count.Phase != v1alpha1.CountCounting:
		// The count is new or paused. Continue from the meter's current value.
		count = c.resumed(count)
	}
	return &count.RunCount
}

// clearsMeter reports whether the sequence of a START or RESTART clears the meter. A manual run executes no such sequence.
func (m *Monitor) clearsMeter(start Start) bool {
	if start.Manual {
		return false
	}
	sequence := v1alpha1.SequenceRestart
	if start.Command == v1alpha1.CommandStart {
		sequence = v1alpha1.SequenceStart
	}
	return m.counter.clearsIn(m.logic.Sequences.Steps(sequence)) > 0
}

// AmountIsSteady reports whether a reading since a time shows that the counter is steady. It is true if nothing is counted.
func (m *Monitor) AmountIsSteady(since time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counter == nil || m.counter.count.Phase != v1alpha1.CountCounting {
		return true
	}
	return m.counterReadSince(since) && m.counter.isSteady()
}

// FinishCount makes the count of the run final, and returns it. It returns nil if the run has none.
func (m *Monitor) FinishCount() *v1alpha1.RunCount {
	defer m.Changes.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.timer != nil {
		return m.timer.finish()
	}
	c := m.counter
	if c == nil || c.count.Phase == "" {
		return nil
	}
	switch c.count.Phase {
	case v1alpha1.CountCounting:
		meter := m.completion.inputs[0]
		badQuality := meter.unusable || m.store.Current(runtimeapi.ParseTagKey(c.tag)).Status.Bad()
		c.finishCounting(badQuality, m.run.StopLate)
	case v1alpha1.CountPaused:
		c.set(finished(c.count, c.limit))
	default:
		// The count is already final.
	}
	return new(c.count.RunCount)
}

// finishCounting makes a running count final. badQuality is true if the meter has no value now.
// stopLate is true if the equipment may have missed its stop.
func (c *counter) finishCounting(badQuality, stopLate bool) {
	flowsAfterLateStop := stopLate && !c.isSteady()
	if badQuality || flowsAfterLateStop {
		c.count.Uncertain = true
	}
	c.set(finished(c.count, c.limit))
	// Keep following a meter that is not known to be at rest, so that a later overrun is still reported.
	c.mayStillFlow = badQuality || !c.isSteady()
}
