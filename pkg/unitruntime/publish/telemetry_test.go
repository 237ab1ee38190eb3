package publish

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

const telemetryTopic = "v1/devices/me/telemetry"

// timeSeries has the values of each name by their time.
type timeSeries map[string]map[int64]any

// servePlatform starts a broker that accepts only telemetry at one topic.
func (s *site) servePlatform(limits ...*rate.Limiter) timeSeries {
	s.settings.Format = v1alpha1.PublishJSON
	s.settings.Topic = telemetryTopic
	s.settings.ClientID = "mixer 1"
	series := timeSeries{}
	// Like ThingsBoard, it takes a token for each name in a message from each bucket, or else closes the connection.
	allow := func(p *packets.Publish) bool {
		names := bytes.Count(p.Payload, []byte(`":`)) - 2*bytes.Count(p.Payload, []byte(`"ts":`))
		if slices.ContainsFunc(limits, func(l *rate.Limiter) bool { return l.Tokens() < float64(names) }) {
			return false
		}
		for _, l := range limits {
			l.AllowN(time.Now(), names)
		}
		return true
	}
	s.broker = mqtttest.Serve(s.t, s.listen(), mqtttest.Options{Allow: allow, Receive: func(p *packets.Publish) {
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

// ThingsBoard documents these limits for a device: 200 values in a second, 6,000 in a minute, and 14,000 in an hour.
//
// Req: R-02
func TestReplayGetsThroughARateLimit(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		// limits has the number of values for each period.
		limits   map[time.Duration]int
		tags     int
		within   time.Duration
		refusals int
	}{
		"second": {map[time.Duration]int{time.Second: 200}, 20, 5 * time.Minute, 10},
		"minute": {map[time.Duration]int{time.Second: 200, time.Minute: 6000}, 40, 20 * time.Minute, 15},
		"hour":   {map[time.Duration]int{time.Second: 200, time.Minute: 6000, time.Hour: 14000}, 25, time.Hour, 40},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T, s *site) {
				var limits []*rate.Limiter
				for period, values := range tc.limits {
					limits = append(limits, rate.NewLimiter(rate.Every(period/time.Duration(values)), values))
				}
				series := s.servePlatform(limits...)
				tags := manyTags(1, tc.tags)
				s.apply(tags...)
				after(time.Second)
				s.broker.Cut(true)
				s.count(tags, 1, 300, time.Second)
				s.broker.Cut(false)
				s.count(tags, 301, 320, time.Second)
				for began := time.Now(); s.recorder.counts().Queued > 0; after(10 * time.Second) {
					require.Less(t, time.Since(began), tc.within)
				}
				assert.LessOrEqual(t, len(s.broker.Connects())-2, tc.refusals)
				s.with(func() {
					for _, tag := range tags {
						arrived := map[any]bool{}
						for _, value := range series[tag] {
							arrived[value] = true
						}
						assert.Len(t, arrived, 1+320, tag)
					}
				})
			})
		})
	}
}

// Only a refused replay is slowed down, and only for some time.
//
// Req: R-02
func TestReplayIsFastWithoutRateLimit(t *testing.T) {
	for name, tc := range map[string]struct {
		// refused is in the topics that the broker refuses for ten minutes. Then it is away for pause.
		refused string
		pause   time.Duration
	}{
		"births refused":  {refused: "/"},
		"replays refused": {refused: "/history", pause: maxHalvings * recoveryTime},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				s.settings.Format = v1alpha1.PublishJSON
				until := time.Now().Add(10 * time.Minute)
				s.serve(mqtttest.Options{Allow: func(p *packets.Publish) bool {
					return time.Now().After(until) || !strings.Contains(p.Topic, tc.refused)
				}})
				s.apply("pump/speed")
				s.count([]string{"pump/speed"}, 1, 5000, 0)
				after(time.Until(until))
				require.GreaterOrEqual(t, s.recorder.counts().Queued, int64(5000))
				s.broker.Cut(tc.pause > 0)
				after(tc.pause)
				s.broker.Cut(false)
				after(2 * maxPause)
				assert.Zero(t, s.recorder.counts().Queued)
			})
		})
	}
}
