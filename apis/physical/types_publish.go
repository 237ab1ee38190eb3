package physical

import (
	"k8s.io/apimachinery/pkg/api/resource"
)

// UnitPublish makes the Unit's runtime publish values and the Unit's state to an MQTT 5 broker.
type UnitPublish struct {
	// URL of the broker: mqtts://HOST:8883 with TLS, or mqtt://HOST:1883 without.
	Broker string
	// Format of topics and messages: SparkplugB (default) or JSON.
	Format PublishFormat
	// Tags as CONTROLMODULE/TAG, where * matches any text: "pump/speed", "pump/*", or "*" for all. At most 64.
	// Without tags, the runtime publishes only the state of the Unit.
	Tags []string
	// Small changes that are not published, at most 64. The first entry that matches a tag applies.
	Deadbands []Deadband
	// Key in the Secret fieldplane-device-credentials of this namespace. Its value has the user and password or a client
	// certificate, the CA of the broker, and the brokers for which it may be used.
	CredentialsKey string
	// ID of the primary host application, only for SparkplugB. The runtime queues values while that application is offline.
	PrimaryHost string
	// Memory for values that wait for the broker, 1Mi to 256Mi. Default 32Mi. When it is full, the oldest values are dropped.
	QueueSize *resource.Quantity
}

// PublishFormat is the format of MQTT topics and messages.
type PublishFormat string

const (
	// PublishSparkplugB: Eclipse Sparkplug 3.0. The group is the namespace, the edge node the Unit, and the device the ControlModule.
	PublishSparkplugB PublishFormat = "SparkplugB"
	// PublishJSON: plain JSON with QoS 1.
	PublishJSON PublishFormat = "JSON"
)

// Deadband suppresses small changes of numbers. A change of the quality is always published.
type Deadband struct {
	// Tags as CONTROLMODULE/TAG, where * matches any text.
	Tags string
	// A value is published if it differs by more than this from the last published one, in engineering units.
	Absolute float64
}
