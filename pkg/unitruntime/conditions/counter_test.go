package conditions_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const countedDose = `"completeWhen":{"tag":"m/level","above":100,"counter":"Batch"}`

// inRun returns a change that names a run that begins now.
func inRun() func(*runtimeapi.DesiredState) {
	run := v1alpha1.UnitRun{ID: "run", StartedAt: metav1.Now().Rfc3339Copy()}
	run.Count = &v1alpha1.RunCount{Tag: "m/level", Phase: v1alpha1.CountCounting, Revision: 1}
	return func(d *runtimeapi.DesiredState) { d.Run = new(run) }
}

// Req: E-09
func TestFallingCounterHolds(t *testing.T) {
	for name, tc := range map[string]struct {
		levels []uint16
		cause  string
	}{
		"reset":           {[]uint16{75, 0}, "Interlock completeWhen: completeWhen: m/level fell from 75 to 0"},
		"backflow":        {[]uint16{75, 73, 80, 78}, ""},
		"in little steps": {[]uint16{75, 74, 73, 72}, "Interlock completeWhen: completeWhen: m/level fell from 75 to 72"},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(countedDose, time.Second)
			s.Next(isa88.Running, inRun())
			for _, level := range tc.levels {
				s.Measure(level)
			}
			assert.Equal(t, tc.cause, s.Causes(), name)
		})
	}
}

const meterInTenths = `"dataType":"uint32","unit":"l","scaling":{"factor":0.1},"range":{"low":0,"high":100000}`

// batch is a run of 60 l with a meter in tenths of a litre. It stores the count as the server does.
type batch struct {
	*Site
	plc *FakeDevice
	run *v1alpha1.UnitRun
}

func newBatch(s *Site, kind string, tenths int, sequences string) *batch {
	s.Device("uid-plc").Set("meter", uint32(tenths))
	logic := fmt.Sprintf(`"completeWhen":{"tag":"m/meter","above":60,"counter":%q},"sequences":{%s}`, kind, sequences)
	b := &batch{Site: s, plc: s.Equip(logic, time.Second, TagEntry("m/meter", "plc", meterInTenths))}
	b.plc.Set("pump", false)
	b.plc.Set("valve", uint16(0))
	return b
}

func (b *batch) stored(d *runtimeapi.DesiredState) {
	if count := b.ReportedState().Count; b.run != nil && count.NewerThan(*b.run.Count) {
		b.run.Count = &count.RunCount
	}
	d.Run = b.run.DeepCopy()
	d.RunFinished = !isa88.Active(d.State) || d.State == isa88.Resetting
}

func (b *batch) command(from isa88.State, command v1alpha1.UnitCommandName, to isa88.State) {
	permissive := b.Permissive(from, b.stored, Checks(command))
	require.Empty(b.T, permissive.Blockers)
	b.run = &v1alpha1.UnitRun{ID: "run", Count: permissive.Count}
	b.Next(to, b.stored)
	After(time.Millisecond)
}

func (b *batch) start()   { b.command(isa88.Idle, v1alpha1.CommandStart, isa88.Starting) }
func (b *batch) restart() { b.command(isa88.Held, v1alpha1.CommandRestart, isa88.Restarting) }

func (b *batch) shows(tenths int) {
	b.plc.Set("meter", uint32(tenths))
	After(1100 * time.Millisecond)
}

func (b *batch) respondsOnce(tenths int) {
	b.plc.With(func(f *FakeDevice) {
		f.OnRead = func(address string, sample *driver.Sample) {
			if address == "meter" {
				sample.Value = uint32(tenths)
				f.OnRead = nil
			}
		}
	})
}

// endsAt checks that exactly this reading completes the run.
func (b *batch) endsAt(tenths int) {
	b.T.Helper()
	b.shows(tenths - 1)
	require.Nil(b.T, b.ReportedState().LocalDecision)
	b.shows(tenths)
	require.NotNil(b.T, b.ReportedState().LocalDecision)
	assert.Equal(b.T, "m/meter had counted 60 l of 60", b.ReportedState().LocalDecision.Completion)
}

// results returns the outcome and the amount of each new result.
func (b *batch) results() (found []string) {
	_, all := b.TakeEvents()
	for _, e := range all {
		if e.Action == v1alpha1.ActionResult {
			found = append(found, fmt.Sprintf("%s %s %s", e.ID, e.Outcome, e.Changes[0].To))
		}
	}
	return found
}

// Req: E-12
func TestSingleWrongReadingsChangeNoBatch(t *testing.T) {
	random := rand.New(rand.NewPCG(67, 1))
	for n := range 20 {
		Bubble(t, func(t *testing.T, s *Site) {
			base := n % 2 * random.IntN(900_000)
			b := newBatch(s, []string{"Batch", "Total"}[n%2], base, "")
			wrong := func() int { return []int{0, 32767, base + 590, 4_000_000}[random.IntN(4)] }
			b.respondsOnce(32767)
			b.start()
			for amount := 0; amount < 560; amount += random.IntN(150) {
				b.shows(base + amount)
				b.respondsOnce(wrong())
				After(time.Second)
			}
			b.shows(base + 580)
			b.endsAt(base + 600)
			assert.False(t, b.ReportedState().Count.Exceeded || b.ReportedState().Count.Uncertain)
		})
	}
}

// Req: E-12
func TestCounterOutsideItsRangeHasBadQuality(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 0, "")
		b.start()
		b.shows(4_000_000)
		After(8 * time.Second)
		assert.Contains(t, b.Causes(), "outside its range")
	})
}

// Req: E-12
func TestBatchCounterMustBeginNearZero(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 200, "")
		assert.Equal(t, "AlreadyComplete completeWhen", Reasons(b.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers))
		assert.Empty(t, b.Permissive(isa88.Idle, ChecksManual(v1alpha1.CommandStart)).Blockers)
		b.shows(5)
		b.start()
		b.endsAt(600)
	})
}

// Req: E-12
func TestStepsMayClearTheCounter(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		const steps = `[{"until":{"tag":"m/meter","below":0.5,"timeout":"9s"}}]`
		b := newBatch(s, "Batch", 672, `"start":`+steps+`,"restart":`+steps)
		b.start()
		for _, tenths := range []int{672, 672, 0, 200} {
			b.shows(tenths)
		}
		require.Nil(t, b.ReportedState().LocalDecision)
		b.restart()
		b.shows(0)
		b.endsAt(400)
	})
}

// Req: E-09, E-12
func TestCountResumesAfterFall(t *testing.T) {
	for kind, base := range map[string]int{"Batch": 0, "Total": 410_001} {
		for _, atRestart := range []int{0, 48, 410_361} {
			Bubble(t, func(t *testing.T, s *Site) {
				b := newBatch(s, kind, base, `"start":[{"wait":"1m"}]`)
				b.start()
				b.shows(base + 360)
				b.shows(0)
				require.Contains(t, b.Causes(), "fell from")
				b.shows(atRestart)
				b.restart()
				b.endsAt(atRestart + 240)
				assert.True(t, b.ReportedState().Count.Uncertain)
			})
		}
	}
}

// Someone has run the pump at its panel during the hold, or the meter has loaded its total again.
//
// Req: E-09, E-12
func TestRestartCountsHigherReadingAfterFall(t *testing.T) {
	for kind, base := range map[string]int{"Batch": 0, "Total": 410_001} {
		for _, fallsIn := range []isa88.State{isa88.Running, isa88.Held} {
			for _, amount := range []int{380, 500, 600, 1500} {
				Bubble(t, func(t *testing.T, s *Site) {
					b := newBatch(s, kind, base, `"restart":[{"write":{"tag":"m/pump","value":"true"}}]`)
					b.start()
					b.shows(base + 360)
					b.Next(fallsIn, b.stored)
					After(3 * time.Second)
					b.shows(0)
					require.Equal(t, v1alpha1.CountPaused, b.ReportedState().Count.Phase)
					b.shows(base + amount)
					b.restart()
					After(time.Second)
					assert.InDelta(t, float64(amount)/10, b.ReportedState().Count.Amount, 0.01)
					assert.True(t, b.ReportedState().Count.Uncertain)
					if amount < 600 {
						assert.Contains(t, b.plc.Writes(), "pump=true")
						b.endsAt(base + 600)
						return
					}
					require.NotNil(t, b.ReportedState().LocalDecision)
					assert.NotEmpty(t, b.ReportedState().LocalDecision.Completion)
					assert.NotContains(t, b.plc.Writes(), "pump=true")
				})
			}
		}
	}
}

// Req: E-12
func TestRestartIgnoresPreviousBatchOnUnclearedMeter(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 672, `"start":[{"until":{"tag":"m/meter","below":0.5,"timeout":"9s"}}]`)
		b.start()
		b.shows(672)
		b.restart()
		b.endsAt(672 + 600)
	})
}

// Req: E-09, E-13
func TestFallAfterPermissiveHoldsOnlyAutomaticRuns(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 0, "")
		b.start()
		b.shows(360)
		b.Next(isa88.Held, b.stored)
		After(3 * time.Second)
		b.shows(0)
		assert.False(t, b.ReportedState().Count.Uncertain, "it stood still")
		b.Next(isa88.Running, b.stored, ManualRun())
		After(3 * time.Second)
		assert.Empty(t, b.Causes())
		b.Next(isa88.Held, b.stored)
		b.Next(isa88.Restarting, b.stored)
		assert.Contains(t, b.Causes(), "no longer shows")
	})
}

// Req: E-09, E-12
func TestCountSurvivesLosses(t *testing.T) {
	for name, lose := range map[string]func(*batch){
		"program": func(b *batch) { b.RestartProgram() },
		"pod":     func(b *batch) { b.TakeOver(isa88.Running, runtimeapi.PhaseFailover, b.stored) },
		"pod and server": func(b *batch) {
			b.Next(isa88.Running, b.stored)
			require.NoError(b.T, os.Remove(b.StatePath+".progress"))
			b.ReplacePod()
			b.Next(isa88.Running, b.stored)
		},
	} {
		for reading, end := range map[int]int{410_400: 410_600, 0: 240} {
			Bubble(t, func(t *testing.T, s *Site) {
				b := newBatch(s, "Total", 410_000, "")
				b.start()
				b.Next(isa88.Running, b.stored)
				b.shows(410_360)
				After(time.Second)
				b.plc.Set("meter", uint32(reading))
				lose(b)
				After(3 * time.Second)
				require.Equal(t, reading == 0, b.Causes() != "", "%s: %s", name, b.Causes())
				b.restart()
				b.endsAt(end)
			})
		}
	}
}

// Req: E-12
func TestCountIsStoredOnlyInSteps(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 0, "")
		b.start()
		counts := map[runtimeapi.Count]bool{}
		files := map[string]bool{}
		for tenths := 0; tenths < 600; tenths += 7 {
			b.shows(tenths)
			file, err := os.ReadFile(b.StatePath + ".progress")
			require.NoError(t, err)
			files[string(file)] = true
			counts[b.ReportedState().Count] = true
		}
		assert.Len(t, counts, 10)
		assert.Len(t, files, 10)
	})
}

// Req: E-12
func TestLimitPassedDuringBadQualityIsReported(t *testing.T) {
	for tenths, exceeded := range map[int]bool{500: false, 600: false, 960: true} {
		Bubble(t, func(t *testing.T, s *Site) {
			b := newBatch(s, "Batch", 0, "")
			b.start()
			b.shows(400)
			b.plc.Cut()
			After(20 * time.Second)
			b.shows(tenths)
			b.plc.Restore()
			After(20 * time.Second)
			assert.Equal(t, exceeded, b.ReportedState().Count.Exceeded)
			assert.InDelta(t, float64(tenths)/10, b.ReportedState().Count.Amount, 0)
		})
	}
}

// Req: E-12, R-07
func TestRunRecordsOneResultAtRest(t *testing.T) {
	for want, end := range map[string]func(*batch){
		"Complete 67.2 l": func(b *batch) {
			b.Next(isa88.Complete, b.stored)
			b.shows(672)
		},
		"Complete 62.4 l": func(b *batch) {
			b.Next(isa88.Complete, b.stored)
			b.Next(isa88.Resetting, b.stored)
			b.shows(0)
		},
		"Aborted about 62.4 l": func(b *batch) {
			b.plc.Cut()
			b.Next(isa88.Aborting, b.stored)
		},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			b := newBatch(s, "Batch", 0, "")
			b.start()
			b.shows(300)
			b.restart()
			b.shows(624)
			end(b)
			After(12 * time.Second)
			assert.Equal(t, []string{"run/result " + want}, b.results())
			b.Next(isa88.Aborted, b.stored)
			After(time.Minute)
			assert.Empty(t, b.results())
		})
	}
}
