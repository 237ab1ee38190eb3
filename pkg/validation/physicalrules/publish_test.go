package physicalrules

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: R-02
func TestPublishSettingsAreValidated(t *testing.T) {
	check := func(want string, publish physical.UnitPublish) {
		t.Helper()
		if publish.Broker == "" {
			publish.Broker = "mqtts://broker.example"
		}
		var fields string
		for _, err := range validatePublish(&publish, field.NewPath("publish")) {
			fields += err.Field
			assert.NotContains(t, err.Error(), "secret")
		}
		assert.Equal(t, want, fields, "%+v", publish)
	}
	for _, url := range []string{"mqtt://a", "mqtts://a:1", "mqtt://192.0.2.1:1883", "mqtts://[2001:db8::1]:8883"} {
		check("", physical.UnitPublish{Broker: url})
	}
	for _, url := range []string{
		"a:1883", "tcp://a", "mqtt://", "mqtt://user:secret@a", "mqtt://a/", "mqtt://a/b", "mqtt://a?", "mqtt://a?secret", "mqtt://a#",
		"mqtt://a:0", "mqtt://a:65536", "mqtt://a:", "mqtt:a",
	} {
		check("publish.broker", physical.UnitPublish{Broker: url})
	}
	check("", physical.UnitPublish{Tags: []string{"*", "pump/*", "pump/speed"}, PrimaryHost: "SCADA 1", CredentialsKey: "a.b"})
	for _, pattern := range []string{"", "pump", "*a*b*c*d*"} {
		check("publish.tags[0]", physical.UnitPublish{Tags: []string{pattern}})
	}
	check("", physical.UnitPublish{Deadbands: []physical.Deadband{{Tags: "*"}, {Tags: "a/b", Absolute: 0.5}}})
	check("publish.deadbands[0].tags", physical.UnitPublish{Deadbands: []physical.Deadband{{Tags: "pump"}}})
	for _, absolute := range []float64{-1, math.NaN(), math.Inf(1)} {
		check("publish.deadbands[0].absolute", physical.UnitPublish{Deadbands: []physical.Deadband{{Tags: "*", Absolute: absolute}}})
	}
	for _, host := range []string{"a/b", "+", "#", "a\x00", "\xff"} {
		check("publish.primaryHost", physical.UnitPublish{PrimaryHost: host})
	}
	check("publish.primaryHost", physical.UnitPublish{PrimaryHost: "scada", Format: physical.PublishJSON})
	for _, topic := range []string{"v1/devices/me/telemetry", "devices/a b/messages/events/", "/a/$b", "größe"} {
		check("", physical.UnitPublish{Topic: topic, Format: physical.PublishJSON})
		check("publish.topic", physical.UnitPublish{Topic: topic, Format: physical.PublishSparkplugB})
	}
	for _, topic := range []string{"a/+/b", "a/#", "$SYS/a", "a\x00", "a\n", "\xff", "fieldplane/a/b/state", "spBv1.0/a/NCMD/b"} {
		check("publish.topic", physical.UnitPublish{Topic: topic, Format: physical.PublishJSON})
	}
	check("", physical.UnitPublish{ClientID: "d:org/type+1", Format: physical.PublishSparkplugB})
	for _, id := range []string{"a\x00", "\xff", "fieldplane/site-a/mixing"} {
		check("publish.clientID", physical.UnitPublish{ClientID: id})
	}
	check("publish.credentialsKey", physical.UnitPublish{CredentialsKey: "a/b"})
	for _, size := range []string{"1Mi", "256Mi", "10Mi"} {
		check("", physical.UnitPublish{QueueSize: size})
	}
	for _, size := range []string{"0Mi", "-32Mi", "+32Mi", "257Mi", "1.5Mi", "Mi", "32", "32m", "1e-2000000000"} {
		check("publish.queueSize", physical.UnitPublish{QueueSize: size})
	}
}
