package device

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

var (
	unresponsive = &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("no answer")}
	notMeasured  = &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("busy line")}
	connect      = []error{nil, nil}
	lose         = []error{unresponsive, unresponsive, unresponsive, unresponsive, unresponsive, unresponsive, unresponsive}
)

// newTestMonitor returns a Monitor in fake time, with probe settings in JSON.
func newTestMonitor(settings string, change ...func(*Options)) *Monitor {
	o := Options{Clock: clock.RealClock{}, Rand: rand.New(rand.NewPCG(1, 2)), Log: logr.Discard()}
	for _, f := range change {
		f(&o)
	}
	return NewMonitor(ParseModule(fmt.Appendf(nil, `{"name":"a","uid":"u","spec":{"protocol":"simulation","probe":{%s}}}`, settings), nil),
		o)
}

// fakeStalls reports a pause only during a watch.
type fakeStalls struct{ longest, reported time.Duration }

func (f *fakeStalls) Watch(time.Duration) (end func()) {
	f.reported = f.longest
	return func() { f.reported = 0 }
}

func (f *fakeStalls) LongestStall(time.Time) time.Duration { return f.reported }

// exchange records exchanges that start one interval apart and end at once.
func (m *Monitor) exchange(results ...error) (last Change) {
	for _, err := range results {
		time.Sleep(m.Interval())
		last = m.Record(time.Now(), err)
	}
	return last
}

// Req: P-06, P-07, P-16b
func TestMonitorStateFollowsExchanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMonitor("")
		m.tolerance.FaultTime = 2 * time.Second
		for i, step := range []struct {
			err    error
			change Change
			state  State
		}{
			{err: nil, change: Change{Measured: true}},
			{err: notMeasured},
			{err: nil, change: Change{Measured: true, Connectivity: true}, state: State{Known: true, Connected: true}},
			{
				err:    unresponsive,
				change: Change{Measured: true},
				state:  State{Known: true, Connected: true, Failing: true, Reason: "Timeout", Message: "no answer"},
			},
			{err: notMeasured, state: State{Known: true, Connected: true, Failing: true, Reason: "Timeout", Message: "no answer"}},
			{err: nil, change: Change{Measured: true, Returned: true}, state: State{Known: true, Connected: true}},
			{
				err:    unresponsive,
				change: Change{Measured: true},
				state:  State{Known: true, Connected: true, Failing: true, Reason: "Timeout", Message: "no answer"},
			},
			{
				err:    unresponsive,
				change: Change{Measured: true},
				state:  State{Known: true, Connected: true, Failing: true, Reason: "Timeout", Message: "no answer"},
			},
			{err: notMeasured, state: State{Known: true, Connected: true, Failing: true, Reason: "Timeout", Message: "no answer"}},
			{
				err:    unresponsive,
				change: Change{Measured: true, Connectivity: true},
				state:  State{Known: true, Failing: true, Reason: "Timeout", Message: "no answer"},
			},
			{err: nil, change: Change{Measured: true, Returned: true}, state: State{Known: true, Reason: "Timeout", Message: "no answer"}},
			{err: nil, change: Change{Measured: true}, state: State{Known: true, Reason: "Timeout", Message: "no answer"}},
			{err: nil, change: Change{Measured: true}, state: State{Known: true, Reason: "Timeout", Message: "no answer"}},
			{err: nil, change: Change{Measured: true}, state: State{Known: true, Reason: "Timeout", Message: "no answer"}},
			{err: nil, change: Change{Measured: true}, state: State{Known: true, Reason: "Timeout", Message: "no answer"}},
			{err: nil, change: Change{Measured: true, Connectivity: true}, state: State{Known: true, Connected: true}},
		} {
			require.Equal(t, step.change, m.exchange(step.err), "step %d", i)
			require.Equal(t, step.state, m.State(), "step %d", i)
		}
	})
}

// Req: P-16
func TestMonitorIntervalsAndCallTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name, settings string
			results        []error
			interval       time.Duration
		}{
			{"first contact", "", nil, time.Second},
			{"first contact, long period", `"period":"10s"`, nil, time.Second},
			{"first contact, short period", `"period":"100ms"`, nil, 100 * time.Millisecond},
			{"connected", `"period":"10s"`, connect, 10 * time.Second},
			{"connected, one failure", `"period":"10s"`, append(connect, unresponsive), time.Second},
			{"lost", `"period":"10s"`, lose, 20 * time.Second},
			{"lost, answers again", `"period":"10s"`, append(lose, nil), 10 * time.Second},
		} {
			m := newTestMonitor(c.settings)
			m.exchange(c.results...)
			started := time.Now()
			m.CheckAfter(started)
			assert.Equal(t, c.interval, m.Due().Sub(started), c.name)
		}
		m := newTestMonitor(`"timeout":"500ms"`)
		for channels, want := range map[int]time.Duration{0: 2 * time.Second, 49: 2 * time.Second, 100: 3 * time.Second, 100_000: maxCall} {
			got := m.CallTime(channels)
			assert.Equal(t, want, got, "a call for %d channels may take %s, want %s", channels, got, want)
		}
	})
}

// Req: P-16b
func TestFastExchangesDoNotChangeStateSooner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMonitor(`"successThreshold":3`)
		began := time.Now()
		for !m.State().Connected {
			m.Record(time.Now(), nil)
			time.Sleep(50 * time.Millisecond)
		}
		took := time.Since(began)
		assert.GreaterOrEqual(t, took, 1800*time.Millisecond, "want 1.8 s to 2.1 s")
		assert.LessOrEqual(t, took, 2100*time.Millisecond)
	})
}

// Req: P-07
func TestUnmeasuredDevicesAreLostAfterLimit(t *testing.T) {
	for limit, lost := range map[time.Duration]bool{0: false, time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			m := newTestMonitor("", func(o *Options) { o.UnmeasuredLimit = limit })
			m.exchange(connect...)
			for range 55 {
				m.exchange(notMeasured)
			}
			s := m.State()
			assert.True(t, s.Connected, "limit %s, after 55 s", limit)
			assert.False(t, s.Failing, "limit %s, after 55 s", limit)
			// An edit of the IOModule does not restart the limit.
			next := newTestMonitor("", func(o *Options) { o.UnmeasuredLimit = limit })
			next.Inherit(m)
			for range 15 {
				next.exchange(notMeasured)
			}
			s = next.State()
			assert.Equal(t, lost, s.Lost(), "limit %s, after 70 s", limit)
		})
	}
}

// Req: P-06
func TestMonitorInheritsStateButNotSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name    string
			results []error
			next    error
			want    State
		}{
			{"connected", connect, nil, State{Known: true, Connected: true}},
			{"failing, with its own fault time", append(connect, unresponsive, unresponsive), unresponsive,
				State{Known: true, Failing: true, Reason: "Timeout", Message: "no answer"}},
			{"lost, and not stable yet", lose, nil, State{Known: true, Reason: "Timeout", Message: "no answer"}},
		} {
			previous := newTestMonitor("")
			previous.exchange(c.results...)
			previous.CheckAfter(time.Now())
			m := newTestMonitor(`"successThreshold":1`)
			m.tolerance.FaultTime = time.Second
			m.Inherit(previous)
			assert.Equal(t, previous.State(), m.State(), c.name)
			m.scheduleFirstCheck()
			assert.False(t, m.Due().After(previous.Due()), c.name)
			assert.False(t, m.Due().After(time.Now().Add(500*time.Millisecond)), c.name)
			m.exchange(c.next)
			assert.Equal(t, c.want, m.State(), c.name)
		}
	})
}

// Req: P-07, P-13
func TestCallReturnsTypedErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waits := func(ctx context.Context) error {
			<-ctx.Done()
			return unresponsive
		}
		for _, c := range []struct {
			name   string
			paused time.Duration
			call   func(context.Context) error
			want   driver.Reason
			took   time.Duration
		}{
			{"an error", 0, func(context.Context) error { return unresponsive }, driver.ReasonTimeout, 0},
			{"a panic", 0, func(context.Context) error { panic("index out of range") }, driver.ReasonProtocolError, 0},
			{"silence", 0, waits, driver.ReasonTimeout, 4 * time.Second},
			{"silence, program paused half of the time", 500 * time.Millisecond, waits, driver.ReasonNotMeasured, 4 * time.Second},
			{"silence, program paused for less", 400 * time.Millisecond, waits, driver.ReasonTimeout, 4 * time.Second},
			{"a refusal during a pause", time.Minute, func(context.Context) error { return &driver.Error{Reason: driver.ReasonRefused} },
				driver.ReasonRefused, 0},
		} {
			m := newTestMonitor("", func(o *Options) { o.Stalls = &fakeStalls{longest: c.paused} })
			began := time.Now()
			err := m.Call(t.Context(), 0, c.call)
			assert.Equal(t, c.want, driver.ReasonOf(err), c.name)
			assert.Equal(t, c.took, time.Since(began), c.name)
			assert.Equal(t, c.want, driver.ReasonOf(m.CallConcurrently(t.Context(), 0, c.call)), c.name)
		}
	})
}

// Otherwise, edits of its IOModule could hide that a device is lost.
func TestFinishWaitsForCurrentExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMonitor("")
		m.Start(func(ctx, _ context.Context) {
			m.Record(time.Now(), m.Call(ctx, 0, func(ctx context.Context) error {
				<-ctx.Done()
				return &driver.Error{Reason: driver.LinkReason(ctx.Err()), Err: ctx.Err()}
			}))
		})
		time.Sleep(500 * time.Millisecond)
		Finish(clock.RealClock{}, []*Monitor{m})
		s := m.State()
		assert.True(t, s.Failing)
		assert.Equal(t, "Timeout", s.Reason)
		m.Stop(func() {})
	})
}

// A device whose driver hangs is lost. Stop abandons it.
//
// Req: P-15, P-16b
func TestHangingDriverDoesNotBlockStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMonitor("")
		m.exchange(connect...)
		hangs := make(chan struct{})
		closed := false
		var back Change
		m.Start(func(ctx, _ context.Context) {
			err := m.Call(ctx, 0, func(context.Context) error { <-hangs; return nil })
			back = m.Record(time.Now(), err)
		})
		time.Sleep(9 * time.Second)
		assert.True(t, m.State().Connected, "before the end of the limit")
		time.Sleep(time.Second)
		s := m.State()
		assert.True(t, s.Lost(), "after the end of the limit")
		assert.True(t, s.Failing, "after the end of the limit")
		assert.Equal(t, "Timeout", s.Reason, "after the end of the limit")
		began := time.Now()
		Finish(clock.RealClock{}, []*Monitor{m})
		m.Stop(func() { closed = true })
		assert.Equal(t, 2*EndWait, time.Since(began), "want 2*EndWait and false")
		assert.False(t, closed)
		close(hangs)
		synctest.Wait()
		s = m.State()
		assert.True(t, back.Returned, "when the driver returned")
		assert.True(t, s.Connected, "when the driver returned")
		assert.True(t, closed, "when the driver returned")
	})
}

// Req: P-07, P-16b
func TestPausedProgramLosesNoDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pause = time.Minute
		m := newTestMonitor("", func(o *Options) { o.Stalls = &fakeStalls{longest: pause} })
		m.exchange(connect...)
		_ = m.Call(t.Context(), 0, func(context.Context) error {
			time.Sleep(pause)
			assert.True(t, m.State().Connected, "after a pause")
			time.Sleep(10 * time.Second)
			s := m.State()
			assert.True(t, s.Lost(), "driver that hangs since the pause")
			return nil
		})
	})
}

// Req: P-07
func TestDeviceWithLongPeriodMayMissOneCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMonitor(`"period":"60s"`, func(o *Options) { o.UnmeasuredLimit = time.Minute })
		m.exchange(nil, nil, notMeasured)
		assert.False(t, m.State().Failing, "after one missed check")
		m.exchange(notMeasured)
		assert.True(t, m.State().Failing, "after a minute without a check")
	})
}
