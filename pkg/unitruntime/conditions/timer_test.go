package conditions_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const (
	pumpFor40s  = `{"tag":"m/pump","in":["true"],"for":"40s","afterHold":"Continue"}`
	levelFor40s = `{"tag":"m/level","above":40,"for":"40s","afterHold":"Continue"}`
)

// withTimedDose runs a subtest with a run that has just started.
func withTimedDose(t *testing.T, name, completeWhen string, test func(*testing.T, *dosing)) {
	t.Run(name, func(t *testing.T) {
		Bubble(t, func(t *testing.T, s *Site) {
			d := newDosing(s, completeWhen, "", func(time.Duration) any { return 0. })
			d.begin()
			test(t, d)
		})
	})
}

func (d *dosing) edit(from, to string) {
	d.Configure(strings.Replace(string(d.Config().File), from, to, 1))
}

// Req: E-03, E-06, E-12
func TestTimedDoseKeepsItsTimeAtTheDevice(t *testing.T) {
	for condition, completeWhen := range map[string]string{"Output": pumpFor40s, "stays true": levelFor40s} {
		for name, upset := range harmlessUpsets() {
			for _, at := range []time.Duration{1500 * time.Millisecond, 30700 * time.Millisecond} {
				withTimedDose(t, fmt.Sprint(condition, "/", name, "/", at), completeWhen, func(t *testing.T, d *dosing) {
					d.serve(at)
					upset(d)
					assert.Equal(t, "40s", d.finish())
					assert.InDelta(t, 40, d.pumped(), 0.3)
					assert.Empty(t, d.causes)
					assert.False(t, d.run.Count.Uncertain || d.run.Count.Exceeded)
				})
			}
		}
	}
}

// Req: E-06, E-12
func TestStoredTimeMayBeAheadOfProgress(t *testing.T) {
	withTimedDose(t, "failover", pumpFor40s, func(t *testing.T, d *dosing) {
		d.serve(7 * time.Second)
		progress := runtimeapi.PreviousProgress{Progress: d.ReportedState().Progress, Age: 8 * time.Second}
		d.serve(2 * time.Second)
		require.Greater(t, d.run.Count.Amount, progress.Count.Amount)
		d.replacePodAfter(6 * time.Second)
		d.Next(isa88.Running, d.stored, func(desired *runtimeapi.DesiredState) { desired.Previous = &progress })
		assert.Equal(t, "40s", d.finish())
		assert.InDelta(t, 40, d.pumped(), 0.3)
	})
}

// Req: E-03, E-12
func TestTimedDoseSurvivesRandomUpsets(t *testing.T) {
	upsets := harmlessUpsets()
	names := slices.Sorted(maps.Keys(upsets))
	for seed := range uint64(testkit.Cases(4, 40)) {
		withTimedDose(t, fmt.Sprint(seed), strings.Replace(pumpFor40s, "40s", "90s", 1), func(t *testing.T, d *dosing) {
			random := rand.New(rand.NewPCG(seed, 8))
			for d.pumped() < 70 {
				d.serve(2*time.Second + time.Duration(random.IntN(6000))*time.Millisecond)
				upsets[names[random.IntN(len(names))]](d)
			}
			assert.Equal(t, "1m30s", d.finish())
			assert.InDelta(t, 90, d.pumped(), 1)
			assert.Empty(t, d.causes)
		})
	}
}

// Req: E-03
func TestSoakRepeatsAfterHold(t *testing.T) {
	for _, policy := range []string{``, `,"afterHold":"Repeat"`} {
		Bubble(t, func(t *testing.T, s *Site) {
			d := newDosing(s, `{"tag":"m/pump","in":["true"],"for":"40s"`+policy+`}`, "", func(time.Duration) any { return 0. })
			d.Next(isa88.Starting)
			After(30 * time.Second)
			d.Next(isa88.Held)
			After(5 * time.Second)
			d.Next(isa88.Restarting)
			After(50 * time.Second)
			assert.InDelta(t, 70, d.pumped(), 0.3)
		})
	}
}

// Req: E-03, E-12
func TestTimedDoseAccountsForEachInterruption(t *testing.T) {
	withTimedDose(t, "a false reading pauses it", levelFor40s, func(t *testing.T, d *dosing) {
		d.serve(20 * time.Second)
		d.plc.Set("level", uint16(0))
		d.serve(15 * time.Second)
		d.plc.Set("level", uint16(50))
		assert.Equal(t, "40s", d.finish())
		assert.InDelta(t, 55, d.pumped(), 1)
	})
	withTimedDose(t, "a power failure loses at most a tenth", pumpFor40s, func(t *testing.T, d *dosing) {
		d.serve(35 * time.Second)
		d.losePower()
		assert.Equal(t, "about 40s", d.finish())
		assert.InDelta(t, 42, d.pumped(), 2)
	})
	withTimedDose(t, "a power failure in Held loses nothing", pumpFor40s, func(t *testing.T, d *dosing) {
		d.serve(35 * time.Second)
		d.enter(isa88.Holding)
		d.serve(5 * time.Second)
		d.replacePodAfter(time.Hour)
		assert.Equal(t, "40s", d.finish())
		assert.InDelta(t, 40, d.pumped(), 0.3)
	})
	withTimedDose(t, "the pump runs on without its link", pumpFor40s, func(t *testing.T, d *dosing) {
		d.serve(10 * time.Second)
		d.loseLink(time.Minute)
		d.serve(time.Minute)
		assert.Equal(t, "about 40s", d.finish())
	})
	withTimedDose(t, "the link fails with the hold", pumpFor40s, func(t *testing.T, d *dosing) {
		d.serve(10 * time.Second)
		d.plc.Cut()
		d.enter(isa88.Holding)
		d.loseLink(20 * time.Second)
		d.serve(time.Minute)
		assert.Equal(t, "about 40s", d.finish())
	})
	withTimedDose(t, "the pump refuses its stop", pumpFor40s, func(t *testing.T, d *dosing) {
		d.serve(10 * time.Second)
		d.plc.With(func(f *FakeDevice) { f.RefusesWrite = func(string) bool { return true } })
		d.enter(isa88.Holding)
		d.serve(8 * time.Second)
		assert.True(t, d.run.Count.Uncertain)
	})
	withTimedDose(t, "the device is switched off in Held", levelFor40s, func(t *testing.T, d *dosing) {
		d.serve(10 * time.Second)
		d.enter(isa88.Holding)
		d.serve(time.Minute)
		d.loseLink(time.Minute)
		d.serve(time.Minute)
		assert.Equal(t, "40s", d.finish())
	})
	withTimedDose(t, "the time ends in a failover", strings.Replace(pumpFor40s, "40s", "12s", 1), func(t *testing.T, d *dosing) {
		d.serve(11 * time.Second)
		d.failOver()
		assert.Equal(t, "17s", d.finish())
		assert.True(t, d.run.Count.Exceeded)
	})
}

// Req: E-03, E-11
func TestFinishedDoseStartsNoPump(t *testing.T) {
	heldAtEnd := func(d *dosing) {
		d.serve(30 * time.Second)
		d.enter(isa88.Holding)
		d.serve(5 * time.Second)
		d.edit("40s", "30s")
		d.plc.Writes()
	}
	withTimedDose(t, "RESTART completes", pumpFor40s, func(t *testing.T, d *dosing) {
		heldAtEnd(d)
		assert.Equal(t, "30s", d.finish())
		assert.NotContains(t, d.plc.Writes(), "pump=true")
	})
	withTimedDose(t, "a manual run is possible", levelFor40s, func(t *testing.T, d *dosing) {
		heldAtEnd(d)
		d.Next(isa88.Running, d.stored, ManualRun())
		After(10 * time.Second)
		assert.Nil(t, d.ReportedState().LocalDecision)
	})
}

// runManually holds the dose for a pause. It then switches a tag on in a manual run, which must last for its duration.
func (d *dosing) runManually(pause time.Duration, name, value string, duration time.Duration) {
	d.enter(isa88.Holding)
	d.serve(pause)
	permissive := d.Permissive(isa88.Held, d.stored, ChecksManual(v1alpha1.CommandRestart))
	require.Empty(d.T, permissive.Blockers)
	d.Next(isa88.Running, d.batch.stored, ManualRun(permissive.Tolerated...))
	After(500 * time.Millisecond)
	d.WriteTag("m/"+name, value)
	After(duration)
	d.plc.With(func(f *FakeDevice) { assert.Equal(d.T, value, fmt.Sprint(f.Values[name])) })
	d.enter(isa88.Holding)
}

// Req: E-11, E-12
func TestManualRunCountsOnlyWhatItDoses(t *testing.T) {
	for _, pause := range []time.Duration{2 * time.Second, 20 * time.Second} {
		withTimedDose(t, fmt.Sprint("drain/", pause), levelFor40s, func(t *testing.T, d *dosing) {
			d.serve(10 * time.Second)
			d.runManually(pause, "valve", "1", 35*time.Second)
			assert.Equal(t, "about 40s", d.finish())
			assert.InDelta(t, 40, d.pumped(), 0.3)
		})
		withTimedDose(t, fmt.Sprint("drain while the pump is off/", pause), pumpFor40s, func(t *testing.T, d *dosing) {
			d.serve(10 * time.Second)
			d.runManually(pause, "valve", "1", 35*time.Second)
			assert.Equal(t, "40s", d.finish())
			assert.InDelta(t, 40, d.pumped(), 0.3)
		})
		withTimedDose(t, fmt.Sprint("pump/", pause), pumpFor40s, func(t *testing.T, d *dosing) {
			d.serve(10 * time.Second)
			d.runManually(pause, "pump", "true", 15*time.Second)
			assert.Equal(t, "40s", d.finish())
			assert.InDelta(t, 40, d.pumped(), 1)
		})
	}
}

// Req: E-12
func TestEditKeepsTimeButNoAmount(t *testing.T) {
	const counter = `{"tag":"m/meter","above":40,"counter":"Total"}`
	withTimedDose(t, "a counter becomes a time", counter, func(t *testing.T, d *dosing) {
		d.serve(10 * time.Second)
		d.edit(counter, pumpFor40s)
		assert.Equal(t, "about 40s", d.finish())
	})
	withTimedDose(t, "a time becomes a counter", pumpFor40s, func(t *testing.T, d *dosing) {
		d.serve(10 * time.Second)
		d.edit(pumpFor40s, counter)
		d.serve(5 * time.Second)
		assert.Equal(t, isa88.Held, d.state)
		assert.Zero(t, d.run.Count.Amount)
		assert.True(t, d.run.Count.Uncertain && !d.run.Count.Timed)
	})
	Bubble(t, func(t *testing.T, s *Site) {
		d := newDosing(s, strings.Replace(pumpFor40s, "Continue", "Repeat", 1), "", func(time.Duration) any { return 0. })
		d.Next(isa88.Starting)
		After(25 * time.Second)
		d.edit("Repeat", "Continue")
		After(30 * time.Second)
		require.NotNil(t, d.ReportedState().LocalDecision)
		assert.Equal(t, "m/pump was true for 40s in total", d.ReportedState().LocalDecision.Completion)
		assert.InDelta(t, 40, d.pumped(), 1)
	})
}

// Req: E-12
func TestTimeIsStoredOnlyInSteps(t *testing.T) {
	withTimedDose(t, "a condition that flaps", strings.Replace(levelFor40s, "40s", "100s", 1), func(t *testing.T, d *dosing) {
		counts := map[runtimeapi.Count]bool{}
		for n := range 190 {
			d.plc.Set("level", uint16(n%2*50))
			d.serve(time.Second)
			counts[d.ReportedState().Count] = true
		}
		assert.Len(t, counts, 10)
	})
}
