package publish

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

// However a broker refuses the MQTT version, the status names spec.publish.protocolVersion.
//
// Req: R-02 (eclipse-vertx/vertx-mqtt#132, wialon/gmqtt#45: brokers close the connection without a CONNACK)
func TestRefusedVersionNamesTheSetting(t *testing.T) {
	sends := func(packet string) func(net.Conn) {
		return func(conn net.Conn) { _, _ = io.WriteString(conn, packet) }
	}
	for name, respond := range map[string]func(net.Conn){
		"code of 3.1.1": sends("\x20\x02\x00\x01"),
		"code of 5":     sends("\x20\x03\x00\x84\x00"),
		"silence":       sends(""),
		"close":         func(conn net.Conn) { _ = conn.Close() },
		"reset":         func(conn net.Conn) { testnet.Reset(conn) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				s.script(respond)
				s.apply()
				after(time.Minute)
				other := inVersion(s, v1alpha1.MQTTVersion311, v1alpha1.MQTTVersion5)
				assert.Contains(t, s.Status().Message, "spec.publish.protocolVersion to "+string(other))
			})
		})
	}
}

// Req: R-02
func TestEditOfVersionKeepsTheQueue(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start("pump/speed")
		s.broker.Cut(true)
		s.count([]string{"pump/speed"}, 1, 30, time.Second)
		s.settings.ProtocolVersion = inVersion(s, v1alpha1.MQTTVersion311, v1alpha1.MQTTVersion5)
		s.apply("pump/speed")
		s.broker.Cut(false)
		after(time.Minute)
		assert.Equal(t, numbers(0, 30), s.texts("pump/speed"))
		var levels []byte
		for _, connect := range s.broker.Connects() {
			levels = append(levels, connect.ProtocolVersion)
		}
		assert.Equal(t, inVersion(s, []byte{4, 5}, []byte{5, 4}), levels)
	})
}

// Req: R-02
func TestReplayFitsTheSmallestAllowedLimit(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.settings.IncludeSourceTime = true
		s.apply("pump/speed", "pump/text")
		for size := range 1025 {
			s.setWithTime("pump/text", string(bytes.Repeat([]byte{1}, size)), time.Now())
		}
		s.count([]string{"pump/speed"}, 1, 3000, time.Millisecond)
		s.serve(mqtttest.Options{Limits: packets.Properties{MaximumPacketSize: new(uint32(8192))}})
		after(time.Minute)
		assert.Equal(t, numbers(0, 3000), s.texts("pump/speed"))
		assert.Len(t, s.texts("pump/text"), 1+1025)
		assert.Len(t, s.broker.Connects(), 1)
	})
}

// Req: R-03
func TestLargeCommandKeepsTheConnectionIn311(t *testing.T) {
	bubbleIn(t, v1alpha1.MQTTVersion311, func(t *testing.T, s *site) {
		s.start("pump/speed")
		after(rebirthPause)
		s.consumer.TakeKinds()
		rebirth := mqtttest.Command(rebirthMetric, true)
		for size := 16 << 10; size < 1<<20; size *= 2 {
			s.broker.Publish(commandTopic, append(rebirth, make([]byte, size)...), true)
			after(2 * time.Second)
		}
		assert.Empty(t, s.consumer.TakeKinds())
		s.broker.Publish(commandTopic, rebirth, false)
		after(time.Second)
		assert.Contains(t, s.consumer.TakeKinds(), "NBIRTH")
		assert.Equal(t, 1, s.dials())

		s.broker.DropClients()
		after(time.Minute)
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason(), "with the retained message")
		assert.Equal(t, 2, s.dials())
	})
}

// JSON also reaches a broker that refuses retained messages.
//
// Req: R-02 (chirpstack/chirpstack-mqtt-forwarder#59)
func TestBrokerWithoutRetainGetsJSON(t *testing.T) {
	announced := packets.Properties{RetainAvailable: new(byte(0))}
	for name, broker := range map[string]mqtttest.Options{
		"close":          {NoRetain: true, Limits: announced},
		"reason code":    {NoRetain: true, RetainCode: packets.ConnackRetainNotSupported},
		"only announced": {Limits: announced},
	} {
		t.Run(name, func(t *testing.T) {
			bubbleIn(t, v1alpha1.MQTTVersion5, func(t *testing.T, s *site) {
				broker.Receive = func(p *packets.Publish) {
					isState := strings.HasSuffix(p.Topic, "/state")
					assert.False(t, p.Retain && bytes.Contains(p.Payload, []byte(`"online":true`)))
					// The consumer expects a broker with retained messages.
					p.Retain = isState
					s.consumer.Receive(p)
				}
				mqtttest.Serve(t, s.listen(), broker)
				s.settings.Format = v1alpha1.PublishJSON
				s.apply("pump/speed")
				s.count([]string{"pump/speed"}, 1, 5, time.Second)
				assert.Equal(t, numbers(0, 5), s.texts("pump/speed"))
				assert.Contains(t, s.consumer.State(), `"online":true`)
				assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason())
				s.Stop()
				after(time.Second)
				assert.JSONEq(t, `{"online":false}`, s.consumer.State())
			})
		})
	}
}

// Req: R-02
func TestClosedHandshakeKeepsTheWillRetained(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.serve(mqtttest.Options{})
		s.broker.Cut(true)
		s.settings.Format = v1alpha1.PublishJSON
		s.apply()
		after(time.Second)
		s.broker.Cut(false)
		s.broker.DropClients()
		after(time.Minute)
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason())
		connects := s.broker.Connects()
		assert.True(t, connects[len(connects)-1].WillRetain)
	})
}

// All values arrive after a link has dropped its packets for ten minutes without an error.
//
// If a broker hides its size limit, messages get smaller. The status names a birth that cannot be split.
//
// Req: R-02 (mqttjs/MQTT.js#768)
func TestUnannouncedLimitIsKeptOrNamed(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.apply("pump/speed")
		s.count([]string{"pump/speed"}, 1, 3000, time.Millisecond)
		s.serve(mqtttest.Options{Limits: packets.Properties{MaximumPacketSize: new(uint32(8192))}, HidesLimits: true})
		after(time.Minute)
		assert.Equal(t, numbers(0, 3000), s.texts("pump/speed"))
		assert.Len(t, s.broker.Connects(), inVersion(s, 2, 1))

		s.apply(manyTags(1, 500)...)
		after(time.Minute)
		if s.settings.Format == v1alpha1.PublishJSON {
			assert.Equal(t, "0 Good", s.history.Current("module-0/tag-499"))
		} else {
			assert.Equal(t, v1alpha1.ReasonBrokerRefused, s.reason())
			assert.Contains(t, s.Status().Message, "DBIRTH/mixing/module-0")
		}
	})
}
