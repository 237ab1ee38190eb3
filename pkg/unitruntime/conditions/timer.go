package conditions

import (
	"cmp"
	"math"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// maxCertainGap is the longest gap through which a condition that is true before and after it is taken to have stayed true. A failover is
// shorter.
const maxCertainGap = time.Minute

// timer measures a timed dose, as in "pump for 40 s": a completeWhen with "afterHold: Continue". It adds up the time in Running in which
// the condition is true. That time is the amount of the run, in seconds, so it is stored and passed on like the amount of a meter:
//
//	START ─▶ Paused ◀── Running begins and ends ──▶ Counting          the run's result ──▶ Final
//
// A reading holds until the next one. A gap counts if the condition is true before and after it, because the equipment keeps running
// while a link fails or a runtime is replaced. If a gap may have had running time in it that is not counted, the amount is Uncertain.
type timer struct {
	tag   string
	limit time.Duration
	// period is the longest period of the condition's tags.
	period time.Duration

	// checkpoint is the version of count that the server stores.
	count, checkpoint runtimeapi.Count
	// at is the time up to which the run is accounted for, and isTrue is what the condition was then. at is zero if that is unknown.
	at     time.Time
	isTrue bool
	// stopping is true from the end of Running until readings show that the stop has worked.
	stopping bool
}

func seconds(amount float64) time.Duration {
	return time.Duration(math.Round(amount * float64(time.Second)))
}

func (t *timer) elapsed() time.Duration { return seconds(t.count.Amount) }

func (t *timer) reached() bool { return t.count.Phase != v1alpha1.CountFinal && t.elapsed() >= t.limit }

func (t *timer) add(d time.Duration) { t.count.Amount = (t.elapsed() + d).Seconds() }

// matters reports whether a time without readings is long enough to spoil the dose.
func (t *timer) matters(gap time.Duration) bool {
	return isGap(gap, t.period) && gap.Seconds() > maxFall*t.limit.Seconds()
}

func (t *timer) storeUncertain() {
	if !t.count.Uncertain {
		t.count.Uncertain = true
		t.checkpoint = t.count
	}
}

func (t *timer) set(count runtimeapi.Count) {
	t.count = count
	t.count.Tag = t.tag
	t.count.Timed = true
	t.checkpoint = t.count
}

// merge takes what a count from the server or from a previous runtime knows in addition. The time of a run never decreases.
func (t *timer) merge(other runtimeapi.Count) {
	if other.RunID != t.count.RunID {
		return
	}
	if !other.Timed {
		other = ofOtherKind(other)
	}
	if other.NewerThan(t.count.RunCount) {
		other.Amount = max(other.Amount, t.count.Amount)
		if !t.at.IsZero() && other.Revision == t.count.Revision {
			// The added time must not count again at the next reading.
			t.at = t.at.Add(seconds(other.Amount - t.count.Amount))
		}
		other.Uncertain = other.Uncertain || t.count.Uncertain
		t.set(other)
	}
}

// continueFrom takes the count of a previous runtime, unless the timer already knows a later one.
func (t *timer) continueFrom(previous previousCount) {
	t.merge(previous.Count)
	if previous.RunID != t.count.RunID || !previous.Timed || previous.Revision != t.count.Revision {
		return
	}
	// The server may have stored a step after the last progress was saved.
	ahead := seconds(t.count.Amount - previous.Amount)
	if t.at.IsZero() || ahead == 0 && !previous.at.Before(t.at) {
		t.at = previous.at.Add(ahead)
		t.isTrue = previous.isTrue || ahead > 0
	}
}

// follow counts while the Unit is Running, and pauses otherwise. It must be called after the counts of others were merged.
func (t *timer) follow(run Run, now time.Time) {
	counts := t.count.Phase == v1alpha1.CountCounting
	switch running := run.State == isa88.Running; {
	case !run.Active, t.count.Phase == v1alpha1.CountFinal:
		// Only the active runtime counts, and only until the result.
	case running && !counts:
		t.at = now
		t.isTrue = false
		t.stopping = false
		t.count.Uncertain = t.count.Uncertain || run.Unwatched
		t.set(inPhase(t.count, v1alpha1.CountCounting))
	case counts && !running:
		t.pause(now)
	case t.stopping && t.matters(now.Sub(t.at)):
		// The equipment may have run on.
		t.stopping = false
		t.storeUncertain()
	}
}

// advance accounts for the time since the last reading, without a reading at its end.
func (t *timer) advance(now time.Time) {
	switch since := now.Sub(t.at); {
	case t.at.IsZero(), t.matters(since):
		t.count.Uncertain = true
	case t.isTrue:
		t.add(since)
	}
	t.at = now
}

func (t *timer) pause(now time.Time) {
	t.advance(now)
	t.stopping = true
	t.set(inPhase(t.count, v1alpha1.CountPaused))
}

// record applies what the condition is at a reading.
func (t *timer) record(at time.Time, isTrue bool, run Run) {
	switch {
	case !run.Active, at.Before(t.at):
		// A standby runtime does not count, and an older reading adds nothing.
	case t.count.Phase == v1alpha1.CountCounting:
		t.recordInRun(at, isTrue)
	case isTrue && run.StopFails:
		// The equipment runs on. follow notices if that lasts.
	case t.stopping:
		// A condition such as a temperature stays true after a stop. StopLate without a failure means that the time to stop is over.
		t.stopping = isTrue && !run.StopLate
		t.at = at
	}
}

// skip applies a reading that adds no time, although the equipment may run. A dose that has begun is then Uncertain.
func (t *timer) skip(at time.Time, run Run) {
	t.isTrue = false
	t.record(at, false, run)
	if run.Active && t.count.Phase == v1alpha1.CountCounting && t.elapsed() > 0 && !t.reached() {
		t.storeUncertain()
	}
}

func (t *timer) recordInRun(at time.Time, isTrue bool) {
	wasReached := t.reached()
	switch apart := at.Sub(t.at); {
	case t.at.IsZero():
		// Only the stored amount has survived, which lags behind.
		t.storeUncertain()
	case t.isTrue != isTrue && t.matters(apart):
		t.storeUncertain()
	case t.isTrue:
		t.add(apart)
		if apart > maxCertainGap && t.matters(apart) {
			t.storeUncertain()
		}
	}
	t.at = at
	t.isTrue = isTrue
	if t.reached() != wasReached || t.count.Amount-t.checkpoint.Amount >= checkpointStep*max(t.limit.Seconds(), t.count.Amount) {
		t.checkpoint = t.count
	}
}

// progress returns the count for the next runtime. It includes the time since the last reading, because its age is measured from now.
func (t *timer) progress(now time.Time) runtimeapi.Count {
	next := *t
	if t.count.Phase == v1alpha1.CountCounting && !t.at.IsZero() {
		next.advance(now)
	}
	return next.count
}

// countAfter returns the count that the run has if a START or RESTART is executed.
func (t *timer) countAfter(start Start) *v1alpha1.RunCount {
	isOpen := t.count.Phase == v1alpha1.CountCounting || t.count.Phase == v1alpha1.CountPaused
	if start.Command == v1alpha1.CommandRestart && isOpen {
		return new(t.count.RunCount)
	}
	// A RESTART has no count if an edit has added afterHold during the hold. The time before the hold is then unknown.
	uncertain := start.Command == v1alpha1.CommandRestart && !start.Manual
	return &v1alpha1.RunCount{Tag: t.tag, Timed: true, Phase: v1alpha1.CountPaused, Revision: 1, Uncertain: uncertain}
}

// finish makes the count final, and returns it. It returns nil if the run has none.
func (t *timer) finish() *v1alpha1.RunCount {
	if t.count.Phase == "" {
		return nil
	}
	if t.count.Phase != v1alpha1.CountFinal {
		t.set(finished(t.count, t.limit.Seconds()))
	}
	return new(t.count.RunCount)
}

// applyTimer creates, updates or removes the timer after a change of the config. An edit keeps the time of the run.
func (m *Monitor) applyTimer() {
	when := m.logic.CompleteWhen
	if when == nil || when.AfterHold != v1alpha1.AfterHoldContinue || m.counter != nil {
		m.timer = nil
		return
	}
	isNew := m.timer == nil
	t := cmp.Or(m.timer, &timer{count: runtimeapi.Count{RunID: m.run.ID}})
	m.timer = t
	t.tag = when.Tag
	t.limit = when.Delay()
	t.period = 0
	for _, key := range m.completion.keys() {
		if tag := m.set.Config.Tag(key); tag != nil {
			t.period = max(t.period, tag.Period)
		}
	}
	if w := m.completion; isNew && m.run.State == isa88.Running && w.isTrue() {
		// The edit has added afterHold to a running Unit. Keep the time that has elapsed.
		t.add(w.readAt.Sub(w.trueSince))
	}
	m.followTimer(m.clock.Now())
}

// followTimer passes the current run, and the progress of previous runtimes, to the timer.
func (m *Monitor) followTimer(now time.Time) {
	t := m.timer
	if t == nil {
		return
	}
	if m.run.ID != t.count.RunID {
		*t = timer{tag: t.tag, limit: t.limit, period: t.period, count: runtimeapi.Count{RunID: m.run.ID}}
	}
	if m.run.Count != nil {
		t.merge(runtimeapi.Count{RunID: m.run.ID, RunCount: *m.run.Count})
	}
	for _, previous := range m.previousCounts {
		t.continueFrom(previous)
	}
	t.follow(m.run, now)
}

// recordTime passes the last readings of completeWhen to the timer, and reports whether the time of the run is over.
func (m *Monitor) recordTime() (isOver bool) {
	t, w := m.timer, m.completion
	if w.readAt.IsZero() {
		return false
	}
	if w.tolerated && !w.wasFalse {
		// The condition was true before this manual run, so it does not show whether the operator doses.
		t.skip(w.readAt, m.run)
		return false
	}
	wasReached := t.reached()
	t.record(w.readAt, w.isTrue(), m.run)
	if w.isTrue() && t.count.Phase == v1alpha1.CountCounting {
		// The watch asks for an extra reading when its delay ends.
		w.trueSince = w.readAt.Add(-t.elapsed())
	}
	if m.run.Manual != nil {
		// After a complete dose, the operator may still need a manual run.
		return t.reached() && !wasReached
	}
	return t.reached() && isa88.Holdable(m.run.State)
}
