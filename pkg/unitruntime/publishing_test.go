package unitruntime

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

const publishAll = `{"broker":"mqtt://127.0.0.1","tags":["*"]}`

// publishingConfig has a pump, and a sensor on another device.
func publishingConfig(settings string) string {
	file := configFile([]string{moduleEntry("io", 1), moduleEntry("sensor", 1)}, output("pump", ""), tagEntry("tank/level", "sensor", ""))
	if settings == "" {
		return file
	}
	return strings.Replace(file, `"uid":"unit-1"`, `"uid":"unit-1","publish":`+settings, 1)
}

func (s *site) listenAsBroker() net.Listener {
	listener, err := s.network.Listen("tcp", "127.0.0.1:1883")
	require.NoError(s.t, err)
	return listener
}

func (s *site) startBroker() (*mqtttest.Broker, *mqtttest.Consumer, *mqtttest.History) {
	history := &mqtttest.History{}
	consumer := mqtttest.NewConsumer(s.t, history.Add)
	s.device("uid-io").set("pump", int16(5))
	s.switchedOn("pump", "5")
	s.device("uid-sensor").set("level", 1.5)
	return mqtttest.Serve(s.t, s.listenAsBroker(), mqtttest.Options{Receive: consumer.Receive}), consumer, history
}

// Req: R-02
func TestRuntimePublishesValuesAgeAndLocalDecision(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		broker, consumer, history := s.startBroker()
		s.apply(publishingConfig(publishAll))
		after(5 * time.Second)
		assert.Empty(t, broker.Connects(), "before the first desired state")
		s.putState(1, isa88.Running, "")
		after(2 * time.Second)
		assert.Equal(t, "1.5 Good", history.Current("tank/level"))
		assert.Equal(t, "Running Good", history.Current("State"))
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.ReportedState().Publishing.Reason)
		assert.Equal(t, "mqtt://127.0.0.1:1883", s.ReportedState().Publishing.Broker)

		consumer.TakeKinds()
		s.apply(strings.Replace(publishingConfig(publishAll), `"generation":1`, `"generation":2`, 1))
		after(2 * time.Second)
		assert.Empty(t, consumer.TakeKinds(), "after a config with the same tags")
		s.device("uid-sensor").set("level", 2.5)
		after(2 * time.Second)
		assert.Equal(t, "2.5 Good", history.Current("tank/level"))

		hangs := make(chan struct{})
		s.device("uid-sensor").with(func(f *fakeDevice) { f.hangs = hangs })
		after(4 * time.Second)
		assert.NotContains(t, history.Current("tank/level"), "Good")
		s.device("uid-sensor").cut()
		close(hangs)
		after(time.Minute)
		assert.Contains(t, consumer.TakeKinds(), "DDEATH/tank")
		assert.Equal(t, "Holding Uncertain", history.Current("State"))
		assert.Equal(t, "true Good", history.Current("HeldByRuntime"))
		assert.Equal(t, "Device Good", history.Current("HoldCause"))
		assert.Equal(t, "sensor Good", history.Current("HoldObject"))
		assert.Equal(t, "0 Good", history.Current("m/pump"))
		assert.Equal(t, "SafeValues Good", history.Current("SafeState"))
	})
}

// Req: R-02
func TestOnlyTimesOfDevicesAreSourceTimes(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		_, _, history := s.startBroker()
		const stamp = 1234
		s.device("uid-sensor").with(func(f *fakeDevice) { f.times["level"] = time.UnixMilli(stamp) })
		s.apply(publishingConfig(`{"broker":"mqtt://127.0.0.1","tags":["*"],"includeSourceTime":true}`))
		s.putState(1, isa88.Running, "")
		after(2 * time.Second)
		hangs := make(chan struct{})
		s.device("uid-sensor").with(func(f *fakeDevice) { f.hangs = hangs })
		after(15 * time.Second)
		close(hangs)

		byQuality := map[string]int64{}
		for _, v := range history.Of("tank/level") {
			byQuality[v.Quality] = v.SourceTime
		}
		assert.Equal(t, map[string]int64{"Good": stamp, "Uncertain": 0, "Bad": 0}, byQuality)
		require.NotEmpty(t, history.Of("m/pump"))
		for _, v := range history.Of("m/pump") {
			assert.Zero(t, v.SourceTime, "the device has no clock")
		}
	})
}

// Req: R-03
func TestNoBrokerAndNoSettingDelaysHold(t *testing.T) {
	for settings, reason := range map[string]string{
		publishAll:                        v1alpha1.ReasonBrokerUnreachable,
		`{"broker":"mqtt://127.0.0.2"}`:   v1alpha1.ReasonBrokerUnreachable,
		`{"broker":"ws://127.0.0.1"}`:     v1alpha1.ReasonRuntimeConfigRefused,
		`{"broker":"mqtt://a","newer":1}`: v1alpha1.ReasonRuntimeConfigRefused,
		`7`:                               v1alpha1.ReasonRuntimeConfigRefused,

		`{"broker":"mqtt://a","format":"XML"}`:         v1alpha1.ReasonRuntimeConfigRefused,
		`{"broker":"mqtt://a","queueSize":"1Ti"}`:      v1alpha1.ReasonRuntimeConfigRefused,
		`{"broker":"mqtt://a","protocolVersion":"v6"}`: v1alpha1.ReasonRuntimeConfigRefused,
	} {
		bubble(t, func(t *testing.T, s *site) {
			broker, _, _ := s.startBroker()
			s.apply(publishingConfig(publishAll))
			s.putState(1, isa88.Running, "")
			after(2 * time.Second)
			broker.Cut(true)
			s.apply(strings.Replace(publishingConfig(settings), `"safeValue":"0"`, `"safeValue":"7"`, 1))
			after(time.Second)

			began := time.Now()
			reported := s.putState(2, isa88.Holding, "e")
			after(0)
			assert.Equal(t, "pump=7", s.device("uid-io").writes(), settings)
			assert.Zero(t, time.Since(began), settings)
			assert.Empty(t, reported.Runtime.ConfigError, settings)
			after(20 * time.Second)
			assert.Equal(t, reason, s.ReportedState().Publishing.Reason, settings)
		})
	}
}

// Req: R-02
func TestWaitingConfigStillEndsPublishing(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		_, consumer, _ := s.startBroker()
		s.apply(publishingConfig(publishAll))
		s.putState(1, isa88.Running, "")
		after(2 * time.Second)
		s.apply(strings.Replace(publishingConfig(""), "ReadWrite", "Pulse", 1))
		after(time.Second)
		require.NotEmpty(t, s.ReportedState().Runtime.ConfigError)
		assert.Contains(t, consumer.TakeKinds(), "NDEATH")
		assert.Nil(t, s.ReportedState().Publishing)

		for range 2 {
			s.Refuse(assert.AnError)
			after(5 * time.Second)
			assert.Empty(t, consumer.TakeKinds(), "an unusable file must not restore the previous settings")
		}
	})
}
