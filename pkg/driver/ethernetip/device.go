package ethernetip

import (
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

// A request can pass through several modules, for example from an Ethernet module over the backplane to a CPU. That way is the "route".
// Each module has an Identity object with its name and status. The "kind" of a device says whether it is a Logix controller.

// attributeStatus is the status of the Identity object.
const attributeStatus gologix.CIPAttribute = 5

// noTrial is the trialTimeout of an ordinary request. Any other value makes the request a trial: the device is suspected of ignoring it, so
// it gets this timeout, and its failure does not count against the device.
const noTrial time.Duration = 0

// device is one IOModule on an endpoint.
type device struct {
	endpoint *endpoint
	line.Module
	identityOnly bool
	declared     []driver.Channel
	// boolArrays are the paths of known BOOL arrays in a Logix controller.
	boolArrays sync.Map
	// tracker remembers which requests the device ignores.
	tracker *backoff.Tracker
	// release ends this IOModule's use of the shared endpoint.
	release func()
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
func (d *device) Check(ctx context.Context) (driver.CheckResult, error) { return d.tracker.Check(ctx) }

// check sends the n-th alternative of the check. The tracker tries the alternatives in turn, because a device may ignore one address.
//
//	0          the first channel, then the status
//	1          only the status
//	2, 3, ...  the second, third, ... channel, then the status
func (d *device) check(ctx context.Context, n int, trialTimeout time.Duration) (driver.CheckResult, error) {
	if d.identityOnly {
		id, err := d.endpoint.listIdentity(ctx, d)
		if err != nil {
			return driver.CheckResult{}, err
		}
		return checkResultOf(id.status, id.kind()), nil
	}
	if len(d.declared) == 0 {
		return d.checkStatus(ctx)
	}
	switch alternative := n % (len(d.declared) + 1); alternative {
	case 0:
		return d.checkValueAndStatus(ctx, d.declared[0], trialTimeout)
	case 1:
		return d.checkStatus(ctx)
	default:
		return d.checkValueAndStatus(ctx, d.declared[alternative-1], trialTimeout)
	}
}

// checkValueAndStatus reads a channel and then the status. A refusal of the channel is a response too, and is described in the result.
func (d *device) checkValueAndStatus(ctx context.Context, channel driver.Channel, trialTimeout time.Duration) (driver.CheckResult, error) {
	// Ignore the error, because Open has checked the address. If the channel is an array, only its first element is read.
	at, _ := address.Parse(channel.Address)
	v, err := d.read(ctx, at, channel.DataType, trialTimeout)
	if err == nil {
		_, err = v.reading.valueAt(v.location, channel.DataType)
	}
	refused := driver.RefusalOf(err)
	if err != nil && refused == nil {
		return driver.CheckResult{}, err
	}
	// The device has responded, so the check succeeds also without its status.
	result, statusErr := d.checkStatus(ctx)
	if statusErr != nil {
		result = driver.CheckResult{Health: driver.HealthNormal}
	}
	if err != nil && result.Reason == "" {
		result.Reason = refused.Reason
		result.Message = fmt.Sprintf("the device responds, but %s cannot be read: %v", channel.Address, refused.Err)
	}
	return result, nil
}

// checkStatus reads the Identity object's status at the end of the route.
func (d *device) checkStatus(ctx context.Context) (driver.CheckResult, error) {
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
		return driver.CheckResult{Health: driver.HealthNormal}, nil
	}
	if err != nil {
		return driver.CheckResult{}, err
	}
	// The meaning of the status depends on the kind of the device.
	switch {
	case k != unknownKind:
		// The kind was already read on this connection.
	case modeOf(status, logixKind) == driver.ModeOther:
		// Only Logix controllers report a mode, and even for them this status means neither run nor stop. So the result is the same for
		// every kind, and the kind need not be read.
		k = otherKind
	default:
		// Ignore the error, because the device has responded. The kind then stays unknown, and the result has no mode.
		k, _ = d.readKind(ctx, noTrial)
	}
	return checkResultOf(status, k), nil
}

// readKind asks the device for its kind, which is unknown if the device has no identity. A temporary refusal is an error, because the
// meaning of an address must not change with it.
func (d *device) readKind(ctx context.Context, trialTimeout time.Duration) (deviceKind, error) {
	id, err := d.readIdentity(ctx, trialTimeout)
	if err == nil {
		return id.kind(), nil
	}
	if driver.IsRefusal(err, driver.ReasonNotSupported, driver.ReasonConfigurationError) {
		return unknownKind, nil
	}
	return unknownKind, err
}

// readIdentity reads the Identity object at the end of the route. The connection remembers the kind of the device.
func (d *device) readIdentity(ctx context.Context, trialTimeout time.Duration) (id identity, err error) {
	err = d.endpoint.request(ctx, d, request{
		service:      gologix.CIPService_GetAttributeAll,
		path:         object(gologix.CipObject_Identity, 1),
		trialTimeout: trialTimeout,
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
		id, err := d.readIdentity(ctx, noTrial)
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
func (d *device) read(ctx context.Context, at address.Address, t driver.DataType, trialTimeout time.Duration) (*locatedValue, error) {
	if d.identityOnly {
		return nil, identityOnlyError()
	}
	v := d.newValue(at, t)
	if err := d.locate(ctx, readsOf([]*locatedValue{v}), trialTimeout); err != nil {
		return nil, err
	}
	if v.refused != nil {
		return nil, v.refused
	}
	return v, nil
}

// Disconnect implements driver.Disconnecter.
func (d *device) Disconnect() { d.endpoint.Shutdown() }

// Close implements driver.Device.
func (d *device) Close() error {
	d.Closed.Store(true)
	d.release()
	return nil
}

func identityOnlyError() *driver.Error {
	return &driver.Error{Reason: driver.ReasonNotSupported, Err: errors.New("the IOModule only reads the device's identity (identityOnly)")}
}

// addressError returns the error of a channel with an invalid address.
func addressError(channel driver.Channel, err error) *driver.Error {
	return driver.ChannelError(channel, fmt.Errorf("address %q: %w", channel.Address, err))
}
