package modbus

import (
	"bytes"
	"math/bits"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/bcd"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// Addressing defines how plain numbers in addresses are interpreted.
type Addressing = address.Addressing

// The kinds of addressing.
const (
	ZeroBased = address.ZeroBased
	Reference = address.Reference
)

// WordOrder is the order of a value's bytes in its registers. A is the most significant byte. A wrong order gives no error: float 25.5 read
// as CDAB instead of ABCD is 2.36e-41 (telegraf#7518).
type WordOrder string

// The four orders. For 64-bit values they continue in the same way (CDAB is GHEFCDAB).
const (
	ABCD WordOrder = "ABCD"
	CDAB WordOrder = "CDAB"
	BADC WordOrder = "BADC"
	DCBA WordOrder = "DCBA"
)

// checkWordOrder returns a valid order. The default is ABCD.
func checkWordOrder(o WordOrder) (WordOrder, error) {
	switch o {
	case "":
		return ABCD, nil
	case ABCD, CDAB, BADC, DCBA:
		return o, nil
	default:
		return "", driver.ConfigurationError("word order %q must be ABCD, CDAB, BADC or DCBA", o)
	}
}

// sample decodes the raw data of a read.
func (r *request) sample(raw []byte) driver.Sample {
	switch {
	case r.Table.Bits():
		return driver.Sample{Value: raw[0]&1 != 0}
	case r.DataType == driver.String:
		return driver.Sample{Value: textOf(raw, r.order)}
	}
	number := bitsOf(raw, r.order)
	if r.Mask != 0 {
		mask := r.ordered(r.Mask)
		number = (number & uint64(mask)) >> bits.TrailingZeros16(mask)
	}
	if r.DataType == driver.Bool {
		return driver.Sample{Value: number != 0}
	}
	if r.DataType.BCD() {
		var invalid *driver.Error
		if number, invalid = bcd.Decode(number, r.Value, r.DataType); invalid != nil {
			return driver.Refused(invalid)
		}
	}
	value, _ := driver.FromBits(r.DataType, number)
	return driver.Sample{Value: value}
}

// ordered converts a register from the device's byte order, or to it.
func (r request) ordered(register uint16) uint16 {
	if r.order == BADC || r.order == DCBA {
		return bits.ReverseBytes16(register)
	}
	return register
}

// bitsOf converts registers in network byte order to a number.
func bitsOf(raw []byte, order WordOrder) uint64 {
	n := len(raw)
	var bits uint64
	for i := range n {
		word := i / 2
		low := i % 2
		if order == CDAB || order == DCBA {
			word = n/2 - 1 - word
		}
		if order == BADC || order == DCBA {
			low = 1 - low
		}
		bits = bits<<8 | uint64(raw[word*2+low])
	}
	return bits
}

// registersOf converts a number to n registers in network byte order.
func registersOf(bits uint64, n int, order WordOrder) []byte {
	raw := make([]byte, 2*n)
	for i := range raw {
		word := i / 2
		low := i % 2
		if order == CDAB || order == DCBA {
			word = n - 1 - word
		}
		if order == BADC || order == DCBA {
			low = 1 - low
		}
		raw[word*2+low] = byte(bits >> (8 * (len(raw) - 1 - i)))
	}
	return raw
}

// textOf returns the text in registers, up to the first NUL and without trailing spaces.
func textOf(raw []byte, order WordOrder) string {
	raw, _, _ = bytes.Cut(swapBytes(raw, order), []byte{0})
	return driver.Text(bytes.TrimRight(raw, " "))
}

// swapBytes converts registers to the byte order of a string, or back. The order of the registers does not change.
func swapBytes(raw []byte, order WordOrder) []byte {
	raw = bytes.Clone(raw)
	if order == BADC || order == DCBA {
		for i := 0; i+1 < len(raw); i += 2 {
			raw[i], raw[i+1] = raw[i+1], raw[i]
		}
	}
	return raw
}
