package ethernetip

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// attributeStatus is the status of the Identity object.
const attributeStatus gologix.CIPAttribute = 5

// device is one IOModule on an endpoint.
type device struct {
	endpoint *endpoint
	line.Module
	identityOnly bool
	declared     []driver.Channel
	// boolArrays are the paths of known BOOL arrays in a Logix controller.
	boolArrays sync.Map
	tracker    *backoff.Tracker
	release    func()
}

// checkChannel returns an error if the channel can never be read.
func checkChannel(channel driver.Channel) error {
	if _, err := address.Parse(channel.Address); err != nil {
		return addressError(channel, err)
	}
	if channel.WordOrder != "" {
		return driver.ChannelError(channel, driver.ConfigurationError("EtherNet/IP has no word order"))
	}
	return nil
}

// Check implements driver.Device. It reads the first declared channel and then the status of the Identity object. With identityOnly,
// it only reads the identity.
func (d *device) Check(ctx context.Context) (driver.Answer, error) { return d.tracker.Check(ctx) }

// check sends the n-th alternative of the check. The tracker tries the alternatives in turn, because a device may ignore one address.
//
//	0          the first channel, then the status
//	1          only the status
//	2, 3, ...  the second, third, ... channel, then the status
//
// Here and below, trial is 0 for an ordinary request. Otherwise it is the timeout of a request whose failure does not count against the
// device.
func (d *device) check(ctx context.Context, n int, trial time.Duration) (driver.Answer, error) {
	if d.identityOnly {
		id, err := d.endpoint.listIdentity(ctx, d)
		if err != nil {
			return driver.Answer{}, err
		}
		return answerOf(id.status, id.kind()), nil
	}
	n %= len(d.declared) + 1
	if len(d.declared) == 0 || n == 1 {
		return d.checkStatus(ctx)
	}
	channel := d.declared[max(0, n-1)]
	// Open has checked the address. Of an array, it reads the first element.
	at, _ := address.Parse(channel.Address)
	v, err := d.read(ctx, at, channel.DataType, trial)
	if err == nil {
		_, err = v.reading.valueAt(v.location, channel.DataType)
	}
	refused := driver.RefusalOf(err)
	if err != nil && refused == nil {
		return driver.Answer{}, err
	}
	// The device has responded, so the check succeeds also without its status.
	answer, statusErr := d.checkStatus(ctx)
	if statusErr != nil {
		answer = driver.Answer{Health: driver.HealthNormal}
	}
	if err != nil && answer.Reason == "" {
		answer.Reason = refused.Reason
		answer.Message = fmt.Sprintf("the device responds, but %s cannot be read: %v", channel.Address, refused.Err)
	}
	return answer, nil
}

// checkStatus reads the Identity object's status at the end of the route.
func (d *device) checkStatus(ctx context.Context) (driver.Answer, error) {
	var status uint16
	var k deviceKind
	err := d.endpoint.request(ctx, d, request{
		service: gologix.CIPService_GetAttributeSingle,
		path:    append(object(gologix.CipObject_Identity, 1), attributeStatus.Bytes()...),
		parse: func(data []byte, _ bool) error {
			if len(data) != 2 {
				return fmt.Errorf("%w: an identity status of %d bytes", errMalformedReply, len(data))
			}
			status = binary.LittleEndian.Uint16(data)
			k = d.endpoint.kind
			return nil
		},
	})
	if deviceRefused(err) {
		// Any response proves that the device is there.
		return driver.Answer{Health: driver.HealthNormal}, nil
	}
	if err != nil {
		return driver.Answer{}, err
	}
	// The meaning of the status depends on the kind of the device.
	switch {
	case k != unknownKind:
		// The kind was already read on this connection.
	case modeOf(status, logixKind) == driver.ModeOther:
		// This status has no mode in any kind of device, so the kind need not be read.
		k = otherKind
	default:
		k, _ = d.readKind(ctx, 0)
	}
	return answerOf(status, k), nil
}

// readKind asks the device for its kind, which is unknown if the device has no identity. A temporary refusal is an error, because the
// meaning of an address must not change with it.
func (d *device) readKind(ctx context.Context, trial time.Duration) (deviceKind, error) {
	id, err := d.readIdentity(ctx, trial)
	if err == nil {
		return id.kind(), nil
	}
	if driver.IsRefusal(err, driver.ReasonNotSupported, driver.ReasonConfigurationError) {
		return unknownKind, nil
	}
	return unknownKind, err
}

// readIdentity reads the Identity object at the end of the route. The connection remembers the kind of the device.
func (d *device) readIdentity(ctx context.Context, trial time.Duration) (id identity, err error) {
	err = d.endpoint.request(ctx, d, request{
		service: gologix.CIPService_GetAttributeAll,
		path:    object(gologix.CipObject_Identity, 1),
		trial:   trial,
		parse: func(data []byte, _ bool) (err error) {
			if id, err = parseIdentity(data); err == nil {
				d.endpoint.kind = id.kind()
			}
			return err
		},
	})
	return id, err
}

// Identify implements driver.Device. It reads the Identity object at the end of the route, or uses ListIdentity.
func (d *device) Identify(ctx context.Context) (driver.Identity, error) {
	if !d.identityOnly {
		id, err := d.readIdentity(ctx, 0)
		if err == nil {
			return id.nameplate(), nil
		}
		alwaysRefused := deviceRefused(err) && driver.ReasonOf(err) != driver.ReasonDeviceBusy
		if !alwaysRefused || len(d.endpoint.route) > 0 {
			// Do not fall back to ListIdentity. With a route, it would identify the first device instead of the last. After a temporary
			// failure, it could change the identity, because its product name may differ.
			return driver.Identity{}, err
		}
	}
	id, err := d.endpoint.listIdentity(ctx, d)
	if err != nil {
		return driver.Identity{}, err
	}
	return id.nameplate(), nil
}

// read reads one value.
func (d *device) read(ctx context.Context, at address.Address, t driver.DataType, trial time.Duration) (*locatedValue, error) {
	if d.identityOnly {
		return nil, identityOnlyError()
	}
	v := d.newValue(at, t)
	if err := d.locate(ctx, readsOf([]*locatedValue{v}), trial); err != nil {
		return nil, err
	}
	if v.refused != nil {
		return nil, v.refused
	}
	return v, nil
}

// Write implements driver.Device. It changes only the value of the channel, and refuses the channel if other data would be overwritten.
//
// A write must state the type that the tag has in the device, which may be narrower than the declared type. So Write normally reads the tag
// first. A hold, which writes the safe values of a Unit, must also reach a device that ignores reads. It therefore writes with the declared
// type at once if it can. Otherwise it reads, and assumes a type if that read fails.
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
	// A hold, which writes the safe values of a Unit, skips the read. But an element that may be in a BOOL array is read first, because a
	// Logix controller packs such arrays into DWORDs and would refuse the declared type.
	maySucceedUnread := !d.identityOnly && !at.MayBeBool(channel.DataType)
	skipsRead := driver.OptionsOf(ctx).Hold && maySucceedUnread
	if declared := assumedValue(at, channel.DataType); declared != nil && skipsRead {
		return d.writeDeclared(ctx, channel, declared, value)
	}
	v, err := d.read(ctx, at, channel.DataType, 0)
	// If the read of a hold has failed, continue with the declared type, or else with the type of the value.
	if assumed := assumedValue(at, cmp.Or(channel.DataType, driver.TypeOf(value))); assumed != nil && d.writesUnread(ctx, err) {
		v = assumed
		err = nil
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
	actual, readErr := d.read(ctx, declared.address, channel.DataType, 0)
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
		return driver.ChannelError(channel,
			errors.New("the tag is a whole array, or it is forced: name one of its elements, or remove the force"))
	case at.Attribute && len(r.data) != len(v.reading.data):
		return partOfAttributeError(channel)
	case r.code == codeStructure && r.handle != handleString:
		// Check that this structure is a string with enough room, because writing a text overwrites all its members.
		text, _ := value.(string)
		if err := d.checkStrings(ctx, []*locatedValue{v}, len(text), 0); err != nil {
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
	err = d.endpoint.request(ctx, d,
		request{service: serviceReadModifyWrite, path: v.location.Path, data: masks(len(r.data), bit, on), writes: true})
	e := driver.RefusalOf(err)
	switch {
	case e == nil || e.Reason != driver.ReasonNotSupported:
		return err
	case v.location.Bit == address.NoBit:
		// The device cannot change single bits, so write the whole number. That is safe, because bitOfBool has found no other bits set.
		return d.writeWhole(ctx, channel, v.location, r, value)
	default:
		return &driver.Error{
			Reason:   e.Reason,
			Answered: true,
			Err:      fmt.Errorf("channel %q: the device cannot change one bit (Read-Modify-Write Tag): %w", channel.Name, e.Err),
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
		q.data = append(binary.LittleEndian.AppendUint16(r.head(), 1), raw...)
	}
	return d.endpoint.request(ctx, d, q)
}

// writesUnread reports whether a write is sent although the read before it failed with err. A device that refuses or ignores reads may
// still take a hold value.
func (d *device) writesUnread(ctx context.Context, err error) bool {
	if deviceRefused(err) && driver.ReasonOf(err) != driver.ReasonConfigurationError {
		return driver.OptionsOf(ctx).Hold
	}
	return d.tracker.WritesUnread(ctx, err)
}

// assumedValue returns a whole tag of type t without reading it, or nil. The device refuses a write with a wrong type.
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

// Disconnect implements driver.Disconnecter.
func (d *device) Disconnect() { d.endpoint.Shutdown() }

// Close implements driver.Device.
func (d *device) Close() error {
	d.Closed.Store(true)
	d.release()
	return nil
}

func partOfAttributeError(channel driver.Channel) *driver.Error {
	return &driver.Error{
		Reason: driver.ReasonNotSupported, Err: fmt.Errorf("channel %q: a part of an attribute cannot be written", channel.Name),
	}
}

func identityOnlyError() *driver.Error {
	return &driver.Error{Reason: driver.ReasonNotSupported, Err: errors.New("the IOModule only reads the device's identity (identityOnly)")}
}

// addressError returns the error of a channel with an invalid address.
func addressError(channel driver.Channel, err error) *driver.Error {
	return driver.ChannelError(channel, fmt.Errorf("address %q: %w", channel.Address, err))
}
