// Package bcd converts binary-coded decimals, which have a digit in every four bits.
package bcd

import (
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Decode returns 1234 for 0x1234. If a digit is above 9, it returns the error for the value at an address.
func Decode(digits uint64, address fmt.Stringer, t driver.DataType) (uint64, *driver.Error) {
	var number uint64
	for weight := uint64(1); digits != 0; weight *= 10 {
		if digits&0xF > 9 {
			err := fmt.Errorf("%s is not a %s: it has a digit from A to F. Check the address and the dataType", address, t)
			return 0, &driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: err}
		}
		number += (digits & 0xF) * weight
		digits >>= 4
	}
	return number, nil
}

// Encode returns 0x1234 for 1234.
func Encode(number uint64) (digits uint64) {
	for shift := 0; number != 0; shift += 4 {
		digits |= (number % 10) << shift
		number /= 10
	}
	return digits
}
