package conditions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// flows lets the meter rise by 5 l with each reading.
func (b *batch) flows(from, to int) {
	for tenths := from; tenths <= to; tenths += 50 {
		b.shows(tenths)
	}
}

// Req: E-12
func TestJumpOfCounterCompletesNoBatch(t *testing.T) {
	for _, state := range []isa88.State{isa88.Running, isa88.Held} {
		// The wrong value lasts for one update of the meter, or the meter has loaded its total.
		for _, atRestart := range []int{150, 32767} {
			Bubble(t, func(t *testing.T, s *Site) {
				b := newBatch(s, "Total", 0, "")
				b.start()
				b.flows(50, 150)
				b.Next(state, b.stored)
				if state == isa88.Held {
					After(time.Minute)
				}
				b.shows(32767)
				if state == isa88.Running {
					require.Contains(t, b.Causes(), "m/meter jumped from 15 to 3276.7")
				}
				b.shows(atRestart)
				b.restart()
				b.endsAt(atRestart + 450)
				assert.True(t, b.ReportedState().Count.Uncertain)
			})
		}
	}
}

// Req: E-12
func TestFrozenCounterMayCatchUp(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 0, "")
		b.start()
		b.flows(50, 150)
		After(40 * time.Second)
		b.shows(2150)
		assert.Equal(t, "m/meter had counted 215 l of 60", b.ReportedState().LocalDecision.Completion)
		assert.True(t, b.ReportedState().Count.Exceeded)
	})
}

// Req: E-12
func TestBatchMayEndAboveRangeOfCounter(t *testing.T) {
	const base = 1_000_000 - 600
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Total", base, "")
		b.start()
		b.flows(base+20, base+620)
		require.NotNil(t, b.ReportedState().LocalDecision)
		b.Next(isa88.Complete, b.stored)
		b.shows(base + 670)
		After(12 * time.Second)
		assert.Equal(t, []string{"run/result Complete 67 l"}, b.results())
		assert.Empty(t, b.ReportedState().Outlook.BadQualityTags)
	})
}

// Req: E-12
func TestExcessAfterStopIsReported(t *testing.T) {
	complete := func(b *batch) {
		b.flows(450, 600)
		b.Next(isa88.Complete, b.stored)
	}
	stopWithBadQuality := func(b *batch, tenths int) {
		b.plc.Cut()
		After(15 * time.Second)
		b.Next(isa88.Stopped, b.stored)
		After(time.Minute)
		b.shows(tenths)
		b.plc.Restore()
	}
	for name, tc := range map[string]struct {
		end      func(*batch)
		exceeded bool
		amount   float64
	}{
		"a welded contactor": {func(b *batch) {
			complete(b)
			b.flows(650, 1500)
		}, true, 150},
		"a later use of the meter": {func(b *batch) {
			complete(b)
			After(5 * time.Second)
			b.flows(650, 1500)
		}, false, 60},
		"a leak in Held": {func(b *batch) {
			b.Next(isa88.Held, b.stored)
			After(time.Minute)
			b.flows(450, 900)
		}, true, 90},
		"an after-flow in Held": {func(b *batch) {
			b.flows(450, 550)
			b.Next(isa88.Held, b.stored)
			b.flows(600, 650)
		}, false, 65},
		"a STOP with bad quality above the limit": {func(b *batch) { stopWithBadQuality(b, 960) }, true, 96},
		"a STOP with bad quality below the limit": {func(b *batch) { stopWithBadQuality(b, 500) }, false, 40},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			b := newBatch(s, "Batch", 0, "")
			b.start()
			b.flows(50, 400)
			tc.end(b)
			After(time.Minute)
			assert.Equal(t, tc.exceeded, b.ReportedState().Count.Exceeded, name)
			assert.InDelta(t, tc.amount, b.ReportedState().Count.Amount, 0, name)
		})
	}
}

// Req: E-12, R-07
func TestResultWaitsForSlowMeter(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 0, "")
		b.start()
		for _, tenths := range []int{200, 400, 600} {
			After(4 * time.Second)
			b.shows(tenths)
		}
		b.Next(isa88.Complete, b.stored)
		After(4 * time.Second)
		b.shows(672)
		After(12 * time.Second)
		assert.Equal(t, []string{"run/result Complete 67.2 l"}, b.results())
	})
}

// Req: E-12
func TestMeterWithoutPowerMakesAmountUncertain(t *testing.T) {
	for name, tc := range map[string]struct {
		// The meter fails at 20 l, in this state.
		state     isa88.State
		pumpAt    string
		returnsAt int
		uncertain bool
	}{
		"it has not counted":       {isa88.Running, "drive", 230, true},
		"only its link has failed": {isa88.Running, "drive", 550, false},
		"the pump has failed too":  {isa88.Running, "plc", 230, false},
		"the run was held":         {isa88.Held, "drive", 230, false},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			b := newBatch(s, "Batch", 0, "")
			s.Device("uid-drive").Set("pump", false)
			config := ConfigFile([]string{ModuleEntry("plc", 1), ModuleEntry("drive", 1)},
				TagEntry("m/meter", "plc", `"dataType":"uint32","scaling":{"factor":0.1}`),
				TagEntry("m/clear", "plc", `"dataType":"bool","access":"Write","role":"Command"`),
				TagEntry("m/pump", tc.pumpAt, `"dataType":"bool","access":"ReadWrite","safeValue":"false"`))
			s.Configure(strings.TrimSuffix(config, "}") + `,"logic":{"completeWhen":{"tag":"m/meter","above":60,"counter":"Batch"}}}`)
			After(3 * time.Second)
			b.start()
			b.flows(50, 200)
			b.Next(tc.state, b.stored)
			b.plc.Cut()
			After(time.Minute)
			b.shows(tc.returnsAt)
			b.plc.Restore()
			After(time.Minute)
			assert.Equal(t, tc.uncertain, b.ReportedState().Count.Uncertain, name)
		})
	}
}
