package unitruntime

import (
	"cmp"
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
)

const overfillWithDrain = `"interlocks":[{"name":"overfill","tag":"m/level","above":90,"allows":["m/valve"]}]`

// checksManual asks for the permissive of a manual command.
func checksManual(command v1alpha1.UnitCommandName) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		checks(command)(d)
		d.Check.Manual = true
	}
}

// manualRun returns a change for a manual run that begins now, and lasts five minutes.
func manualRun(tolerated ...string) func(*runtimeapi.DesiredState) {
	now := metav1.Now().Rfc3339Copy()
	manual := &v1alpha1.ManualRun{CommandID: now.String(), Until: metav1.NewTime(now.Add(5 * time.Minute)), Tolerated: tolerated}
	return func(d *runtimeapi.DesiredState) {
		d.Run = cmp.Or(d.Run, &v1alpha1.UnitRun{ID: "run", StartedAt: now})
		d.Run.Manual = manual
	}
}

// startManually starts a manual run as the server does, and returns its change.
func (s *site) startManually() func(*runtimeapi.DesiredState) {
	s.t.Helper()
	result := s.permissive(isa88.Idle, checksManual(v1alpha1.CommandStart))
	require.Empty(s.t, result.Blockers)
	manual := manualRun(result.Tolerated...)
	s.next(isa88.Running, manual)
	return manual
}

// mayWrite reports whether the device gets a user's value, given as NAME=VALUE.
func (s *site) mayWrite(assignment string) bool {
	name, value, _ := strings.Cut(assignment, "=")
	result, refusal := s.write("m/"+name, value)
	written := strings.Fields(s.device("uid-plc").writes())
	assert.Equal(s.t, refusal == nil && result.Done, slices.Contains(written, assignment), assignment)
	return result.Done
}

// Req: E-11
func TestOverfullTankCanBeDrained(t *testing.T) {
	for name, event := range map[string]func(*site, func(*runtimeapi.DesiredState)){
		"the same runtime": func(*site, func(*runtimeapi.DesiredState)) {},
		"a new pod": func(s *site, manual func(*runtimeapi.DesiredState)) {
			s.takeOver(isa88.Running, runtimeapi.PhaseFailover, manual)
		},
		"a new program": func(s *site, manual func(*runtimeapi.DesiredState)) {
			s.restartProgram()
			after(2 * time.Second)
			s.next(isa88.Running, manual)
		},
		"an edit": func(s *site, _ func(*runtimeapi.DesiredState)) {
			s.apply(strings.Replace(string(s.Config().File), `"above":90`, `"above":91`, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				s.equip(overfillWithDrain, time.Second)
				s.measure(95)
				require.NotEmpty(t, s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers, "an automatic run")
				event(s, s.startManually())
				defer s.keepAlive()()
				assert.False(t, s.mayWrite("pump=true"))
				assert.True(t, s.mayWrite("valve=100"))
				after(time.Minute)
				assert.Equal(t, []string{"overfill"}, s.ReportedState().Tolerated)

				s.measure(80)
				after(6 * time.Second)
				assert.Empty(t, s.ReportedState().Tolerated)
				assert.True(t, s.mayWrite("pump=true"))
				require.Empty(t, s.causes())
				s.measure(95)
				assert.Contains(t, s.causes(), "Interlock overfill", "it has cleared once")
			})
		})
	}
}

// Req: E-11
func TestOneManualRunDrainsThroughWaves(t *testing.T) {
	for period := 3; period <= 5; period++ {
		// The operator starts at each phase of a wave.
		for startsAt := 10; startsAt < 10+period; startsAt++ {
			bubble(t, func(t *testing.T, s *site) {
				s.equip(overfillWithDrain, time.Second)
				for n := range 60 {
					mean := 93 - float64(n)/5
					wave := 1.5 * math.Sin(2*math.Pi*float64(n)/float64(period))
					s.measure(uint16(math.Round(mean + wave)))
					if n == startsAt {
						s.startManually()
					}
					require.Empty(t, s.causes(), "period %d, start at %d, reading %d", period, startsAt, n)
				}
				assert.Empty(t, s.ReportedState().RecentlyTrue)
				s.measure(91)
				assert.Contains(t, s.causes(), "Interlock overfill")
			})
		}
	}
}

func TestNewParameterRestartsNoDelay(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(`"parameters":[{"name":"limit","default":90,"range":{"low":0,"high":100}}],`+
			`"interlocks":[{"name":"high","tag":"m/level","aboveParameter":"limit","for":"5s"}]`, time.Second)
		s.measure(80)
		startedAt := metav1.Now()
		for _, limit := range []float64{90, 70, 71, 72, 73, 74, 75, 76} {
			s.next(isa88.Running, func(d *runtimeapi.DesiredState) {
				d.Run = &v1alpha1.UnitRun{StartedAt: startedAt, Parameters: []v1alpha1.ParameterValue{{Name: "limit", Value: limit}}}
			})
			after(time.Second)
		}
		assert.Contains(t, s.causes(), "Interlock high")
	})
}

// Req: E-11
func TestManualRunToleratesOnlyWhatWasTripped(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(overfillWithDrain, time.Second)
		s.startManually()
		s.measure(95)
		assert.Contains(t, s.causes(), "Interlock overfill")
	})
	bubble(t, func(t *testing.T, s *site) {
		s.equip(overfill, time.Second).with(fill)
		assert.Equal(t, "PermissiveNotMet overfill", reasons(s.permissive(isa88.Idle, checksManual(v1alpha1.CommandStart)).Blockers))
	})
}

// Req: E-11
func TestBadQualityInterlockIsNotTolerated(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfillWithDrain, time.Second)
		s.measure(95)
		s.startManually()
		plc.with(breakSensor)
		after(3900 * time.Millisecond)
		assert.Empty(t, s.causes(), "within the fault time")
		after(2200 * time.Millisecond)
		assert.Contains(t, s.causes(), "m/level had no good value")
		assert.Regexp(t, "^m/level", s.ReportedState().LocalDecision.Causes[0].Message, "the missing value comes before the interlock")
		assert.NotEmpty(t, s.permissive(isa88.Held, checksManual(v1alpha1.CommandRestart)).Blockers)
	})
}

// Req: E-11
func TestManualRunArmsInterlocksUnlessIgnored(t *testing.T) {
	for more, holds := range map[string]bool{"": true, `,"manual":"Ignore"`: false} {
		bubble(t, func(t *testing.T, s *site) {
			s.equip(`"interlocks":[{"name":"dry","tag":"m/flow","below":1,"for":"2s","armed":"Running"`+more+`}]`, time.Second)
			s.startManually()
			after(10 * time.Second)
			assert.Equal(t, holds, s.causes() != "", more)
			for _, state := range []isa88.State{isa88.Held, isa88.Restarting} {
				s.next(state)
				after(3 * time.Second)
			}
			assert.Contains(t, s.causes(), "Interlock dry", "in an automatic run")
		})
	}
}

// Req: E-11
func TestManualRunEndsWithoutServer(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(startsWith, time.Second)
			s.startManually()
			if restarts {
				s.restartProgram()
			}
			after(5*time.Minute - time.Second)
			assert.Empty(t, plc.writes())
			after(1500 * time.Millisecond)
			assert.Equal(t, safeValues, plc.writes())
			assert.Contains(t, s.causes(), "Manual until")
		})
	}
}

// Req: E-11
func TestManualRunIsHeldWhenCompleteWhenBecomesTrue(t *testing.T) {
	for _, levels := range [][]uint16{{50, 55, 70}, {70, 80, 20, 70}} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(dose+","+startsWith, time.Second)
			s.measure(levels[0])
			s.startManually()
			for _, level := range levels {
				require.Nil(t, s.ReportedState().LocalDecision, levels)
				s.measure(level)
				after(6 * time.Second)
			}
			assert.Contains(t, s.causes(), "Manual completeWhen")
			assert.Equal(t, safeValues, plc.writes(), "no complete sequence")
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
		`"sequences":{"start":[` + write("pump", "true") + `,` + write("dose", "1") + `],"stop":[` + write("command", "4") + `]}`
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
			bubble(t, func(t *testing.T, s *site) {
				s.equip(logic, time.Second, speed(""), strings.ReplaceAll(speed(""), "speed", "dose"),
					tagEntry("m/alive", "plc", `"dataType":"uint16","access":"Write","role":"Watchdog"`))
				s.next(c.state, func(d *runtimeapi.DesiredState) {
					// Both interlocks are tripped. One that is bypassed restricts nothing.
					d.Bypasses = map[string]time.Time{"a": time.Now().Add(time.Hour), "b": time.Now().Add(time.Hour)}
					for name := range strings.FieldsSeq(c.tolerated) {
						delete(d.Bypasses, name)
					}
					if c.manual {
						manualRun("a", "b")(d)
					}
				})
				after(time.Second)
				s.device("uid-plc").writes()
				allowed := slices.DeleteFunc(strings.Fields(all+" alive=77 level=1"), func(a string) bool { return !s.mayWrite(a) })
				assert.Equal(t, want, strings.Join(allowed, " "))
			})
		})
	}
}
