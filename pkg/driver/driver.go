// Package driver defines the interface of all drivers for industrial protocols (requirements P-13, P-15). It does not depend on Kubernetes.
// Each protocol has a package with its own Config and an Open function that returns a Device.
package driver

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"reflect"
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
	Check(ctx context.Context) (Answer, error)

	// Identify reads the device's identity. ReasonNotSupported is a valid response and not a fault.
	Identify(ctx context.Context) (Identity, error)

	// Read reads channels in as few requests as the protocol allows, and returns one sample for each, in the same order. It returns an
	// error and no samples if the link fails. A Sample's Err concerns only its channel. Samples prove that the device responded if one has
	// a Good or Uncertain status, or an Err with Answered. Invalid channels are reported without asking the device. The caller must not
	// change the slice later. Each value is requested during the call, unless the call has ReadOptions.Schedule.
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

// Answer is the result of a successful Check.
type Answer struct {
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
func (a Answer) Halted() bool { return a.Readiness == NotReady || a.Mode == ModeStop }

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

// DataType is the type of a channel's raw value.
type DataType string

// Data types of channels.
const (
	Bool    DataType = "bool"
	Int8    DataType = "int8"
	Uint8   DataType = "uint8"
	Int16   DataType = "int16"
	Uint16  DataType = "uint16"
	Int32   DataType = "int32"
	Uint32  DataType = "uint32"
	Int64   DataType = "int64"
	Uint64  DataType = "uint64"
	Float32 DataType = "float32"
	Float64 DataType = "float64"
	String  DataType = "string"
	// BCD16 and BCD32 have a decimal digit in every four bits. Drivers convert them, so their raw values are uint16 and uint32.
	BCD16 DataType = "bcd16"
	BCD32 DataType = "bcd32"
)

// BCD reports whether t is a binary-coded decimal.
func (t DataType) BCD() bool { return t == BCD16 || t == BCD32 }

// integers has the limits and the number of bits of each integer type.
var integers = map[DataType]struct {
	low  int64
	high uint64
	size int
}{
	Int8: {math.MinInt8, math.MaxInt8, 8}, Uint8: {0, math.MaxUint8, 8},
	Int16: {math.MinInt16, math.MaxInt16, 16}, Uint16: {0, math.MaxUint16, 16},
	Int32: {math.MinInt32, math.MaxInt32, 32}, Uint32: {0, math.MaxUint32, 32},
	Int64: {math.MinInt64, math.MaxInt64, 64}, Uint64: {0, math.MaxUint64, 64},
	BCD16: {0, 9999, 16}, BCD32: {0, 99_999_999, 32},
}

// Integer reports whether t is an integer type.
func (t DataType) Integer() bool { return integers[t].size > 0 }

// Float reports whether t is a floating-point type.
func (t DataType) Float() bool { return t == Float32 || t == Float64 }

// Limits returns the lowest and the highest value of an integer type.
func (t DataType) Limits() (low int64, high uint64) { return integers[t].low, integers[t].high }

// size returns the number of bits of a value, or 64 if it is unknown.
func (t DataType) size() int {
	if t == Float32 {
		return 32
	}
	return cmp.Or(integers[t].size, 64)
}

// TypeOf returns the data type of a raw value, or "".
func TypeOf(raw any) DataType {
	switch raw.(type) {
	case bool:
		return Bool
	case int8:
		return Int8
	case uint8:
		return Uint8
	case int16:
		return Int16
	case int32:
		return Int32
	case int64:
		return Int64
	case uint16:
		return Uint16
	case uint32:
		return Uint32
	case uint64:
		return Uint64
	case float32:
		return Float32
	case float64:
		return Float64
	case string:
		return String
	default:
		return ""
	}
}

// FromBits converts the lowest bits to a value of type t. It returns false if t is not numeric.
func FromBits(t DataType, bits uint64) (any, bool) {
	switch t {
	case Int8:
		return int8(bits), true
	case Uint8:
		return uint8(bits), true
	case Int16:
		return int16(bits), true
	case Uint16, BCD16:
		return uint16(bits), true
	case Int32:
		return int32(bits), true
	case Uint32, BCD32:
		return uint32(bits), true
	case Int64:
		return int64(bits), true
	case Uint64:
		return bits, true
	case Float32:
		return math.Float32frombits(uint32(bits)), true
	case Float64:
		return math.Float64frombits(bits), true
	default:
		return nil, false
	}
}

// ToBits converts a value of any numeric type to the bits of type t. It returns false if t cannot hold the value exactly. A float64 may
// lose digits as a float32, but must be in range.
func ToBits(t DataType, value any) (uint64, bool) {
	switch v := value.(type) {
	case int, int8, int16, int32, int64:
		return signedToBits(t, reflect.ValueOf(v).Int())
	case uint, uint8, uint16, uint32, uint64:
		return unsignedToBits(t, reflect.ValueOf(v).Uint())
	case float32:
		if t == Float32 {
			// A conversion could change the bits of a NaN.
			return uint64(math.Float32bits(v)), true
		}
		return floatToBits(t, float64(v))
	case float64:
		return floatToBits(t, v)
	default:
		return 0, false
	}
}

func signedToBits(t DataType, n int64) (uint64, bool) {
	switch {
	case n >= 0:
		return unsignedToBits(t, uint64(n))
	case t.Float() && int64(float64(n)) == n:
		return floatToBits(t, float64(n))
	case t.Integer() && n >= integers[t].low:
		return uint64(n), true
	default:
		return 0, false
	}
}

func unsignedToBits(t DataType, n uint64) (uint64, bool) {
	exactAsFloat := float64(n) < 1<<64 && uint64(float64(n)) == n
	switch {
	case t.Float() && exactAsFloat:
		return floatToBits(t, float64(n))
	case t.Integer() && n <= integers[t].high:
		return n, true
	default:
		return 0, false
	}
}

func floatToBits(t DataType, f float64) (uint64, bool) {
	fitsInto64Bits := f >= -(1<<63) && f < 1<<64
	switch {
	case t == Float64:
		return math.Float64bits(f), true
	case t == Float32:
		narrow := float32(f)
		if math.IsInf(float64(narrow), 0) && !math.IsInf(f, 0) {
			return 0, false
		}
		return uint64(math.Float32bits(narrow)), true
	case f != math.Trunc(f) || !fitsInto64Bits:
		return 0, false
	case f < 0:
		return signedToBits(t, int64(f))
	default:
		return unsignedToBits(t, uint64(f))
	}
}
