package publish

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

// Each NDEATH has the bdSeq of its birth, also after the number wraps.
//
// Req: R-02 (node-red-contrib-mqtt-sparkplug-plus#22: NDEATH had no bdSeq)
func TestWillMatchesTheBirth(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.start()
		for i := range 258 {
			require.Equal(t, fmt.Sprint(i%256, " Good"), s.history.Current("bdSeq"))
			s.with(func() { testnet.Reset(s.sockets[i]) })
			after(0)
			require.Equal(t, fmt.Sprint(i%256), s.history.Current("NDEATH"))
			after(maxPause + time.Second)
		}
		connect := s.broker.Connects()[0]
		assert.True(t, connect.CleanStart)
		assert.Equal(t, "spBv1.0/site-a/NDEATH/mixing", connect.WillTopic)
		assert.EqualValues(t, 1, connect.WillQOS)
	})
}

// An attempt that opens no connection uses no bdSeq.
//
// Req: R-02 (eclipse-sparkplug/sparkplug#421: failed dials advanced bdSeq)
func TestRefusedDialsDoNotAdvanceBdSeq(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		listener := s.listen()
		s.broker = mqtttest.Serve(t, listener, mqtttest.Options{Receive: s.consumer.Receive})
		s.apply()
		after(time.Second)
		require.NoError(t, listener.Close())
		s.broker.DropClients()
		for s.dials() < 1+5 {
			after(time.Second)
		}
		s.serve(mqtttest.Options{})
		after(time.Minute)
		assert.Equal(t, []string{"0", "1"}, s.texts("bdSeq"))
	})
}

// A requested birth has the current time also for values that have not changed.
//
// Req: R-02 (node-red-contrib-mqtt-sparkplug-plus#89: constant tags stayed stale after Rebirth)
func TestRebirthHasAllValuesWithFreshTimes(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.start("pump/speed", "tank/level")
		s.set("tank/level", int16(7))
		after(10 * time.Minute)
		s.consumer.TakeKinds()
		asked := time.Now().UnixMilli()
		s.broker.Publish(commandTopic, mqtttest.Command(rebirthMetric, true), false)
		after(time.Second)
		assert.Equal(t, []string{"NBIRTH", "DBIRTH/pump", "DBIRTH/tank"}, s.consumer.TakeKinds())
		for tag, want := range map[string]any{"pump/speed": int64(0), "tank/level": int64(7), "State": "Running", "bdSeq": int64(0)} {
			all := s.history.Of(tag)
			assert.Equal(t, want, all[len(all)-1].Value, tag)
			assert.GreaterOrEqual(t, all[len(all)-1].Time, asked, tag)
		}
	})
}

// Req: R-03
func TestOnlyRebirthIsAcceptedAndRarely(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.start("pump/speed")
		after(time.Minute)
		s.consumer.TakeKinds()
		for _, payload := range [][]byte{
			mqtttest.Command(rebirthMetric, false), mqtttest.Command("Node Control/Reboot", true), mqtttest.Command("State", true),
			nil, []byte("garbage"),
		} {
			s.broker.Publish(commandTopic, payload, false)
		}
		after(time.Minute)
		assert.Empty(t, s.consumer.TakeKinds())

		for range 600 {
			s.broker.Publish(commandTopic, mqtttest.Command(rebirthMetric, true), false)
			after(100 * time.Millisecond)
		}
		assert.InDelta(t, 1+time.Minute/rebirthPause, len(s.history.Of("bdSeq")), 1)
		assert.Equal(t, 1, s.dials())
	})
}

// The changes between a request and its birth arrive as history, even if the runtime ends meanwhile.
//
// Req: R-02 (tck-id-operational-behavior-data-commands-rebirth-action-1)
func TestRebirthRequestStopsDataAtOnce(t *testing.T) {
	for name, end := range map[string]func(*site){
		"after the pause": func(*site) { after(rebirthPause) },
		"at a stop":       func(s *site) { s.Stop() },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				s.start("pump/speed")
				s.consumer.TakeKinds()
				s.broker.Publish(commandTopic, mqtttest.Command(rebirthMetric, true), false)
				after(0)
				s.count([]string{"pump/speed"}, 1, 10, 300*time.Millisecond)
				assert.Empty(t, s.consumer.TakeKinds())
				end(s)
				after(0)
				assert.Equal(t, "NBIRTH", s.consumer.TakeKinds()[0])
				assert.Equal(t, numbers(0, 10), s.texts("pump/speed"))
			})
		})
	}
}

func FuzzCommandsCauseNoPanic(f *testing.F) {
	f.Add(mqtttest.Command(rebirthMetric, true))
	f.Fuzz(func(t *testing.T, payload []byte) {
		if requestsRebirth(payload) {
			assert.Contains(t, string(payload), rebirthMetric)
		}
	})
}

// Nothing is published until a valid STATE message shows that the primary host is online.
//
// Req: R-02 (node-red-contrib-mqtt-sparkplug-plus#16: the host's STATE was not recognised)
func TestValuesWaitForThePrimaryHost(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		state := func(payload string) {
			s.broker.Publish("spBv1.0/STATE/scada", []byte(payload), true)
			after(5 * time.Second)
		}
		s.settings.PrimaryHost = "scada"
		s.start("pump/speed")
		s.count([]string{"pump/speed"}, 1, 5, time.Second)
		state("ONLINE")
		state(`{"online":false,"timestamp":100}`)
		assert.Empty(t, s.consumer.TakeKinds())
		assert.Equal(t, v1alpha1.ReasonPrimaryHostOffline, s.reason())

		state(`{"online":true,"timestamp":200}`)
		state(`{"online":false,"timestamp":199}`)
		assert.Equal(t, []string{"NBIRTH", "DBIRTH/pump"}, s.consumer.TakeKinds()[:2])
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason())
		assert.Empty(t, s.history.Of("NDEATH"))

		state(`{"online":false,"timestamp":200}`)
		s.count([]string{"pump/speed"}, 6, 10, time.Second)
		assert.Equal(t, []string{"NDEATH", "NDEATH"}, s.consumer.TakeKinds())
		state(`{"online":true,"timestamp":300}`)
		assert.Equal(t, numbers(0, 10), s.texts("pump/speed"))
	})
}

// A STATE message with a newer timestamp causes births, and a repeated one does not.
//
// Req: R-02 (eclipse-sparkplug/sparkplug#328: a host that is online again needs births)
func TestNewSessionOfPrimaryHostGetsBirths(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		online := func(timestamp int) []string {
			s.broker.Publish("spBv1.0/STATE/scada", fmt.Appendf(nil, `{"online":true,"timestamp":%d}`, timestamp), true)
			after(2 * rebirthPause)
			return s.consumer.TakeKinds()
		}
		s.settings.PrimaryHost = "scada"
		s.start("pump/speed")
		assert.Contains(t, online(100), "NBIRTH")
		assert.Empty(t, online(100))
		assert.Equal(t, []string{"NBIRTH", "DBIRTH/pump"}, online(200))
	})
}

// Req: R-02
func TestRestartsOfPrimaryHostCauseNoLongPause(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.settings.PrimaryHost = "scada"
		s.start()
		s.setUnit(func(u *outputs.UnitStatus) { u.InContact = false })
		for range 10 {
			s.broker.Publish("spBv1.0/STATE/scada", []byte(`{"online":true}`), true)
			after(maxPause + 2*time.Second)
			require.Contains(t, s.consumer.TakeKinds(), "NBIRTH")
			s.broker.Publish("spBv1.0/STATE/scada", []byte(`{"online":false}`), true)
		}
	})
}

// Req: R-02
func TestLostDeviceDiesAndIsBornAgain(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.start("pump/current", "pump/speed", "tank/level")
		step := func(tag string, status driver.StatusCode) []string {
			s.consumer.TakeKinds()
			s.setStatus(tag, status)
			after(time.Second)
			return s.consumer.TakeKinds()
		}
		assert.Equal(t, []string{"DDATA/tank"}, step("tank/level", driver.StatusBadSensorFailure))
		assert.Equal(t, []string{"DDATA/pump"}, step("pump/speed", driver.StatusBadNoCommunication))
		assert.Equal(t, []string{"DDATA/pump", "DDEATH/pump"}, step("pump/current", driver.StatusBadNoCommunication))
		assert.Equal(t, []string{"DBIRTH/pump", "DDATA/pump"}, step("pump/speed", driver.StatusGood))
		assert.Equal(t, "0 Good", s.history.Current("pump/speed"))
		assert.Equal(t, "<nil> Bad", s.history.Current("pump/current"))
	})
}
