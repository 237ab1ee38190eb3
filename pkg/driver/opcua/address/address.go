// Package address parses the addresses of values in OPC UA servers: a NodeId, such as nsu=urn:plant;s=Pressure, followed by elements of
// arrays, members of structures and bits: ns=2;i=5[3], ns=2;i=5.Speed, ns=2;i=5.7. Admission and the driver share it, so that every
// accepted address can be read.
//
// A NodeId with a string may itself end in [3] or .Speed. The node is then the longest prefix of the address that the server knows.
//
// It implements requirement F-02.
package address

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Address is a node or a part of its value.
type Address struct {
	// URI of the namespace; empty if Node has its index.
	URI  string
	Node NodeID
	// Parts lead from the node's value to the part.
	Parts []Part
}

// Part is an array element, a structure member or a bit of an integer.
type Part struct {
	// Index of an element, with one number for each dimension of the array.
	Index []uint32
	// Member is the name of a member.
	Member string
	// Bit is the number of a bit if there is neither Index nor Member.
	Bit int
}

// Limits of what the driver keeps of a server's replies.
const (
	// MaxURI is the maximum length of a namespace URI in bytes.
	MaxURI = 512
	// MaxName is the maximum number of characters in the name of a node or member.
	MaxName = 128
	// MaxElements is the maximum number of array elements in one reply.
	MaxElements = 1 << 14
)

const (
	// Namespace 0 has only types and folders up to lastFolder. serverObject is the object Server (OPC 10000-6, annex A).
	lastFolder   = 93
	serverObject = 2253

	maxParts      = 8
	maxDimensions = 3
	maxBit        = 63
	// standardURI is namespace 0 of every server.
	standardURI = "http://opcfoundation.org/UA/"
)

// Range returns the index as a NumericRange (OPC 10000-4, 7.27).
func (p Part) Range() string {
	numbers := xslices.Map(p.Index, func(n uint32) string { return strconv.FormatUint(uint64(n), 10) })
	return strings.Join(numbers, ",")
}

// IsBit reports whether the part is a bit.
func (p Part) IsBit() bool { return p.Index == nil && p.Member == "" }

// String returns the part in the form of an address.
func (p Part) String() string {
	switch {
	case p.Index != nil:
		return "[" + p.Range() + "]"
	case p.Member != "":
		return "." + p.Member
	default:
		return "." + strconv.Itoa(p.Bit)
	}
}

// Parse parses an address. The error is the rule that the text breaks. For a NodeId with a string, the whole text is the node; see Shorter.
func Parse(text string) (Address, error) {
	var a Address
	rest := text
	if strings.HasPrefix(text, "ns=") || strings.HasPrefix(text, "nsu=") {
		namespace, id, ok := strings.Cut(text, ";")
		if !ok {
			return Address{}, syntaxError("has no identifier")
		}
		rest = id
		if err := a.parseNamespace(namespace); err != nil {
			return Address{}, err
		}
	}
	if len(rest) < 3 || rest[1] != '=' {
		return Address{}, syntaxError("has no identifier of the form i=, s=, g= or b=")
	}
	a.Node.Kind = rest[0]
	value := rest[2:]
	if a.Node.Kind == 's' {
		a.Node.Text = value
		return a, nil
	}
	if end := strings.IndexAny(value, ".["); end >= 0 {
		var ok bool
		if a.Parts, ok = parseParts(value[end:]); !ok {
			return Address{}, fmt.Errorf("%q is not a part of a value: write [3] for an element, .Speed for a member or .5 for a bit",
				value[end:])
		}
		value = value[:end]
	}
	if err := a.parseIdentifier(value); err != nil {
		return Address{}, err
	}
	return a, nil
}

// parseNamespace sets the namespace from a string such as ns=2 or nsu=urn:plant.
func (a *Address) parseNamespace(text string) error {
	if index, ok := strings.CutPrefix(text, "ns="); ok {
		n, err := strconv.ParseUint(index, 10, 16)
		if err != nil {
			return syntaxError("must have a namespace index from 0 to 65535")
		}
		a.Node.Namespace = uint16(n)
		return nil
	}
	escaped := strings.TrimPrefix(text, "nsu=")
	if escaped == "" {
		return syntaxError("has an empty namespace URI")
	}
	// The standard namespace always has the index 0, so it needs no URI.
	if uri := unescapeURI.Replace(escaped); uri != standardURI {
		a.URI = uri
	}
	return nil
}

// parseIdentifier sets the identifier of the node from the text after i=, g= or b=.
func (a *Address) parseIdentifier(value string) error {
	switch a.Node.Kind {
	case 'i':
		n, err := strconv.ParseUint(value, 10, 32)
		if err != nil {
			return syntaxError("must have a number from 0 to 4294967295 after i=")
		}
		a.Node.Number = uint32(n)
	case 'g':
		raw, err := hex.DecodeString(strings.ReplaceAll(value, "-", ""))
		if err != nil || len(raw) != 16 {
			return syntaxError("must have a GUID after g=")
		}
		a.Node.Text = guidText(raw)
	case 'b':
		raw, err := base64.StdEncoding.DecodeString(value)
		if err != nil || len(raw) == 0 {
			return syntaxError("must have base64 after b=")
		}
		a.Node.Text = string(raw)
	default:
		return syntaxError("has no identifier of the form i=, s=, g= or b=")
	}
	return nil
}

// syntaxError returns a broken rule with examples of valid addresses.
func syntaxError(rule string) error {
	return errors.New(rule + ": write, for example, nsu=urn:plant:boiler;s=Pressure or ns=2;i=5")
}

// parseParts parses parts such as [3].Speed.5. Each part has only one valid form, so that equal parts have equal strings.
func parseParts(text string) ([]Part, bool) {
	var parts []Part
	for text != "" {
		afterBit := len(parts) > 0 && parts[len(parts)-1].IsBit()
		if len(parts) == maxParts || afterBit {
			return nil, false
		}
		cut := cutMemberOrBit
		if text[0] == '[' {
			afterIndex := len(parts) > 0 && parts[len(parts)-1].Index != nil
			if afterIndex {
				return nil, false
			}
			cut = cutElement
		}
		part, rest, ok := cut(text)
		if !ok {
			return nil, false
		}
		parts = append(parts, part)
		text = rest
	}
	return parts, true
}

// cutElement parses the index, such as [3] or [1,2], with which a string begins.
func cutElement(text string) (part Part, rest string, ok bool) {
	inside, rest, closed := strings.Cut(text[1:], "]")
	numbers := strings.Split(inside, ",")
	if !closed || len(numbers) > maxDimensions {
		return Part{}, "", false
	}
	for _, number := range numbers {
		n, ok := parseNumber(number)
		if !ok {
			return Part{}, "", false
		}
		part.Index = append(part.Index, n)
	}
	return part, rest, true
}

// cutMemberOrBit parses the member or bit, such as .Speed or .5, with which a string begins.
func cutMemberOrBit(text string) (part Part, rest string, ok bool) {
	name, hasDot := strings.CutPrefix(text, ".")
	if end := strings.IndexAny(name, ".["); end >= 0 {
		rest = name[end:]
		name = name[:end]
	}
	if !hasDot || strings.Contains(name, "]") {
		return Part{}, "", false
	}
	if strings.Trim(name, "0123456789") != "" {
		return Part{Member: name}, rest, true
	}
	n, ok := parseNumber(name)
	return Part{Bit: int(n)}, rest, ok && n <= maxBit
}

// parseNumber parses a decimal number without leading zeros.
func parseNumber(text string) (uint32, bool) {
	n, err := strconv.ParseUint(text, 10, 32)
	leadingZero := len(text) > 1 && text[0] == '0'
	return uint32(n), err == nil && !leadingZero
}

// Shorter returns the other interpretations of the address: a shorter node with more parts, longest node first.
// For s=Motor.Speed[2], these are the node Motor.Speed with [2], and the node Motor with .Speed[2].
func (a Address) Shorter() []Address {
	if a.Node.Kind != 's' || a.Parts != nil {
		return nil
	}
	var all []Address
	for end := strings.LastIndexAny(a.Node.Text, ".["); end > 0; end = strings.LastIndexAny(a.Node.Text[:end], ".[") {
		parts, ok := parseParts(a.Node.Text[end:])
		if !ok {
			break
		}
		shorter := a
		shorter.Node.Text = a.Node.Text[:end]
		shorter.Parts = parts
		all = append(all, shorter)
	}
	return all
}

// suffix returns the parts in the form of an address.
func (a Address) suffix() string {
	var suffix strings.Builder
	for _, part := range a.Parts {
		suffix.WriteString(part.String())
	}
	return suffix.String()
}

// String returns the address in its canonical form.
func (a Address) String() string {
	if a.URI != "" {
		return "nsu=" + escapeURI.Replace(a.URI) + ";" + a.Node.identifier() + a.suffix()
	}
	return a.Node.String() + a.suffix()
}

// Key returns the same text for all notations of an address. It returns an invalid address unchanged.
func Key(text string) string {
	a, err := Parse(text)
	if err != nil {
		return text
	}
	return a.String()
}

// Check returns why a channel can never be read or written, and what to write instead.
func Check(channel driver.Channel) error {
	a, err := Parse(channel.Address)
	if err != nil {
		return err
	}
	if err := a.checkNode(); err != nil {
		return err
	}
	if len(a.Parts) == 0 {
		return nil
	}
	if err := a.checkParts(); err != nil {
		return err
	}
	last := a.Parts[len(a.Parts)-1]
	if channel.Count > 1 && last.Member == "" {
		return fmt.Errorf("names one value, but count is %d: leave out count, or leave out %s", channel.Count, last)
	}
	allowsBool := channel.DataType == "" || channel.DataType == driver.Bool
	if last.IsBit() && !allowsBool {
		return fmt.Errorf("names bit %d, which does not match dataType %s: set dataType to bool, or leave out .%d",
			last.Bit, channel.DataType, last.Bit)
	}
	if channel.Access.Writable() {
		return a.ReadOnly()
	}
	return nil
}

// checkNode returns why no server has a value at the node.
func (a Address) checkNode() error {
	switch {
	case len(a.URI) > MaxURI:
		return fmt.Errorf("has a namespace URI of more than %d bytes: write the index of the namespace, for example ns=2", MaxURI)
	case a.URI != "" || a.Node.Namespace != 0:
		return nil
	case a.Node.neverHasValue():
		return fmt.Errorf("is not a variable in namespace 0: add the namespace, for example ns=2;%s", a.Node.identifier())
	}
	return nil
}

// neverHasValue reports whether a node of namespace 0 is a type, a folder, the object Server or the null GUID.
func (n NodeID) neverHasValue() bool {
	if n.Kind == 'i' {
		return n.Number <= lastFolder || n.Number == serverObject
	}
	return n.Kind == 'g' && strings.Trim(n.Text, "0-") == ""
}

// checkParts returns why the driver cannot find a part in any value. The server selects only the first part.
func (a Address) checkParts() error {
	for i, part := range a.Parts {
		elementOfMember := i > 0 && part.Index != nil
		switch {
		case elementOfMember && len(part.Index) > 1:
			return fmt.Errorf("has %s after a member: count its elements row by row, and write one index", part)
		case elementOfMember && part.Index[0] >= MaxElements:
			return fmt.Errorf("has %s after a member: write an index below %d", part, MaxElements)
		case part.Index != nil && slices.Max(part.Index) >= math.MaxInt32:
			return fmt.Errorf("has %s, but no array is so long: write an index below %d", part, math.MaxInt32)
		case part.Member != "" && strings.Trim(part.Member, "0123456789-") == "":
			return fmt.Errorf("has %s, but only single bits can be read: write, for example, .5", part)
		case utf8.RuneCountInString(part.Member) > MaxName ||
			strings.ContainsFunc(part.Member, func(r rune) bool { return !unicode.IsGraphic(r) }):
			return fmt.Errorf("must have members of at most %d printable characters", MaxName)
		}
	}
	return nil
}

// ReadOnly returns why the part cannot be written. OPC UA can only write whole values and elements of arrays.
func (a Address) ReadOnly() error {
	isElement := len(a.Parts) == 1 && a.Parts[0].Index != nil
	if len(a.Parts) == 0 || isElement {
		return nil
	}
	what := "a member of a structure"
	if a.Parts[len(a.Parts)-1].IsBit() {
		what = "a bit of an integer"
	}
	return fmt.Errorf("is %s, which OPC UA cannot write separately: set access to Read, or name a node that has only this value", what)
}

// Outputs returns the output that a write of the channel changes. Only a session knows the URI of a namespace index, so the same identifier
// by index and by URI may be the same node.
func Outputs(channel driver.Channel) ([]driver.Output, error) {
	a, err := Parse(channel.Address)
	if err != nil {
		return nil, err
	}
	output := driver.Output{Location: a.Node.identifier() + a.suffix(), Kind: "ns", Part: strconv.Itoa(int(a.Node.Namespace))}
	switch {
	case a.URI != "":
		output.Kind = "nsu"
		output.Part = a.URI
	case a.Node.Namespace == 0:
		output.Kind = "nsu"
		output.Part = standardURI
	}
	return []driver.Output{output}, nil
}
