package modbus

import (
	"testing"

	"github.com/goburrow/modbus"
	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: P-13. Every exception code there can be.
func TestExceptionsMapToReasons(t *testing.T) {
	want := map[byte]driver.Reason{
		1: driver.ReasonNotSupported,
		2: driver.ReasonConfigurationError,
		3: driver.ReasonConfigurationError,
		4: driver.ReasonDeviceFailure,
		5: driver.ReasonDeviceBusy,
		6: driver.ReasonDeviceBusy,
		8: driver.ReasonDeviceFailure,
		// The gateway responds, but the unit does not.
		10: driver.ReasonUnitNotResponding,
		11: driver.ReasonUnitNotResponding,
	}
	for code := range 256 {
		got := exceptionError(&modbus.ModbusError{FunctionCode: 3, ExceptionCode: byte(code)})
		reason, ok := want[byte(code)]
		if !ok {
			reason = driver.ReasonDeviceFailure
		}
		assert.Equal(t, reason, got.Reason, "exception %d", code)
		assert.Equal(t, code != 10 && code != 11, got.Responded, "exception %d", code)
	}
}
