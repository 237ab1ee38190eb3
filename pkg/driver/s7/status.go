package s7

import (
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/address"
)

// Codes with which a CPU refuses an item.
const (
	itemHardwareFault = 0x01
	itemAccessDenied  = 0x03
	itemOutOfRange    = 0x05
	itemWrongType     = 0x06
	itemWrongSize     = 0x07
	itemMissing       = 0x0A
)

// Codes with which a CPU refuses a request.
const (
	errorNotPermitted = 0x8104
	errorProtected    = 0xD241
	// classNoResources is the first byte of several codes.
	classNoResources = 0x83
)

// refusal returns an error that the CPU has reported.
func refusal(reason driver.Reason, format string, args ...any) *driver.Error {
	return &driver.Error{Reason: reason, Responded: true, Err: fmt.Errorf(format, args...)}
}

// itemError names the usual causes of a refused item. CPUs have no special code for an optimized block.
func itemError(code byte, at address.Position) *driver.Error {
	const clearOptimized = `In TIA Portal, check its offsets, and clear "Optimized block access"`
	inBlock := at.Area == address.DataBlocks
	switch {
	case code == itemMissing && inBlock:
		return refusal(driver.ReasonConfigurationError, "DB%d is not in the CPU, or is optimized. %s", at.Block, clearOptimized)
	case code == itemOutOfRange && inBlock:
		return refusal(driver.ReasonConfigurationError, "DB%d is too short, optimized or missing. %s", at.Block, clearOptimized)
	case code == itemMissing || code == itemOutOfRange:
		return refusal(driver.ReasonConfigurationError, "the CPU does not have this address. Check the size of its memory area")
	case code == itemWrongType || code == itemWrongSize:
		return refusal(driver.ReasonConfigurationError, "the CPU does not accept this type or size at the address. Check dataType")
	case code == itemAccessDenied:
		return refusal(driver.ReasonAccessDenied, "the CPU denies the access. Check whether the block is protected or optimized")
	case code == itemHardwareFault:
		return refusal(driver.ReasonDeviceFailure, "the CPU reports a hardware fault for this address")
	default:
		return refusal(driver.ReasonConfigurationError, "the CPU refuses the address with code 0x%02X", code)
	}
}

// requestError names the usual causes of a refused request.
func requestError(code uint16) *driver.Error {
	switch {
	case code == errorNotPermitted:
		return refusal(driver.ReasonAccessDenied, "the CPU does not permit PUT/GET communication. Permit it in TIA Portal")
	case code == errorProtected:
		return refusal(driver.ReasonAccessDenied, "the access level of the CPU needs a password. Lower it in TIA Portal")
	case code>>8 == classNoResources:
		return refusal(driver.ReasonDeviceBusy, "the CPU has no resources for the request")
	default:
		return refusal(driver.ReasonDeviceFailure, "the CPU refuses the request with code 0x%04X", code)
	}
}
