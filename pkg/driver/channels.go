package driver

import "fmt"

// MaxChannels is the maximum number of channels in a list. Longer lists are truncated.
const MaxChannels = 10_000

// Access defines whether a channel can be read, written or both.
type Access string

// The kinds of access.
const (
	AccessRead      Access = "Read"
	AccessWrite     Access = "Write"
	AccessReadWrite Access = "ReadWrite"
)

// Writable reports whether the access is declared, and includes writing.
func (a Access) Writable() bool { return a == AccessWrite || a == AccessReadWrite }

// ChannelInfo describes a channel that was discovered on the device or declared in the IOModule's specification. Its Address works in Read
// and stays valid when the device restarts.
type ChannelInfo struct {
	// Name is the declared name, or the path of a discovered channel, such as "Plant/Mixer/Speed".
	Name    string `json:"name"`
	Address string `json:"address"`
	// DataType is empty if the device has an unsupported type. DeviceType is the device's own name of the type.
	DataType   DataType `json:"dataType,omitempty"`
	DeviceType string   `json:"deviceType,omitempty"`
	// Count is the number of elements: 1 for a scalar, 0 if unknown.
	Count  int    `json:"count,omitempty"`
	Access Access `json:"access,omitempty"`
	// Unit is the engineering unit for display. Range is the range that the device reports.
	Unit  string `json:"unit,omitempty"`
	Range *Range `json:"range,omitempty"`
	// Declared is true if the IOModule's specification has the channel.
	Declared bool `json:"declared,omitempty"`
	// Problem is set if the device refuses the channel, or is ReasonElementsListed. Message explains it.
	Problem Reason `json:"problem,omitempty"`
	Message string `json:"message,omitempty"`
}

// Refused reports whether the device refuses the channel.
func (c ChannelInfo) Refused() bool { return c.Problem != "" && c.Problem != ReasonElementsListed }

// ChannelList has the channels of a device in a fixed order.
type ChannelList struct {
	Items []ChannelInfo `json:"items"`
	// Truncated is true if the device has more channels.
	Truncated bool `json:"truncated,omitempty"`
}

// ChannelError returns the error for a channel that is configured wrongly.
func ChannelError(channel Channel, err error) *Error {
	return &Error{Reason: ReasonConfigurationError, Err: fmt.Errorf("channel %q: %w", channel.Name, err)}
}
