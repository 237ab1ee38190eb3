package conditions

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// formerDelay is the time in which a former runtime saw that a comparison was true. Without such a time, from equals until.
//
//	former runtime   false | true ....... |  gap  |  this runtime: true ...
//	                       ^ from         ^ until ^ watch.since
type formerDelay struct {
	condition               string
	from, until, receivedAt time.Time
}

// digest identifies the condition of a watch. For unchangedFor it includes the value.
func (w *watch) digest() string {
	text := w.condition.Describe()
	if w.condition.UnchangedFor != nil {
		text += " at " + w.value.Text()
	}
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// continueFormer adds the delay of a former runtime, unless this one has seen that the comparison was false.
func (w *watch) continueFormer() {
	former := w.former
	if former == nil {
		return
	}
	w.former = nil
	w.continued = true
	if w.wasFalse || former.condition != w.digest() {
		return
	}
	until := w.since
	if !w.countsGaps {
		until = earliest(until, former.until)
	}
	w.since = w.since.Add(-max(until.Sub(former.from), 0))
}

// Continue passes the delays of a former runtime to the next verdict. They count only if the Unit is then Running.
func (m *Monitor) Continue(former runtimeapi.FormerDelays) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	until := now.Add(-former.Age)
	m.former = map[string]formerDelay{}
	for _, d := range former.Delays {
		m.former[d.Name] = formerDelay{condition: d.Condition, from: until.Add(-d.Elapsed), until: until, receivedAt: now}
	}
}

// continueDelays gives each condition its former delay, as soon as there is a config.
func (m *Monitor) continueDelays() {
	if m.former == nil || m.set.Config.Hash == "" {
		return
	}
	for _, i := range m.holding() {
		if former, ok := m.former[i.name]; ok && m.state == isa88.Running && !i.continued {
			i.former = &former
		}
	}
	m.former = nil
	m.Changes.Notify()
}

// Delays returns the progress of the interlocks and of completeWhen that have a delay, while the Unit is Running.
func (m *Monitor) Delays() []runtimeapi.Delay {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state != isa88.Running {
		return nil
	}
	var delays []runtimeapi.Delay
	for _, i := range m.holding() {
		if i.condition.Delay() > 0 {
			delays = append(delays, i.progress(m.clock.Now()))
		}
	}
	return delays
}

// progress returns how long the comparison has been true. Before its first reading, it passes on what the former runtime knew.
func (i *interlock) progress(now time.Time) runtimeapi.Delay {
	delay := runtimeapi.Delay{Name: i.name, Condition: i.digest()}
	from, until := i.since, i.readAt
	if i.former != nil {
		delay.Condition = i.former.condition
		from, until = i.former.from, i.former.until
	}
	if i.countsGaps {
		until = now
	}
	if !from.IsZero() {
		delay.Elapsed = until.Sub(from)
	}
	return delay
}
