package s7

import (
	"encoding/binary"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/bcd"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/address"
)

// decode returns the sample for the bytes of a value. The bytes of a STRING may end after its current length.
// A STRING has its declared length in byte 0, its current length in byte 1, and then the characters.
func decode(v *address.Value, raw []byte) driver.Sample {
	switch v.DataType {
	case driver.Bool:
		return driver.Sample{Value: raw[0]>>v.Bit&1 != 0}
	case driver.String:
		if err := checkDeclaredLength(v, raw[0]); err != nil {
			return driver.Refused(err)
		}
		end := address.TextHeader + int(raw[1])
		if end > len(raw) {
			return driver.Refused(refusal(driver.ReasonConfigurationError, "the STRING at %s is longer than its declared length", v))
		}
		return driver.Sample{Value: driver.Text(raw[address.TextHeader:end])}
	}
	var bits uint64
	for _, b := range raw {
		bits = bits<<8 | uint64(b)
	}
	if v.DataType.BCD() {
		var invalid *driver.Error
		if bits, invalid = bcd.Decode(bits, v, v.DataType); invalid != nil {
			return driver.Refused(invalid)
		}
	}
	value, _ := driver.FromBits(v.DataType, bits)
	return driver.Sample{Value: value}
}

// checkDeclaredLength checks the first byte of a STRING. With a wrong address or count, a string would include or overwrite other values.
func checkDeclaredLength(v *address.Value, declared byte) *driver.Error {
	if count := v.Size - address.TextHeader; int(declared) != count {
		return refusal(driver.ReasonConfigurationError,
			"%s is not a STRING[%d]. Check the address, and set count to the declared length. WSTRING is not supported", v, count)
	}
	return nil
}

// writeRequest returns the request that writes a value. It never writes the declared length of a STRING.
func writeRequest(v address.Value, value any) (pdu, error) {
	on, isBool := value.(bool)
	text, isText := value.(string)
	bits, fits := driver.ToBits(v.DataType, value)
	switch {
	case v.DataType == driver.Bool && isBool:
		return writeBitRequest(v.Position, v.Bit, on), nil
	case v.DataType == driver.String && isText:
		raw, err := address.EncodeText(text, v.Size-address.TextHeader)
		if err != nil {
			return pdu{}, fmt.Errorf("the text %w", err)
		}
		// Skip the declared length, and write the current length and the characters.
		v.Offset++
		return writeBytesRequest(v.Position, append([]byte{byte(len(raw))}, raw...)), nil
	case !fits:
		return pdu{}, fmt.Errorf("a %s cannot hold %v", v.DataType, value)
	case v.DataType.BCD():
		bits = bcd.Encode(bits)
	}
	return writeBytesRequest(v.Position, binary.BigEndian.AppendUint64(nil, bits)[8-v.Size:]), nil
}
