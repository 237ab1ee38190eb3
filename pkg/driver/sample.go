package driver

import (
	"fmt"
	"time"
)

// StatusCode is an OPC UA StatusCode (OPC 10000-4, 7.39): the two highest bits are the severity.
type StatusCode uint32

// Status codes that fieldplane itself sets. docs/reference/units.md explains when.
const (
	StatusGood                     StatusCode = 0
	StatusBadNoCommunication       StatusCode = 0x80310000
	StatusBadWaitingForInitialData StatusCode = 0x80320000
	StatusBadNotReadable           StatusCode = 0x803A0000
	StatusUncertainLastUsableValue StatusCode = 0x40900000
	StatusBadConfigurationError    StatusCode = 0x80890000
	StatusBadDeviceFailure         StatusCode = 0x808B0000
	StatusBadSensorFailure         StatusCode = 0x808C0000
	StatusBadNoData                StatusCode = 0x809B0000
)

// Good reports whether the severity bits are 00.
func (s StatusCode) Good() bool { return s>>30 == 0 }

// Uncertain reports whether the severity bits are 01.
func (s StatusCode) Uncertain() bool { return s>>30 == 1 }

// Bad reports whether the severity bits are 10, or the reserved value 11.
func (s StatusCode) Bad() bool { return s>>31 == 1 }

// String returns the OPC UA name with its severity, such as Bad_NoCommunication, or the hexadecimal code.
func (s StatusCode) String() string {
	names := map[StatusCode]string{
		StatusGood:                     "Good",
		StatusBadNoCommunication:       "Bad_NoCommunication",
		StatusBadWaitingForInitialData: "Bad_WaitingForInitialData",
		StatusBadNotReadable:           "Bad_NotReadable",
		StatusUncertainLastUsableValue: "Uncertain_LastUsableValue",
		StatusBadConfigurationError:    "Bad_ConfigurationError",
		StatusBadDeviceFailure:         "Bad_DeviceFailure",
		StatusBadSensorFailure:         "Bad_SensorFailure",
		StatusBadNoData:                "Bad_NoData",
	}
	if name, ok := names[s]; ok {
		return name
	}
	return fmt.Sprintf("0x%08X", uint32(s))
}

// Sample is the result of reading one channel.
type Sample struct {
	// Value is the raw value before scaling: bool, an integer of the channel's width, float32, float64 or string. It is nil if the device
	// returned no usable value.
	Value any
	// Status is the device's status if its protocol has one. Otherwise it follows from Err (StatusOf).
	Status StatusCode
	// Request is equal for the samples of a Read that the device has returned in one response. It is 0 if the driver does not report it.
	Request uint32
	// SourceTime is the device's time of the value, or zero.
	SourceTime time.Time
	// Age is 0 if the device was asked during the call. Otherwise the value is from a subscription, and was current at most this long
	// before the call. It must not confirm or refute anything. Only reads with a Schedule get such values.
	Age time.Duration
	// Delay is how long after the start of the call the value was requested, at least. A read may need many requests.
	Delay time.Duration
	// Changes is nil unless a subscription has reported a change since the last read of Schedule.Reader.
	Changes *Changes
	// Range and Unit are the range and the engineering unit that the device reports for the raw value, if Channel.WithProperties asked for
	// them.
	Range *Range
	Unit  string
	// Err is set if there is no value or a Bad one. Responded is then true if the device refused the channel, and false if the channel is
	// invalid and the device was not asked.
	Err *Error
}

// Changes are the values that a subscription has reported between two reads.
type Changes struct {
	// Before is the value that the subscription had reported before the first change.
	Before Sample
	// Samples has the oldest change first. Each happened at most its Age before the read.
	Samples []Sample
}

// All returns the samples of the changes. c may be nil.
func (c *Changes) All() []Sample {
	if c == nil {
		return nil
	}
	return c.Samples
}

// Refused returns the sample of a channel without a value.
func Refused(err *Error) Sample { return Sample{Status: StatusOf(err), Err: err} }
