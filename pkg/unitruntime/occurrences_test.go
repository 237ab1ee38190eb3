package unitruntime

import (
	"encoding/json"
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
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

// alarmEvents confirms all events, and returns those of alarms.
func (s *site) alarmEvents() (all []runtimeapi.Event) {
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
func (s *site) watchAlarm(alarm string) *fakeDevice {
	d := s.runWith(moduleEntry("io", 1), tagEntry("m/pump", "io", `"period":"100ms","alarm":`+alarm))
	require.Nil(s.t, s.resumeAlarms())
	after(time.Second)
	return d
}

// Req: R-07
func TestEachExcursionIsRecordedWithItsTimes(t *testing.T) {
	for seed := range testkit.Cases[uint64](4, 40) {
		bubble(t, func(t *testing.T, s *site) {
			random := rand.New(rand.NewPCG(seed, 54))
			delay := time.Duration(seed%2) * 10 * time.Second
			d := s.watchAlarm(fmt.Sprintf(`{"high":80,"delay":%q}`, delay))
			var moves []time.Time
			for i := range 12 {
				d.set("pump", []int16{90, 50}[i%2])
				moves = append(moves, time.Now())
				after(delay + time.Duration(250+random.IntN(500))*time.Millisecond)
			}
			after(2 * time.Second)
			events := s.alarmEvents()
			require.Len(t, events, len(moves))
			for i, e := range events {
				assert.Equal(t, []string{"Began", "Ended"}[i%2]+" m/pump High", e.Action+" "+e.Subject)
				assert.Equal(t, events[i-i%2].CorrelationID, e.CorrelationID)
				assert.WithinDuration(t, moves[i], e.At, 110*time.Millisecond)
			}

			after(time.Minute)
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
		bubble(t, func(t *testing.T, s *site) {
			const alarm = `{"high":80,"delay":"1s"}`
			d := s.watchAlarm(alarm)
			d.set("pump", int16(90))
			time.AfterFunc(returnsAfter, func() { d.set("pump", int16(50)) })
			after(6 * time.Second)
			previous := s.ReportedState().Alarms
			events := s.alarmEvents()
			s.replacePod()
			after(3 * time.Second)
			s.putDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: s.pod})
			after(500 * time.Millisecond)
			require.Nil(t, s.resumeAlarms(previous...))
			after(10 * time.Second)

			actions := map[string]string{}
			for _, e := range append(events, s.alarmEvents()...) {
				actions[e.ID] = e.Action
			}
			id := previous[0].Occurrence
			assert.Equal(t, map[string]string{id + "Began": "Began", id + "Ended": "Ended"}, actions, returnsAfter)
			assert.Empty(t, alarmsOf(s.ReportedState()))
		})
	}
}

// The server forgets the alarms of a runtime that does not know them, and would then ignore its last list.
//
// Req: R-07
func TestReplacedRuntimeReportsItsLastAlarms(t *testing.T) {
	for wait := time.Duration(0); wait < time.Second; wait += 70 * time.Millisecond {
		bubble(t, func(t *testing.T, s *site) {
			d := s.watchAlarm(`{"high":80,"delay":"0s"}`)
			after(wait)
			d.set("pump", int16(90))
			after(150 * time.Millisecond)
			s.putDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: "standby"})
			reported := s.ReportedState()
			assert.NotEqual(t, reported.SteppedDown, reported.AlarmsKnown, wait)

			s.takeEvents()
			s.AwaitEnd(t.Context())
			reported = s.ReportedState()
			assert.True(t, reported.SteppedDown, wait)
			assert.Len(t, reported.Alarms, 1, wait)
		})
	}
}

// Req: R-07
func TestLostValueOutlastsItsRuntime(t *testing.T) {
	withInverter(t, comparedLimit, "", func(t *testing.T, i inverter) {
		require.Nil(t, i.resumeAlarms())
		i.next(isa88.Held)
		after(time.Second)
		i.failWrites(false)
		after(15 * time.Second)
		i.next(isa88.Held, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" })
		after(time.Second)
		assert.Contains(t, i.alarms(), "not refreshed")
	})
}

// Req: R-07
func TestShortAlarmOfBothRuntimesIsRecordedOnce(t *testing.T) {
	// The switchover is at 0. The previous runtime has the alarm only in its last list.
	for begins := -600 * time.Millisecond; begins < 250*time.Millisecond; begins += 70 * time.Millisecond {
		bubble(t, func(t *testing.T, s *site) {
			d := s.watchAlarm(`{"high":80,"delay":"0s"}`)
			s.replacePod()
			after(3 * time.Second)
			previous := runtimeapi.Alarm{
				TagKey: runtimeapi.ParseTagKey("m/pump"), Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHigh,
				Occurrence: "previous-1.1", Since: time.Now().Add(time.Second + begins),
			}
			time.AfterFunc(time.Second+begins, func() { d.set("pump", int16(90)) })
			after(time.Second)
			s.putDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: s.pod})
			after(400 * time.Millisecond)
			d.set("pump", int16(50))
			after(400 * time.Millisecond)
			require.Nil(t, s.resumeAlarms(previous))
			after(2 * time.Second)
			assert.Len(t, s.alarmEvents(), 2, begins)
		})
	}
}

// Req: R-07
func TestOlderValueEndsNoAlarmOfPreviousRuntime(t *testing.T) {
	for nextValue, want := range map[int16][]string{90: {"Began"}, 50: {"Began", "Ended"}} {
		// The time of a stored Alarm is in whole seconds.
		for _, precision := range []time.Duration{time.Nanosecond, time.Second} {
			bubble(t, func(t *testing.T, s *site) {
				d := s.watchAlarm(`{"high":80,"delay":"0s"}`)
				s.replacePod()
				after(3520 * time.Millisecond)
				// Only the previous runtime has read a value above the limit.
				previous := runtimeapi.Alarm{
					TagKey: runtimeapi.ParseTagKey("m/pump"), Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHigh,
					Occurrence: "previous-1.1", Since: time.Now().Truncate(precision),
				}
				s.putDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: s.pod})
				require.Nil(t, s.resumeAlarms(previous))
				d.set("pump", nextValue)
				after(2 * time.Second)

				var actions []string
				for _, e := range s.alarmEvents() {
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
			bubble(t, func(t *testing.T, s *site) {
				d := s.watchAlarm(`{"high":80,"delay":"` + delay + `"}`)
				hangs := make(chan struct{})
				if name == "cable" {
					d.cut()
				} else {
					d.with(func(d *fakeDevice) { d.hangs = hangs })
				}
				for i := range 100 {
					if i == 80 {
						require.NotEmpty(t, alarmsOf(s.ReportedState()), "%s, %s", name, delay)
						close(hangs)
						d.restore()
					}
					after(watchPeriod)
					for _, a := range s.ReportedState().Alarms {
						require.Equal(t, "io", a.Cause.IOModule, "%s, %s", name, delay)
					}
				}
				assert.Empty(t, alarmsOf(s.ReportedState()), "it ends with its cause: %s, %s", name, delay)
				for _, e := range s.alarmEvents() {
					assert.Equal(t, "Suppressed", e.Outcome)
				}
			})
		}
	}
}

// Req: R-05
func TestRefusedTagIsNoFaultOfItsDevice(t *testing.T) {
	for _, reason := range []driver.Reason{driver.ReasonDeviceBusy, driver.ReasonDeviceFailure} {
		bubble(t, func(t *testing.T, s *site) {
			d := s.runWith(moduleEntry("io", 1), tagEntry("m/pump", "io", `"period":"100ms","alarm":{"high":80}`),
				tagEntry("m/discharge", "io", `"period":"100ms"`))
			require.Nil(t, s.resumeAlarms())
			after(time.Second)
			d.with(func(d *fakeDevice) { d.refused["pump"] = &driver.Error{Reason: reason, Responded: true} })
			after(time.Minute)
			require.Len(t, s.ReportedState().Alarms, 1, reason)
			assert.Zero(t, s.ReportedState().Alarms[0].Cause, reason)
		})
	}
}

// Req: R-05
func TestOuterLimitExplainsTheInnerOne(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.watchAlarm(`{"high":80,"highHigh":90,"delay":"2s"}`)
		for _, step := range []struct {
			value int16
			want  v1alpha1.AlarmLimit
		}{{95, v1alpha1.LimitHighHigh}, {85, ""}, {95, v1alpha1.LimitHighHigh}, {50, v1alpha1.LimitHighHigh}} {
			d.set("pump", step.value)
			after(4 * time.Second)
			causes := map[v1alpha1.AlarmLimit]v1alpha1.AlarmLimit{}
			for _, a := range s.ReportedState().Alarms {
				causes[a.Limit] = a.Cause.Limit
			}
			assert.Equal(t, map[v1alpha1.AlarmLimit]v1alpha1.AlarmLimit{"High": step.want, "HighHigh": ""}, causes, step.value)
		}
	})
}

// publishedAlarms returns the state of each alarm that is not Normal, as a subscriber knows it.
func publishedAlarms(t *testing.T, history *mqtttest.History) map[string]string {
	after(3 * time.Second)
	states := map[string]string{}
	for _, v := range history.Of("Alarm") {
		var event struct{ Name, State string }
		if text := v.Value.(string); text != "" {
			require.NoError(t, json.Unmarshal([]byte(text), &event))
			states[event.Name] = event.State
		}
		if event.State == "Normal" {
			delete(states, event.Name)
		}
	}
	return states
}

// Req: R-05
func TestBrokerGetsTheAlarmsOfTheServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		_, _, history := s.startBroker()
		sensor := s.device("uid-sensor")
		sensor.set("level", int16(95))
		s.apply(strings.Replace(publishingConfig(publishAll), `"name":"level",`,
			`"name":"level","alarm":{"high":80,"highHigh":90,"delay":"0s"},`, 1))
		s.putState(1, isa88.Running, "")
		defer s.keepAlive()()
		require.Nil(t, s.resumeAlarms())
		name := s.Config().Unit.Name + ".tank.level.high"
		outer := name + "-high"
		assert.Equal(t, map[string]string{outer: "Unacknowledged"}, publishedAlarms(t, history), "before it is stored")

		listed := s.ReportedState().Alarms
		require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Dismissed: []string{listed[1].Occurrence}, Alarms: []runtimeapi.StoredAlarm{
			{Name: outer, State: v1alpha1.AlarmAcknowledged, Alarm: listed[0]},
			{Name: "held", State: v1alpha1.AlarmShelved},
		}}))
		assert.Equal(t, map[string]string{outer: "Acknowledged", "held": "Shelved"}, publishedAlarms(t, history))
		assert.Equal(t, "1 Good", history.Current("AlarmCount"))

		sensor.set("level", int16(85))
		assert.Equal(t, map[string]string{name: "Unacknowledged", "held": "Shelved"}, publishedAlarms(t, history), "the cause has ended")
		sensor.set("level", int16(50))
		assert.Equal(t, map[string]string{name: "Returned", "held": "Shelved"}, publishedAlarms(t, history))
		require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Dismissed: []string{listed[0].Occurrence, listed[1].Occurrence}}))
		assert.Empty(t, publishedAlarms(t, history))
	})
}

// Req: R-05
func TestBrokerGetsRootCausesWithoutTheServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		_, _, history := s.startBroker()
		s.apply(publishingConfig(publishAll))
		s.putState(1, isa88.Running, "")
		require.Nil(t, s.resumeAlarms())
		s.device("uid-io").cut()
		after(time.Minute)
		unit := s.Config().Unit.Name
		want := map[string]string{unit + ".not-safe": "Unacknowledged", "io.not-online": "Unacknowledged"}
		assert.Equal(t, want, publishedAlarms(t, history))

		defer s.keepAlive()()
		require.Nil(t, s.resumeAlarms())
		assert.Equal(t, want, publishedAlarms(t, history), "the server has returned, and has not decided yet")
		held := runtimeapi.StoredAlarm{Name: unit + ".held", State: v1alpha1.AlarmAcknowledged}
		require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Alarms: []runtimeapi.StoredAlarm{held}}))
		after(time.Minute)
		want = map[string]string{unit + ".not-safe": "Unacknowledged", held.Name: "Acknowledged"}
		assert.Equal(t, want, publishedAlarms(t, history), "the server has suppressed the device, and has not stored NotSafe")

		s.device("uid-io").restore()
		after(time.Minute)
		assert.Equal(t, map[string]string{held.Name: "Acknowledged"}, publishedAlarms(t, history))
	})
}

// Req: R-07
func TestRestartWithoutServerKeepsOccurrencesApart(t *testing.T) {
	for _, atRestart := range []int16{50, 90} {
		bubble(t, func(t *testing.T, s *site) {
			d := s.watchAlarm(`{"high":80,"delay":"1s"}`)
			d.set("pump", int16(90))
			after(5 * time.Second)
			previous := s.ReportedState().Alarms
			d.set("pump", atRestart)
			s.restartProgram()
			restartedAt := time.Now()
			for _, value := range []int16{50, 90, 50} {
				after(10 * time.Second)
				d.set("pump", value)
			}
			returnedAt := time.Now()
			after(10 * time.Second)
			s.putState(2, isa88.Held, "e")
			require.Nil(t, s.resumeAlarms(previous...))

			endedAt := map[string]time.Time{}
			for _, e := range s.alarmEvents() {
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
		bubble(t, func(t *testing.T, s *site) {
			d := s.watchAlarm(`{"high":80,"delay":"0s"}`)
			value := int16(90)
			d.set("pump", value)
			after(5 * time.Second)
			stale := s.ReportedState().Alarms
			for step := range steps {
				if restarts&(1<<step) != 0 {
					s.restartProgram()
				} else {
					value = 140 - value
					d.set("pump", value)
				}
				after(5 * time.Second)
			}
			s.putState(2, isa88.Held, "e")
			require.Nil(t, s.resumeAlarms(stale...))
			d.set("pump", int16(50))
			after(5 * time.Second)

			occurrences := map[string]map[string]bool{v1alpha1.ActionBegan: {}, v1alpha1.ActionEnded: {}}
			for _, e := range s.alarmEvents() {
				occurrences[e.Action][e.CorrelationID] = true
			}
			assert.Equal(t, occurrences[v1alpha1.ActionBegan], occurrences[v1alpha1.ActionEnded], "restarts %05b", restarts)
		})
	}
}

// Req: U-02
func TestOwnHoldDisarmsAlarmsOfTheRun(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-other").set("p", true)
		d := s.runWith(moduleEntry("io", 1)+","+moduleEntry("other", 1), tagEntry("m/p", "other", ""),
			tagEntry("m/pump", "io", `"alarm":{"low":10,"delay":"1s","when":"Running"}`))
		require.Nil(t, s.resumeAlarms())
		s.device("uid-other").cut()
		after(time.Minute)
		require.NotNil(t, s.ReportedState().LocalDecision, "a device has failed while the server is down")
		d.set("pump", int16(0))
		after(time.Minute)
		assert.Empty(t, s.alarmEvents())
	})
}

// Req: R-07
func TestStoredAlarmDoesNotBeginAgain(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.watchAlarm(`{"high":80,"delay":"0s"}`)
		d.set("pump", int16(90))
		after(5 * time.Second)
		stored := runtimeapi.StoredAlarm{Alarm: s.ReportedState().Alarms[0]}
		s.replacePod()
		s.putDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Idle, ActiveRuntime: s.pod})
		s.alarmEvents()
		require.Nil(t, s.PutAlarms(runtimeapi.StoredAlarms{Alarms: []runtimeapi.StoredAlarm{stored}}))
		after(5 * time.Second)
		assert.Empty(t, s.alarmEvents())
		assert.Equal(t, stored.Occurrence, s.ReportedState().Alarms[0].Occurrence)
	})
}

// Req: S-22
func TestMonitoredDeviceOnlyAlarmsWithoutTheServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		_, _, history := s.startBroker()
		s.apply(strings.Replace(publishingConfig(publishAll), `"uid":"uid-sensor"`, `"uid":"uid-sensor","monitorOnly":true`, 1))
		s.putState(1, isa88.Running, "")
		require.Nil(t, s.resumeAlarms())
		after(5 * time.Second)
		connected := s.ReportedState()
		s.device("uid-sensor").cut()
		after(time.Minute)
		assert.Nil(t, s.ReportedState().LocalDecision)
		assert.Equal(t, map[string]string{"sensor.not-online": "Unacknowledged"}, publishedAlarms(t, history))
		assert.True(t, s.ReportedState().CanReplace(connected), "a move does not wait for the device")

		s.apply(publishingConfig(publishAll))
		after(time.Second)
		assert.True(t, s.ReportedState().LocalDecision.Holds(), "the device is required again")
	})
}

// Req: R-07
func TestHeldFollowsItsDeviceWithoutTheServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		_, _, history := s.startBroker()
		s.apply(publishingConfig(publishAll))
		s.putState(1, isa88.Running, "")
		require.Nil(t, s.resumeAlarms())
		held := s.Config().Unit.Name + ".held"
		s.device("uid-sensor").cut()
		after(time.Minute)
		assert.Equal(t, map[string]string{"sensor.not-online": "Unacknowledged"}, publishedAlarms(t, history))

		s.device("uid-sensor").restore()
		for range 30 {
			after(time.Second)
			require.Len(t, publishedAlarms(t, history), 1)
		}
		assert.Contains(t, publishedAlarms(t, history), held)

		s.device("uid-sensor").cut()
		after(time.Minute)
		assert.Contains(t, publishedAlarms(t, history), held, "a published alarm stays")
	})
}
