package conditions

import (
	"fmt"
	"math"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// maxFall is the share of its limit by which a counter may fall. A meter counts backwards for a moment when a valve closes.
const maxFall = 0.02

// counter follows the tag of completeWhen through one run.
type counter struct {
	runtimeapi.Counter
	readAt time.Time
	// holds is true if Problem holds the Unit in its present state.
	holds bool
}

// unwatched is the Problem of a counter without a history.
func (c *counter) unwatched() string {
	return c.Tag + " was not watched for a time, and may have been reset"
}

func (c *counter) fallen() bool { return c.Problem != "" && c.Problem != c.unwatched() }

// followCounter begins or ends the counter for the present run and config.
func (m *Monitor) followCounter() {
	when := m.logic.CompleteWhen
	switch {
	case when == nil || when.Counter == "" || m.run.StartedAt.IsZero():
		m.counter = nil
	case m.counter == nil || !m.counter.StartedAt.Equal(m.run.StartedAt) || m.counter.Tag != when.Tag:
		m.counter = &counter{Counter: runtimeapi.Counter{StartedAt: m.run.StartedAt, Tag: when.Tag}}
		if m.joinedRun.Equal(m.run.StartedAt) {
			m.counter.Problem = m.counter.unwatched()
		}
	}
}

// continueFrom takes the history that a previous runtime has reported. c and previous may be nil.
func (c *counter) continueFrom(previous *runtimeapi.Counter) {
	if c != nil && previous != nil && !c.fallen() && c.StartedAt.Equal(previous.StartedAt) && c.Tag == previous.Tag {
		c.Counter = *previous
	}
}

// enter records a new state. Only an automatic RESTART with override accepts a problem. c may be nil.
func (c *counter) enter(run, previous Run) {
	if c == nil {
		return
	}
	// Without a restart sequence, the state is Running at once.
	restarts := isa88.Holds(previous.State) && run.Manual == nil
	if restarts && isa88.Holdable(run.State) && run.Override {
		c.Problem = ""
	}
	// The counter may have fallen just after the permissive. The end of a restart sequence must not hide a fall either.
	c.holds = isa88.Holdable(run.State) && (c.holds || (restarts && c.fallen()))
}

// record records a reading of any tag. limit is that of completeWhen. c may be nil.
func (c *counter) record(r values.Reading, limit float64, state isa88.State) {
	number, isNumber := r.Value.Number()
	if c == nil || runtimeapi.ParseTagKey(c.Tag) != r.Tag.TagKey || !r.Good || !isNumber || r.At.Before(c.readAt) {
		return
	}
	c.readAt = r.At
	switch {
	case c.Highest == nil && state != isa88.Running:
		// The start sequence may clear it.
	case c.Highest == nil || number > *c.Highest:
		c.Highest = &number
	case *c.Highest-number > maxFall*math.Abs(limit):
		c.Problem = fmt.Sprintf("%s fell from %s to %s", c.Tag, v1alpha1.FormatNumber(*c.Highest), v1alpha1.FormatNumber(number))
		c.Highest = &number
		c.holds = c.holds || isa88.Holdable(state)
	}
}

// CounterBlockers returns a blocker for an automatic RESTART if the counter has fallen, or was not watched.
func (m *Monitor) CounterBlockers() []v1alpha1.UnitBlocker {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counter == nil || m.counter.Problem == "" {
		return nil
	}
	return []v1alpha1.UnitBlocker{{
		Reason: "CounterFell", Object: m.counter.Tag, Overridable: true,
		Message: m.counter.Problem + ". Measure the amount, then send RESTART with override and the remaining size",
	}}
}
