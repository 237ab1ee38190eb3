package device

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// lostBackoff multiplies the time between checks of a lost device, because each unanswered check blocks the connection for the other
	// devices behind the same gateway. The factor must be below 3, because a measurement is stale after three periods.
	lostBackoff = 2
	// maxUndecidedInterval is the longest time between checks of a new device, and of a connected device that has begun to fail.
	maxUndecidedInterval = time.Second
)

// Stalls detects pauses of this process. pod.StallDetector implements it.
type Stalls interface {
	Watch(resolution time.Duration) (end func())
	LongestStall(since time.Time) time.Duration
}

// Options are the dependencies of a Monitor.
type Options struct {
	Clock clock.Clock
	// Rand spreads the checks of all devices over time.
	Rand *rand.Rand
	// Grid is shared by all devices of a program. Nil: checks begin at any time.
	Grid *Grid
	Log  logr.Logger
	// Stalls detects pauses of this process. Nil: it has none.
	Stalls Stalls
	// UnmeasuredLimit is how long a device may go unmeasured before that counts as a failure. Causes are a busy line, probe or program.
	// Zero: no limit.
	UnmeasuredLimit time.Duration
	// Pace returns how often the device's line has time for a check (driver.PaceOf). Nil: no limit.
	Pace func(period time.Duration, lost bool) driver.Pace
	// ProgramChanged is called when the heartbeat has changed the result of Monitor.Program.
	ProgramChanged func()
}

// Monitor decides whether one field device responds, and when to check the device next. A device does not announce its failure, and one
// lost packet must not stop production. So the state changes only after repeated results:
//
//	undetermined ─▶ connected      after SuccessThreshold successes in a row
//	any state    ─▶ disconnected   after only failures for the whole fault time, by default 5 s
//	disconnected ─▶ connected      after SuccessThreshold successes in a row that also span stableTime
//
// The owner of the Monitor, a probe or a Unit's runtime, runs the loop: wait until Due, ask the device through Call, pass the result to
// Record, and call CheckAfter. A panic or a hanging call in the driver does not stop the process. This file uses these terms:
//
//	exchange     a check or a read whose result the owner passes to Record
//	failing      the last exchange has failed; the device can still count as connected
//	gap          a time in which all exchanges fail
//	lost         the same as disconnected
//	line         the connection to the device, which other devices behind the same gateway may share
//	unmeasured   an exchange has ended with NotMeasured, and shows nothing about the device, as on a busy line
//	stalled      the driver does not return from a call
//	paused       this whole process does not run, for example for lack of CPU time
//
// Only one goroutine may call Call, Record and CheckAfter. All methods that only read are safe for concurrent use.
type Monitor struct {
	options Options
	name    string
	// settings have all defaults.
	settings  v1alpha1.ProbeSettings
	tolerance Tolerance
	// connectDelay is how long the device accepts no request after a connect.
	connectDelay time.Duration
	// requestDelay is the pause before each request.
	requestDelay time.Duration
	// heartbeat tracks a value that the device's program changes all the time. It is nil if none is configured. mu guards its content.
	heartbeat *heartbeat
	// heartbeatWakeup interrupts the sleep of the goroutine that reads the heartbeat.
	heartbeatWakeup chan struct{}

	mu sync.Mutex
	history
	// pace is the last result of Options.Pace. On an overloaded line, its Period is longer than the configured period.
	pace driver.Pace
	// lastCallStalled is true if the last call returned more than stalledAfter after its deadline.
	lastCallStalled bool
	// concurrentTimeout is the time at which a concurrent call timed out, or zero. If several calls time out between two exchanges, it is
	// the time of the first one. See RecordConcurrent.
	concurrentTimeout time.Time

	// finish stops the polling after the current exchange. cancel stops everything at once.
	finish, cancel context.CancelFunc
	// finished is closed when the polling has stopped.
	finished chan struct{}
	running  sync.WaitGroup
}

// history is what a Monitor knows about its device. An edit of the IOModule replaces the Monitor. The new Monitor inherits the history, so
// that an edit neither clears a fault nor makes the state unknown.
type history struct {
	// debounce counts successes and failures, and has the resulting state: undetermined, connected or disconnected.
	debounce debounce
	// failing, reason, message and connectTimedOut are the fields of State with the same names.
	failing         bool
	reason, message string
	connectTimedOut bool
	// lastMeasurement is the end of the last exchange that counted as measured, whether it succeeded or failed. Options.UnmeasuredLimit
	// refers to this time.
	lastMeasurement time.Time
	// lastCountedSuccess is the start of the last successful exchange that debounce has counted. Record skips successes that follow too
	// soon.
	lastCountedSuccess time.Time
	// nextCheck is the time of the next check.
	nextCheck time.Time
	// callDeadline is set when Call begins, and is zero again when Call returns. A deadline far in the past reveals a stalled call. If a
	// call of the previous Monitor hangs, the inherited deadline stays until a call of this Monitor returns.
	callDeadline time.Time
}

// State is the state of a device.
type State struct {
	// Known is true once enough exchanges have shown whether the device is Connected.
	Known, Connected bool
	// Failing is true if the last exchange failed.
	Failing bool
	// Reason and Message are those of the last failure. They are empty once the device is connected.
	Reason, Message string
	// ConnectTimedOut is true if the last failure was a timeout before the host had accepted the connection.
	ConnectTimedOut bool
}

// Lost reports whether the device is known to be disconnected.
func (s State) Lost() bool { return s.Known && !s.Connected }

// Change describes the effect of an exchange.
type Change struct {
	// Measured is true if the exchange shows whether the device responds, or if the device stays lost.
	Measured bool
	// Connectivity is true if the device is now connected or lost, and was not before.
	Connectivity bool
	// Returned is true if the device responds after a failure or a stalled call.
	Returned bool
}

// NewMonitor returns a Monitor for a device of unknown state.
func NewMonitor(m Module, o Options) *Monitor {
	monitor := &Monitor{options: o, name: m.Name, settings: *m.Spec.Probe, connectDelay: protocol.SettingsOf(&m.Spec).ConnectDelay}
	monitor.requestDelay = protocol.SettingsOf(&m.Spec).RequestDelay
	monitor.heartbeat = heartbeatOf(&m.Spec)
	monitor.heartbeatWakeup = make(chan struct{}, 1)
	monitor.tolerance = toleranceOf(&m.Spec)
	return monitor
}

// Tolerance returns the settings that decide whether a gap of the device is too long.
func (m *Monitor) Tolerance() Tolerance { return m.tolerance }

// Inherit copies the history of an earlier Monitor of the same device, which must have stopped.
func (m *Monitor) Inherit(previous *Monitor) {
	previous.mu.Lock()
	inherited := previous.history
	previous.mu.Unlock()
	previousHeartbeat := previous.currentHeartbeat()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.history = inherited
	if m.heartbeat != nil {
		m.heartbeat.inherit(*previousHeartbeat)
	}
}

// State returns the state of the device. A device whose driver hangs is lost.
func (m *Monitor) State() State {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stalled() {
		return State{Known: true, Failing: true, Reason: string(ErrStalled.Reason), Message: driver.CauseOf(ErrStalled)}
	}
	current := m.debounce.connectivity
	return State{
		Known: current != undetermined, Connected: current == connected, Failing: m.failing,
		Reason: m.reason, Message: m.message, ConnectTimedOut: m.connectTimedOut,
	}
}

// Interval returns the time from the start of one check to the next.
func (m *Monitor) Interval() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.interval()
}

func (m *Monitor) interval() time.Duration {
	period := m.settings.Period.Duration
	isNew := m.debounce.connectivity == undetermined
	beginsToFail := m.debounce.connectivity == connected && m.failing
	switch {
	case isNew || beginsToFail:
		// Check often, so that the state is decided soon.
		return min(period, maxUndecidedInterval)
	case m.failing:
		// The device is lost, and still fails. Check less often, to leave the line to other devices.
		return max(lostBackoff*period, m.pace.Period)
	default:
		return max(period, m.pace.Period)
	}
}

// Due returns the time of the next check.
func (m *Monitor) Due() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nextCheck
}

// CheckAfter schedules the next check one interval after started.
func (m *Monitor) CheckAfter(started time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.nextCheck = started.Add(m.interval())
}

// Record updates the state of the device with the result of an exchange that began at started.
func (m *Monitor) Record(started time.Time, err error) Change {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Update the pace on every path, also after NotMeasured, which often means that the line is overloaded.
	defer m.updatePace()
	now := m.options.Clock.Now()
	if err != nil && driver.ReasonOf(err) == driver.ReasonNotMeasured {
		return m.recordUnmeasured(started, now, err)
	}
	m.lastMeasurement = now
	return m.recordResult(started, now, err)
}

// recordUnmeasured handles an exchange that shows nothing about the device. That counts as a failure only after Options.UnmeasuredLimit.
func (m *Monitor) recordUnmeasured(started, now time.Time, err error) Change {
	limit := m.unmeasuredLimit()
	switch {
	case m.debounce.connectivity == disconnected:
		// The device is already lost, and its own timeouts may be what keeps the line busy. Report a measurement anyway, so that the
		// state "lost" does not become stale, but lasts until the device responds.
		m.lastMeasurement = now
		return Change{Measured: true}
	case limit == 0 || now.Sub(m.lastMeasurement) < limit+m.interval():
		// Ignore the unmeasured exchange. The limit counts from when the next check was due, one interval after the last measurement.
		return Change{}
	}
	timeout := &driver.Error{Reason: driver.ReasonTimeout, Err: fmt.Errorf("not measured for %s: %s", limit, driver.CauseOf(err))}
	return m.recordResult(started, now, timeout)
}

// recordResult counts a success or a failure, and updates the reason that users see.
func (m *Monitor) recordResult(started, now time.Time, err error) Change {
	wasFailing := m.failing || m.lastCallStalled
	change := Change{Measured: true, Returned: err == nil && wasFailing}
	if change.Returned {
		// Resume the readings of the heartbeat at once. Without a successful reading between two short outages of the device, the heartbeat
		// would seem unreadable for the whole time, and the device's program could count as stopped.
		wakeup.Send(m.heartbeatWakeup)
	}
	before := m.debounce.connectivity
	if err != nil {
		m.recordFailure(Failure{Started: started, Ended: now, Err: err})
	} else {
		m.recordSuccess(started, now)
	}
	current := m.debounce.connectivity
	m.failing = err != nil
	switch {
	case err != nil:
		m.reason = string(driver.ReasonOf(err))
		m.message = driver.CauseOf(err)
		m.connectTimedOut = driver.IsConnectTimeout(err)
	case current != disconnected:
		m.reason = ""
		m.message = ""
		m.connectTimedOut = false
	}
	change.Connectivity = current != before
	if change.Connectivity {
		m.options.Log.Info("Device connectivity changed", "module", m.name, "connected", current == connected, "reason", m.reason,
			"message", m.message)
	}
	return change
}

// recordSuccess counts a successful exchange. m.failing must still describe the previous exchange.
func (m *Monitor) recordSuccess(started, ended time.Time) {
	if !started.Before(m.concurrentTimeout) {
		// The device has responded after the concurrent call timed out, so that timeout was not the beginning of a gap.
		m.concurrentTimeout = time.Time{}
	}
	// Count at most one success per check interval, so that frequent reads do not reach the success threshold sooner than checks would. A
	// tenth of the interval allows for jitter.
	checkDue := started.Sub(m.lastCountedSuccess) >= m.interval()*9/10
	if m.failing || checkDue {
		m.debounce.recordSuccess(ended, int(*m.settings.SuccessThreshold))
		m.lastCountedSuccess = started
	}
}

// recordFailure counts a failed exchange. If a concurrent call has timed out just before, the device was already unresponsive during that
// call. So the call is counted as a failure first, which moves the start of the gap back. For example, with a timeout of 1 s:
//
//	0 s to 1 s   a client's read gets no response, and blocks the line
//	1 s to 2 s   the check gets no response; the gap began at 0 s, and not at 1 s
func (m *Monitor) recordFailure(f Failure) {
	// Allow a little more than one timeout between the concurrent call and this exchange, because a check may have run in between. Such a
	// check succeeds even if its last request, for the state of the device, times out.
	followsConcurrentTimeout := f.Started.Sub(m.concurrentTimeout) < m.tolerance.Timeout*11/10
	if followsConcurrentTimeout {
		// The start of the concurrent call is not known. Pass the last success as the earliest possible start of the gap.
		m.debounce.recordFailure(Failure{Started: m.lastCountedSuccess, Ended: m.concurrentTimeout}, m.tolerance)
	}
	m.debounce.recordFailure(f, m.tolerance)
}

// RecordConcurrent remembers the timeout of a call that runs concurrently with the exchanges. Such a call blocks the line and delays the
// next exchange. If that exchange fails too, the gap is counted from the concurrent call, so that the loss is detected in time.
func (m *Monitor) RecordConcurrent(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Keep only the first timeout since the last exchange, because the gap begins with the earliest failure.
	first := !m.concurrentTimeout.After(m.lastMeasurement)
	if first && driver.ReasonOf(err) == driver.ReasonTimeout {
		m.concurrentTimeout = m.options.Clock.Now()
	}
}
