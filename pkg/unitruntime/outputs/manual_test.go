package outputs_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const overfillWithDrain = `"interlocks":[{"name":"overfill","tag":"m/level","above":90,"allows":["m/valve"]}]`

// startManually starts a manual run as the server does, and returns its change.
func startManually(s *Site) func(*runtimeapi.DesiredState) {
	s.T.Helper()
	result := s.Permissive(isa88.Idle, ChecksManual(v1alpha1.CommandStart))
	require.Empty(s.T, result.Blockers)
	manual := ManualRun(result.Tolerated...)
	s.Next(isa88.Running, manual)
	return manual
}

// mayWrite reports whether the device gets a user's value, given as NAME=VALUE.
func mayWrite(s *Site, assignment string) bool {
	name, value, _ := strings.Cut(assignment, "=")
	result, refusal := s.WriteTag("m/"+name, value)
	written := strings.Fields(s.Device("uid-plc").Writes())
	assert.Equal(s.T, refusal == nil && result.Done, slices.Contains(written, assignment), assignment)
	return result.Done
}

// Req: E-11
func TestOverfullTankCanBeDrained(t *testing.T) {
	for name, event := range map[string]func(*Site, func(*runtimeapi.DesiredState)){
		"the same runtime": func(*Site, func(*runtimeapi.DesiredState)) {},
		"a new pod": func(s *Site, manual func(*runtimeapi.DesiredState)) {
			s.TakeOver(isa88.Running, runtimeapi.PhaseFailover, manual)
		},
		"a new program": func(s *Site, manual func(*runtimeapi.DesiredState)) {
			s.RestartProgram()
			After(2 * time.Second)
			s.Next(isa88.Running, manual)
		},
		"an edit": func(s *Site, _ func(*runtimeapi.DesiredState)) {
			s.Configure(strings.Replace(string(s.Config().File), `"above":90`, `"above":91`, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				s.Equip(overfillWithDrain, time.Second)
				s.Measure(95)
				require.NotEmpty(t, s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers, "an automatic run")
				event(s, startManually(s))
				defer s.KeepAlive()()
				assert.False(t, mayWrite(s, "pump=true"))
				assert.True(t, mayWrite(s, "valve=100"))
				After(time.Minute)
				assert.Equal(t, []string{"overfill"}, s.ReportedState().Tolerated)

				s.Measure(80)
				After(6 * time.Second)
				assert.Empty(t, s.ReportedState().Tolerated)
				assert.True(t, mayWrite(s, "pump=true"))
				require.Empty(t, s.Causes())
				s.Measure(95)
				assert.Contains(t, s.Causes(), "Interlock overfill", "it has cleared once")
			})
		})
	}
}

// Req: E-11
func TestOneManualRunDrainsThroughWaves(t *testing.T) {
	for period := 3; period <= 5; period++ {
		// The operator starts at each phase of a wave.
		for startsAt := 10; startsAt < 10+period; startsAt++ {
			Bubble(t, func(t *testing.T, s *Site) {
				s.Equip(overfillWithDrain, time.Second)
				for n := range 60 {
					mean := 93 - float64(n)/5
					wave := 1.5 * math.Sin(2*math.Pi*float64(n)/float64(period))
					s.Measure(uint16(math.Round(mean + wave)))
					if n == startsAt {
						startManually(s)
					}
					require.Empty(t, s.Causes(), "period %d, start at %d, reading %d", period, startsAt, n)
				}
				assert.Empty(t, s.ReportedState().RecentlyTrue)
				s.Measure(91)
				assert.Contains(t, s.Causes(), "Interlock overfill")
			})
		}
	}
}

func TestNewParameterRestartsNoDelay(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(`"parameters":[{"name":"limit","default":90,"range":{"low":0,"high":100}}],`+
			`"interlocks":[{"name":"high","tag":"m/level","aboveParameter":"limit","for":"5s"}]`, time.Second)
		s.Measure(80)
		startedAt := metav1.Now()
		for _, limit := range []float64{90, 70, 71, 72, 73, 74, 75, 76} {
			s.Next(isa88.Running, func(d *runtimeapi.DesiredState) {
				d.Run = &v1alpha1.UnitRun{StartedAt: startedAt, Parameters: []v1alpha1.ParameterValue{{Name: "limit", Value: limit}}}
			})
			After(time.Second)
		}
		assert.Contains(t, s.Causes(), "Interlock high")
	})
}

// Req: E-11
func TestManualRunToleratesOnlyWhatWasTripped(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(overfillWithDrain, time.Second)
		startManually(s)
		s.Measure(95)
		assert.Contains(t, s.Causes(), "Interlock overfill")
	})
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(Overfill, time.Second).With(Fill)
		assert.Equal(t, "PermissiveNotMet overfill", Reasons(s.Permissive(isa88.Idle, ChecksManual(v1alpha1.CommandStart)).Blockers))
	})
}

// Req: E-11
func TestBadQualityInterlockIsNotTolerated(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(overfillWithDrain, time.Second)
		s.Measure(95)
		startManually(s)
		plc.With(BreakSensor)
		After(3900 * time.Millisecond)
		assert.Empty(t, s.Causes(), "within the fault time")
		After(2200 * time.Millisecond)
		assert.Contains(t, s.Causes(), "m/level had no good value")
		assert.Regexp(t, "^m/level", s.ReportedState().LocalDecision.Causes[0].Message, "the missing value comes before the interlock")
		assert.NotEmpty(t, s.Permissive(isa88.Held, ChecksManual(v1alpha1.CommandRestart)).Blockers)
	})
}

// Req: E-11
func TestManualRunArmsInterlocksUnlessIgnored(t *testing.T) {
	for more, holds := range map[string]bool{"": true, `,"manual":"Ignore"`: false} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(`"interlocks":[{"name":"dry","tag":"m/flow","below":1,"for":"2s","armed":"Running"`+more+`}]`, time.Second)
			startManually(s)
			After(10 * time.Second)
			assert.Equal(t, holds, s.Causes() != "", more)
			for _, state := range []isa88.State{isa88.Held, isa88.Restarting} {
				s.Next(state)
				After(3 * time.Second)
			}
			assert.Contains(t, s.Causes(), "Interlock dry", "in an automatic run")
		})
	}
}

// Req: E-11
func TestManualRunEndsWithoutServer(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(StartsWith, time.Second)
			startManually(s)
			if restarts {
				s.RestartProgram()
			}
			After(5*time.Minute - time.Second)
			assert.Empty(t, plc.Writes())
			After(1500 * time.Millisecond)
			assert.Equal(t, SafeValues, plc.Writes())
			assert.Contains(t, s.Causes(), "Manual until")
		})
	}
}

// Req: E-11
func TestManualRunIsHeldWhenCompleteWhenBecomesTrue(t *testing.T) {
	for _, levels := range [][]uint16{{50, 55, 70}, {70, 80, 20, 70}} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Dose+","+StartsWith, time.Second)
			s.Measure(levels[0])
			startManually(s)
			for _, level := range levels {
				require.Nil(t, s.ReportedState().LocalDecision, levels)
				s.Measure(level)
				After(6 * time.Second)
			}
			assert.Contains(t, s.Causes(), "Manual completeWhen")
			assert.Equal(t, SafeValues, plc.Writes(), "no complete sequence")
		})
	}
}

// Req: E-08, E-11
func TestWhoMayWriteWhat(t *testing.T) {
	const (
		setpoints = "speed=5 dose=5"
		all       = "pump=true pump=false valve=50 valve=0 command=1 command=4 command=0 " + setpoints
	)
	logic := `"interlocks":[{"name":"a","tag":"m/level","above":40,"allows":["m/valve","m/command"]},` +
		`{"name":"b","tag":"m/level","above":45,"allows":["m/valve","m/pump"]}],` +
		`"sequences":{"start":[` + WriteStep("pump", "true") + `,` + WriteStep("dose", "1") +
		`],"stop":[` + WriteStep("command", "4") + `]}`
	type situation struct {
		state     isa88.State
		manual    bool
		tolerated string
	}
	table := map[situation]string{
		{state: isa88.Idle}:          setpoints,
		{state: isa88.Held}:          setpoints,
		{state: isa88.Running}:       "valve=50 valve=0 " + setpoints,
		{isa88.Running, true, ""}:    all,
		{isa88.Running, true, "a"}:   "pump=false valve=50 valve=0 command=1 command=4 command=0 " + setpoints,
		{isa88.Running, true, "b"}:   "pump=true pump=false valve=50 valve=0 command=4 command=0 " + setpoints,
		{isa88.Running, true, "a b"}: "pump=false valve=50 valve=0 command=4 command=0 " + setpoints,
	}
	for _, state := range isa88.States() {
		if _, listed := table[situation{state: state}]; !listed {
			table[situation{state: state}] = ""
		}
	}
	for c, want := range table {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				s.Equip(logic, time.Second, Speed(""), strings.ReplaceAll(Speed(""), "speed", "dose"),
					TagEntry("m/alive", "plc", `"dataType":"uint16","access":"Write","role":"Watchdog"`))
				s.Next(c.state, func(d *runtimeapi.DesiredState) {
					// Both interlocks are tripped. One that is bypassed restricts nothing.
					d.Bypasses = map[string]time.Time{"a": time.Now().Add(time.Hour), "b": time.Now().Add(time.Hour)}
					for name := range strings.FieldsSeq(c.tolerated) {
						delete(d.Bypasses, name)
					}
					if c.manual {
						ManualRun("a", "b")(d)
					}
				})
				After(time.Second)
				s.Device("uid-plc").Writes()
				allowed := slices.DeleteFunc(strings.Fields(all+" alive=77 level=1"), func(a string) bool { return !mayWrite(s, a) })
				assert.Equal(t, want, strings.Join(allowed, " "))
			})
		})
	}
}
