// Package probeapi has the types of a probe's API: JSON over HTTP/1.1 with mutual TLS 1.3.
package probeapi

import (
	"net/url"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// Port is the port of the API in a probe's pod.
const Port = 9443

// ModulesPath returns a List. With ?watch=true it returns a stream of Events, one JSON document per line.
const ModulesPath = "/v1/modules"

// Reasons of a state without an error of the driver.
const (
	// ReasonConnected: the device responds.
	ReasonConnected = "Connected"
	// ReasonMeasuring: the first checks of the device are not complete.
	ReasonMeasuring = "Measuring"
)

// ModuleState is the state of one device. It is Unknown if not Found, Online if Found and Connected, and Fault if Found and not
// Connected.
type ModuleState struct {
	Name string `json:"name"`
	UID  string `json:"uid"`
	// Generation of the IOModule that was measured.
	Generation int64 `json:"generation"`
	// Found is true once enough checks have shown whether the device is connected.
	Found     bool `json:"found"`
	Connected bool `json:"connected"`
	// Reason and Message explain the state. They do not change while the cause stays the same.
	Reason   string           `json:"reason"`
	Message  string           `json:"message,omitempty"`
	Health   driver.Health    `json:"health,omitempty"`
	Identity *driver.Identity `json:"identity,omitempty"`
	// ReportsMode is true if the device has reported that its program runs or is stopped, since it was last lost.
	ReportsMode bool `json:"reportsMode,omitempty"`
	// Namespaces are the URIs of an OPC UA server by index, at the time of Identity. The pointer keeps states comparable.
	Namespaces *[]string `json:"namespaces,omitempty"`
	// Certificate is the one that the device last presented, trusted or not.
	Certificate *driver.Certificate `json:"certificate,omitempty"`
	// Channels is a summary of the device's channels. The channels themselves are at ChannelsPath.
	Channels ChannelSummary `json:"channels,omitzero"`
	// Since is the time of the last change of Found or Connected. All times are from the probe's clock.
	Since time.Time `json:"since"`
	// MeasuredAt is the time of the last measurement, or zero.
	MeasuredAt time.Time `json:"measuredAt,omitzero"`
	// Episode identifies the current fault. It is empty without a fault.
	Episode string `json:"episode,omitempty"`
	// Stale is true if the device was not measured for more than three periods. The probe decides that, so clocks need not agree.
	Stale bool `json:"stale,omitempty"`
}

// Equal reports whether two states are equal. Time zones do not matter.
func (s ModuleState) Equal(o ModuleState) bool {
	sameDevice := ptr.Equal(s.Identity, o.Identity) && thumbprint(s.Certificate) == thumbprint(o.Certificate)
	sameTimes := s.Since.Equal(o.Since) && s.MeasuredAt.Equal(o.MeasuredAt)
	if !sameDevice || !sameTimes {
		return false
	}
	if !slices.Equal(s.NamespaceURIs(), o.NamespaceURIs()) {
		return false
	}
	// The operator == would compare the addresses and zones of these fields. Copy them, so that it compares only the rest.
	s.Identity = o.Identity
	s.Certificate = o.Certificate
	s.Namespaces = o.Namespaces
	s.Since = o.Since
	s.MeasuredAt = o.MeasuredAt
	return s == o
}

// NamespaceURIs returns the Namespaces, or nil.
func (s ModuleState) NamespaceURIs() []string {
	return ptr.Deref(s.Namespaces, nil)
}

func thumbprint(c *driver.Certificate) string {
	if c == nil {
		return ""
	}
	return c.Thumbprint
}

// ChannelSummary summarizes the channels of a device. The probe discovers them when the device becomes Online and when the specification
// changes.
type ChannelSummary struct {
	// Revision identifies the discovered list. It stays the same if a new discovery finds the same list. It is empty before the first
	// discovery.
	Revision string `json:"revision,omitempty"`
	Count    int    `json:"count"`
	// Refused is the number of channels that the device refuses to read.
	Refused int `json:"refused,omitempty"`
	// Truncated is true if the device has more channels.
	Truncated bool `json:"truncated,omitempty"`
	// Reason and Message explain why the last discovery failed. Count is then from an earlier one.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// ProbeInfo describes the probe in every response.
type ProbeInfo struct {
	// BootID is different after each process start.
	BootID string `json:"bootID"`
	// ConfigHash is the SHA-256 of the current config file in hexadecimal. It is empty before the first valid one.
	ConfigHash string `json:"configHash,omitempty"`
	// ConfigError is the error of a newer config file that was rejected.
	ConfigError string `json:"configError,omitempty"`
	// Time is the probe's clock.
	Time time.Time `json:"time"`
}

// List is the response to a GET of ModulesPath, sorted by name.
type List struct {
	Probe   ProbeInfo     `json:"probe"`
	Modules []ModuleState `json:"modules"`
}

// EventType is the kind of an Event.
type EventType string

// Event types of a watch.
const (
	// Snapshot is the first event. It has all IOModules.
	Snapshot EventType = "Snapshot"
	// Change has IOModules that changed, except in MeasuredAt, and the names of removed ones. It is sent at once.
	Change EventType = "Change"
	// Heartbeat is sent every period with the names of stale IOModules. All others were measured recently.
	Heartbeat EventType = "Heartbeat"
)

// Event is one line of a watch.
type Event struct {
	Type    EventType     `json:"type"`
	Probe   ProbeInfo     `json:"probe"`
	Modules []ModuleState `json:"modules,omitempty"`
	Removed []string      `json:"removed,omitempty"`
	// Stale has the names of the stale IOModules in a Heartbeat.
	Stale []string `json:"stale,omitempty"`
}

// ChannelsPath is the path of an IOModule's channels, by UID or name. The parameters are those of a ChannelQuery.
// The response is a ChannelPage or an Error.
func ChannelsPath(module string) string {
	return ModulesPath + "/" + url.PathEscape(module) + "/channels"
}

// DiagnosisPath returns the path to which a client posts a list of quirk.Group. The response is a ChannelPage with Quirks.
func DiagnosisPath(uid string) string {
	return ModulesPath + "/" + url.PathEscape(uid) + "/examine"
}

const (
	// DefaultPage is the default number of channels on a page.
	DefaultPage = 500
	// MaxPage is the maximum number of channels on a page.
	MaxPage = 1000
	// MaxValues is the maximum number of channels on a page with values.
	MaxValues = 200
)

// ChannelQuery selects a page of an IOModule's channels.
type ChannelQuery struct {
	// Limit is the maximum number of channels; 0 is the default.
	Limit int
	// Continue is "" or the Continue of the previous page.
	Continue string
	// Filter is "" or a pattern for the names, in which * matches any text.
	Filter string
	// Values reads the values of the page's channels from the device.
	Values bool
	// Quirks asks for a page that has only Quirks. The probe tests Groups for that.
	Quirks bool
	Groups []quirk.Group
}

// ChannelPage is a part of one list of channels.
type ChannelPage struct {
	Module string `json:"module"`
	UID    string `json:"uid"`
	// Generation is the generation of the IOModule at the discovery.
	Generation int64 `json:"generation"`
	// Revision identifies the list. DiscoveredAt is the end of the discovery by the probe's clock.
	Revision     string    `json:"revision"`
	DiscoveredAt time.Time `json:"discoveredAt"`
	// Total is the number of channels of the IOModule. Truncated is true if the device has more.
	Total     int  `json:"total"`
	Truncated bool `json:"truncated,omitempty"`

	Items []driver.ChannelInfo `json:"items"`
	// Values has the value of each item if the query asked for values.
	Values []reading.Result `json:"values,omitempty"`
	// Quirks are the findings about the device, if the query asked for them.
	Quirks []quirk.Finding `json:"quirks,omitempty"`
	// Continue is the token for the next page. It is empty on the last page.
	Continue string `json:"continue,omitempty"`
	// Remaining is the number of channels on later pages.
	Remaining int `json:"remaining,omitempty"`
}
