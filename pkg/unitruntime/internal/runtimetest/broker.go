package runtimetest

import (
	"encoding/json"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

// PublishedAlarms returns the state of each alarm that is not Normal, as a subscriber knows it.
func PublishedAlarms(t *testing.T, history *mqtttest.History) map[string]string {
	After(3 * time.Second)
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

const PublishAll = `{"broker":"mqtt://127.0.0.1","tags":["*"]}`

// PublishingConfig has a pump, and a sensor on another device.
func PublishingConfig(settings string) string {
	file := ConfigFile([]string{ModuleEntry("io", 1), ModuleEntry("sensor", 1)},
		OutputEntry("pump", ""), TagEntry("tank/level", "sensor", ""))
	if settings == "" {
		return file
	}
	return strings.Replace(file, `"uid":"unit-1"`, `"uid":"unit-1","publish":`+settings, 1)
}

func (s *Site) listenAsBroker() net.Listener {
	listener, err := s.Network.Listen("tcp", "127.0.0.1:1883")
	require.NoError(s.T, err)
	return listener
}

func (s *Site) StartBroker() (*mqtttest.Broker, *mqtttest.Consumer, *mqtttest.History) {
	history := &mqtttest.History{}
	consumer := mqtttest.NewConsumer(s.T, history.Add)
	s.Device("uid-io").Set("pump", int16(5))
	s.SwitchedOn("pump", "5")
	s.Device("uid-sensor").Set("level", 1.5)
	return mqtttest.Serve(s.T, s.listenAsBroker(), mqtttest.Options{Receive: consumer.Receive}), consumer, history
}
