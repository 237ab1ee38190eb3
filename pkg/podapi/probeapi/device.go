package probeapi

import (
	"net/url"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// MaxDeviceChannels is the maximum number of channels in one read.
const MaxDeviceChannels = driver.MaxChannels

// MaxDeviceTime is how long a probe works on a POST at most. It then responds, whatever the device does. A device may need 10 s after a
// connect and 30 s for its response. The client may ask for a shorter time.
const MaxDeviceTime = 45 * time.Second

// While a probe works on a POST, it sends "102 Processing" every ProgressPeriod. A client gives up after ResponseTimeout without any
// response.
const (
	ProgressPeriod  = 250 * time.Millisecond
	ResponseTimeout = 2 * time.Second
)

// Headers of a POST. A probe can use them even if it does not understand the whole body.
const (
	// HoldHeader is "true" for the calls of a hold (driver.Options.Hold).
	HoldHeader = "Fieldplane-Hold"
	// ConditionHeader is "true" for the reads that conditions depend on, and for watchdogs (driver.Options.Condition).
	ConditionHeader = "Fieldplane-Condition"
	// DeviceHeader is Target.Device. Without it, the client means the device that the probe has.
	DeviceHeader = "Fieldplane-Device"
)

// PingPath responds to a GET at once, without content.
const PingPath = "/v1/ping"

// IdentifyPath is the path to ask the device of an IOModule for its identity, by UID. The response to a POST of a CheckRequest is an
// IdentifyResponse or an Error.
func IdentifyPath(uid string) string { return devicePath(uid, "identify") }

// CheckPath is the path to check the device of an IOModule, by UID. The response to a POST is a CheckResponse or an Error.
func CheckPath(uid string) string { return devicePath(uid, "check") }

// ReadPath is the path to read channels of an IOModule, by UID, over the probe's connection to the device. The response to a POST of a
// ReadRequest is a ReadResponse or an Error.
func ReadPath(uid string) string { return devicePath(uid, "read") }

// WritePath is the path to write to an IOModule, by UID. The response to a POST of a WriteRequest is a WriteResponse. After an Error
// nothing was written.
func WritePath(uid string) string { return devicePath(uid, "write") }

func devicePath(uid, verb string) string {
	return ModulesPath + "/" + url.PathEscape(uid) + "/" + verb
}

// Channel is a driver.Channel in JSON.
type Channel struct {
	Name           string          `json:"name,omitempty"`
	Address        string          `json:"address"`
	DataType       driver.DataType `json:"dataType,omitempty"`
	Count          int             `json:"count,omitempty"`
	Access         driver.Access   `json:"access,omitempty"`
	WordOrder      string          `json:"wordOrder,omitempty"`
	WithProperties bool            `json:"withProperties,omitempty"`
}

// DeviceError is a driver.Error in JSON.
type DeviceError struct {
	Reason driver.Reason `json:"reason"`
	// Responded is true if the device itself returned the error. It then concerns the request and not the link.
	Responded bool   `json:"responded,omitempty"`
	Message   string `json:"message,omitempty"`
}

// CheckRequest asks the probe to check a device.
type CheckRequest struct {
	// TimeoutMilliseconds is how long the client waits. The default and the maximum are MaxDeviceTime.
	TimeoutMilliseconds int64 `json:"timeoutMilliseconds,omitempty"`
}

// CheckResponse is a driver.CheckResult or an error of the link.
type CheckResponse struct {
	Reason    driver.Reason    `json:"reason,omitempty"`
	Message   string           `json:"message,omitempty"`
	Health    driver.Health    `json:"health,omitempty"`
	Readiness driver.Readiness `json:"readiness,omitempty"`
	Mode      driver.Mode      `json:"mode,omitempty"`
	Error     *DeviceError     `json:"error,omitempty"`

	NeedsSubscription   bool   `json:"needsSubscription,omitempty"`
	SubscriptionProblem string `json:"subscriptionProblem,omitempty"`
}

// IdentifyResponse has an identity or an error.
type IdentifyResponse struct {
	Identity driver.Identity `json:"identity,omitzero"`
	Error    *DeviceError    `json:"error,omitempty"`
}

// ReadRequest asks for the values of channels.
type ReadRequest struct {
	Channels []Channel `json:"channels"`
	// Schedule, WithoutSubscription and WithoutWaiting are those of driver.ReadOptions. Schedule.Reader is unique among all clients.
	Schedule            driver.Schedule `json:"schedule,omitzero"`
	WithoutSubscription bool            `json:"withoutSubscription,omitempty"`
	WithoutWaiting      bool            `json:"withoutWaiting,omitempty"`
	// TimeoutMilliseconds is how long the client waits. The default and the maximum are MaxDeviceTime.
	TimeoutMilliseconds int64 `json:"timeoutMilliseconds,omitempty"`
}

// ReadResponse has one sample for each requested channel, in the same order, or an error of the link.
type ReadResponse struct {
	Samples []Sample     `json:"samples,omitempty"`
	Error   *DeviceError `json:"error,omitempty"`
}

// Sample is a driver.Sample in JSON.
type Sample struct {
	Value      *Value            `json:"value,omitempty"`
	Status     driver.StatusCode `json:"status"`
	Request    uint32            `json:"request,omitempty"`
	SourceTime time.Time         `json:"sourceTime,omitzero"`
	Age        time.Duration     `json:"age,omitempty"`
	Delay      time.Duration     `json:"delay,omitempty"`
	Changes    *Changes          `json:"changes,omitempty"`
	Range      *driver.Range     `json:"range,omitempty"`
	Unit       string            `json:"unit,omitempty"`
	Error      *DeviceError      `json:"error,omitempty"`
}

// Changes is a driver.Changes in JSON.
type Changes struct {
	Before  Sample   `json:"before"`
	Samples []Sample `json:"samples"`
}

// WriteRequest asks the probe to write one value. The probe executes a client's writes to a device one at a time, in the order of their
// Sequence. It skips a write if it already received a later one. So a client that gives up a write can send the next one, such as a safe
// value, and be sure that the first is not executed after it.
type WriteRequest struct {
	// Client is unique for each client and each start of its process.
	Client string `json:"client"`
	// Sequence starts at 1 or more and increases with each write of the client to the device.
	Sequence uint64  `json:"sequence"`
	Channel  Channel `json:"channel"`
	Value    Value   `json:"value"`
	// TimeoutMilliseconds is how long the client waits. The default and the maximum are MaxDeviceTime.
	TimeoutMilliseconds int64 `json:"timeoutMilliseconds,omitempty"`
}

// WriteResponse has an Error unless the device accepted the value.
type WriteResponse struct {
	Error *DeviceError `json:"error,omitempty"`
}
