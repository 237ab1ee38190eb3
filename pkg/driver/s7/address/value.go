package address

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/text/encoding/charmap"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// TextHeader is the size of the start of a STRING: its declared length and its current length.
	TextHeader = 2
	maxText    = 254
)

// forms has the letter of the address and the number of bytes for each data type. Long values have the address of their first byte.
var forms = map[driver.DataType]struct {
	letter string
	size   int
}{
	driver.Bool: {"X", 1}, driver.Int8: {"B", 1}, driver.Uint8: {"B", 1},
	driver.Int16: {"W", 2}, driver.Uint16: {"W", 2}, driver.BCD16: {"W", 2},
	driver.Int32: {"D", 4}, driver.Uint32: {"D", 4}, driver.BCD32: {"D", 4}, driver.Float32: {"D", 4},
	driver.Int64: {"B", 8}, driver.Uint64: {"B", 8}, driver.Float64: {"B", 8}, driver.String: {"B", TextHeader},
}

// defaultTypes are the types of addresses without a dataType: BOOL, BYTE, WORD and DWORD. They suffice where only the size or a change of
// the value matters. For the numbers of channels and tags, validation requires a dataType.
var defaultTypes = map[string]driver.DataType{"X": driver.Bool, "B": driver.Uint8, "W": driver.Uint16, "D": driver.Uint32}

// Value is the memory of a channel.
type Value struct {
	Position
	// Bit is the bit of a bool in its byte.
	Bit      int
	DataType driver.DataType
	// Size is the number of bytes of one element, and Count the number of elements. A STRING is one element.
	Size, Count int
}

// String returns the address of the first element.
func (v Value) String() string {
	text := v.format(forms[v.DataType].letter)
	if v.DataType == driver.Bool {
		text += "." + strconv.Itoa(v.Bit)
	}
	return text
}

// Resolve returns the memory of a channel. The error is the rule that the channel breaks.
func Resolve(channel driver.Channel) (Value, error) {
	n, err := parse(channel.Address)
	if err != nil {
		return Value{}, err
	}
	return n.resolve(channel.DataType, channel.Count)
}

// Check returns the rule that a channel breaks, or nil.
func Check(channel driver.Channel) error {
	_, err := Resolve(channel)
	return err
}

func (n notation) resolve(declared driver.DataType, count int) (Value, error) {
	dataType, err := n.wholeType(declared)
	if err != nil {
		return Value{}, err
	}
	form, known := forms[dataType]
	v := Value{Position: n.Position, Bit: n.firstBit, DataType: dataType, Size: form.size, Count: max(count, 1)}
	validTextLength := count >= 1 && count <= maxText
	switch {
	case !known:
		return Value{}, fmt.Errorf("must have another dataType: %s is unknown", dataType)
	case form.letter != n.letter:
		return Value{}, fmt.Errorf("does not fit dataType %s: write %s, or correct dataType", dataType, v)
	case dataType == driver.String && !validTextLength:
		return Value{}, fmt.Errorf("needs count from 1 to %d, the declared length: 20 for STRING[20], or %[1]d for STRING", maxText)
	case dataType == driver.String:
		// For a STRING, count is the number of characters, and not of elements.
		v.Size += count
		v.Count = 1
	}
	return v.at(n.part)
}

// wholeType returns the type of the value before a bit is selected. For MW10.3, that is the type of MW10.
func (n notation) wholeType(declared driver.DataType) (driver.DataType, error) {
	if n.bit == absent {
		return cmp.Or(declared, defaultTypes[n.letter]), nil
	}
	if declared != "" && declared != driver.Bool {
		return "", fmt.Errorf("is a bit, but dataType is %s: set it to bool, or remove .%d", declared, n.bit)
	}
	return defaultTypes[n.letter], nil
}

// at returns a part of the value.
func (v Value) at(p part) (Value, error) {
	if p.element != absent {
		if v.DataType == driver.String {
			return Value{}, errors.New("must not have an element: declare a channel for each STRING")
		}
		v = v.element(p.element)
	}
	if p.bit != absent {
		var err error
		if v, err = v.bitOfInteger(p.bit); err != nil {
			return Value{}, err
		}
	}
	if v.Count > maxOffset || v.element(v.Count-1).Offset+v.Size-1 > maxOffset {
		return Value{}, fmt.Errorf("must end at byte %d or before", maxOffset)
	}
	return v, nil
}

// bitOfInteger returns one bit of the value, as a bool.
func (v Value) bitOfInteger(bit int) (Value, error) {
	switch {
	case !v.DataType.Integer() || bit >= 8*v.Size:
		return Value{}, fmt.Errorf("must not have bit %d: a %s does not have it", bit, v.DataType)
	case v.Count > 1:
		return Value{}, errors.New("is a bit of an integer, so count must be 1. For an array of bits, write an address such as DB1.DBX0.0")
	}
	// Integers are big-endian, so the lowest bits are in the last byte: bit 3 of MW10 is M11.3, and bit 8 is M10.0.
	v.Offset += v.Size - 1 - bit/8
	v.Bit = bit % 8
	v.DataType = driver.Bool
	v.Size = 1
	return v, nil
}

// element returns the value that is n elements later.
func (v Value) element(n int) Value {
	if v.DataType == driver.Bool {
		v.Offset += (v.Bit + n) / 8
		v.Bit = (v.Bit + n) % 8
	} else {
		v.Offset += n * v.Size
	}
	return v
}

// Part returns the address of a part of a channel, such as "[3]" or ".5". The error is the rule that the part breaks.
func Part(channel driver.Channel, text string) (string, error) {
	v, err := Resolve(channel)
	if err != nil {
		return "", err
	}
	p, err := parsePart(text)
	switch {
	case err != nil:
		return "", err
	case p.element >= v.Count && v.DataType != driver.String:
		// For a STRING, v.at below returns a better message.
		return "", fmt.Errorf("must be an element of channel %s: its count is %d, and the first element is [0]", channel.Name, v.Count)
	case p.element == absent && v.Count > 1:
		return "", fmt.Errorf("must be a bit of one element, such as %s[0]%s", channel.Name, text)
	}
	v.Count = 1
	if v, err = v.at(p); err != nil {
		return "", err
	}
	if inV(channel) {
		return strings.Replace(v.String(), "DB1.DB", "V", 1), nil
	}
	return v.String(), nil
}

// inV reports whether a valid channel is in the V memory of a Siemens LOGO!, which is another name for DB1.
func inV(channel driver.Channel) bool { return strings.ContainsAny(channel.Address, "Vv") }

// mirrors are the ranges of V memory that are also the outputs and flags of a LOGO! 7 and of a LOGO! 8.
// For example, VB1064 of a LOGO! 8 is also QB0. A write to either address must conflict with a write to the other.
var mirrors = []struct {
	area       Area
	first, end int
}{{Outputs, 942, 944}, {Flags, 948, 952}, {Outputs, 1064, 1072}, {Flags, 1104, 1118}}

// Written returns the bytes, or the bit, that a write to a channel changes. On a LOGO!, they may have two addresses.
func Written(channel driver.Channel, logo bool) (outputs []driver.Output, _ error) {
	v, err := Resolve(channel)
	if err != nil {
		return nil, err
	}
	var output driver.Output
	if v.DataType == driver.Bool {
		output = driver.Output{Kind: "bit", Part: strconv.Itoa(v.Bit)}
	}
	isLogo := logo || inV(channel)
	mirrored := isLogo && v.Block == 1
	for at := v.Position; at.Offset < v.Offset+v.Size; at.Offset++ {
		output.Location = at.String()
		outputs = append(outputs, output)
		if mirror, ok := mirrorOf(at.Offset); ok && mirrored {
			output.Location = mirror.String()
			outputs = append(outputs, output)
		}
	}
	return outputs, nil
}

// mirrorOf returns the other address of a byte in the V memory of a LOGO!, if it has one.
func mirrorOf(offset int) (Position, bool) {
	for _, m := range mirrors {
		if offset >= m.first && offset < m.end {
			return Position{Area: m.area, Offset: offset - m.first}, true
		}
	}
	return Position{}, false
}

// EncodeText returns a string in Windows-1252 for a STRING with a declared length. The error is the rule that the text breaks.
func EncodeText(text string, length int) ([]byte, error) {
	raw, err := charmap.Windows1252.NewEncoder().Bytes([]byte(text))
	switch {
	case err != nil || driver.Text(raw) != text:
		return nil, errors.New("must have only characters of Windows-1252, and must not look like UTF-8 in that encoding")
	case len(raw) > length:
		return nil, fmt.Errorf("must have at most %d characters, the count of the STRING", length)
	}
	return raw, nil
}
