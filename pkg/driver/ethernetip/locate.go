package ethernetip

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/danomagnum/gologix"
	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// An address does not always show where its value is. Logix controllers pack arrays of BOOLs into DWORDs, so Alarms[34] is bit 2 of element
// 1 there, and element 34 in other devices. Also, a string type that a user has defined in Logix looks like any other structure. This file
// reads a value at its likely location, checks the type in the response, and reads again if the guess was wrong.
//
// The "kind" of a device is logixKind, otherKind, or unknownKind until the device has identified itself. trialTimeout is only passed on to
// the requests (see noTrial).

// locatedValue is a value with its location in the device.
type locatedValue struct {
	// address is the channel's address. location is the same, unless the value is one BOOL of an array in a Logix controller.
	address, location address.Address
	dataType          driver.DataType
	// tagRead has the response for location, and the kind of the device. Values with the same location share it.
	*tagRead
}

// newValue returns a value at the location where it was found last time.
func (d *device) newValue(at address.Address, t driver.DataType) *locatedValue {
	v := &locatedValue{address: at, location: at, dataType: t}
	if _, known := d.boolArrays.Load(string(at.Array)); known && at.MayBeBool(t) {
		v.location = at.BoolOfArray()
	}
	return v
}

// isDWORDElement reports whether an element is a DWORD. Logix controllers store arrays of BOOLs as arrays of DWORDs. In other devices, a
// DWORD is just a number.
func (l *locatedValue) isDWORDElement() bool {
	element := l.address.Array != nil && l.address.Bit == address.NoBit
	if !element || l.refused != nil {
		return false
	}
	return l.reading.code == uint16(gologix.CIPTypeDWORD)
}

// readAsBit reports whether the value was read as one BOOL of a packed array. Only then does the location have a bit that the address
// lacks.
func (l *locatedValue) readAsBit() bool { return l.location.Bit != l.address.Bit }

// mayBeInBoolArray reports whether the response leaves it possible that the value is in a packed array of BOOLs.
func (l *locatedValue) mayBeInBoolArray() bool {
	if l.isDWORDElement() || l.readAsBit() {
		return true
	}
	// A refusal leaves it possible too: an array of 64 BOOLs has only two DWORDs, so the controller refuses element 34.
	return l.refused != nil && l.address.MayBeBool(l.dataType)
}

// isConfirmed reports whether the type in the response shows that the right location was read. For Alarms[34]:
//
//	location that was read   response has packed BOOLs   response has another type
//	bit 2 of element 1       right                       wrong
//	element 34               wrong                       right
//
// Each read checks this, because a new program in the controller can change the type.
func (l *locatedValue) isConfirmed() bool {
	// DWORDs count as packed BOOLs unless the device is known not to be a Logix controller.
	packedBools := l.isDWORDElement() && l.kind != otherKind
	return l.refused == nil && l.readAsBit() == packedBools
}

// refuse makes the value Bad. Other values may share its read, and are not affected.
func (l *locatedValue) refuse(err *driver.Error) {
	l.tagRead = &tagRead{refused: err}
}

// locate reads locations, and finds their values by the rules of the device. It fails only if the link fails.
func (d *device) locate(ctx context.Context, locations []*tagRead, trialTimeout time.Duration) error {
	if err := d.readTags(ctx, locations, trialTimeout); err != nil {
		return err
	}
	var elements, texts []*locatedValue
	for _, r := range locations {
		for _, v := range r.values {
			customStructure := v.reading.code == codeStructure && !v.reading.isText()
			switch {
			case v.mayBeInBoolArray():
				elements = append(elements, v)
			case v.dataType == driver.String && customStructure:
				texts = append(texts, v)
			}
		}
	}
	if err := d.locateElements(ctx, elements, trialTimeout); err != nil {
		return err
	}
	// Unlike a write, a read needs no capacity for a new string.
	const neededCharacters = 0
	return d.checkStrings(ctx, texts, neededCharacters, trialTimeout)
}

// locateElements finds the right location of elements that may be in a BOOL array. If a response does not confirm the location that was
// read, it reads the other possible one. It fails only if the link fails.
func (d *device) locateElements(ctx context.Context, values []*locatedValue, trialTimeout time.Duration) error {
	// Only Logix controllers pack BOOLs, so ask the device for its kind if that is not known yet.
	var k deviceKind
	var err error
	if slices.ContainsFunc(values, func(v *locatedValue) bool { return v.kind == unknownKind }) {
		if k, err = d.readKind(ctx, trialTimeout); err != nil && !deviceRefused(err) {
			return err
		}
	}
	// Any error that is left is a refusal to report the kind.
	refusal, _ := errors.AsType[*driver.Error](err)
	var uncertain []*locatedValue
	for _, v := range values {
		v.kind = cmp.Or(v.kind, k)
		switch {
		case refusal != nil:
			// The device has refused to report its kind just now, and the location cannot be decided without the kind.
			v.refuse(refusal)
		case !v.address.MayBeBool(v.dataType):
			// The element is a DWORD, and the channel does not ask for a BOOL. In a Logix controller, it would get 32 unrelated BOOLs.
			if v.kind == logixKind {
				v.refuse(mismatchError("element %d is one BOOL of an array: set dataType to bool", v.address.Element))
			}
		case v.isConfirmed():
			// The first guess was right.
		case v.readAsBit() || v.kind != otherKind:
			// There is a second location to try: the plain element, or the packed bit if the device may be a Logix controller.
			uncertain = append(uncertain, v)
		}
	}
	if err := d.tryOtherLocations(ctx, uncertain, trialTimeout); err != nil {
		return err
	}
	refuseUndecidable(values)
	return nil
}

// atOtherLocation returns an unread copy of the value: at the plain element if it was read as a packed bit, and vice versa.
func (l *locatedValue) atOtherLocation() *locatedValue {
	if l.readAsBit() {
		return &locatedValue{address: l.address, location: l.address, dataType: l.dataType}
	}
	return &locatedValue{address: l.address, location: l.address.BoolOfArray(), dataType: l.dataType}
}

// tryOtherLocations reads each value at its other location, and moves it there if the response confirms that location.
func (d *device) tryOtherLocations(ctx context.Context, uncertain []*locatedValue, trialTimeout time.Duration) error {
	others := xslices.Map(uncertain, (*locatedValue).atOtherLocation)
	if err := d.readTags(ctx, readsOf(others), trialTimeout); err != nil {
		return err
	}
	for i, v := range uncertain {
		d.relocate(v, others[i])
	}
	return nil
}

// refuseUndecidable refuses the DWORDs for which neither the kind of the device nor a declared type shows whether they are packed BOOLs.
func refuseUndecidable(values []*locatedValue) {
	for _, v := range values {
		undecidable := v.dataType == "" && v.kind == unknownKind
		if v.isDWORDElement() && undecidable {
			v.refuse(mismatchError(
				"the device does not identify itself, so its DWORDs may be an array of BOOLs: set dataType to bool or uint32"))
		}
	}
}

// relocate replaces v with the result of its other location, if that is the right one. It remembers which arrays have BOOLs.
func (d *device) relocate(v, other *locatedValue) {
	switch {
	case other.isConfirmed() && other.readAsBit():
		d.boolArrays.Store(string(v.address.Array), struct{}{})
		*v = *other
	case other.isConfirmed():
		d.boolArrays.Delete(string(v.address.Array))
		*v = *other
	default:
		v.refuse(cmp.Or(v.refused, other.refused, mismatchError("the type of the array has changed during the read")))
	}
}
