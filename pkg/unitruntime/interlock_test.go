package unitruntime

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
)

const overfill = `"interlocks":[{"name":"overfill","tag":"m/level","above":90}]`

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
			bubble(t, func(t *testing.T, s *site) {
				logic := fmt.Sprintf(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"for":%q}]`, delay)
				plc := s.equip(logic, period)
				s.next(isa88.Running)
				// The server sends nothing more.
				after(offset)
				plc.set("level", uint16(93))
				if delay > 0 {
					after(delay - time.Millisecond)
					require.Empty(t, plc.writes(), "before the delay has passed")
				}
				after(period + 100*time.Millisecond)
				assert.Equal(t, safeValues, plc.writes())
				require.NotNil(t, s.ReportedState().LocalDecision)
				assert.Contains(t, s.ReportedState().LocalDecision.Causes[0].Message, "m/level was 93 %, above 90")
			})
		})
	}
}

// Req: E-01
func TestShortExcursionTripsNothing(t *testing.T) {
	for offset := time.Duration(0); offset < time.Second; offset += 130 * time.Millisecond {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"for":"2s"}]`, time.Second)
			s.next(isa88.Running)
			after(offset)
			plc.set("level", uint16(93))
			after(1990 * time.Millisecond)
			plc.set("level", uint16(90))
			after(time.Minute)
			assert.Empty(t, plc.writes(), offset)
		})
	}
}

// Req: E-01
func TestInterlockWithoutGoodValueTrips(t *testing.T) {
	for name, spoil := range map[string]func(*fakeDevice){
		"refused": func(f *fakeDevice) {
			f.refused["level"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		},
		"wrong type": func(f *fakeDevice) { f.values["level"] = "high" },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(overfill, time.Second)
				s.next(isa88.Running)
				plc.with(spoil)
				after(3900 * time.Millisecond)
				assert.Empty(t, plc.writes(), "within the fault time")
				after(2200 * time.Millisecond)
				assert.Equal(t, safeValues, plc.writes())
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
			bubble(t, func(t *testing.T, s *site) {
				start := `[` + write("command", "2") + `]`
				plc := s.equip(overfill+`,"sequences":{"start":`+start+`,"restart":`+start+`,"reset":`+start+`}`, time.Second)
				plc.set("level", uint16(93))
				after(time.Second)
				assert.Empty(t, plc.writes(), "in Idle")
				assert.NotNil(t, s.next(state).LocalDecision)
				_, refusal := s.write("m/pump", "true")
				assert.ErrorContains(t, refusal, "interlock overfill")
				after(time.Second)
				assert.Equal(t, safeValues, plc.writes())
			})
		})
	}
}

// Req: E-01
func TestRunningInterlockIsArmedAfterStart(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"interlocks":[{"name":"dry","tag":"m/flow","below":1,"for":"2s","armed":"Running"}],`+
			`"sequences":{"start":[{"wait":"5s"}]}`, time.Second)
		after(time.Minute)
		assert.Empty(t, s.ReportedState().Interlocks)
		// The server is lost before it can send the state Running.
		s.next(isa88.Starting)
		after(6900 * time.Millisecond)
		assert.Empty(t, plc.writes())
		after(200 * time.Millisecond)
		assert.Equal(t, safeValues, plc.writes())
		assert.Empty(t, s.ReportedState().Interlocks, "it is not armed while the Unit holds")
	})
}

// Req: E-01
func TestBypassEndsWithoutServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, time.Second)
		plc.set("level", uint16(93))
		s.next(isa88.Running, func(d *runtimeapi.DesiredState) {
			d.Bypasses = map[string]time.Time{"overfill": time.Now().Add(time.Minute), "other": time.Now().Add(time.Hour)}
		})
		after(59 * time.Second)
		assert.Empty(t, plc.writes())
		assert.Len(t, s.ReportedState().Interlocks, 1)
		after(1300 * time.Millisecond)
		assert.Equal(t, safeValues, plc.writes())
	})
}

// Req: E-03
func TestTimeOfHoldDoesNotCompleteRun(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"completeWhen":{"tag":"m/level","above":50,"for":"10s"}`, time.Second)
		s.next(isa88.Running)
		after(2 * time.Second)
		plc.set("level", uint16(51))
		after(2 * time.Second)
		s.next(isa88.Holding)
		after(time.Minute)
		s.next(isa88.Restarting)
		after(9 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
		after(2 * time.Second)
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
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(`"interlocks":[{"name":"i","tag":"m/level",`+tc.condition+`}]`, time.Second)
			plc.set("level", tc.value)
			after(2 * time.Second)
			tripped := s.ReportedState().Interlocks
			assert.Equal(t, tc.met, len(tripped) == 1 && !strings.Contains(tripped[0].Message, "no good"), "%v %s", tc.value, tc.condition)
		})
	}
}

// Req: E-01
func TestOneBadReadingOfSlowTagTripsNothing(t *testing.T) {
	for _, period := range []time.Duration{2 * time.Second, 10 * time.Second, time.Hour} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(overfill, period)
			s.next(isa88.Running)
			plc.with(func(f *fakeDevice) {
				f.refused["level"] = &driver.Error{Reason: driver.ReasonDeviceBusy, Responded: true}
			})
			for s.tag("m/level").Status.Good() {
				after(500 * time.Millisecond)
			}
			plc.with(func(f *fakeDevice) { clear(f.refused) })
			after(time.Minute)
			assert.Empty(t, plc.writes(), period)
		})
	}
}

// Req: E-01
func TestExtraReadingIsRepeatedAfterFailure(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"armed":"Running"}]`, time.Hour)
		after(250 * time.Millisecond)
		plc.cut()
		s.next(isa88.Running)
		after(time.Millisecond)
		plc.restore()
		after(time.Minute)
		assert.Empty(t, plc.writes())
	})
}

// Req: E-01
func TestInterlockWorksWhileProbeIsUnavailable(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, time.Second)
		s.apply(strings.Replace(string(s.Config().File), `"spec"`, `"via":{"address":"127.0.0.1:9443"},"spec"`, 1))
		require.True(t, s.Config().Modules["plc"].Shared)
		s.next(isa88.Running)
		defer s.keepAlive()()
		after(5 * time.Second)
		s.setPaths(probeLost, nil)
		after(30 * time.Second)
		require.Nil(t, s.ReportedState().LocalDecision, inJSON(s.ReportedState().LocalDecision))
		plc.set("level", uint16(93))
		after(2 * time.Second)
		assert.Equal(t, safeValues, plc.writes())
		assert.Contains(t, s.ReportedState().LocalDecision.Causes[0].Message, "above 90")
	})
}

// Req: E-03
func TestRunCompletesAfterHoldWhileCompleting(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"completeWhen":{"tag":"m/level","above":80},"sequences":{"complete":[{"wait":"5s"}]}`, time.Second)
		s.next(isa88.Running)
		after(time.Second)
		plc.set("level", uint16(81))
		after(2 * time.Second)
		for _, state := range []isa88.State{isa88.Completing, isa88.Holding, isa88.Held, isa88.Restarting} {
			s.next(state)
			after(time.Second)
		}
		require.NotNil(t, s.ReportedState().LocalDecision)
		assert.NotEmpty(t, s.ReportedState().LocalDecision.Completion)
	})
}

// Req: E-03, S-22
func TestGapOnlyPausesDelayOfCompletion(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"completeWhen":{"tag":"m/level","above":80,"for":"20s"}`, time.Second)
		s.next(isa88.Running)
		defer s.keepAlive()()
		after(time.Second)
		plc.set("level", uint16(81))
		after(2 * time.Second)
		plc.cut()
		after(2 * time.Second)
		plc.restore()
		after(17900 * time.Millisecond)
		assert.Nil(t, s.ReportedState().LocalDecision)
		after(1600 * time.Millisecond)
		assert.NotNil(t, s.ReportedState().LocalDecision)
	})
}
