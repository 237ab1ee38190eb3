package device

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Read reads channels of a device on one path: directly, or through its probe.
type Read func(context.Context, []driver.Channel) ([]driver.Sample, error)

// Program returns whether the program of the device runs. The heartbeat shows that: a value that the program changes all the time.
func (m *Monitor) Program() Program { return m.currentHeartbeat().Program }

// AliveAt returns the latest time at which the program of the device is known to have run, or zero. Without a heartbeat, that is now.
func (m *Monitor) AliveAt() time.Time {
	if m.heartbeat == nil {
		return m.options.Clock.Now()
	}
	return m.currentHeartbeat().aliveAt
}

// HeartbeatUncertain reports whether the heartbeat has kept its value for half of its timeout, but the program does not count as stopped
// yet.
func (m *Monitor) HeartbeatUncertain() bool { return m.currentHeartbeat().uncertain() }

// currentHeartbeat returns a copy of the heartbeat, or the zero value.
func (m *Monitor) currentHeartbeat() *heartbeat {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.heartbeat == nil {
		return &heartbeat{}
	}
	return new(*m.heartbeat)
}

// WantProofOfLife asks for evidence that the program still runs: a change of the heartbeat after this call. The heartbeat is read more
// often until it changes, but at most for maxFastPolling. The caller has its proof once AliveAt has reached the time of this call.
func (m *Monitor) WantProofOfLife() {
	if m.heartbeat == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heartbeat.proofRequestedAt = m.options.Clock.Now()
	wakeup.Send(m.heartbeatWakeup)
}

// FollowHeartbeat reads the heartbeat until ctx ends. It pauses while the requests to the device fail. The readings only show whether the
// program runs: they do not decide whether the device counts as connected.
func (m *Monitor) FollowHeartbeat(ctx context.Context, read Read) {
	if m.heartbeat == nil {
		return
	}
	m.WantProofOfLife()
	for ctx.Err() == nil {
		switch wait := m.untilHeartbeat(); {
		case m.State().Failing:
			wakeup.Wait(ctx, m.options.Clock, m.currentHeartbeat().usualPause(), m.heartbeatWakeup)
		case wait > 0:
			wakeup.Wait(ctx, m.options.Clock, wait, m.heartbeatWakeup)
		default:
			m.readHeartbeat(ctx, read)
		}
	}
}

// SampleHeartbeat reads the heartbeat once, over a connection that is open only for a moment. After WantProofOfLife, it may read a second
// time, because only a change between two readings shows that the program runs.
func (m *Monitor) SampleHeartbeat(ctx context.Context, read Read) {
	if m.heartbeat == nil {
		return
	}
	gotValue := m.readHeartbeat(ctx, read)
	// The heartbeat is polled fast as long as a proof of life is wanted and has not arrived.
	if gotValue && m.currentHeartbeat().pollsFast() {
		wakeup.Wait(ctx, m.options.Clock, m.untilHeartbeat(), nil)
		m.readHeartbeat(ctx, read)
	}
}

func (m *Monitor) untilHeartbeat() time.Duration {
	return m.currentHeartbeat().due(m.Pace().Period).Sub(m.options.Clock.Now())
}

// readHeartbeat reads the heartbeat once. It reports whether it has got a value.
func (m *Monitor) readHeartbeat(ctx context.Context, read Read) bool {
	h := m.heartbeat
	started := m.options.Clock.Now()
	if m.currentHeartbeat().overdue() {
		// The value has been frozen for its whole timeout, so this reading may decide that the program has stopped. Give it the highest
		// priority, which is that of a hold.
		ctx = driver.With(ctx, driver.Options{Hold: true})
	}
	var value string
	// If spec.heartbeat names no valid channel, record that as a failed reading, without asking the device.
	err := h.invalid
	if err == nil {
		err = m.CallConcurrently(ctx, 1, func(ctx context.Context) (err error) {
			value, err = heartbeatValue(read(ctx, []driver.Channel{h.source.channel}))
			return err
		})
	}
	if ctx.Err() != nil {
		return false
	}
	m.mu.Lock()
	before := h.Program
	h.record(value, err, started, m.options.Clock.Now())
	// Vary the next pause, because a bit that toggles as fast as it is read would look constant.
	h.jitter = m.options.Rand.Float64()
	after := h.Program
	m.mu.Unlock()
	if after.Stopped != before.Stopped {
		m.options.Log.Info("Device heartbeat changed", "module", m.name, "halted", after.Stopped != "", "cause", after.Stopped)
	}
	if after != before {
		m.options.ProgramChanged()
	}
	return err == nil
}
