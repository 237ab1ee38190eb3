package unitruntime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: R-02
func TestRuntimePublishesValuesAgeAndLocalDecision(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		broker, consumer, history := s.StartBroker()
		s.Configure(PublishingConfig(PublishAll))
		After(5 * time.Second)
		assert.Empty(t, broker.Connects(), "before the first desired state")
		s.PutState(1, isa88.Running, "")
		After(2 * time.Second)
		assert.Equal(t, "1.5 Good", history.Current("tank/level"))
		assert.Equal(t, "Running Good", history.Current("State"))
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.ReportedState().Publishing.Reason)
		assert.Equal(t, "mqtt://127.0.0.1:1883", s.ReportedState().Publishing.Broker)

		consumer.TakeKinds()
		s.Configure(strings.Replace(PublishingConfig(PublishAll), `"generation":1`, `"generation":2`, 1))
		After(2 * time.Second)
		assert.Empty(t, consumer.TakeKinds(), "after a config with the same tags")
		s.Device("uid-sensor").Set("level", 2.5)
		After(2 * time.Second)
		assert.Equal(t, "2.5 Good", history.Current("tank/level"))

		hangs := make(chan struct{})
		s.Device("uid-sensor").With(func(f *FakeDevice) { f.Hangs = hangs })
		After(4 * time.Second)
		assert.NotContains(t, history.Current("tank/level"), "Good")
		s.Device("uid-sensor").Cut()
		close(hangs)
		After(time.Minute)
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
	Bubble(t, func(t *testing.T, s *Site) {
		_, _, history := s.StartBroker()
		const stamp = 1234
		s.Device("uid-sensor").With(func(f *FakeDevice) { f.Times["level"] = time.UnixMilli(stamp) })
		s.Configure(PublishingConfig(`{"broker":"mqtt://127.0.0.1","tags":["*"],"includeSourceTime":true}`))
		s.PutState(1, isa88.Running, "")
		After(2 * time.Second)
		hangs := make(chan struct{})
		s.Device("uid-sensor").With(func(f *FakeDevice) { f.Hangs = hangs })
		After(15 * time.Second)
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
		PublishAll:                        v1alpha1.ReasonBrokerUnreachable,
		`{"broker":"mqtt://127.0.0.2"}`:   v1alpha1.ReasonBrokerUnreachable,
		`{"broker":"ws://127.0.0.1"}`:     v1alpha1.ReasonRuntimeConfigRefused,
		`{"broker":"mqtt://a","newer":1}`: v1alpha1.ReasonRuntimeConfigRefused,
		`7`:                               v1alpha1.ReasonRuntimeConfigRefused,

		`{"broker":"mqtt://a","format":"XML"}`:         v1alpha1.ReasonRuntimeConfigRefused,
		`{"broker":"mqtt://a","queueSize":"1Ti"}`:      v1alpha1.ReasonRuntimeConfigRefused,
		`{"broker":"mqtt://a","protocolVersion":"v6"}`: v1alpha1.ReasonRuntimeConfigRefused,
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			broker, _, _ := s.StartBroker()
			s.Configure(PublishingConfig(PublishAll))
			s.PutState(1, isa88.Running, "")
			After(2 * time.Second)
			broker.Cut(true)
			s.Configure(strings.Replace(PublishingConfig(settings), `"safeValue":"0"`, `"safeValue":"7"`, 1))
			After(time.Second)

			began := time.Now()
			reported := s.PutState(2, isa88.Holding, "e")
			After(0)
			assert.Equal(t, "pump=7", s.Device("uid-io").Writes(), settings)
			assert.Zero(t, time.Since(began), settings)
			assert.Empty(t, reported.Runtime.ConfigError, settings)
			After(20 * time.Second)
			assert.Equal(t, reason, s.ReportedState().Publishing.Reason, settings)
		})
	}
}

// Req: R-02
func TestWaitingConfigStillEndsPublishing(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		_, consumer, _ := s.StartBroker()
		s.Configure(PublishingConfig(PublishAll))
		s.PutState(1, isa88.Running, "")
		After(2 * time.Second)
		s.Configure(strings.Replace(PublishingConfig(""), "ReadWrite", "Pulse", 1))
		After(time.Second)
		require.NotEmpty(t, s.ReportedState().Runtime.ConfigError)
		assert.Contains(t, consumer.TakeKinds(), "NDEATH")
		assert.Nil(t, s.ReportedState().Publishing)

		for range 2 {
			s.Refuse(assert.AnError)
			After(5 * time.Second)
			assert.Empty(t, consumer.TakeKinds(), "an unusable file must not restore the previous settings")
		}
	})
}

// Otherwise a late NDEATH of one runtime would match the NBIRTH of the next.
//
// Req: R-02
func TestEachRuntimeBeginsWithAnotherBdSeq(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		_, _, history := s.StartBroker()
		var used []string
		for i, pod := range []string{"a", "b", "c"} {
			s.Shutdown()
			s.Pod = pod
			s.Boot()
			s.Configure(PublishingConfig(PublishAll))
			s.PutDesired(runtimeapi.DesiredState{Revision: int64(1 + i), State: isa88.Idle, ActiveRuntime: pod})
			After(time.Minute)
			assert.NotContains(t, used, history.Current("bdSeq"))
			used = append(used, history.Current("bdSeq"))
		}
	})
}
