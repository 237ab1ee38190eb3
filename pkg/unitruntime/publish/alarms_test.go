package publish

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

func highAlarm(name string) runtimeapi.StoredAlarm {
	return runtimeapi.StoredAlarm{AlarmName: name, State: v1alpha1.AlarmUnacknowledged, Alarm: runtimeapi.Alarm{
		TagKey: runtimeapi.TagKey{ControlModule: "tank", Name: name}, Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHigh,
		Occurrence: "b.1", Summary: "above 80 %", Priority: "Low", Instruction: `Close "V7"`, Since: time.UnixMilli(5000),
	}}
}

func returned(a runtimeapi.StoredAlarm) runtimeapi.StoredAlarm {
	a.State = runtimeapi.AlarmNormal
	a.Until = time.Now()
	return a
}

type alarmList = []runtimeapi.StoredAlarm

// events returns the events of alarms in the order of their arrival.
func (s *site) events() []string {
	var texts []string
	for _, v := range s.history.Of("Alarm") {
		// A birth of Sparkplug defines the metric without an event.
		if v.Value != "" {
			var event alarmEvent
			require.NoError(s.t, json.Unmarshal([]byte(v.Value.(string)), &event))
			texts = append(texts, fmt.Sprintf("%s active=%t historical=%t", event.Tag, event.Active, v.Historical))
		}
	}
	return texts
}

// Req: R-05
func TestAlarmsBeginAndEnd(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start()
		level := highAlarm("level")
		began := time.Now().UnixMilli()
		s.RecordAlarms(alarmList{level}, alarmList{level})
		after(time.Second)
		assert.Equal(t, "1 Good", s.history.Current("AlarmCount"))
		assert.Equal(t, fmt.Sprintf(`{"name":"level","state":"Unacknowledged","active":true,"priority":"Low","summary":"above 80 %%",`+
			`"instruction":"Close \"V7\"","tag":"tank/level","reason":"OutsideLimits","limit":"High","occurrence":"b.1",`+
			`"since":5000,"time":%d} Good`, began), s.history.Current("Alarm"))
		s.RecordAlarms(nil, alarmList{returned(level)})
		after(3 * time.Minute)
		assert.Equal(t, []string{"tank/level active=true historical=false", "tank/level active=false historical=false"}, s.events())
		assert.Equal(t, "0 Good", s.history.Current("AlarmCount"))
	})
}

// Req: R-05
func TestAlarmsOutlastAnOutage(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.apply()
		short := highAlarm("short")
		lasting := highAlarm("lasting")
		s.RecordAlarms(alarmList{short}, alarmList{short})
		after(time.Second)
		s.RecordAlarms(alarmList{lasting}, alarmList{returned(short), lasting})
		s.serve(mqtttest.Options{})
		after(20 * time.Second)
		assert.Equal(t, []string{
			"tank/lasting active=true historical=false",
			"tank/short active=true historical=true", "tank/short active=false historical=true", "tank/lasting active=true historical=true",
		}, s.events())
	})
}

// Req: R-05
func TestNewSubscriberGetsWholeFlood(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		flood := make(alarmList, 500)
		for i := range flood {
			flood[i] = highAlarm(strconv.Itoa(i))
		}
		s.RecordAlarms(flood, nil)
		s.start()
		assert.Len(t, s.events(), len(flood), "after the birth")
		if s.settings.Format == v1alpha1.PublishJSON {
			after(time.Minute)
			assert.Len(t, s.events(), 2*len(flood), "a subscriber to JSON cannot ask for a birth")
		}
	})
}

// Req: R-06
func TestCauseAndRunArePublished(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start()
		s.setUnit(func(u *outputs.UnitStatus) {
			u.State = isa88.Held
			u.Cause = runtimeapi.HoldCause{Cause: v1alpha1.HoldCauseDevice, Object: "press", Message: "press is Fault"}
			u.RunID = "run-1"
			u.BatchID = "batch-7"
		})
		after(time.Second)
		for name, want := range map[string]string{
			"HoldCause": "Device", "HoldObject": "press", "HoldMessage": "press is Fault", "RunID": "run-1", "BatchID": "batch-7",
		} {
			assert.Equal(t, want+" Good", s.history.Current(name))
		}
		if s.settings.Format == v1alpha1.PublishJSON {
			assert.Contains(
				t,
				s.consumer.State(),
				`"hold":{"cause":"Device","object":"press","message":"press is Fault"},"runID":"run-1","batchID":"batch-7"`,
			)
		}
	})
}

// Req: E-08, E-10, E-11
func TestModeParametersAndFailedStopArePublished(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start()
		assert.Equal(t, "Automatic Good", s.history.Current("Mode"))
		s.setUnit(func(u *outputs.UnitStatus) {
			u.Manual = true
			u.Parameters = []v1alpha1.ParameterValue{{Name: "size", Value: 40}, {Name: "speed", Value: -0.5}}
			u.StopFailed = true
		})
		after(time.Second)
		for name, want := range map[string]string{"Mode": "Manual", "Parameters": `{"size":40,"speed":-0.5}`, "StopFailed": "true"} {
			assert.Equal(t, want+" Good", s.history.Current(name))
		}
		if s.settings.Format == v1alpha1.PublishJSON {
			var state struct {
				Mode       string
				Parameters map[string]float64
				StopFailed bool
			}
			require.NoError(t, json.Unmarshal([]byte(s.consumer.State()), &state))
			assert.Equal(t, "Manual", state.Mode)
			assert.Equal(t, map[string]float64{"size": 40, "speed": -0.5}, state.Parameters)
			assert.True(t, state.StopFailed)
		}
	})
}

// Req: E-08
func TestSafeStateIsTrueOnlyWithSafeWhen(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start()
		for observed, want := range map[string]string{"True": "SafeValues", "False": "False"} {
			s.setUnit(func(u *outputs.UnitStatus) {
				u.SafeState = observed
				u.HasSafeWhen = false
			})
			after(time.Second)
			assert.Equal(t, want+" Good", s.history.Current("SafeState"))
		}
	})
}
