// Package driver defines the interface of all drivers for industrial protocols (requirements P-13, P-15). It does not depend on Kubernetes.
// Each protocol has a package with its own Config and an Open function that returns a Device.
package driver

import (
	"context"
	"fmt"
)

// Device is the device of an IOModule. For Modbus it is one unit ID behind an endpoint.
//
// A Device connects when a call needs a connection, and again after a loss. Every call obeys the context's deadline and the device's own
// request timeout. Every error is an *Error, except that a canceled call may return the context's error.
//
// The context also has the urgency of a call (Options). Only Read uses ReadOptions, and only Write obeys WithWriteGuard.
type Device interface {
	// Check reads one value to check the connection. It succeeds if the device itself responds, even with a refusal. An open connection is
	// not enough.
	Check(ctx context.Context) (CheckResult, error)

	// Identify reads the device's identity. ReasonNotSupported is a valid response and not a fault.
	Identify(ctx context.Context) (Identity, error)

	// Read reads channels in as few requests as the protocol allows, and returns one sample for each, in the same order. Each value is
	// requested during the call, unless the call has ReadOptions.Schedule. The caller must not change the slice later.
	//
	// If the link fails, Read returns an error and no samples. A problem of one channel is in the Err of its sample.
	//
	// A nil error does not prove that the device has responded, because invalid channels are reported without asking it. The proof is a
	// sample with a Good or Uncertain status, or with Err.Responded.
	Read(ctx context.Context, channels []Channel) ([]Sample, error)

	// Write writes one raw value of the channel's data type. It never sends the value twice. After an error, MaybeDone reports whether the
	// value may have been written.
	Write(ctx context.Context, channel Channel, value any) error

	// Channels lists the discovered and declared channels, at most limit (0 means MaxChannels). It stops when ctx ends. It may run
	// concurrently with other calls, and does not delay them.
	Channels(ctx context.Context, limit int) (ChannelList, error)

	// Close releases the device's share of its connection.
	Close() error
}

// CheckResult is the result of a successful Check.
type CheckResult struct {
	// Reason is set if the device responds but with a problem, for example if it refuses the read.
	Reason Reason
	// Message explains Reason. It does not change while the cause stays the same.
	Message string
	// Health is the device's own NE 107 status; empty means Normal.
	Health Health
	// Readiness and Mode are what the device reports about itself. They are empty if this check has not found that out.
	Readiness Readiness
	Mode      Mode
	// NeedsSubscription is true if the device seems to refresh its values only for subscribers.
	NeedsSubscription bool
	// SubscriptionProblem explains why the driver no longer trusts its subscription, and what to do. It is empty otherwise.
	SubscriptionProblem string
}

// Halted reports whether the device reports a failure or a stopped program. Message then has the cause.
func (a CheckResult) Halted() bool { return a.Readiness == NotReady || a.Mode == ModeStop }

// Readiness is whether a device reports that it can do its work.
type Readiness string

// Values of Readiness.
const (
	Ready    Readiness = "Ready"
	NotReady Readiness = "NotReady"
)

// Mode is whether a PLC reports that it executes its program.
type Mode string

// Values of Mode.
const (
	ModeRun  Mode = "Run"
	ModeStop Mode = "Stop"
	// ModeOther means that the device has no mode, or reports an unknown one.
	ModeOther Mode = "Other"
)

// Health is a NAMUR NE 107 status signal, or Normal.
type Health string

// NE 107 signals, in the order of their OPC 10000-100 values 0 to 4.
const (
	HealthNormal              Health = "Normal"
	HealthFailure             Health = "Failure"
	HealthFunctionCheck       Health = "FunctionCheck"
	HealthOutOfSpecification  Health = "OutOfSpecification"
	HealthMaintenanceRequired Health = "MaintenanceRequired"
)

// Identity is what a device reports about itself. Unknown fields are empty.
type Identity struct {
	Vendor   string `json:"vendor,omitempty"`
	Product  string `json:"product,omitempty"`
	Serial   string `json:"serial,omitempty"`
	Revision string `json:"revision,omitempty"`
}

// Channel is one value of a device. The protocol defines the form of the address.
type Channel struct {
	Name     string
	Address  string
	DataType DataType
	// Count is the number of consecutive elements; 0 counts as 1.
	Count int
	// Access is the declared access, or empty.
	Access Access
	// WordOrder overrides the device's word order. Only Modbus uses it.
	WordOrder string
	// WithProperties makes Read return the range and the unit that the device reports for the channel. Only OPC UA has them.
	WithProperties bool
}

// Array returns the error for reading or writing a whole array. Only single elements can be read and written.
func (c Channel) Array() *Error {
	return &Error{
		Reason: ReasonNotSupported,
		Err: fmt.Errorf("channel %q has %d elements, but a tag has one value: use an element, such as %s[0]",
			c.Name, c.Count, c.Address),
	}
}
