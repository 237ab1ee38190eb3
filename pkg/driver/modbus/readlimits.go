package modbus

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// Many devices accept fewer kinds of read than the Modbus specification allows. Users describe that in the settings of the IOModule. This
// file has those limits, and the reads that work around them.

// readLimits are the settings that limit one request. registers and bits are its maximum length. gap is how many unused addresses it may
// include between two values. bitsFromZero is for devices that return bits from address 0, whatever is asked.
type readLimits struct {
	registers, bits, gap int
	bitsFromZero         bool
}

func readLimitsOf(c Config) (readLimits, error) {
	l := readLimits{
		registers:    cmp.Or(c.MaxReadRegisters, maxRegisters),
		bits:         cmp.Or(c.MaxReadBits, maxBits),
		gap:          c.MaxReadGap,
		bitsFromZero: c.ReadBitsFromZero,
	}
	inRange := func(n, highest int) bool { return n >= 1 && n <= highest }
	validLengths := inRange(l.registers, maxRegisters) && inRange(l.bits, maxBits)
	if !validLengths || l.gap < 0 {
		return l, driver.ConfigurationError(
			"maxReadRegisters must be from 1 to %d, maxReadBits from 1 to %d, and maxReadGap at least 0", maxRegisters, maxBits)
	}
	return l, nil
}

func (l readLimits) of(table address.Table) int {
	if table.Bits() {
		return l.bits
	}
	return l.registers
}

// startsAtZero reports whether each read of a table must begin at address 0.
func (l readLimits) startsAtZero(table address.Table) bool { return l.bitsFromZero && table.Bits() }

// splits reports whether a read needs several requests. A number is never split, because it could change between two requests.
func (l readLimits) splits(r request) bool {
	// A limit of 1 means one request for each value, whatever its length.
	if r.Table.Bits() || l.registers <= 1 {
		return false
	}
	return int(r.quantity) > max(l.registers, maxNumberSize)
}

// fetchLongText reads a string that is too long for one request. The text may change between two requests, and the result would mix the old
// and the new text. So the whole text is read until two results in a row are equal.
func (d *device) fetchLongText(ctx context.Context, r request, p purpose) ([]byte, error) {
	const maxReads = 4
	var previous []byte
	for range maxReads {
		raw, err := d.fetchParts(ctx, r, p)
		if err != nil || slices.Equal(raw, previous) {
			return raw, err
		}
		previous = raw
	}
	return nil, &driver.Error{Reason: driver.ReasonConfigurationError, Responded: true,
		Err: errors.New("the string changes during each read: raise maxReadRegisters or lower count, so that one request reads it")}
}

// fetchParts reads a range of registers in several requests of the maximum length, and concatenates their data.
func (d *device) fetchParts(ctx context.Context, r request, p purpose) ([]byte, error) {
	var raw []byte
	for remaining := int(r.quantity); remaining > 0; {
		n := min(remaining, d.limits.registers)
		remaining -= n
		ofPart := p
		ofPart.more = p.more || remaining > 0
		part, err := d.fetch(ctx, readOf(r.Value, n, r.order), ofPart)
		if err != nil {
			return nil, err
		}
		raw = append(raw, part...)
		r.Offset += uint16(n)
	}
	return raw, nil
}

// fetchBitsFromZero reads bits together with all bits before them.
func (d *device) fetchBitsFromZero(ctx context.Context, r request, p purpose) ([]byte, error) {
	first := int(r.Offset)
	all, err := d.fetch(ctx, readOf(address.Value{Table: r.Table}, first+int(r.quantity), r.order), p)
	if err != nil {
		return nil, err
	}
	raw := make([]byte, r.bytes)
	for i := range int(r.quantity) {
		raw[i/8] |= bitAt(all, first+i) << (i % 8)
	}
	return raw, nil
}

func bitAt(raw []byte, i int) byte { return raw[i/8] >> (i % 8) & 1 }
