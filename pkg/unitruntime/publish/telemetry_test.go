package publish

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

const telemetryTopic = "v1/devices/me/telemetry"

// timeSeries has the values of each name by their time.
type timeSeries map[string]map[int64]any

// servePlatform starts a broker that accepts only telemetry at one topic.
func (s *site) servePlatform() timeSeries {
	s.settings.Format = v1alpha1.PublishJSON
	s.settings.Topic = telemetryTopic
	s.settings.ClientID = "mixer 1"
	series := timeSeries{}
	s.broker = mqtttest.Serve(s.t, s.listen(), mqtttest.Options{Receive: func(p *packets.Publish) {
		assert.Equal(s.t, telemetryTopic, p.Topic)
		assert.False(s.t, p.Retain)
		var entries []struct {
			TS     int64
			Values map[string]any
		}
		assert.NoError(s.t, json.Unmarshal(p.Payload, &entries), "%s", p.Payload)
		s.with(func() {
			for _, entry := range entries {
				for name, value := range entry.Values {
					assert.NotNil(s.t, value, name)
					if series[name] == nil {
						series[name] = map[int64]any{}
					}
					series[name][entry.TS] = value
				}
			}
		})
	}})
	return series
}

// Req: R-02
//
//test:extended
func TestOneTopicHasAllValues(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		series := s.servePlatform()
		s.settings.IncludeSourceTime = true
		tags := append(manyTags(1, 3000), "pump/speed")
		s.apply(tags...)
		after(time.Second)
		want := timeSeries{}
		expect := func(name string, value any) { want[name] = map[int64]any{time.Now().UnixMilli(): value} }
		check := func() {
			after(time.Minute)
			s.with(func() {
				for name, values := range want {
					assert.Subset(t, series[name], values, name)
				}
			})
		}

		s.setStatus("pump/speed", driver.StatusBadNoCommunication)
		expect("pump/speed/quality", "Bad")
		check()
		s.setWithTime("pump/speed", int16(7), time.UnixMilli(5000))
		expect("pump/speed", 7.0)
		expect("pump/speed/quality", "Good")
		expect("pump/speed/sourceTime", 5000.0)
		alarms := alarmList{highAlarm("a"), highAlarm("b")}
		s.RecordAlarms(alarms, alarms)
		expect("AlarmCount", 2.0)
		check()

		s.broker.Cut(true)
		s.set("pump/speed", int16(8))
		expect("pump/speed", 8.0)
		after(20 * time.Second)
		s.set("pump/speed", int16(9))
		s.broker.Cut(false)
		check()

		s.Stop()
		after(time.Second)
		for _, name := range append(tags, "State", "Alarm/a", "Alarm/b") {
			require.Contains(t, series, name)
		}
		for _, connect := range s.broker.Connects() {
			assert.Equal(t, "mixer 1", connect.ClientID)
			assert.False(t, connect.WillFlag)
		}
	})
}

// Req: R-02
func TestCredentialsAllowOnlyListedTopicsAndClientIDs(t *testing.T) {
	for lists, reason := range map[string]string{
		"clientIDs: [mixer 1]\ntopics: [a]":                               v1alpha1.ReasonBrokerCredentialsInvalid,
		fmt.Sprintf("topics: [%s]", telemetryTopic):                       v1alpha1.ReasonBrokerCredentialsInvalid,
		fmt.Sprintf("clientIDs: [mixer 1]\ntopics: [%s]", telemetryTopic): v1alpha1.ReasonBrokerConnected,
	} {
		bubbleIn(t, v1alpha1.MQTTVersion5, func(t *testing.T, s *site) {
			s.servePlatform()
			s.settings.CredentialsKey = "plant"
			s.secret = map[string]string{"plant": "brokers: [mqtt://127.0.0.1]\nusername: token\nallowInsecureAuth: true\n" + lists}
			s.apply("pump/speed")
			after(time.Minute)
			assert.Equal(t, reason, s.reason(), lists)
			assert.Equal(t, reason == v1alpha1.ReasonBrokerConnected, s.dials() > 0, lists)
		})
	}
}
