package ethernetip

import (
	"context"
	"errors"
	"slices"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// locatedValue is a value with its location in the device.
type locatedValue struct {
	// address is the channel's address. place is the same, unless the value is one BOOL of an array in a Logix controller.
	address, place address.Address
	dataType       driver.DataType
	*tagRead
}

// isWord reports whether the value is a DWORD. Logix controllers store arrays of BOOLs as arrays of DWORDs. Others have real DWORDs.
func (l *locatedValue) isWord() bool {
	return l.refused == nil && l.reading.code == uint16(gologix.CIPTypeDWORD)
}

// isStructureAsText reports whether a structure is declared as a text. Only Logix controllers have string types that are structures.
func (l *locatedValue) isStructureAsText() bool {
	return l.refused == nil && l.dataType == driver.String && l.reading.code == codeStructure && !l.reading.isText()
}

// mayBePacked reports whether the response is one that a Logix controller gives for an element of a BOOL array.
func (l *locatedValue) mayBePacked() bool {
	return l.address.MayBeBool(l.dataType) && (l.isWord() || l.refused != nil)
}

// refuse makes the value Bad. Other values may share its read, and are not affected.
func (l *locatedValue) refuse(err *driver.Error) {
	l.tagRead = &tagRead{refused: err}
}

// locate reads values, each by the rules of the device. Errors concern the link.
func (d *device) locate(ctx context.Context, values []*locatedValue) error {
	for _, v := range values {
		v.place = v.address
		if _, known := d.boolArrays.Load(string(v.address.Array)); known && v.address.MayBeBool(v.dataType) {
			v.place = v.address.BoolOfArray()
		}
	}
	if err := d.readPlaces(ctx, values); err != nil {
		return err
	}
	var ambiguous []*locatedValue
	for _, v := range values {
		if v.mayBePacked() || v.isStructureAsText() || v.place.Bit != v.address.Bit {
			ambiguous = append(ambiguous, v)
		}
	}
	err := d.completeKinds(ctx, ambiguous...)
	if refusal, ok := errors.AsType[*driver.Error](err); ok && refusal.Answered {
		for _, v := range ambiguous {
			v.refuse(refusal)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if err := d.relocate(ctx, ambiguous); err != nil {
		return err
	}
	for _, v := range ambiguous {
		switch {
		case v.isStructureAsText() && v.kind == otherKind:
			v.refuse(v.reading.mismatch(driver.String))
		case v.isWord() && v.dataType == "" && v.kind == unknownKind:
			v.refuse(mismatchError(
				"the device does not identify itself, so its DWORDs may be an array of BOOLs: set dataType to bool or uint32"))
		}
	}
	return nil
}

// completeKinds asks for the kind of the device if it was not known when the values were read.
func (d *device) completeKinds(ctx context.Context, values ...*locatedValue) error {
	if !slices.ContainsFunc(values, func(v *locatedValue) bool { return v.kind == unknownKind }) {
		return nil
	}
	k, err := d.readKind(ctx)
	if err != nil {
		return err
	}
	for _, v := range values {
		v.kind = k
	}
	return nil
}

// relocate reads elements again that were read at the wrong place. Only the response shows whether an array has BOOLs, so relocate
// remembers such arrays. Errors concern the link.
func (d *device) relocate(ctx context.Context, values []*locatedValue) error {
	var misplaced, retries []*locatedValue
	for _, v := range values {
		other := &locatedValue{address: v.address, place: v.address, dataType: v.dataType}
		readAsBit := v.place.Bit != v.address.Bit
		packed := v.kind != otherKind && v.mayBePacked()
		switch {
		case packed && !readAsBit:
			other.place = v.address.BoolOfArray()
		case !readAsBit, packed && v.isWord():
			continue
		}
		misplaced = append(misplaced, v)
		retries = append(retries, other)
	}
	if err := d.readPlaces(ctx, retries); err != nil {
		return err
	}
	for i, v := range retries {
		readAsBit := v.place.Bit != address.NoBit
		switch {
		case !readAsBit && v.isWord() && misplaced[i].kind != otherKind:
			// The device has refused the right DWORD, and this is another one.
			continue
		case !readAsBit:
			d.boolArrays.Delete(string(v.address.Array))
		case v.isWord():
			d.boolArrays.Store(string(v.address.Array), struct{}{})
		case misplaced[i].isWord():
			// The first response had the wrong DWORD, and the device refuses the right one.
		default:
			// It is not a BOOL array, so the first response was right.
			continue
		}
		*misplaced[i] = *v
	}
	return nil
}
