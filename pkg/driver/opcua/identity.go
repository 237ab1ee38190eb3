package opcua

import (
	"cmp"
	"context"
	"slices"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Nodes of OPC 10000-100 for serial numbers.
const (
	namespaceDI   = "http://opcfoundation.org/UA/DI/"
	nodeDeviceSet = 5001
	// maxDevices limits the devices in a DeviceSet that are asked for their serial number.
	maxDevices = 16
)

// Identify implements driver.Device. It reads the server's BuildInfo and its namespaces. The serial number is that of the server's only
// device, if it supports OPC 10000-100.
func (d *device) Identify(ctx context.Context) (driver.Identity, error) {
	var id driver.Identity
	// Runtimes ask for the identity before a write, which must not fail because the security token is being renewed.
	err := d.connection.doDespiteRenewal(ctx, d.timeout, func(ctx context.Context, s *session) error {
		var attributes []attribute
		for _, node := range []uint32{nodeManufacturerName, nodeProductName, nodeSoftwareVersion, nodeBuildNumber, nodeNamespaceArray} {
			attributes = append(attributes, attribute{node: numeric(node), id: ua.AttributeIDValue})
		}
		samples, err := s.read(ctx, attributes, d.timeout)
		if err != nil {
			return err
		}
		// These are the positions of the nodes in the request.
		const (
			manufacturer = iota
			product
			softwareVersion
			buildNumber
			namespaces
		)
		id.Vendor = samples[manufacturer].nameplate()
		id.Product = samples[product].nameplate()
		id.Revision = cmp.Or(samples[softwareVersion].nameplate(), samples[buildNumber].nameplate())
		err = s.storeNamespaces(samples[namespaces])
		d.bindNewNamespaces(s)
		return err
	})
	if err != nil {
		return id, err
	}
	// The serial number can need three requests: for the devices, for their members, and for the values.
	err = d.connection.do(ctx, 3*d.timeout, repeatable, func(ctx context.Context, s *session) (err error) {
		id.Serial, err = d.serial(ctx, s)
		if err != nil && !linkError(err, d.connection.opener.hostPort, noStep).Responded {
			return err
		}
		// The serial number is optional.
		return nil
	})
	return id, err
}

// nameplate returns the sample as a field of an identity, or "".
func (s sample) nameplate() string {
	if s.bad() {
		return ""
	}
	text, _ := s.value.(string)
	return printable(text)
}

// serial reads the serial number of the only device in the server's DeviceSet, or returns "".
func (d *device) serial(ctx context.Context, s *session) (string, error) {
	b := newBrowser(s, d.timeout)
	attributes := s.serials.Load()
	if attributes == nil {
		found, err := b.serials(ctx)
		complete := len(found) > 0 && b.incomplete == 0
		if err != nil || !complete {
			return "", err
		}
		attributes = &found
		s.serials.Store(attributes)
	}
	samples, err := b.attributes(ctx, *attributes)
	if err != nil {
		return "", err
	}
	serial := samples[0].nameplate()
	for _, sample := range samples {
		if isUnknownNode(sample.status) {
			// The cached node no longer exists, so browse again next time.
			s.serials.Store(nil)
		}
		if sample.nameplate() != serial {
			// Report no serial number, because the server has several devices and none stands for the whole IOModule. An unreadable number
			// counts as different too.
			return "", nil
		}
	}
	return serial, nil
}

// serials finds the serial numbers in the server's DeviceSet.
func (b *browser) serials(ctx context.Context) ([]attribute, error) {
	namespace := slices.Index(b.session.namespaces(), namespaceDI)
	if namespace < 0 {
		return nil, nil
	}
	set := nodeID{Namespace: uint16(namespace), Kind: 'i', Number: nodeDeviceSet}
	devices, err := b.references(ctx, []nodeID{set})
	if err != nil {
		return nil, err
	}
	var nodes []nodeID
	for _, r := range devices[0] {
		if r.class == classObject && len(nodes) < maxDevices {
			nodes = append(nodes, r.target)
		}
	}
	members, err := b.references(ctx, nodes)
	if err != nil {
		return nil, err
	}
	var attributes []attribute
	for _, references := range members {
		for _, r := range references {
			if r.name == "SerialNumber" && r.class == classVariable {
				attributes = append(attributes, attribute{node: r.target, id: ua.AttributeIDValue})
			}
		}
	}
	return attributes, nil
}
