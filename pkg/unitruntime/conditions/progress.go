package conditions

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// This file carries the progress of a run from one runtime to the next: the elapsed delays of conditions, and the counted amount.
// Otherwise a failover would begin a soak time or a batch again.

// previousDelay is the time in which a previous runtime saw that a comparison was true. Without such a time, from equals until.
//
//	previous runtime   false | true ....... |  gap  |  this runtime: true ...
//	                       ^ from         ^ until ^ watch.trueSince
type previousDelay struct {
	// digest identifies the condition, so that the time does not count for an edited one.
	digest string
	// receivedAt is when this runtime learned of the delay.
	from, until, receivedAt time.Time
}

// previousCount is the amount that a previous runtime had counted at a time. isTrue is true if the delay of completeWhen was running then.
type previousCount struct {
	runtimeapi.Count
	at     time.Time
	isTrue bool
}

// digest identifies the condition of a watch.
func (w *watch) digest() string {
	sum := sha256.Sum256([]byte(w.condition.Describe()))
	return hex.EncodeToString(sum[:8])
}

// continuePrevious adds the delay of a previous runtime, unless this one has seen that the comparison was false.
//
// For example, the previous runtime saw a true comparison for 40 s, and the failover took 5 s. An interlock continues at 45 s, so that it
// does not trip late. completeWhen continues at 40 s, because unobserved time must not shorten a soak time.
func (w *watch) continuePrevious() {
	previous := w.previous
	if previous == nil {
		return
	}
	w.previous = nil
	w.continued = true
	if w.wasFalse || previous.digest != w.digest() {
		return
	}
	if wasTrue := previous.from.Before(previous.until); wasTrue {
		w.firstTrueAt = earliest(w.firstTrueAt, previous.from)
	}
	// For an interlock, count up to this runtime's first true reading, which includes the gap. Otherwise count only what the previous
	// runtime has observed.
	until := w.trueSince
	if !w.delayRunsInGaps {
		until = earliest(until, previous.until)
	}
	alreadyElapsed := max(until.Sub(previous.from), 0)
	w.trueSince = w.trueSince.Add(-alreadyElapsed)
}

// Continue passes the progress of a previous runtime to the next verdict. Its delays count only if the Unit is then Running.
func (m *Monitor) Continue(previous runtimeapi.PreviousProgress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	until := now.Add(-previous.Age)
	m.previousDelays = map[string]previousDelay{}
	for _, d := range previous.Delays {
		m.previousDelays[d.Name] = previousDelay{digest: d.Condition, from: until.Add(-d.Elapsed), until: until, receivedAt: now}
	}
	isTrue := m.previousDelays[v1alpha1.ObjectCompleteWhen].from.Before(m.previousDelays[v1alpha1.ObjectCompleteWhen].until)
	m.previousCounts = append(m.previousCounts, previousCount{Count: previous.Count, at: until, isTrue: isTrue})
	for _, name := range previous.Tripped {
		// Take over the trip only if this runtime has not recorded an event of its own for the interlock.
		if m.recorded[name].by == nil {
			m.recorded[name] = recordedTrip{tripped: true, inheritedAt: now}
		}
	}
}

// continueProgress gives each condition its previous delay, and the counter its count, as soon as there is a config.
func (m *Monitor) continueProgress() {
	if m.previousDelays == nil || m.set.Config.Hash == "" {
		return
	}
	for _, i := range m.holdConditions() {
		// A condition inherits a delay only once (continued), so that the same time is not added twice.
		takesDelay := m.run.State == isa88.Running && !i.continued
		if previous, ok := m.previousDelays[i.name]; ok && takesDelay {
			i.previous = &previous
		}
	}
	if m.counter != nil {
		for _, previous := range m.previousCounts {
			m.counter.merge(previous.Count)
			if previous.RunID == m.run.ID {
				m.counter.wrap.countedAt = times.Later(m.counter.wrap.countedAt, previous.at)
			}
		}
		// Check the inherited count against the current run and config. For example, it may be from another meter.
		m.counter.follow(m.run)
	}
	m.previousDelays = nil
	m.previousCounts = nil
	m.Changes.Notify()
}

// Progress returns the count, and the delays of the interlocks and of completeWhen while the Unit is Running.
func (m *Monitor) Progress() runtimeapi.Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	progress := runtimeapi.Progress{Tripped: m.recordedAsTripped()}
	switch n := len(m.previousCounts); {
	case m.counter != nil:
		progress.Count = m.counter.count
	case m.timer != nil:
		progress.Count = m.timer.progress(m.clock.Now())
	case n > 0:
		// The inherited counts are not applied yet. Pass on the last one, so that another failover does not lose it.
		progress.Count = m.previousCounts[n-1].Count
	}
	for _, i := range m.holdConditions() {
		if i.condition.Delay() > 0 && m.run.State == isa88.Running {
			progress.Delays = append(progress.Delays, i.progress(m.clock.Now()))
		}
	}
	return progress
}

// progress returns how long the comparison has been true. Before its first reading, it passes on what the previous runtime knew.
func (i *interlock) progress(now time.Time) runtimeapi.Delay {
	delay := runtimeapi.Delay{Name: i.name, Condition: i.digest()}
	from, until := i.trueSince, i.readAt
	if i.previous != nil {
		delay.Condition = i.previous.digest
		from, until = i.previous.from, i.previous.until
	}
	if i.delayRunsInGaps {
		until = now
	}
	if !from.IsZero() {
		delay.Elapsed = until.Sub(from)
	}
	return delay
}
