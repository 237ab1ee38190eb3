package v1alpha1

// UnitPublish makes the Unit's runtime publish values and the Unit's state to an MQTT broker.
type UnitPublish struct {
	// Broker URL: mqtts://HOST:8883 with TLS, or mqtt://HOST:1883 without.
	// +required
	// +k8s:required
	// +k8s:maxLength=300
	Broker string `json:"broker" protobuf:"bytes,1,opt,name=broker"`
	// Topic and payload format: SparkplugB (default) or JSON.
	// +optional
	// +k8s:optional
	Format PublishFormat `json:"format,omitempty" protobuf:"bytes,2,opt,name=format,casttype=PublishFormat"`
	// Tags as CONTROLMODULE/TAG, where * matches any string: "pump/speed", "pump/*", or "*" for all. At most 64. Without tags, the runtime
	// publishes only the state of the Unit.
	// +optional
	// +listType=set
	// +k8s:optional
	// +k8s:listType=set
	// +k8s:maxItems=64
	Tags []string `json:"tags,omitempty" protobuf:"bytes,3,rep,name=tags"`
	// Deadbands that suppress small changes, at most 64. The first entry that matches a tag applies.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	Deadbands []Deadband `json:"deadbands,omitempty" protobuf:"bytes,4,rep,name=deadbands"`
	// Key in the Secret fieldplane-device-credentials of this namespace. Its value contains the user name and password or a client
	// certificate, the broker's CA, and the brokers for which it may be used.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=253
	CredentialsKey string `json:"credentialsKey,omitempty" protobuf:"bytes,5,opt,name=credentialsKey"`
	// ID of the primary host application, only for SparkplugB. The runtime queues values while that application is offline.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	PrimaryHost string `json:"primaryHost,omitempty" protobuf:"bytes,6,opt,name=primaryHost"`
	// Size of the in-memory queue for unsent values: a whole number of Mi, from 1Mi to 256Mi. Default 32Mi. When it is full, the oldest
	// values are dropped.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=5
	QueueSize string `json:"queueSize,omitempty" protobuf:"bytes,8,opt,name=queueSize"`
	// MQTT version: v5 (default), or v3.1.1 for a broker without version 5. In v3.1.1, a broker does not report why it refuses a message.
	// +optional
	// +k8s:optional
	ProtocolVersion MQTTVersion `json:"protocolVersion,omitempty" protobuf:"bytes,9,opt,name=protocolVersion,casttype=MQTTVersion"`
	// Adds the device's timestamp to each value that has one, as sourceTime. OPC UA devices provide timestamps.
	// +optional
	// +k8s:optional
	IncludeSourceTime bool `json:"includeSourceTime" protobuf:"varint,10,opt,name=includeSourceTime"`
	// Topic for all values, only for JSON. Set it for a broker that requires a specific topic, such as "v1/devices/me/telemetry".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Topic string `json:"topic,omitempty" protobuf:"bytes,11,opt,name=topic"`
	// MQTT client ID, for a broker that requires a specific one. It must be unique among the broker's clients.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	ClientID string `json:"clientID,omitempty" protobuf:"bytes,12,opt,name=clientID"`
}

// MQTTVersion is a version of the MQTT protocol.
// +enum
// +k8s:enum
type MQTTVersion string

const (
	// MQTTVersion5: MQTT 5.0.
	MQTTVersion5 MQTTVersion = "v5"
	// MQTTVersion311: MQTT 3.1.1.
	MQTTVersion311 MQTTVersion = "v3.1.1"
)

// PublishFormat is the MQTT topic and payload format.
// +enum
// +k8s:enum
type PublishFormat string

const (
	// PublishSparkplugB: Eclipse Sparkplug 3.0. The group is the namespace, the edge node the Unit, and the device the ControlModule.
	PublishSparkplugB PublishFormat = "SparkplugB"
	// PublishJSON: plain JSON with QoS 1.
	PublishJSON PublishFormat = "JSON"
)

// Deadband suppresses small changes in numeric values. A quality change is always published.
type Deadband struct {
	// Tags as CONTROLMODULE/TAG, where * matches any string.
	// +required
	// +k8s:required
	Tags string `json:"tags" protobuf:"bytes,1,opt,name=tags"`
	// A value is published if it differs by more than this from the last published one, in engineering units.
	// +required
	Absolute float64 `json:"absolute" protobuf:"fixed64,2,opt,name=absolute"`
}
