package modbus

import (
	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// exceptions maps Modbus exceptions to reasons. All prove that something responded, so the connection stays open. The last two come from
// gateways and mean that the unit does not respond.
var exceptions = map[byte]struct {
	reason    driver.Reason
	responded bool
}{
	modbus.ExceptionCodeIllegalFunction:                    {driver.ReasonNotSupported, true},
	modbus.ExceptionCodeIllegalDataAddress:                 {driver.ReasonConfigurationError, true},
	modbus.ExceptionCodeIllegalDataValue:                   {driver.ReasonConfigurationError, true},
	modbus.ExceptionCodeServerDeviceFailure:                {driver.ReasonDeviceFailure, true},
	modbus.ExceptionCodeAcknowledge:                        {driver.ReasonDeviceBusy, true},
	modbus.ExceptionCodeServerDeviceBusy:                   {driver.ReasonDeviceBusy, true},
	modbus.ExceptionCodeMemoryParityError:                  {driver.ReasonDeviceFailure, true},
	modbus.ExceptionCodeGatewayPathUnavailable:             {driver.ReasonUnitNotResponding, false},
	modbus.ExceptionCodeGatewayTargetDeviceFailedToRespond: {driver.ReasonUnitNotResponding, false},
}

// exceptionError converts an exception. Unknown codes are device failures.
func exceptionError(e *modbus.ModbusError) *driver.Error {
	x, ok := exceptions[e.ExceptionCode]
	if !ok {
		x.reason = driver.ReasonDeviceFailure
		x.responded = true
	}
	return &driver.Error{Reason: x.reason, Responded: x.responded, Err: e}
}
