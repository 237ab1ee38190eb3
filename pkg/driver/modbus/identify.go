package modbus

import (
	"cmp"
	"context"
	"maps"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A Modbus device can report its vendor and product in two ways. The standard way is a request that returns numbered strings (objects) in
// the categories basic and regular. Solar devices may instead have these texts in a group of registers, the SunSpec common model.

// Objects and categories of function code (FC) 43/14, "read device identification".
const (
	objectVendorName  = 0x00
	objectProductCode = 0x01
	objectRevision    = 0x02
	objectProductName = 0x04
	objectModelName   = 0x05

	identifyBasic   = 0x01
	identifyRegular = 0x02
)

// maxFollows limits the "more follows" loop of FC 43/14. Valid devices need fewer rounds, and broken ones may never stop.
const maxFollows = 8

// Identify implements driver.Device with FC 43/14, which has no serial number, or with SunSpec model 1.
func (d *device) Identify(ctx context.Context) (driver.Identity, error) {
	// A SunSpec unit can describe several devices, each in its own model 1 (the common model). index selects the one with our channels.
	index, err := d.commonIndex(ctx)
	if err != nil {
		return driver.Identity{}, err
	}
	if index > 0 {
		// The channels belong to a device behind another one, such as a meter behind an inverter. FC 43/14 would identify the inverter.
		return d.identifySunSpec(ctx, index)
	}
	objects := map[byte]string{}
	conformity, err := d.identify(ctx, identifyBasic, objects)
	if err != nil {
		if alwaysRefused(err) {
			if id, err := d.identifySunSpec(ctx, index); err == nil && id != (driver.Identity{}) {
				return id, nil
			}
		}
		return driver.Identity{}, err
	}
	id := driver.Identity{Vendor: objects[objectVendorName], Revision: objects[objectRevision]}
	// The low bits of the conformity level are the highest category that the device supports.
	if conformity&0x0F >= identifyRegular {
		if _, err := d.identify(ctx, identifyRegular, objects); err != nil && !alwaysRefused(err) {
			// The request for the product name has failed only this time. Leave the product empty instead of falling back to the product
			// code, because a different text would look as if the device had been replaced.
			return id, nil
		}
	}
	id.Product = cmp.Or(objects[objectProductName], objects[objectModelName], objects[objectProductCode])
	return id, nil
}

// alwaysRefused reports whether the device does not know a request. After other errors, the next request may succeed.
func alwaysRefused(err error) bool {
	return driver.IsRefusal(err, driver.ReasonNotSupported, driver.ReasonConfigurationError)
}

// identify adds the objects of one category to objects, and returns the conformity level of the device. It also records whether the device
// has responded, because a request that got a response before is unlikely to block the shared connection next time.
func (d *device) identify(ctx context.Context, category byte, objects map[byte]string) (conformity byte, err error) {
	defer func() { d.identifies[category].Store(responded(err)) }()
	var next byte
	for range maxFollows {
		var reply identification
		err := d.endpoint.exchange(ctx, d, query{
			function: functionEncapsulated,
			do: func(handler modbus.ClientHandler) (err error) {
				reply, err = readIdentification(handler, category, next)
				return err
			},
			purpose: purpose{optional: true, proven: d.identifies[category].Load()},
		})
		if err != nil {
			return 0, err
		}
		conformity = reply.conformity
		maps.Copy(objects, reply.objects)
		// Stop if the object ID does not increase, because the next request would be the same.
		if !reply.more || reply.next <= next {
			break
		}
		next = reply.next
	}
	return conformity, nil
}

// readIdentification sends FC 43/14, which the client of goburrow does not have.
func readIdentification(handler modbus.ClientHandler, category, firstObject byte) (identification, error) {
	data := []byte{meiDeviceIdentification, category, firstObject}
	request, err := handler.Encode(&modbus.ProtocolDataUnit{FunctionCode: functionEncapsulated, Data: data})
	if err != nil {
		return identification{}, err
	}
	reply, err := handler.Send(request)
	if err != nil {
		return identification{}, err
	}
	pdu, err := handler.Decode(reply)
	if err != nil {
		return identification{}, err
	}
	return parseIdentification(pdu.Data)
}
