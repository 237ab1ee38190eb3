// Package address parses the addresses of values in EtherNet/IP devices: tags of Logix controllers, such as Program:Main.Tag[2].Member, and
// attributes of CIP objects, such as 4/100/3[6]. Admission and the driver share it, so that every accepted address can be read.
//
// It implements requirement F-02.
package address

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// NoBit is the bit of an address without a bit.
	NoBit = -1
	// WholeAttribute is the offset of a value that is a whole attribute.
	WholeAttribute = -1
	// MaxAttribute is the maximum size of an attribute in bytes. It fits into a reply over a large connection.
	MaxAttribute = 4000
	// MaxName is the maximum length of the name of a tag or member. Logix allows 40 characters, and programs have a prefix.
	MaxName = 128

	// BoolsPerWord is the number of BOOLs in one DWORD of an array in a Logix controller (1756-PM020, "BOOL arrays").
	BoolsPerWord = 32

	maxDimensions = 3
	maxBit        = 63
)

// Address is a value in a Logix controller, or in an attribute of any CIP object.
type Address struct {
	// Path of the tag or attribute as an EPATH, the binary form of addresses in CIP.
	Path []byte
	// Bit of the number at Path, or NoBit.
	Bit int
	// Attribute is true if Path is an attribute. Its value begins at byte Offset; WholeAttribute means the whole attribute.
	Attribute bool
	Offset    int
	// Array is the path of an array if the address ends with a single index, and nil otherwise. Element is that index.
	Array   []byte
	Element uint32

	// key is the same text for all notations of the address.
	key string
}

// dataFile matches addresses such as N7:0, B3:1/5 and T4:0.ACC. They need the protocol PCCC.
var dataFile = regexp.MustCompile(`^[A-Za-z]{1,2}\d*:\d+($|[./\[])`)

// Parse parses an address. The error is the rule that the text breaks.
func Parse(text string) (Address, error) {
	if dataFile.MatchString(text) {
		return Address{}, errors.New(
			"is in a data file of a MicroLogix, SLC or PLC-5, which is not supported: " +
				"use Modbus TCP or an OPC UA server for this controller")
	}
	if strings.Contains(text, "/") {
		return parseAttribute(text)
	}
	return parseTag(text)
}

func parseTag(text string) (Address, error) {
	address := Address{Bit: NoBit}
	var key strings.Builder
	parts := strings.Split(text, ".")
	for i, part := range parts {
		// A number after the last dot is a bit, as in Motor.Status.3. All other parts are names, with or without an index.
		mayBeBit := i > 0 && i == len(parts)-1
		if bit, err := strconv.ParseUint(part, 10, 8); err == nil && mayBeBit {
			if bit > maxBit {
				return Address{}, fmt.Errorf("bit %d does not exist: write a bit from 0 to %d", bit, maxBit)
			}
			address.Bit = int(bit)
			fmt.Fprintf(&key, ".%d", bit)
			break
		}
		name, afterBracket, indexed := strings.Cut(part, "[")
		if !IsName(name) || len(name) > MaxName {
			return Address{}, fmt.Errorf(
				"%q is not the name of a tag or member: write a tag such as Program:Main.Tag[2].Member, or an attribute such as 4/100/3",
				name)
		}
		if i > 0 {
			key.WriteByte('.')
		}
		key.WriteString(strings.ToLower(name))
		address.Path = Symbol(address.Path, name)
		// Array describes only the last name, so forget the index of an earlier one, as in Motors[2].Speed.
		address.Array = nil
		if !indexed {
			continue
		}
		indices, err := parseIndices(afterBracket)
		if err != nil {
			return Address{}, err
		}
		address.appendIndices(indices, &key)
	}
	if len(address.Path) > MaxPath {
		return Address{}, fmt.Errorf("is too long: its names and indices take %d bytes, and %d is the most", len(address.Path), MaxPath)
	}
	address.key = key.String()
	return address, nil
}

// parseIndices parses the text after an opening bracket, such as "1,2]".
func parseIndices(text string) ([]uint32, error) {
	list, closed := strings.CutSuffix(text, "]")
	numbers := strings.Split(list, ",")
	if !closed || len(numbers) > maxDimensions {
		return nil, errors.New("an index is one to three numbers in brackets: write, for example, [2] or [1,2]")
	}
	indices := make([]uint32, len(numbers))
	for i, number := range numbers {
		index, err := strconv.ParseUint(number, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("%q is not an index: write, for example, [2] or [1,2]", number)
		}
		indices[i] = uint32(index)
	}
	return indices, nil
}

// appendIndices extends the address of an array, and its key, to one of its elements.
func (a *Address) appendIndices(indices []uint32, key *strings.Builder) {
	if len(indices) == 1 {
		a.Array = a.Path
		a.Element = indices[0]
	}
	separator := '['
	for _, index := range indices {
		a.Path = Logical(a.Path, SegmentElement, index)
		fmt.Fprintf(key, "%c%d", separator, index)
		separator = ','
	}
	key.WriteByte(']')
}

// parseAttribute parses class/instance/attribute, in decimal or with 0x, followed by [n] for a value that begins at byte n, and .b for a
// bit. All devices except Logix controllers have their values there, for example the bytes of an assembly in 4/INSTANCE/3.
func parseAttribute(text string) (Address, error) {
	invalid := errors.New(
		"write class/instance/attribute, for example 4/100/3, then [6] for a value that begins at byte 6, and .2 for bit 2")
	address := Address{Bit: NoBit, Attribute: true, Offset: WholeAttribute}
	rest := text
	if before, bit, ok := strings.Cut(rest, "."); ok {
		n, err := strconv.ParseUint(bit, 10, 8)
		if err != nil || n > maxBit {
			return Address{}, invalid
		}
		rest = before
		address.Bit = int(n)
	}
	if before, offset, ok := strings.Cut(rest, "["); ok {
		offset, closed := strings.CutSuffix(offset, "]")
		n, err := strconv.ParseUint(offset, 10, 16)
		if err != nil || !closed {
			return Address{}, invalid
		}
		rest = before
		address.Offset = int(n)
	}
	// WholeAttribute and NoBit are negative, and count as byte 0 and bit 0 here.
	if byteOf := max(address.Offset, 0) + max(address.Bit, 0)/8; byteOf >= MaxAttribute {
		return Address{}, fmt.Errorf("byte %d does not exist: write a byte from 0 to %d", byteOf, MaxAttribute-1)
	}
	parts := strings.Split(rest, "/")
	if len(parts) != 3 {
		return Address{}, invalid
	}
	for i, segment := range [...]byte{SegmentClass, SegmentInstance, SegmentAttribute} {
		digits := parts[i]
		base := 10
		if after, ok := strings.CutPrefix(digits, "0x"); ok {
			digits = after
			base = 16
		}
		n, err := strconv.ParseUint(digits, base, 16)
		if err != nil {
			return Address{}, invalid
		}
		address.Path = Logical(address.Path, segment, uint32(n))
		address.key += fmt.Sprintf("/%d", n)
	}
	address.key = address.key[1:]
	if address.Bit != NoBit {
		// Bit 9 of an attribute is bit 1 of its second byte.
		address.key += fmt.Sprintf("[%d].%d", max(address.Offset, 0)+address.Bit/8, address.Bit%8)
	} else if address.Offset != WholeAttribute {
		address.key += fmt.Sprintf("[%d]", address.Offset)
	}
	return address, nil
}

// Key returns the same text for all notations of an address; names are case-insensitive. It returns an invalid address unchanged.
func Key(text string) string {
	address, err := Parse(text)
	if err != nil {
		return text
	}
	return address.key
}

// Check returns why a channel can never be read or written, and what to write instead.
func Check(channel driver.Channel) error {
	address, err := Parse(channel.Address)
	if err != nil {
		return err
	}
	namesPart := address.Bit != NoBit || strings.HasSuffix(channel.Address, "]")
	namesOneValue := address.Attribute || namesPart
	switch {
	case address.Bit != NoBit && !allowsBool(channel.DataType):
		return fmt.Errorf("names bit %d, which does not match dataType %s: set dataType to bool, or leave out .%d",
			address.Bit, channel.DataType, address.Bit)
	case channel.Count > 1 && namesOneValue:
		return fmt.Errorf("names one value, but count is %d: leave out count, or name an array tag without an index", channel.Count)
	case !address.Attribute:
		return checkColons(address.key)
	}
	return checkAttribute(address, channel)
}

// checkAttribute checks the rules that apply only to attributes.
func checkAttribute(address Address, channel driver.Channel) error {
	switch {
	case strings.HasPrefix(address.key, "0/"):
		return errors.New("names class 0, which does not exist: write class/instance/attribute, for example 4/100/3")
	case address.Offset+sizes[channel.DataType] > MaxAttribute:
		return fmt.Errorf("ends after byte %d, the last one of the largest attribute: write a lower byte", MaxAttribute-1)
	case address.Bit == NoBit && channel.DataType == "":
		return errors.New("needs a dataType: a device does not report the type of an attribute")
	case address.PartOfAttribute() && channel.Access.Writable():
		return errors.New(
			"is a part of an attribute, which is read-only: set access to Read, or write the whole attribute, without [n] or .b")
	}
	return nil
}

// sizes are the bytes of the types that have more than one.
var sizes = map[driver.DataType]int{
	driver.Int16: 2, driver.Uint16: 2,
	driver.Int32: 4, driver.Uint32: 4, driver.Float32: 4,
	driver.Int64: 8, driver.Uint64: 8, driver.Float64: 8,
}

// checkColons checks the key of a tag. Only the names of programs and of the data of modules have colons.
func checkColons(key string) error {
	first, rest, _ := strings.Cut(key, ".")
	name, _, _ := strings.Cut(first, "[")
	program, isProgram := strings.CutPrefix(first, "program:")
	validProgram := IsName(program) && !strings.Contains(program, ":")
	// A name must follow the program. Digits only, as in Program:Main.3, would be a bit.
	namesProgramTag := validProgram && strings.Trim(rest, "0123456789") != ""
	switch {
	case strings.Contains(rest, ":"):
		return errors.New("has a colon in a member: write, for example, Program:Main.Level or Local:1:I.Data")
	case isProgram && !namesProgramTag:
		return errors.New("names no tag of a program: write, for example, Program:Main.Level")
	case strings.Contains(name, "::") || !IsName(name[strings.LastIndex(name, ":")+1:]):
		return errors.New("names no data of a module: write, for example, Local:1:I.Data")
	}
	return nil
}

// PartOfAttribute reports whether the address names only a part of an attribute. CIP cannot write such a part.
func (a Address) PartOfAttribute() bool {
	whole := a.Bit == NoBit && a.Offset == WholeAttribute
	return a.Attribute && !whole
}

// MayBeBool reports whether the address may be one BOOL of an array. That depends on the device and on the type of the tag.
func (a Address) MayBeBool(t driver.DataType) bool {
	wholeElement := a.Array != nil && a.Bit == NoBit
	return wholeElement && allowsBool(t)
}

// allowsBool reports whether a channel with a declared type, or without one, can be a bool.
func allowsBool(t driver.DataType) bool { return t == "" || t == driver.Bool }

// BoolOfArray returns the location of element n of a BOOL array in a Logix controller: bit n%32 of the DWORD n/32.
func (a Address) BoolOfArray() Address {
	return Address{Path: Logical(slices.Clip(a.Array), SegmentElement, a.Element/BoolsPerWord), Bit: int(a.Element % BoolsPerWord)}
}

// IsName reports whether a string can be the name of a tag, member or program. Names of modules and programs have colons.
func IsName(name string) bool {
	for i, c := range name {
		if c == '_' || isLetter(c) {
			continue
		}
		if i == 0 || !strings.ContainsRune(":0123456789", c) {
			return false
		}
	}
	return name != ""
}

// isLetter accepts letters of all languages, as Omron does. It excludes those whose lower case has another size in UTF-8, so that the
// lower-case key obeys the same length limits as the name.
func isLetter(c rune) bool {
	return unicode.IsLetter(c) && utf8.RuneLen(unicode.ToLower(c)) == utf8.RuneLen(c)
}
