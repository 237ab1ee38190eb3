package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ChannelListOptions are the query parameters of iomodules/channels.
type ChannelListOptions struct {
	metav1.TypeMeta `json:",inline"`

	// Maximum number of channels in a page (1 to 1000). Default 500.
	// +optional
	// +k8s:optional
	Limit int64 `json:"limit,omitempty" protobuf:"varint,1,opt,name=limit"`
	// The continue token of the previous page. It requests the next page.
	// +optional
	// +k8s:optional
	Continue string `json:"continue,omitempty" protobuf:"bytes,2,opt,name=continue"`
	// Return only channels whose name or address matches, where * matches any string.
	// +optional
	// +k8s:optional
	Filter string `json:"filter,omitempty" protobuf:"bytes,3,opt,name=filter"`
	// Read the channel values from the device. The page then has at most 200 channels.
	// +optional
	// +k8s:optional
	Values bool `json:"values,omitempty" protobuf:"varint,4,opt,name=values"`
	// Diagnose the device, and return its quirks instead of channels. The probe reads the addresses of tags and channels together and
	// individually, for up to 45 s. This also works while the channels are unknown.
	// +optional
	// +k8s:optional
	Quirks bool `json:"quirks,omitempty" protobuf:"varint,5,opt,name=quirks"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// IOModuleChannels is one page of the channels of an IOModule: those that the
// device reports and those that spec.channels declares. GET iomodules/channels
// reads them from the IOModule's probe. They are not stored.
type IOModuleChannels struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata: continue requests the next page, and
	// remainingItemCount is the number of channels on the following pages.
	// +optional
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// When the probe last read the device's channels.
	// +optional
	// +k8s:optional
	DiscoveredAt *metav1.Time `json:"discoveredAt,omitempty" protobuf:"bytes,2,opt,name=discoveredAt"`
	// Whether the device has more than the 10000 channels that the list contains.
	// +optional
	// +k8s:optional
	Truncated bool `json:"truncated,omitempty" protobuf:"varint,3,opt,name=truncated"`
	// The channels of this page.
	// +required
	Items []ModuleChannel `json:"items" protobuf:"bytes,4,rep,name=items"`
	// Quirks of the device. Only in requests for quirks.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Quirks []DeviceQuirk `json:"quirks,omitempty" protobuf:"bytes,5,rep,name=quirks"`
}

// DeviceQuirk is a deviation of a device from its protocol, or from the settings of its IOModule.
type DeviceQuirk struct {
	// Human-readable description of what the probe observed.
	// +required
	Evidence string `json:"evidence" protobuf:"bytes,1,opt,name=evidence"`
	// Human-readable description of the recommended setting.
	// +required
	Remedy string `json:"remedy" protobuf:"bytes,2,opt,name=remedy"`
	// The remedy as a JSON merge patch of the IOModule, if it is a setting.
	// +optional
	Patch string `json:"patch,omitempty" protobuf:"bytes,3,opt,name=patch"`
	// WrongValues or Incomplete. Absent for other findings.
	// +optional
	Type QuirkType `json:"type,omitempty" protobuf:"bytes,4,opt,name=type,casttype=QuirkType"`
}

// QuirkType marks a finding that needs special attention.
// +enum
type QuirkType string

const (
	// QuirkWrongValues means that tags are Good, but wrong.
	QuirkWrongValues QuirkType = "WrongValues"
	// QuirkIncomplete means that the probe has not checked all addresses.
	QuirkIncomplete QuirkType = "Incomplete"
)

// ModuleChannel is one value of a device.
type ModuleChannel struct {
	// Name of the channel. For a discovered channel, its path on the device.
	// +required
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// Address in the protocol's own notation. Tags of a ControlModule use the same notation.
	// +required
	Address string `json:"address" protobuf:"bytes,2,opt,name=address"`
	// Type of one element. Absent if the device's type is none of these.
	// +optional
	// +k8s:optional
	DataType DataType `json:"dataType,omitempty" protobuf:"bytes,3,opt,name=dataType,casttype=DataType"`
	// Native type name on the device. An array adds its dimensions, as in INT[2,3], or [] if its length is unknown.
	// +optional
	// +k8s:optional
	DeviceType string `json:"deviceType,omitempty" protobuf:"bytes,4,opt,name=deviceType"`
	// Number of elements. Absent if the device does not report it.
	// +optional
	// +k8s:optional
	Count int32 `json:"count,omitempty" protobuf:"varint,5,opt,name=count"`
	// Read, Write or ReadWrite.
	// +optional
	// +k8s:optional
	Access Access `json:"access,omitempty" protobuf:"bytes,6,opt,name=access,casttype=Access"`
	// Engineering unit, for example "bar".
	// +optional
	// +k8s:optional
	EngineeringUnit string `json:"engineeringUnit,omitempty" protobuf:"bytes,7,opt,name=engineeringUnit"`
	// Value range in engineering units, as the device reports it.
	// +optional
	// +k8s:optional
	Range *ValueRange `json:"range,omitempty" protobuf:"bytes,8,opt,name=range"`
	// Where the channel is defined: Device, Profile or Module. If it is defined in several places, Module takes precedence over Profile,
	// and Profile over Device.
	// +optional
	// +k8s:optional
	Source ChannelSource `json:"source,omitempty" protobuf:"bytes,16,opt,name=source,casttype=ChannelSource"`
	// Machine-readable reason why the device rejects this channel, or ElementsListed for an array whose elements are channels too.
	// +optional
	// +k8s:optional
	Problem string `json:"problem,omitempty" protobuf:"bytes,10,opt,name=problem"`
	// Human-readable explanation of the problem.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,11,opt,name=message"`
	// Value in engineering units, as a string ("25.5", "true"). Only in requests for values, and only if the device has one.
	// +optional
	// +k8s:optional
	Value *string `json:"value,omitempty" protobuf:"bytes,12,opt,name=value"`
	// Display text for the value, if the channel sets texts.
	// +optional
	// +k8s:optional
	Text string `json:"text,omitempty" protobuf:"bytes,13,opt,name=text"`
	// Good, Uncertain or Bad. Only in requests for values.
	// +optional
	// +k8s:optional
	Quality TagQuality `json:"quality,omitempty" protobuf:"bytes,14,opt,name=quality,casttype=TagQuality"`
	// OPC UA name of the value's status, for example Bad_NoCommunication. Only in requests for values.
	// +optional
	// +k8s:optional
	Status string `json:"status,omitempty" protobuf:"bytes,15,opt,name=status"`
	// Channel description, if the IOModule or its profile declares one.
	// +optional
	// +k8s:optional
	Description string `json:"description,omitempty" protobuf:"bytes,17,opt,name=description"`
}

// ChannelSource is the source of a channel's description.
// +enum
// +k8s:enum
type ChannelSource string

const (
	// ChannelFromDevice: the device reports the channel.
	ChannelFromDevice ChannelSource = "Device"
	// ChannelFromProfile: the IOModule's DeviceProfile declares the channel.
	ChannelFromProfile ChannelSource = "Profile"
	// ChannelFromModule: the IOModule declares the channel.
	ChannelFromModule ChannelSource = "Module"
)

// ValueRange is a range of values in engineering units.
// ---
// It is atomic, because server-side apply otherwise removes a "validRange: {}" that replaces a bound.
// +structType=atomic
type ValueRange struct {
	// Lowest value. If absent, there is no lower limit.
	// +optional
	// +k8s:optional
	Low *float64 `json:"low,omitempty" protobuf:"fixed64,1,opt,name=low"`
	// Highest value. If absent, there is no upper limit.
	// +optional
	// +k8s:optional
	High *float64 `json:"high,omitempty" protobuf:"fixed64,2,opt,name=high"`
}
