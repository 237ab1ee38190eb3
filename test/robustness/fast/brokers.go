package fast

import (
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// brokerPhase is how long the flaky broker works, and how long it is unresponsive.
const brokerPhase = 23 * time.Second

// startBrokers starts the MQTT brokers of the scenarios.
func (c *Cluster) startBrokers() {
	stalled := must(c.network.Listen("tcp", scenario.StalledBroker))
	listener := must(c.network.Listen("tcp", scenario.FlakyBroker))
	flaky := mqtttest.Serve(c.t, listener, mqtttest.Options{Receive: func(*packets.Publish) {}})
	late := mqtttest.Serve(c.t, must(c.network.Listen("tcp", scenario.LateBroker)), mqtttest.Options{Receive: func(*packets.Publish) {}})
	late.Cut(true)
	starts := time.AfterFunc(scenario.LateBrokerDelay, func() { late.Cut(false) })
	c.running.Go(func() {
		defer starts.Stop()
		defer stalled.Close()
		for cut := false; c.ctx.Err() == nil; cut = !cut {
			flaky.Cut(cut)
			time.Sleep(brokerPhase)
		}
	})
}
