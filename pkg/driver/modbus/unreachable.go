package modbus

import (
	"fmt"
	"os"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A gateway sends an exception if it cannot reach a device (unit) on its serial bus, but that may come after our timeout. This file
// remembers the exception, so that it can explain the next timeouts of the unit.

// gatewayMemory is how many further timeouts of a unit are reported as "the gateway cannot reach the unit" after the gateway has last said
// so. Later timeouts are reported as plain timeouts, because the gateway itself may have failed since.
const gatewayMemory = 10

// recordException records a frame in which the gateway reports that it cannot reach a unit (exception 10 or 11), even if the frame is late.
// The first three bytes of body are the unit ID, the function and the exception code.
func (e *endpoint) recordException(body []byte) {
	isException := len(body) >= 3 && body[1]&functionException != 0
	if !isException || exceptions[body[2]].reason != driver.ReasonUnitNotResponding {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exceptionAt = time.Now()
	if u := e.units[body[0]]; u != nil {
		u.gatewayCode = body[2]
		u.gatewayMisses = u.misses
	}
}

// noResponseError returns the error for a unit that does not respond: UnitNotResponding if the gateway has recently reported that it cannot
// reach the unit, and otherwise a timeout. So the reason does not depend on whether the gateway's report comes before or after our timeout.
func (e *endpoint) noResponseError(u *unit) *driver.Error {
	e.mu.Lock()
	defer e.mu.Unlock()
	missesSinceException := u.misses - u.gatewayMisses
	explainedByGateway := u.gatewayCode != 0 && missesSinceException <= gatewayMemory
	if !explainedByGateway {
		return driver.LinkError(os.ErrDeadlineExceeded, "unit %d at %s", u.id, e.address)
	}
	return &driver.Error{
		Reason: driver.ReasonUnitNotResponding,
		Err:    fmt.Errorf("the gateway at %s cannot reach unit %d (exception %d)", e.address, u.id, u.gatewayCode),
	}
}
