package driver

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: P-15
func TestQualityOfErrors(t *testing.T) {
	for _, c := range []struct {
		name   string
		err    *Error
		status StatusCode
		text   string
	}{
		{"a value", nil, 0, "Good"},
		{"link down", &Error{Reason: ReasonTimeout}, 0x80310000, "Bad_NoCommunication"},
		{"refused", &Error{Reason: ReasonRefused}, 0x80310000, "Bad_NoCommunication"},
		{"unit missing behind a gateway (Modbus 0x0A, 0x0B)", &Error{Reason: ReasonUnitNotResponding}, 0x80310000, "Bad_NoCommunication"},
		{"device failure without a response", &Error{Reason: ReasonDeviceFailure}, 0x80310000, "Bad_NoCommunication"},
		{"not measured", &Error{Reason: ReasonNotMeasured}, 0x80310000, "Bad_NoCommunication"},
		{"missing register (Modbus 2, 3)", &Error{Reason: ReasonConfigurationError, Responded: true}, 0x80890000, "Bad_ConfigurationError"},
		{"invalid channel", &Error{Reason: ReasonConfigurationError}, 0x80890000, "Bad_ConfigurationError"},
		{"missing function (Modbus 1)", &Error{Reason: ReasonNotSupported, Responded: true}, 0x80890000, "Bad_ConfigurationError"},
		{"access denied", &Error{Reason: ReasonAccessDenied, Responded: true}, 0x80890000, "Bad_ConfigurationError"},
		{"a device failure (Modbus 4)", &Error{Reason: ReasonDeviceFailure, Responded: true}, 0x808B0000, "Bad_DeviceFailure"},
		{"busy after a retry (Modbus 6)", &Error{Reason: ReasonDeviceBusy, Responded: true}, 0x40900000, "Uncertain_LastUsableValue"},
		{"response with an unknown reason", &Error{Reason: "Other", Responded: true}, 0x808B0000, "Bad_DeviceFailure"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := StatusOf(c.err)
			assert.Equal(t, c.status, got)
			assert.Equal(t, c.text, got.String())
			s := Refused(c.err)
			assert.Equal(t, got, s.Status)
			assert.Same(t, c.err, s.Err)
		})
	}
}

// Req: P-15
func TestQualityOfStatus(t *testing.T) {
	for _, c := range []struct {
		name                 string
		status               StatusCode
		good, uncertain, bad bool
	}{
		{"good", StatusGood, true, false, false},
		{"good with additional bits", 0x00300480, true, false, false},
		{"uncertain", StatusUncertainLastUsableValue, false, true, false},
		{"bad", StatusBadSensorFailure, false, false, true},
		{"reserved severity", 0xC0000000, false, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			assert.Equal(t, c.good, c.status.Good())
			assert.Equal(t, c.uncertain, c.status.Uncertain())
			assert.Equal(t, c.bad, c.status.Bad())
		})
	}
	assert.Equal(t, "0x80340000", StatusCode(0x80340000).String())
}
