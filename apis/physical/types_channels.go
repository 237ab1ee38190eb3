package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ChannelListOptions are the query parameters of iomodules/channels.
type ChannelListOptions struct {
	metav1.TypeMeta

	// Maximum number of channels in a page (1 to 1000). Default 500.
	Limit int64
	// The continue value of the previous page. It requests the next page.
	Continue string
	// Return only channels whose name or address matches, where * matches any text.
	Filter string
	// Read the values of the channels from the device. The page then has at most 200 channels.
	Values bool
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// IOModuleChannels is one page of the channels of an IOModule: those that the
// device reports and those that spec.channels declares. GET iomodules/channels
// reads them from the module's probe. They are not stored.
type IOModuleChannels struct {
	metav1.TypeMeta
	// Standard list metadata: continue requests the next page, and
	// remainingItemCount is the number of channels on the following pages.
	metav1.ListMeta

	// When the probe last read the device's channels.
	DiscoveredAt *metav1.Time
	// Whether the device has more than the 10000 channels that the list contains.
	Truncated bool
	// The channels of this page.
	Items []ModuleChannel
}

// ModuleChannel is one value of a device.
type ModuleChannel struct {
	// Name of the channel. For a discovered channel, its path on the device.
	Name string
	// Address in the protocol's own notation. Tags of a ControlModule use the same notation.
	Address string
	// Type of one element. Absent if the device's type is none of these.
	DataType DataType
	// The device's own name of the type.
	DeviceType string
	// Number of elements. Absent if the device does not report it.
	Count int32
	// Read, Write or ReadWrite.
	Access Access
	// Engineering unit, for example "bar".
	Unit string
	// Range of values in engineering units, as the device reports it.
	Range *ValueRange
	// Who describes the channel: the Device, a Profile or the Module. Of several, the last one in this order.
	Source ChannelSource
	// Why the device refuses this channel, in one word. Absent if it does not.
	Problem string
	// Why the device refuses this channel, in a sentence.
	Message string
	// Value in engineering units, as text ("25.5", "true"). Only in requests for values, and only if the device has one.
	Value *string
	// Text for the value, if the channel has texts.
	Text string
	// Good, Uncertain or Bad. Only in requests for values.
	Quality TagQuality
	// OPC UA name of the value's status, for example Bad_NoCommunication. Only in requests for values.
	Status string
}

// ChannelSource is the source of a channel's description.
type ChannelSource string

const (
	// ChannelFromDevice: the device reports the channel.
	ChannelFromDevice ChannelSource = "Device"
	// ChannelFromProfile: the module's DeviceProfile declares the channel.
	ChannelFromProfile ChannelSource = "Profile"
	// ChannelFromModule: the IOModule declares the channel.
	ChannelFromModule ChannelSource = "Module"
)

// ValueRange is a range of values in engineering units.
type ValueRange struct {
	// Lowest value. Absent: no lower limit.
	Low *float64
	// Highest value. Absent: no upper limit.
	High *float64
}
