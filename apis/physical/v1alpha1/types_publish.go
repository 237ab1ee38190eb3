package v1alpha1

// UnitPublish makes the Unit's runtime publish values and the Unit's state to an MQTT broker.
type UnitPublish struct {
	// URL of the broker: mqtts://HOST:8883 with TLS, or mqtt://HOST:1883 without.
	// +required
	// +k8s:required
	// +k8s:maxLength=300
	Broker string `json:"broker" protobuf:"bytes,1,opt,name=broker"`
	// Format of topics and messages: SparkplugB (default) or JSON.
	// +optional
	// +k8s:optional
	Format PublishFormat `json:"format,omitempty" protobuf:"bytes,2,opt,name=format,casttype=PublishFormat"`
	// Tags as CONTROLMODULE/TAG, where * matches any text: "pump/speed", "pump/*", or "*" for all. At most 64.
	// Without tags, the runtime publishes only the state of the Unit.
	// +optional
	// +listType=set
	// +k8s:optional
	// +k8s:listType=set
	// +k8s:maxItems=64
	Tags []string `json:"tags,omitempty" protobuf:"bytes,3,rep,name=tags"`
	// Small changes that are not published, at most 64. The first entry that matches a tag applies.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	Deadbands []Deadband `json:"deadbands,omitempty" protobuf:"bytes,4,rep,name=deadbands"`
	// Key in the Secret fieldplane-device-credentials of this namespace. Its value has the user and password or a client
	// certificate, the CA of the broker, and the brokers for which it may be used.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=253
	CredentialsKey string `json:"credentialsKey,omitempty" protobuf:"bytes,5,opt,name=credentialsKey"`
	// ID of the primary host application, only for SparkplugB. The runtime queues values while that application is offline.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	PrimaryHost string `json:"primaryHost,omitempty" protobuf:"bytes,6,opt,name=primaryHost"`
	// Memory for values that wait for the broker: a whole number of Mi, from 1Mi to 256Mi. Default 32Mi.
	// When it is full, the oldest values are dropped.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=5
	QueueSize string `json:"queueSize,omitempty" protobuf:"bytes,8,opt,name=queueSize"`
	// Version of MQTT: v5 (default), or v3.1.1 for a broker without version 5. In v3.1.1, a broker does not report why it refuses a
	// message.
	// +optional
	// +k8s:optional
	ProtocolVersion MQTTVersion `json:"protocolVersion,omitempty" protobuf:"bytes,9,opt,name=protocolVersion,casttype=MQTTVersion"`
	// Adds the device's time stamp to each value that has one, as sourceTime. OPC UA devices have time stamps.
	// +optional
	// +k8s:optional
	IncludeSourceTime bool `json:"includeSourceTime" protobuf:"varint,10,opt,name=includeSourceTime"`
	// Topic of all values, only for JSON. Set it for a broker that demands its own, such as "v1/devices/me/telemetry".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Topic string `json:"topic,omitempty" protobuf:"bytes,11,opt,name=topic"`
	// Client ID at the broker, for a broker that demands its own. No other client of the broker may have it.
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

// PublishFormat is the format of MQTT topics and messages.
// +enum
// +k8s:enum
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
	// +required
	// +k8s:required
	Tags string `json:"tags" protobuf:"bytes,1,opt,name=tags"`
	// A value is published if it differs by more than this from the last published one, in engineering units.
	// +required
	Absolute float64 `json:"absolute" protobuf:"fixed64,2,opt,name=absolute"`
}
