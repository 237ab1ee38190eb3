package scenario

import (
	"math/rand/v2"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The addresses of MQTT brokers. In a form that starts no brokers, all are gone.
const (
	// FlakyBroker works for some time, and is then unresponsive for some time.
	FlakyBroker = "127.0.0.1:18831"
	// StalledBroker accepts connections, and never reads.
	StalledBroker = "127.0.0.1:18832"
	// LateBroker starts LateBrokerDelay after the form.
	LateBroker = "127.0.0.1:18834"
	goneBroker = "127.0.0.1:18833"
)

// LateBrokerDelay is long enough for an alarm, and for an upgrade.
const LateBrokerDelay = 4 * time.Minute

// addPublishing makes some Units publish. Only an alarm and the time of an upgrade depend on that.
func (p *Plant) addPublishing(r *rand.Rand) {
	versions := []v1alpha1.MQTTVersion{v1alpha1.MQTTVersion5, v1alpha1.MQTTVersion311}
	for i := range p.Units {
		if oneIn(r, 2) {
			p.Units[i].Publish = &v1alpha1.UnitPublish{
				Broker:          "mqtt://" + pick(r, FlakyBroker, FlakyBroker, StalledBroker, goneBroker),
				Format:          pick(r, v1alpha1.PublishSparkplugB, v1alpha1.PublishJSON),
				Tags:            []string{"*"},
				ProtocolVersion: versions[i%len(versions)],
			}
		}
	}
}
