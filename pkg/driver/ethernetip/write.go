package ethernetip

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// Write implements driver.Device. It changes only the value of the channel, and refuses the channel if other data would be overwritten.
//
// A write must state the type that the tag has in the device, which may be narrower than the declared type. There are three ways to get
// that type:
//   - An ordinary write reads the tag first.
//   - A hold must also reach a device that ignores reads. So it uses the declared type without a read, if the address names an entire tag
//     (not a bit) that is a number or a bool.
//   - Any other write of a hold reads first. If that read fails, it assumes a type where possible.
func (d *device) Write(ctx context.Context, channel driver.Channel, value any) error {
	if channel.Count > 1 {
		return channel.Array()
	}
	at, err := address.Parse(channel.Address)
	if err != nil {
		return addressError(channel, err)
	}
	if at.PartOfAttribute() {
		return partOfAttributeError(channel)
	}
	// An element that may be in a BOOL array must be read first, because a Logix controller packs such arrays into DWORDs and would refuse
	// the declared type.
	maySucceedUnread := !d.identityOnly && !at.MayBeBool(channel.DataType)
	skipsRead := driver.OptionsOf(ctx).Hold && maySucceedUnread
	if declared := assumedValue(at, channel.DataType); declared != nil && skipsRead {
		return d.writeDeclared(ctx, channel, declared, value)
	}
	return d.readAndWrite(ctx, channel, at, value)
}

// readAndWrite reads a value to learn its type in the device, and then writes it.
func (d *device) readAndWrite(ctx context.Context, channel driver.Channel, at address.Address, value any) error {
	v, err := d.read(ctx, at, channel.DataType, noTrial)
	// If the read of a hold has failed, continue with the declared type, or else with the type of the value.
	assumed := assumedValue(at, cmp.Or(channel.DataType, driver.TypeOf(value)))
	if assumed != nil && d.writesDespiteFailedRead(ctx, err) {
		return d.write(ctx, channel, assumed, value)
	}
	if err != nil {
		return err
	}
	return d.write(ctx, channel, v, value)
}

// writeDeclared writes a tag without reading it. After a refusal, it writes again if the tag has another type in the device.
func (d *device) writeDeclared(ctx context.Context, channel driver.Channel, declared *locatedValue, value any) error {
	err := d.write(ctx, channel, declared, value)
	if !deviceRefused(err) {
		return err
	}
	actual, readErr := d.read(ctx, declared.address, channel.DataType, noTrial)
	if readErr != nil {
		return err
	}
	// Omron controllers add a second byte to a BOOL (padded), and return a whole array for an address without an index (several).
	unusualForm := actual.reading.padded || actual.reading.several
	if actual.reading.code == declared.reading.code && !unusualForm {
		// A second write would be the same as the refused one.
		return err
	}
	return d.write(ctx, channel, actual, value)
}

// write replaces v with value. v is the result of a read, or of assumedValue, and provides the type and the size for the request.
func (d *device) write(ctx context.Context, channel driver.Channel, v *locatedValue, value any) error {
	at := v.address
	// r is the old value with its type. For a tag, that is v.reading itself. An attribute has no type, and gets the declared one.
	r, err := v.reading.attributeValue(v.location, channel.DataType)
	if err != nil {
		return err
	}
	// Decode the old value only to check that the declared type matches the device.
	if _, err := r.valueAt(v.location, channel.DataType); err != nil {
		return err
	}
	bit := v.location.Bit
	on, isBool := value.(bool)
	switch {
	case r.several:
		// The read has returned more than one value. A tag that an engineer has forced to a fixed value can look like that too.
		return driver.ChannelError(channel,
			errors.New("the tag is a whole array, or it is forced: name one of its elements, or find out why it is forced"))
	case at.Attribute && len(r.data) != len(v.reading.data):
		// The value has fewer bytes than its attribute, and an attribute can be written only as a whole.
		return partOfAttributeError(channel)
	case r.code == codeStructure && r.handle != handleString:
		// Check that this structure is a string with enough capacity, because writing a string overwrites all its members.
		text, _ := value.(string)
		if err := d.checkStrings(ctx, []*locatedValue{v}, len(text), noTrial); err != nil {
			return err
		}
		if v.refused != nil {
			return v.refused
		}
	case isBool && bit == address.NoBit:
		// A bool for an integer tag is written to bit 0 of the integer.
		if bit, err = r.bitOfBool(at.Attribute); err != nil {
			return driver.ChannelError(channel, err)
		}
	}
	if bit == address.NoBit {
		return d.writeWhole(ctx, channel, v.location, r, value)
	}
	if !isBool {
		return driver.ChannelError(channel, driver.ConfigurationError("a bit cannot hold %T", value))
	}
	return d.writeBit(ctx, channel, v, r, bit, on)
}

// writeBit lets the device change one bit of the integer r, so that its other bits stay as they are.
func (d *device) writeBit(ctx context.Context, channel driver.Channel, v *locatedValue, r reading, bit int, on bool) error {
	err := d.endpoint.request(ctx, d,
		request{service: serviceReadModifyWrite, path: v.location.Path, data: masks(len(r.data), bit, on), writes: true})
	e := driver.RefusalOf(err)
	switch {
	case e == nil || e.Reason != driver.ReasonNotSupported:
		return err
	case v.location.Bit == address.NoBit:
		// The device cannot change single bits, but the channel names the whole integer and only uses it as a bool. Writing the whole
		// integer is safe, because write has checked with bitOfBool that no other bit is set.
		return d.writeWhole(ctx, channel, v.location, r, on)
	default:
		return &driver.Error{
			Reason:    e.Reason,
			Responded: true,
			Err:       fmt.Errorf("channel %q: the device cannot change one bit (Read-Modify-Write Tag): %w", channel.Name, e.Err),
		}
	}
}

// writeWhole writes a tag or an attribute in the form of its reading.
func (d *device) writeWhole(ctx context.Context, channel driver.Channel, at address.Address, r reading, value any) error {
	raw, err := r.encode(value)
	if err != nil {
		return driver.ChannelError(channel, err)
	}
	q := request{service: gologix.CIPService_SetAttributeSingle, path: at.Path, data: raw, writes: true}
	if !at.Attribute {
		q.service = gologix.CIPService_Write
		const elements = 1
		q.data = append(binary.LittleEndian.AppendUint16(r.head(), elements), raw...)
	}
	return d.endpoint.request(ctx, d, q)
}

// writesDespiteFailedRead reports whether a write is sent although the read before it failed with err. A device that refuses or ignores
// reads may still take a safe value.
func (d *device) writesDespiteFailedRead(ctx context.Context, err error) bool {
	// A hold continues after a refusal such as "busy". A configuration error is excluded, because it shows that the address or the type is
	// wrong.
	if deviceRefused(err) && driver.ReasonOf(err) != driver.ReasonConfigurationError {
		return driver.OptionsOf(ctx).Hold
	}
	// If the read got no response, a hold continues only if the device has responded to its last check.
	return d.tracker.WritesUnread(ctx, err)
}

// assumedValue returns a substitute for the result of a read: a tag of type t with the value zero. A wrong assumption does no harm, because
// the device refuses a write with a wrong type. It returns nil for an unknown type, a string, an attribute or a bit, which need a real
// read.
func assumedValue(at address.Address, t driver.DataType) *locatedValue {
	code := uint16(attributeTypes[t])
	e, ok := elementaryOf(code)
	isElementary := ok && t != driver.String
	wholeTag := !at.Attribute && at.Bit == address.NoBit
	if !isElementary || !wholeTag {
		return nil
	}
	unread := &tagRead{reading: reading{code: code, data: make([]byte, e.size)}}
	return &locatedValue{address: at, location: at, dataType: t, tagRead: unread}
}

// masks returns the data to change one bit with Read Modify Write: the size, the OR mask and the AND mask.
func masks(size, bit int, on bool) []byte {
	b := binary.LittleEndian.AppendUint16(nil, uint16(size))
	or := make([]byte, size)
	and := make([]byte, size)
	for i := range and {
		and[i] = 0xFF
	}
	if on {
		or[bit/8] = 1 << (bit % 8)
	} else {
		and[bit/8] &^= 1 << (bit % 8)
	}
	return append(append(b, or...), and...)
}

func partOfAttributeError(channel driver.Channel) *driver.Error {
	return &driver.Error{
		Reason: driver.ReasonNotSupported, Err: fmt.Errorf("channel %q: a part of an attribute cannot be written", channel.Name),
	}
}
