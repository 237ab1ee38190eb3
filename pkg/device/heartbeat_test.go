package device

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const beatTimeout = 3 * time.Second

// beatingPLC simulates a program that counts, and the readings of its heartbeat.
type beatingPLC struct {
	heartbeat
	random *rand.Rand
	// The program counts once in each beat, modulo cycle, until stoppedAt.
	beat      time.Duration
	cycle     int64
	stoppedAt time.Time
	latency   time.Duration
	// busy is how long other requests take the line at the beginning of each second.
	busy time.Duration
	now  time.Time
}

func newBeatingPLC(beat time.Duration, cycle int64, latency time.Duration) *beatingPLC {
	return &beatingPLC{
		heartbeat: heartbeat{timeout: beatTimeout, Program: Program{Unproven: true}},
		random:    rand.New(rand.NewPCG(uint64(beat), uint64(latency))), beat: beat, cycle: cycle, latency: latency, now: time.Unix(1e6, 0),
	}
}

func (p *beatingPLC) read() {
	started := p.now
	if due := p.due(0); due.After(started) {
		started = due
	}
	p.now = started.Add(p.latency)
	if !p.overdue() {
		p.now = times.Later(p.now, started.Truncate(time.Second).Add(p.busy+p.latency))
	}
	counted := p.now
	if !p.stoppedAt.IsZero() {
		counted = p.stoppedAt
	}
	p.record(fmt.Sprint(counted.UnixNano()/int64(p.beat)%p.cycle), nil, started, p.now)
	p.jitter = p.random.Float64()
}

// untilHalted stops the program, and returns the time until the heartbeat shows that.
func (p *beatingPLC) untilHalted(t *testing.T) time.Duration {
	p.stoppedAt = p.now
	for p.Stopped == "" {
		p.read()
		require.Less(t, p.now.Sub(p.stoppedAt), 10*time.Minute)
		require.False(t, p.aliveAt.After(p.stoppedAt))
	}
	return p.now.Sub(p.stoppedAt)
}

// Req: E-09
func TestOnlyStoppedProgramIsHalted(t *testing.T) {
	const ms = time.Millisecond
	for _, beat := range []time.Duration{ms, 10 * ms, 50 * ms, 250 * ms, 375 * ms, 500 * ms, 750 * ms, 1000 * ms, 1450 * ms, 2900 * ms} {
		for _, cycle := range []int64{2, 3, 60, 1 << 16} {
			for _, latency := range []time.Duration{0, 20 * ms, 250 * ms, 1000 * ms, 2000 * ms} {
				name := fmt.Sprintf("beat %s, cycle %d, latency %s", beat, cycle, latency)
				p := newBeatingPLC(beat, cycle, latency)
				for i := range testkit.Cases(1000, 20000) {
					if i%50 == 49 {
						// The process is paused for whole cycles of a bit.
						p.now = p.now.Add(beat * time.Duration(2*p.random.IntN(1+int(time.Minute/beat))))
					}
					if p.read(); p.Stopped != "" {
						require.Fail(t, "a running program is halted", name)
					}
				}
				assert.False(t, p.Unproven, name)
				if took := p.untilHalted(t); latency <= 20*ms {
					assert.Less(t, took, beatTimeout+1500*ms, name)
				}
			}
		}
	}
}

// Req: E-09
func TestBusyLineDoesNotHideStoppedProgram(t *testing.T) {
	const ms = time.Millisecond
	for _, beat := range []time.Duration{10 * ms, 250 * ms, 500 * ms, 1000 * ms} {
		p := newBeatingPLC(beat, 2, 60*ms)
		p.busy = 400 * ms
		for range 1000 {
			p.read()
			require.Empty(t, p.Stopped, beat)
		}
		assert.Less(t, p.untilHalted(t), beatTimeout+5*time.Second, beat)
	}
}

// Req: E-09
func TestDeadProgramIsNeverProven(t *testing.T) {
	p := newBeatingPLC(time.Second, 2, 0)
	assert.InDelta(t, beatTimeout.Seconds(), p.untilHalted(t).Seconds(), 0.2)
	assert.True(t, p.Unproven)
	assert.Zero(t, p.aliveAt)
}

// Req: E-09
func TestUnusableHeartbeatIsNoSignOfLife(t *testing.T) {
	failure := func(reason driver.Reason) *driver.Error {
		return &driver.Error{Reason: reason, Err: errors.New("cause")}
	}
	for name, c := range map[string]struct {
		sample driver.Sample
		err    error
		halts  bool
	}{
		"NaN":       {sample: driver.Sample{Value: math.NaN()}, halts: true},
		"refused":   {sample: driver.Refused(failure(driver.ReasonConfigurationError)), halts: true},
		"Bad":       {sample: driver.Sample{Value: 1, Status: driver.StatusBadSensorFailure}, halts: true},
		"Uncertain": {sample: driver.Sample{Value: 1, Status: driver.StatusUncertainLastUsableValue}, halts: true},
		"ignored":   {err: failure(driver.ReasonTimeout), halts: true},
		"pending":   {sample: driver.PendingSample()},
		"busy line": {err: failure(driver.ReasonNotMeasured)},
	} {
		h := heartbeat{timeout: beatTimeout, tolerance: Tolerance{FaultTime: beatTimeout}, Program: Program{Unproven: true}}
		began := time.Unix(1e6, 0)
		for since := time.Duration(0); since < time.Minute; since += 100 * time.Millisecond {
			value, err := heartbeatValue([]driver.Sample{c.sample}, c.err)
			h.record(value, err, began.Add(since), began.Add(since))
			require.Equal(t, c.halts && since >= beatTimeout, h.Stopped != "", "%s after %s", name, since)
			require.True(t, h.Unproven, name)
		}
	}
}
