package conditions_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const hundredths = `"unit":"l","scaling":{"factor":0.01}`

// register is a meter in hundredths of a litre that wraps after 655.36 l.
type register struct {
	*dosing
	// first is the raw value before any flow, and perSecond the litres that the pump delivers.
	first         int
	perSecond     float64
	showsZeroOnce bool
}

// withRegister runs a subtest with a run that has just started.
func withRegister(t *testing.T, name string, r register, limit float64, test func(*testing.T, *register)) {
	t.Run(name, func(t *testing.T) {
		Bubble(t, func(t *testing.T, s *Site) {
			r.dosing = newDosing(s, totalOf(limit), `"dataType":"uint16",`+hundredths, func(ran time.Duration) any { return r.raw(ran) })
			r.begin()
			test(t, &r)
		})
	})
}

func totalOf(limit float64) string {
	return fmt.Sprintf(`{"tag":"m/meter","above":%v,"counter":"Total"}`, limit)
}

func (r *register) raw(ran time.Duration) uint16 {
	if r.showsZeroOnce {
		r.showsZeroOnce = false
		return 0
	}
	return uint16(r.first + int(ran.Seconds()*r.perSecond*100))
}

// shift changes the meter without a flow.
func (r *register) shift(pulses int) { r.plc.With(func(*FakeDevice) { r.first += pulses }) }

func (r *register) reset() { r.plc.With(func(*FakeDevice) { r.first -= int(r.raw(r.runTime())) }) }

// assertExact finishes the run, and compares its amount with what the pump has delivered.
func (r *register) assertExact(t *testing.T, limit float64) {
	t.Helper()
	assert.NotContains(t, r.finish(), "about")
	assert.InDelta(t, r.pumped()*r.perSecond, r.run.Count.Amount, 0.02)
	assert.InDelta(t, limit+r.perSecond/2, r.run.Count.Amount, r.perSecond/2+0.02)
	assert.False(t, r.run.Count.Exceeded)
}

// Req: E-09, E-12
func TestTotalOfEachIntegerTypeWraps(t *testing.T) {
	for name, c := range map[string]struct {
		tag string
		raw func(pulses int) any
	}{
		"uint8":      {`"dataType":"uint8"`, func(n int) any { return uint8(200 + n) }},
		"int8":       {`"dataType":"int8"`, func(n int) any { return int8(100 + n) }},
		"uint16":     {`"dataType":"uint16"`, func(n int) any { return uint16(65400 + n) }},
		"int16":      {`"dataType":"int16"`, func(n int) any { return int16(32700 + n) }},
		"uint32":     {`"dataType":"uint32"`, func(n int) any { return uint32(1<<32 - 90 + n) }},
		"int32":      {`"dataType":"int32"`, func(n int) any { return int32(1<<31 - 90 + n) }},
		"bcd16":      {`"dataType":"bcd16"`, func(n int) any { return uint16((9900 + n) % 10000) }},
		"undeclared": {``, func(n int) any { return uint16(65400 + n) }},
		"offset":     {`"dataType":"uint16","scaling":{"offset":7.5}`, func(n int) any { return uint16(65400 + n) }},
		"downwards":  {`"dataType":"uint16","scaling":{"factor":-1}`, func(n int) any { return uint16(100 - n) }},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			d := newDosing(s, totalOf(600), c.tag, func(ran time.Duration) any { return c.raw(int(ran.Seconds() * 25)) })
			d.begin()
			d.serve(20 * time.Second)
			assert.Equal(t, isa88.Running, d.state, name)
			assert.NotContains(t, d.finish(), "about", name)
			assert.InDelta(t, d.pumped()*25, d.run.Count.Amount, 1, name)
		})
	}
}

// Req: E-09, E-12
func TestWrapAtAnyMomentChangesNoBatch(t *testing.T) {
	// The upset comes after 10.4 l of 30. The wrap is in the first reading, before, in and after the upset, and at the end.
	for name, upset := range harmlessUpsets() {
		for _, wrapsAfter := range testkit.Cases([]int{5, 1100}, []int{5, 950, 1020, 1100, 1250, 2990}) {
			meter := register{first: -wrapsAfter, perSecond: 1}
			withRegister(t, fmt.Sprint(name, "/", wrapsAfter), meter, 30, func(t *testing.T, r *register) {
				r.serve(10400 * time.Millisecond)
				upset(r.dosing)
				r.assertExact(t, 30)
				assert.Empty(t, r.causes)
			})
		}
	}
}

// Req: E-09, E-12
func TestLargeBatchSurvivesRandomUpsets(t *testing.T) {
	upsets := harmlessUpsets()
	names := slices.Sorted(maps.Keys(upsets))
	for seed := range uint64(testkit.Cases(4, 40)) {
		random := rand.New(rand.NewPCG(seed, 9))
		withRegister(t, fmt.Sprint(seed), register{first: random.IntN(1 << 16), perSecond: 12}, 1500, func(t *testing.T, r *register) {
			for r.pumped() < 100 {
				r.serve(3*time.Second + time.Duration(random.IntN(9000))*time.Millisecond)
				upsets[names[random.IntN(len(names))]](r.dosing)
			}
			r.assertExact(t, 1500)
			assert.Empty(t, r.causes)
		})
	}
}

// Req: E-09, E-12
func TestWrapIsToldFromFaultsOfMeter(t *testing.T) {
	for _, first := range []int{20000, 60000, 63500} {
		withRegister(t, fmt.Sprint("a reset from ", first), register{first: first, perSecond: 1}, 60, func(t *testing.T, r *register) {
			r.serve(10 * time.Second)
			r.reset()
			r.serve(2 * time.Second)
			assert.Equal(t, isa88.Held, r.state)
			assert.Contains(t, r.finish(), "about")
		})
	}
	withRegister(t, "a reset before any flow", register{first: 65000}, 60, func(t *testing.T, r *register) {
		r.serve(10 * time.Second)
		r.reset()
		r.serve(5 * time.Second)
		assert.Equal(t, isa88.Held, r.state)
		assert.Zero(t, r.run.Count.Amount)
	})
	withRegister(t, "a reset in Held", register{first: 64300, perSecond: 1}, 60, func(t *testing.T, r *register) {
		r.serve(10 * time.Second)
		r.enter(isa88.Holding)
		r.serve(time.Minute)
		r.reset()
		r.assertExact(t, 60)
	})
	withRegister(t, "a single 0 near the top", register{first: 64400, perSecond: 1}, 20, func(t *testing.T, r *register) {
		r.serve(8500 * time.Millisecond)
		r.plc.With(func(*FakeDevice) { r.showsZeroOnce = true })
		r.serve(3 * time.Second)
		assert.Equal(t, isa88.Running, r.state)
		r.assertExact(t, 20)
	})
	withRegister(t, "a long backflow through 0", register{first: 100}, 1000, func(t *testing.T, r *register) {
		r.shift(-5000)
		r.serve(3 * time.Second)
		assert.Equal(t, isa88.Held, r.state)
		assert.Zero(t, r.run.Count.Amount)
	})
	withRegister(t, "a meter that rests at its wrap", register{}, 60, func(t *testing.T, r *register) {
		counts := map[runtimeapi.Count]bool{}
		for n := range 20 {
			r.shift(n%2*2 - 1)
			r.serve(time.Second)
			counts[r.ReportedState().Count] = true
		}
		assert.Equal(t, isa88.Running, r.state)
		assert.Len(t, counts, 1)
	})
}

// Req: E-12
func TestWrapInLongOutageIsStoredOrUncertain(t *testing.T) {
	withRegister(t, "a power failure after a wrap", register{first: -1000, perSecond: 1}, 60, func(t *testing.T, r *register) {
		r.serve(11500 * time.Millisecond)
		r.losePower()
		r.assertExact(t, 60)
	})
	withRegister(t, "a power failure in a large batch", register{first: 5000, perSecond: 12}, 1500, func(t *testing.T, r *register) {
		r.serve(time.Minute)
		r.losePower()
		assert.Contains(t, r.finish(), "about")
		assert.InDelta(t, r.pumped()*12, r.run.Count.Amount, 0.02)
	})
	for _, outage := range []time.Duration{40 * time.Second, time.Minute} {
		withRegister(t, fmt.Sprint("no link for ", outage), register{first: 5000, perSecond: 12}, 3000, func(t *testing.T, r *register) {
			r.serve(10 * time.Second)
			r.loseLink(outage)
			r.serve(time.Minute)
			assert.True(t, r.run.Count.Uncertain)
		})
	}
}

// Req: E-12
func TestFinalAmountAQuarterTooHighIsExceeded(t *testing.T) {
	for _, end := range []isa88.State{isa88.Complete, isa88.Stopped} {
		for tenths, exceeded := range map[int]bool{650: false, 750: false, 800: true, 900: true} {
			Bubble(t, func(t *testing.T, s *Site) {
				b := newBatch(s, "Batch", 0, "")
				b.start()
				b.flows(50, tenths)
				b.Next(end, b.stored)
				After(12 * time.Second)
				assert.Equal(t, exceeded, b.ReportedState().Count.Exceeded, tenths)
			})
		}
	}
}
