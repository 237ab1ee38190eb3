package unitruntime_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// alarmEvents confirms all events, and returns those of alarms.
func alarmEvents(s *Site) (all []runtimeapi.Event) {
	for list := s.Events(runtimeapi.EventCursor{}); len(list.Events) > 0; list = s.Events(list.Next) {
		for _, e := range list.Events {
			if e.Type == v1alpha1.RecordAlarm {
				all = append(all, e)
			}
		}
	}
	return all
}

// watchAlarm runs a Unit whose tag m/pump has an alarm, and is read every 100 ms. The server has no Alarms.
func watchAlarm(s *Site, alarm string) *FakeDevice {
	d := s.RunWith(ModuleEntry("io", 1), TagEntry("m/pump", "io", `"period":"100ms","alarm":`+alarm))
	require.Nil(s.T, resumeAlarms(s))
	After(time.Second)
	return d
}

// Req: R-07
func TestEachExcursionIsRecordedWithItsTimes(t *testing.T) {
	for seed := range testkit.Cases[uint64](4, 40) {
		Bubble(t, func(t *testing.T, s *Site) {
			random := rand.New(rand.NewPCG(seed, 54))
			delay := time.Duration(seed%2) * 10 * time.Second
			d := watchAlarm(s, fmt.Sprintf(`{"high":80,"delay":%q}`, delay))
			var moves []time.Time
			for i := range 12 {
				d.Set("pump", []int16{90, 50}[i%2])
				moves = append(moves, time.Now())
				After(delay + time.Duration(250+random.IntN(500))*time.Millisecond)
			}
			After(2 * time.Second)
			events := alarmEvents(s)
			require.Len(t, events, len(moves))
			for i, e := range events {
				assert.Equal(t, []string{"Began", "Ended"}[i%2]+" m/pump High", e.Action+" "+e.Subject)
				assert.Equal(t, events[i-i%2].CorrelationID, e.CorrelationID)
				assert.WithinDuration(t, moves[i], e.At, 110*time.Millisecond)
			}

			After(time.Minute)
			listed := s.ReportedState().Alarms
			require.Len(t, listed, 1, "the last occurrence waits for the server")
			assert.WithinDuration(t, moves[10], listed[0].Since, 110*time.Millisecond)
			assert.WithinDuration(t, moves[11], listed[0].Until, 110*time.Millisecond)
			assert.EqualValues(t, 6, listed[0].CountSince(""))
			assert.EqualValues(t, 5, listed[0].CountSince(events[0].CorrelationID))
			require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Dismissed: []string{events[0].CorrelationID}}))
			assert.Len(t, s.ReportedState().Alarms, 1, "an earlier occurrence is dismissed")
			require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Dismissed: []string{listed[0].Occurrence}}))
			assert.Empty(t, s.ReportedState().Alarms)
		})
	}
}

// Req: R-07
func TestFailoverRecordsNoSecondOccurrence(t *testing.T) {
	// The value returns at each time from before the failover until after it.
	for returnsAfter := 3 * time.Second; returnsAfter < 14*time.Second; returnsAfter += 700 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			const alarm = `{"high":80,"delay":"1s"}`
			d := watchAlarm(s, alarm)
			d.Set("pump", int16(90))
			time.AfterFunc(returnsAfter, func() { d.Set("pump", int16(50)) })
			After(6 * time.Second)
			previous := s.ReportedState().Alarms
			events := alarmEvents(s)
			s.ReplacePod()
			After(3 * time.Second)
			s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: s.Pod})
			After(500 * time.Millisecond)
			require.Nil(t, resumeAlarms(s, previous...))
			After(10 * time.Second)

			actions := map[string]string{}
			for _, e := range append(events, alarmEvents(s)...) {
				actions[e.ID] = e.Action
			}
			id := previous[0].Occurrence
			assert.Equal(t, map[string]string{id + "Began": "Began", id + "Ended": "Ended"}, actions, returnsAfter)
			assert.Empty(t, AlarmsOf(s.ReportedState()))
		})
	}
}

// The server forgets the alarms of a runtime that does not know them, and would then ignore its last list.
//
// Req: R-07
func TestReplacedRuntimeReportsItsLastAlarms(t *testing.T) {
	for wait := time.Duration(0); wait < time.Second; wait += 70 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			d := watchAlarm(s, `{"high":80,"delay":"0s"}`)
			After(wait)
			d.Set("pump", int16(90))
			After(150 * time.Millisecond)
			s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: "standby"})
			reported := s.ReportedState()
			assert.NotEqual(t, reported.SteppedDown, reported.AlarmsKnown, wait)

			s.TakeEvents()
			s.AwaitEnd(t.Context())
			reported = s.ReportedState()
			assert.True(t, reported.SteppedDown, wait)
			assert.Len(t, reported.Alarms, 1, wait)
		})
	}
}

// Req: R-07
func TestLostValueOutlastsItsRuntime(t *testing.T) {
	WithInverter(t, ComparedLimit, "", func(t *testing.T, i Inverter) {
		t.Log("The runtime is in charge of the alarms, and holds the Unit. It refreshes the safe value every 4 s.")
		require.Nil(t, resumeAlarms(i.Site))
		i.Next(isa88.Held)
		After(time.Second)

		t.Log("The device ignores three refreshes, which raises an alarm.")
		i.IgnoreWrites()
		After(15 * time.Second)
		require.Contains(t, i.AlarmSummaries(), "not refreshed")

		t.Log("Another runtime takes over. This one no longer refreshes, but must still report the alarm.")
		i.Next(isa88.Held, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" })
		After(time.Second)
		assert.Contains(t, i.AlarmSummaries(), "not refreshed")
	})
}

// Req: R-07
func TestShortAlarmOfBothRuntimesIsRecordedOnce(t *testing.T) {
	// The switchover is at 0. The previous runtime has the alarm only in its last list.
	for begins := -600 * time.Millisecond; begins < 250*time.Millisecond; begins += 70 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			d := watchAlarm(s, `{"high":80,"delay":"0s"}`)
			s.ReplacePod()
			After(3 * time.Second)
			previous := runtimeapi.Alarm{
				TagKey: runtimeapi.ParseTagKey("m/pump"), Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHigh,
				Occurrence: "previous-1.1", Since: time.Now().Add(time.Second + begins),
			}
			time.AfterFunc(time.Second+begins, func() { d.Set("pump", int16(90)) })
			After(time.Second)
			s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: s.Pod})
			After(400 * time.Millisecond)
			d.Set("pump", int16(50))
			After(400 * time.Millisecond)
			require.Nil(t, resumeAlarms(s, previous))
			After(2 * time.Second)
			assert.Len(t, alarmEvents(s), 2, begins)
		})
	}
}

// Req: R-07
func TestOlderValueEndsNoAlarmOfPreviousRuntime(t *testing.T) {
	for nextValue, want := range map[int16][]string{90: {"Began"}, 50: {"Began", "Ended"}} {
		// The time of a stored Alarm is in whole seconds.
		for _, precision := range []time.Duration{time.Nanosecond, time.Second} {
			Bubble(t, func(t *testing.T, s *Site) {
				d := watchAlarm(s, `{"high":80,"delay":"0s"}`)
				s.ReplacePod()
				After(3520 * time.Millisecond)
				// Only the previous runtime has read a value above the limit.
				previous := runtimeapi.Alarm{
					TagKey: runtimeapi.ParseTagKey("m/pump"), Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHigh,
					Occurrence: "previous-1.1", Since: time.Now().Truncate(precision),
				}
				s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: s.Pod})
				require.Nil(t, resumeAlarms(s, previous))
				d.Set("pump", nextValue)
				After(2 * time.Second)

				var actions []string
				for _, e := range alarmEvents(s) {
					assert.Equal(t, previous.Occurrence, e.CorrelationID)
					actions = append(actions, e.Action)
				}
				assert.Equal(t, want, actions, "next value %d, precision %s", nextValue, precision)
			})
		}
	}
}

// Req: R-05
func TestLostDeviceExplainsItsBadMeasurements(t *testing.T) {
	for _, delay := range []string{"0s", "1s", "10s"} {
		for _, name := range []string{"cable", "silence"} {
			Bubble(t, func(t *testing.T, s *Site) {
				d := watchAlarm(s, `{"high":80,"delay":"`+delay+`"}`)
				hangs := make(chan struct{})
				if name == "cable" {
					d.Cut()
				} else {
					d.With(func(d *FakeDevice) { d.Hangs = hangs })
				}
				for i := range 100 {
					if i == 80 {
						require.NotEmpty(t, AlarmsOf(s.ReportedState()), "%s, %s", name, delay)
						close(hangs)
						d.Restore()
					}
					After(unitruntime.WatchPeriod)
					for _, a := range s.ReportedState().Alarms {
						require.Equal(t, "io", a.Cause.IOModule, "%s, %s", name, delay)
					}
				}
				assert.Empty(t, AlarmsOf(s.ReportedState()), "it ends with its cause: %s, %s", name, delay)
				for _, e := range alarmEvents(s) {
					assert.Equal(t, "Suppressed", e.Outcome)
				}
			})
		}
	}
}

// Req: R-05
func TestRefusedTagIsNoFaultOfItsDevice(t *testing.T) {
	for _, reason := range []driver.Reason{driver.ReasonDeviceBusy, driver.ReasonDeviceFailure} {
		Bubble(t, func(t *testing.T, s *Site) {
			d := s.RunWith(ModuleEntry("io", 1), TagEntry("m/pump", "io", `"period":"100ms","alarm":{"high":80}`),
				TagEntry("m/discharge", "io", `"period":"100ms"`))
			require.Nil(t, resumeAlarms(s))
			After(time.Second)
			d.With(func(d *FakeDevice) { d.Refused["pump"] = &driver.Error{Reason: reason, Responded: true} })
			After(time.Minute)
			require.Len(t, s.ReportedState().Alarms, 1, reason)
			assert.Zero(t, s.ReportedState().Alarms[0].Cause, reason)
		})
	}
}

// Req: R-05
func TestOuterLimitExplainsTheInnerOne(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := watchAlarm(s, `{"high":80,"highHigh":90,"delay":"2s"}`)
		for _, step := range []struct {
			value int16
			want  v1alpha1.AlarmLimit
		}{{95, v1alpha1.LimitHighHigh}, {85, ""}, {95, v1alpha1.LimitHighHigh}, {50, v1alpha1.LimitHighHigh}} {
			d.Set("pump", step.value)
			After(4 * time.Second)
			causes := map[v1alpha1.AlarmLimit]v1alpha1.AlarmLimit{}
			for _, a := range s.ReportedState().Alarms {
				causes[a.Limit] = a.Cause.Limit
			}
			assert.Equal(t, map[v1alpha1.AlarmLimit]v1alpha1.AlarmLimit{"High": step.want, "HighHigh": ""}, causes, step.value)
		}
	})
}

// Req: R-05
func TestBrokerGetsTheAlarmsOfTheServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		_, _, history := s.StartBroker()
		sensor := s.Device("uid-sensor")
		sensor.Set("level", int16(95))
		s.Configure(strings.Replace(PublishingConfig(PublishAll), `"name":"level",`,
			`"name":"level","alarm":{"high":80,"highHigh":90,"delay":"0s"},`, 1))
		s.PutState(1, isa88.Running, "")
		defer s.KeepAlive()()
		require.Nil(t, resumeAlarms(s))
		name := s.Config().Unit.Name + ".tank.level.high"
		outer := name + "-high"
		assert.Equal(t, map[string]string{outer: "Unacknowledged"}, PublishedAlarms(t, history), "before it is stored")

		listed := s.ReportedState().Alarms
		require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Dismissed: []string{listed[1].Occurrence}, Alarms: []runtimeapi.StoredAlarm{
			{AlarmName: outer, State: v1alpha1.AlarmAcknowledged, Alarm: listed[0]},
			{AlarmName: "held", State: v1alpha1.AlarmShelved},
		}}))
		assert.Equal(t, map[string]string{outer: "Acknowledged", "held": "Shelved"}, PublishedAlarms(t, history))
		assert.Equal(t, "1 Good", history.Current("AlarmCount"))

		sensor.Set("level", int16(85))
		assert.Equal(t, map[string]string{name: "Unacknowledged", "held": "Shelved"}, PublishedAlarms(t, history), "the cause has ended")
		sensor.Set("level", int16(50))
		assert.Equal(t, map[string]string{name: "Returned", "held": "Shelved"}, PublishedAlarms(t, history))
		require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Dismissed: []string{listed[0].Occurrence, listed[1].Occurrence}}))
		assert.Empty(t, PublishedAlarms(t, history))
	})
}

// Req: R-05
func TestBrokerGetsRootCausesWithoutTheServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		_, _, history := s.StartBroker()
		s.Configure(PublishingConfig(PublishAll))
		s.PutState(1, isa88.Running, "")
		require.Nil(t, resumeAlarms(s))
		s.Device("uid-io").Cut()
		After(time.Minute)
		unit := s.Config().Unit.Name
		want := map[string]string{unit + ".not-safe": "Unacknowledged", "io.not-online": "Unacknowledged"}
		assert.Equal(t, want, PublishedAlarms(t, history))

		defer s.KeepAlive()()
		require.Nil(t, resumeAlarms(s))
		assert.Equal(t, want, PublishedAlarms(t, history), "the server has returned, and has not decided yet")
		held := runtimeapi.StoredAlarm{AlarmName: unit + ".held", State: v1alpha1.AlarmAcknowledged}
		require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Alarms: []runtimeapi.StoredAlarm{held}}))
		After(time.Minute)
		want = map[string]string{unit + ".not-safe": "Unacknowledged", held.AlarmName: "Acknowledged"}
		assert.Equal(t, want, PublishedAlarms(t, history), "the server has suppressed the device, and has not stored NotSafe")

		s.Device("uid-io").Restore()
		After(time.Minute)
		assert.Equal(t, map[string]string{held.AlarmName: "Acknowledged"}, PublishedAlarms(t, history))
	})
}

// Req: R-07
func TestRestartWithoutServerKeepsOccurrencesApart(t *testing.T) {
	for _, atRestart := range []int16{50, 90} {
		Bubble(t, func(t *testing.T, s *Site) {
			d := watchAlarm(s, `{"high":80,"delay":"1s"}`)
			d.Set("pump", int16(90))
			After(5 * time.Second)
			previous := s.ReportedState().Alarms
			d.Set("pump", atRestart)
			s.RestartProgram()
			restartedAt := time.Now()
			for _, value := range []int16{50, 90, 50} {
				After(10 * time.Second)
				d.Set("pump", value)
			}
			returnedAt := time.Now()
			After(10 * time.Second)
			s.PutState(2, isa88.Held, "e")
			require.Nil(t, resumeAlarms(s, previous...))

			endedAt := map[string]time.Time{}
			for _, e := range alarmEvents(s) {
				if e.Action == v1alpha1.ActionEnded {
					endedAt[e.CorrelationID] = e.At
				}
			}
			assert.WithinDuration(t, restartedAt, endedAt[previous[0].Occurrence], time.Second)
			listed := s.ReportedState().Alarms
			require.Len(t, listed, 1)
			assert.WithinDuration(t, returnedAt, listed[0].Until, time.Second, "the server gets the last occurrence")
		})
	}
}

// The server misses any sequence of crossings and restarts. Each occurrence must still get its end.
//
// Req: R-07
func TestOccurrencesEndAfterRestartsWithoutServer(t *testing.T) {
	const steps = 5
	for restarts := range 1 << steps {
		Bubble(t, func(t *testing.T, s *Site) {
			d := watchAlarm(s, `{"high":80,"delay":"0s"}`)
			value := int16(90)
			d.Set("pump", value)
			After(5 * time.Second)
			stale := s.ReportedState().Alarms
			for step := range steps {
				if restarts&(1<<step) != 0 {
					s.RestartProgram()
				} else {
					value = 140 - value
					d.Set("pump", value)
				}
				After(5 * time.Second)
			}
			s.PutState(2, isa88.Held, "e")
			require.Nil(t, resumeAlarms(s, stale...))
			d.Set("pump", int16(50))
			After(5 * time.Second)

			occurrences := map[string]map[string]bool{v1alpha1.ActionBegan: {}, v1alpha1.ActionEnded: {}}
			for _, e := range alarmEvents(s) {
				occurrences[e.Action][e.CorrelationID] = true
			}
			assert.Equal(t, occurrences[v1alpha1.ActionBegan], occurrences[v1alpha1.ActionEnded], "restarts %05b", restarts)
		})
	}
}

// Req: U-02
func TestOwnHoldDisarmsAlarmsOfTheRun(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-other").Set("p", true)
		d := s.RunWith(ModuleEntry("io", 1)+","+ModuleEntry("other", 1), TagEntry("m/p", "other", ""),
			TagEntry("m/pump", "io", `"alarm":{"low":10,"delay":"1s","when":"Running"}`))
		require.Nil(t, resumeAlarms(s))
		s.Device("uid-other").Cut()
		After(time.Minute)
		require.NotNil(t, s.ReportedState().LocalDecision, "a device has failed while the server is down")
		d.Set("pump", int16(0))
		After(time.Minute)
		assert.Empty(t, alarmEvents(s))
	})
}

// Req: R-07
func TestStoredAlarmDoesNotBeginAgain(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := watchAlarm(s, `{"high":80,"delay":"0s"}`)
		d.Set("pump", int16(90))
		After(5 * time.Second)
		stored := runtimeapi.StoredAlarm{Alarm: s.ReportedState().Alarms[0]}
		s.ReplacePod()
		s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Idle, ActiveRuntime: s.Pod})
		alarmEvents(s)
		require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Alarms: []runtimeapi.StoredAlarm{stored}}))
		After(5 * time.Second)
		assert.Empty(t, alarmEvents(s))
		assert.Equal(t, stored.Occurrence, s.ReportedState().Alarms[0].Occurrence)
	})
}

// Req: S-22
func TestMonitoredDeviceOnlyAlarmsWithoutTheServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		_, _, history := s.StartBroker()
		s.Configure(strings.Replace(PublishingConfig(PublishAll), `"uid":"uid-sensor"`, `"uid":"uid-sensor","monitorOnly":true`, 1))
		s.PutState(1, isa88.Running, "")
		require.Nil(t, resumeAlarms(s))
		After(5 * time.Second)
		connected := s.ReportedState()
		s.Device("uid-sensor").Cut()
		After(time.Minute)
		assert.Nil(t, s.ReportedState().LocalDecision)
		assert.Equal(t, map[string]string{"sensor.not-online": "Unacknowledged"}, PublishedAlarms(t, history))
		assert.True(t, s.ReportedState().CanReplace(connected), "a move does not wait for the device")

		s.Configure(PublishingConfig(PublishAll))
		After(time.Second)
		assert.True(t, s.ReportedState().LocalDecision.Holds(), "the device is required again")
	})
}

// Req: R-07
func TestHeldFollowsItsDeviceWithoutTheServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		_, _, history := s.StartBroker()
		s.Configure(PublishingConfig(PublishAll))
		s.PutState(1, isa88.Running, "")
		require.Nil(t, resumeAlarms(s))
		held := s.Config().Unit.Name + ".held"
		s.Device("uid-sensor").Cut()
		After(time.Minute)
		assert.Equal(t, map[string]string{"sensor.not-online": "Unacknowledged"}, PublishedAlarms(t, history))

		s.Device("uid-sensor").Restore()
		for range 30 {
			After(time.Second)
			require.Len(t, PublishedAlarms(t, history), 1)
		}
		assert.Contains(t, PublishedAlarms(t, history), held)

		s.Device("uid-sensor").Cut()
		After(time.Minute)
		assert.Contains(t, PublishedAlarms(t, history), held, "a published alarm stays")
	})
}

// Req
func TestAlarmKeepsTheValueThatBeganIt(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		const members = `"period":"100ms","unit":"bar","texts":{"14":"No flow"},"alarm":{"high":0,"highHigh":90,"delay":"1s"}`
		d := s.RunWith(ModuleEntry("io", 1), TagEntry("m/pump", "io", members))
		require.Nil(t, resumeAlarms(s))
		measure := func(values ...int16) (details []string) {
			for _, value := range values {
				d.Set("pump", value)
				After(3 * time.Second)
			}
			for _, a := range ActiveAlarms(s.ReportedState()) {
				details = append(details, a.Details)
			}
			return details
		}
		recorded := func() (values []string) {
			for _, e := range alarmEvents(s) {
				for _, change := range e.Changes {
					values = append(values, e.Action+" "+change.Field+" "+change.To)
				}
			}
			return values
		}
		takeOver := func(revision int64, stored runtimeapi.StoredAlarms) {
			s.ReplacePod()
			After(3 * time.Second)
			s.PutDesired(runtimeapi.DesiredState{Revision: revision, State: isa88.Running, ActiveRuntime: s.Pod})
			require.Nil(t, s.PutAlarms(stored))
		}
		require.Empty(t, measure(0))
		alarmEvents(s)

		const first = "m/pump was 14 (No flow), above 0 bar."
		assert.Equal(t, []string{first}, measure(14))
		revision := s.ReportedState().AlarmsRevision
		measure(21, 32)
		assert.Equal(t, revision, s.ReportedState().AlarmsRevision, "a reading changes the Alarm")
		assert.Equal(t, []string{"m/pump was 95 bar, above 90 bar.", first}, measure(95, 99))
		assert.Equal(t, []string{first}, measure(21))
		assert.Equal(t, []string{"Began m/pump 14 (No flow)", "Began m/pump 95 bar"}, recorded())

		previous := ActiveAlarms(s.ReportedState())
		takeOver(2, runtimeapi.StoredAlarms{Previous: previous})
		assert.Equal(t, []string{first}, measure(32))
		assert.NotContains(t, recorded(), "Began m/pump 21 bar")

		// An Alarm object has the value only in its details.
		previous[0].Value = ""
		takeOver(3, runtimeapi.StoredAlarms{Alarms: []runtimeapi.StoredAlarm{{Alarm: previous[0]}}})
		assert.Equal(t, []string{first}, measure(21))
		assert.Equal(t, []string{"m/pump was 32 bar, above 0 bar."}, measure(0, 32))
	})
}
