package conditions_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: E-01
func TestInterlockHoldsWithinOnePeriod(t *testing.T) {
	random := rand.New(rand.NewPCG(26, 1))
	between := func(low, high time.Duration) time.Duration {
		return low + time.Duration(random.Int64N(int64(high-low)))
	}
	for range 30 {
		period := between(50*time.Millisecond, 5*time.Second)
		delay := between(0, 4*time.Second) * time.Duration(random.IntN(2))
		offset := between(0, 30*time.Second)
		t.Run(fmt.Sprintf("period %s for %s after %s", period, delay, offset), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				logic := fmt.Sprintf(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"for":%q}]`, delay)
				plc := s.Equip(logic, period)
				s.Next(isa88.Running)
				// The server sends nothing more.
				After(offset)
				plc.Set("level", uint16(93))
				if delay > 0 {
					After(delay - time.Millisecond)
					require.Empty(t, plc.Writes(), "before the delay has passed")
				}
				After(period + 100*time.Millisecond)
				assert.Equal(t, SafeValues, plc.Writes())
				require.NotNil(t, s.ReportedState().LocalDecision)
				assert.Contains(t, s.ReportedState().LocalDecision.Causes[0].Message, "m/level was 93 %, above 90")
			})
		})
	}
}

// Req: E-01
func TestShortExcursionTripsNothing(t *testing.T) {
	for offset := time.Duration(0); offset < time.Second; offset += 130 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"for":"2s"}]`, time.Second)
			s.Next(isa88.Running)
			After(offset)
			plc.Set("level", uint16(93))
			After(1990 * time.Millisecond)
			plc.Set("level", uint16(90))
			After(time.Minute)
			assert.Empty(t, plc.Writes(), offset)
		})
	}
}

// Req: E-01
func TestInterlockWithoutGoodValueTrips(t *testing.T) {
	for name, spoil := range map[string]func(*FakeDevice){
		"refused": func(f *FakeDevice) {
			f.Refused["level"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		},
		"wrong type": func(f *FakeDevice) { f.Values["level"] = "high" },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(Overfill, time.Second)
				s.Next(isa88.Running)
				plc.With(spoil)
				After(3900 * time.Millisecond)
				assert.Empty(t, plc.Writes(), "within the fault time")
				After(2200 * time.Millisecond)
				assert.Equal(t, SafeValues, plc.Writes())
				require.Len(t, s.ReportedState().Interlocks, 1)
				assert.Contains(t, s.ReportedState().Interlocks[0].Message, "no good value")
			})
		})
	}
}

// Req: E-01
func TestTrippedInterlockPrecedesEachDesiredState(t *testing.T) {
	for _, state := range []isa88.State{isa88.Starting, isa88.Running, isa88.Restarting, isa88.Resetting} {
		t.Run(string(state), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				start := `[` + WriteStep("command", "2") + `]`
				plc := s.Equip(Overfill+`,"sequences":{"start":`+start+`,"restart":`+start+`,"reset":`+start+`}`, time.Second)
				plc.Set("level", uint16(93))
				After(time.Second)
				assert.Empty(t, plc.Writes(), "in Idle")
				assert.NotNil(t, s.Next(state).LocalDecision)
				_, refusal := s.WriteTag("m/pump", "true")
				assert.ErrorContains(t, refusal, "interlock overfill")
				After(time.Second)
				assert.Equal(t, SafeValues, plc.Writes())
			})
		})
	}
}

// Req: E-01
func TestRunningInterlockIsArmedAfterStart(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"interlocks":[{"name":"dry","tag":"m/flow","below":1,"for":"2s","armed":"Running"}],`+
			`"sequences":{"start":[{"wait":"5s"}]}`, time.Second)
		After(time.Minute)
		assert.Empty(t, s.ReportedState().Interlocks)
		// The server is lost before it can send the state Running.
		s.Next(isa88.Starting)
		After(6900 * time.Millisecond)
		assert.Empty(t, plc.Writes())
		After(200 * time.Millisecond)
		assert.Equal(t, SafeValues, plc.Writes())
		assert.Empty(t, s.ReportedState().Interlocks, "it is not armed while the Unit holds")
	})
}

// Req: E-01
func TestBypassEndsWithoutServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second)
		plc.Set("level", uint16(93))
		s.Next(isa88.Running, func(d *runtimeapi.DesiredState) {
			d.Bypasses = map[string]time.Time{"overfill": time.Now().Add(time.Minute), "other": time.Now().Add(time.Hour)}
		})
		After(59 * time.Second)
		assert.Empty(t, plc.Writes())
		assert.Len(t, s.ReportedState().Interlocks, 1)
		After(1300 * time.Millisecond)
		assert.Equal(t, SafeValues, plc.Writes())
	})
}

// Req: E-03
func TestTimeOfHoldDoesNotCompleteRun(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"completeWhen":{"tag":"m/level","above":50,"for":"10s"}`, time.Second)
		s.Next(isa88.Running)
		After(2 * time.Second)
		plc.Set("level", uint16(51))
		After(2 * time.Second)
		s.Next(isa88.Holding)
		After(time.Minute)
		s.Next(isa88.Restarting)
		After(9 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
		After(2 * time.Second)
		assert.NotNil(t, s.ReportedState().LocalDecision)
	})
}

func TestConditionComparesEachType(t *testing.T) {
	for _, tc := range []struct {
		value     any
		condition string
		met       bool
	}{
		{true, `"in":["true"]`, true}, {true, `"in":["1"]`, true}, {false, `"in":["True"]`, false},
		{int16(-3), `"in":["2","-3.0"]`, true}, {float32(0.1), `"in":["0.1"]`, true}, {"RUN  ", `"in":["RUN"]`, true},
		{"17", `"in":["17.0"]`, false}, {uint64(1<<63 + 1), `"in":["9223372036854775808"]`, false},
		{uint64(1<<63 + 1), `"in":["9223372036854775809"]`, true}, {float32(0.1), `"above":0.1`, false},
		{int8(-1), `"below":0`, true}, {uint16(0), `"below":0`, false},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(`"interlocks":[{"name":"i","tag":"m/level",`+tc.condition+`}]`, time.Second)
			plc.Set("level", tc.value)
			After(2 * time.Second)
			tripped := s.ReportedState().Interlocks
			assert.Equal(t, tc.met, len(tripped) == 1 && !strings.Contains(tripped[0].Message, "no good"), "%v %s", tc.value, tc.condition)
		})
	}
}

// Req: E-01
func TestOneBadReadingOfSlowTagTripsNothing(t *testing.T) {
	for _, period := range []time.Duration{2 * time.Second, 10 * time.Second, time.Hour} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill, period)
			s.Next(isa88.Running)
			plc.With(func(f *FakeDevice) {
				f.Refused["level"] = &driver.Error{Reason: driver.ReasonDeviceBusy, Responded: true}
			})
			for s.Tag("m/level").Status.Good() {
				After(500 * time.Millisecond)
			}
			plc.With(func(f *FakeDevice) { clear(f.Refused) })
			After(time.Minute)
			assert.Empty(t, plc.Writes(), period)
		})
	}
}

// Req: E-01
func TestExtraReadingIsRepeatedAfterFailure(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"armed":"Running"}]`, time.Hour)
		After(250 * time.Millisecond)
		plc.Cut()
		s.Next(isa88.Running)
		After(time.Millisecond)
		plc.Restore()
		After(time.Minute)
		assert.Empty(t, plc.Writes())
	})
}

// Req: E-01
func TestInterlockWorksWhileProbeIsUnavailable(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second)
		s.Configure(strings.Replace(string(s.Config().File), `"spec"`, `"via":{"address":"127.0.0.1:9443"},"spec"`, 1))
		require.True(t, s.Config().Modules["plc"].Shared)
		s.Next(isa88.Running)
		defer s.KeepAlive()()
		After(5 * time.Second)
		s.SetPaths(ProbeLost, nil)
		After(30 * time.Second)
		require.Nil(t, s.ReportedState().LocalDecision, InJSON(s.ReportedState().LocalDecision))
		plc.Set("level", uint16(93))
		After(2 * time.Second)
		assert.Equal(t, SafeValues, plc.Writes())
		assert.Contains(t, s.ReportedState().LocalDecision.Causes[0].Message, "above 90")
	})
}

// Req: E-03
func TestRunCompletesAfterHoldWhileCompleting(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"completeWhen":{"tag":"m/level","above":80},"sequences":{"complete":[{"wait":"5s"}]}`, time.Second)
		s.Next(isa88.Running)
		After(time.Second)
		plc.Set("level", uint16(81))
		After(2 * time.Second)
		for _, state := range []isa88.State{isa88.Completing, isa88.Holding, isa88.Held, isa88.Restarting} {
			s.Next(state)
			After(time.Second)
		}
		require.NotNil(t, s.ReportedState().LocalDecision)
		assert.NotEmpty(t, s.ReportedState().LocalDecision.Completion)
	})
}

// Req: E-03, S-22
func TestGapOnlyPausesDelayOfCompletion(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"completeWhen":{"tag":"m/level","above":80,"for":"20s"}`, time.Second)
		s.Next(isa88.Running)
		defer s.KeepAlive()()
		After(time.Second)
		plc.Set("level", uint16(81))
		After(2 * time.Second)
		plc.Cut()
		After(2 * time.Second)
		plc.Restore()
		After(17900 * time.Millisecond)
		assert.Nil(t, s.ReportedState().LocalDecision)
		After(1600 * time.Millisecond)
		assert.NotNil(t, s.ReportedState().LocalDecision)
	})
}
