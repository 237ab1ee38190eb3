package ethernetip

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// Users of Logix controllers can define their own string types, which are structures with the members LEN and DATA. A reply identifies a
// structure only by a number (its handle), which does not show whether it is a string. Writing a string to another structure would
// overwrite its members. So the driver reads LEN and DATA to check the layout. It does so each time, because a new program can change the
// type.

// A string has the four bytes of LEN, then DATA, and at most three bytes of padding.
const (
	stringLengthSize = 4
	maxStringPadding = 3
)

// stringCheck has the three reads that show whether a structure is a string.
type stringCheck struct {
	value *locatedValue
	// lastCharacter reads the last needed element of DATA, length reads LEN, and whole reads the structure again.
	lastCharacter, length, whole *tagRead
}

func newStringCheck(v *locatedValue, characters int) stringCheck {
	path := slices.Clip(v.location.Path)
	// In a string, DATA fills the rest of the structure. For example, a string of 28 bytes has at least 21 characters, so DATA[20] exists.
	elements := max(1, characters, len(v.reading.data)-stringLengthSize-maxStringPadding)
	last := address.Logical(address.Symbol(path, "DATA"), address.SegmentElement, uint32(elements-1))
	if len(last) > address.MaxPath {
		// The member's path is too long for a request. Read the structure in place of its members, so that the check fails.
		return stringCheck{value: v, lastCharacter: &tagRead{path: path}, length: &tagRead{path: path}, whole: &tagRead{path: path}}
	}
	return stringCheck{
		value:         v,
		lastCharacter: &tagRead{path: last},
		length:        &tagRead{path: address.Symbol(path, "LEN")},
		whole:         &tagRead{path: path, text: true},
	}
}

// checkStrings marks each value as refused that is not a string with capacity for a number of characters. It returns an error only if the
// link fails.
func (d *device) checkStrings(ctx context.Context, values []*locatedValue, characters int, trialTimeout time.Duration) error {
	checks := make([]stringCheck, len(values))
	var reads []*tagRead
	for i, v := range values {
		c := newStringCheck(v, characters)
		checks[i] = c
		reads = append(reads, c.lastCharacter, c.length, c.whole)
	}
	if err := d.readTags(ctx, reads, trialTimeout); err != nil {
		return err
	}
	for _, c := range checks {
		v := c.value
		last := c.lastCharacter.reading
		length := c.length.reading
		again := c.whole.reading
		hasMembers := len(last.data) == 1 && len(length.data) == stringLengthSize
		// The text may change between the reads, so LEN may match the start of the structure in either the earlier or the later read.
		lengthIsFirst := bytes.HasPrefix(v.reading.data, length.data) || bytes.HasPrefix(again.data, length.data)
		sameType := again.handle == v.reading.handle && len(again.data) == len(v.reading.data)
		stringLayout := hasMembers && lengthIsFirst
		if !stringLayout || !sameType {
			v.refuse(mismatchError("the tag is a structure, not a string with enough capacity: name one of its members"))
		}
	}
	return nil
}
