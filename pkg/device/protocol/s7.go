package protocol

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
	"github.com/fieldplane/fieldplane/pkg/driver/s7"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/address"
)

// s7Row connects the API with the driver for Siemens S7. The type Protocol explains each field.
var s7Row = Protocol{
	Name:        v1alpha1.ProtocolS7,
	HasSettings: func(spec *v1alpha1.IOModuleSpec) bool { return spec.S7 != nil },
	NewDriver: func(env Environment) Driver {
		client := s7.New(env.Dial, env.Connects)
		open := func(spec *v1alpha1.IOModuleSpec) (driver.Device, error) {
			config := s7Config(spec)
			config.Timeout = spec.Probe.Timeout.Duration
			config.Channels = declaredChannels(spec)
			return client.Open(config)
		}
		return Driver{open: open, Endpoints: client.Endpoints}
	},
	ValidateAddress: addressValidator(address.Check),
	AddressKey:      func(_ *v1alpha1.IOModuleSpec, text string) string { return address.Key(text) },
	PartAddress: func(_ *v1alpha1.IOModuleSpec, channel driver.Channel, part string) (text, rule string) {
		text, err := address.Part(channel, part)
		return text, ruleOf(err)
	},
	Outputs: func(spec *v1alpha1.IOModuleSpec, channel driver.Channel) ([]driver.Output, error) {
		// A LOGO!, a small Siemens controller, has two addresses for each output. It is configured with TSAPs (see s7TSAPs) instead of a
		// slot, so assume a LOGO! if they are set.
		return address.Written(channel, spec.S7 != nil && spec.S7.RemoteTSAP != "")
	},
	Memory: &Memory{
		DataType: func(_ *v1alpha1.IOModuleSpec, channel driver.Channel) driver.DataType {
			// Ignore the error: an invalid channel keeps its declared type.
			value, _ := address.Resolve(channel)
			return cmp.Or(value.DataType, channel.DataType)
		},
		CheckEncoding: checkS7Encoding,
		CheckText: func(text string, count int) string {
			_, err := address.EncodeText(text, count)
			return ruleOf(err)
		},
		Suspects: func(spec *v1alpha1.IOModuleSpec, values []v1alpha1.Channel) map[int]string {
			return overlaps(values, spec.Channels, "bytes", func(channel driver.Channel) (extent, bool) {
				// Skip bits and single bytes, because it is normal to address them inside a word.
				v, err := address.Resolve(channel)
				return extent{fmt.Sprint(v.Area, v.Block), v.Offset, v.Size, v.Count, v.DataType, v}, err == nil && v.Size > 1
			})
		},
	},
	Registers:         nil,
	Blocks:            s7Blocks,
	ReportsChannels:   false,
	ReportsProperties: false,
	ReportsState:      true,
	Subscribes:        false,
	ValueTime:         3 * time.Microsecond,
	Network: &Network{
		Settings: func(spec *v1alpha1.IOModuleSpec) Settings {
			return Settings{Endpoint: spec.S7.Endpoint, MaxConnections: spec.S7.MaxConnections}
		},
		ParseEndpoint: s7.ParseEndpoint,
		Validate:      validateS7,
		Profile:       nil,
		// Treat a host as one device, because different slots and TSAPs can lead to the same CPU.
		OutputDevice:   singleDevice,
		IdentityDevice: s7Position,
		Access: func(spec *v1alpha1.IOModuleSpec, hostPort string) any {
			local, remote := s7TSAPs(spec)
			return []any{cmp.Or(hostPort, spec.S7.Endpoint), local, remote}
		},
		WriteTarget: func(spec *v1alpha1.IOModuleSpec) string {
			hostPort, _ := s7.ParseEndpoint(spec.S7.Endpoint)
			return hostPort + " " + s7Position(spec)
		},
		DescribeUnit:     func(spec *v1alpha1.IOModuleSpec) string { return s7Config(spec).CPU() },
		DescribeSecurity: nil,
		Advise:           func(_ *v1alpha1.IOModuleSpec, reason driver.Reason) string { return s7Advice[reason] },
		Scan:             scanS7,
		ScansUnitIDs:     false,
		Configure:        configureS7,
	},
}

var s7Advice = map[driver.Reason]string{
	driver.ReasonTimeout: "Check whether a Siemens CPU has this address and port, and then spec.s7.rack and slot. " +
		"For a slow CPU, set a longer spec.probe.timeout.",
	driver.ReasonPathRejected: "Set spec.s7.slot: 1 for an S7-1200 or S7-1500, 2 for an S7-300, and as in the project for an S7-400. " +
		"A LOGO! needs localTSAP and remoteTSAP. If these are right, disconnect other clients, or set spec.s7.maxConnections.",
	driver.ReasonTooManySessions: "Disconnect other clients of the CPU, or set spec.s7.maxConnections to 1.",
	driver.ReasonAccessDenied: `In TIA Portal, open "Protection & Security" of the CPU. Select "Permit access with PUT/GET communication ` +
		`from remote partner" and an access level other than "No access". Then download the hardware configuration.`,
}

// s7Types has the usual data types for each size of an address.
var s7Types = map[int]string{
	1: "uint8 for a BYTE, or int8 for a SINT",
	2: "int16 for an INT, or uint16 for a WORD",
	4: "float32 for a REAL, int32 for a DINT, or uint32 for a DWORD",
}

func checkS7Encoding(_ *v1alpha1.IOModuleSpec, channel driver.Channel, path *field.Path) *field.Error {
	if channel.DataType != "" {
		return nil
	}
	value, err := address.Resolve(channel)
	if err != nil || value.DataType == driver.Bool {
		return nil
	}
	return field.Required(path.Child("dataType"), "the CPU reports no types: set "+s7Types[value.Size])
}

// s7Config returns the connection settings with their defaults.
func s7Config(spec *v1alpha1.IOModuleSpec) s7.Config {
	c := spec.S7
	return s7.Config{
		Endpoint: c.Endpoint, Rack: int(ptr.Deref(c.Rack, 0)), Slot: int(ptr.Deref(c.Slot, 1)),
		LocalTSAP: c.LocalTSAP, RemoteTSAP: c.RemoteTSAP, MaxReadGap: int(ptr.Deref(c.MaxReadGap, 0)),
	}
}

// s7TSAPs returns the transport service access points: the addresses of both ends of a connection, within their devices.
func s7TSAPs(spec *v1alpha1.IOModuleSpec) (local, remote s7.TSAP) {
	// Ignore the error, because validation and the driver reject invalid settings.
	local, remote, _ = s7Config(spec).TSAPs()
	return local, remote
}

// s7Position returns the byte of the remote TSAP that has rack and slot. Slots 0 and 1 of rack 0 are the same CPU.
func s7Position(spec *v1alpha1.IOModuleSpec) string {
	_, remote := s7TSAPs(spec)
	rackAndSlot := cmp.Or(byte(remote), 1)
	return fmt.Sprint(rackAndSlot)
}

func validateS7(spec *v1alpha1.IOModuleSpec, path *field.Path) field.ErrorList {
	c := spec.S7
	errs := validateEndpoint(path.Child("endpoint"), c.Endpoint, schemeTCP)
	if c.LocalTSAP == "" && c.RemoteTSAP == "" {
		return errs
	}
	for _, tsap := range []struct{ name, text string }{{"localTSAP", c.LocalTSAP}, {"remoteTSAP", c.RemoteTSAP}} {
		if tsap.text == "" {
			errs = append(errs, field.Required(path.Child(tsap.name), "set both TSAPs, or use rack and slot"))
		} else if _, err := s7.ParseTSAP(tsap.text); err != nil {
			errs = append(errs, field.Invalid(path.Child(tsap.name), tsap.text, err.Error()))
		}
	}
	if c.Rack != nil || c.Slot != nil {
		errs = append(errs, field.Forbidden(path.Child("remoteTSAP"), "must be absent with rack or slot: remove them, or both TSAPs"))
	}
	return errs
}

func s7Blocks(spec *v1alpha1.IOModuleSpec) quirk.Blocks {
	return quirk.Blocks{
		Gap:        quirk.Setting{Field: "spec.s7.maxReadGap", Value: s7Config(spec).MaxReadGap},
		MaxGap:     200,
		PerRequest: s7.MaxItems,
		Locate: func(channel driver.Channel) (quirk.Span, bool) {
			v, err := address.Resolve(channel)
			area := address.Position{Area: v.Area, Block: v.Block}.String()
			return quirk.Span{Area: area, First: v.Offset, Count: v.Size, Limit: quirk.Setting{Value: s7.MaxReadBytes}}, err == nil
		},
	}
}

// configureS7 gives a device without a slot the usual TSAPs of a LOGO!.
func configureS7(spec *v1alpha1.IOModuleSpec, device *v1alpha1.FoundDevice) {
	spec.S7 = &v1alpha1.S7Connection{Endpoint: device.Endpoint, Slot: device.Slot}
	if device.Slot == nil {
		spec.S7.LocalTSAP = "01.00"
		spec.S7.RemoteTSAP = "02.00"
	}
}

// scanS7 returns the first CPU in the usual slots of rack 0, or a LOGO!.
func scanS7(ctx context.Context, target ScanTarget) []v1alpha1.FoundDevice {
	// listens is whether the last TCP connect has succeeded. If the port is closed, it is useless to try the other slots.
	listens := true
	client := s7.New(func(ctx context.Context, network, hostPort string) (net.Conn, error) {
		conn, err := target.connect(ctx, network, hostPort)
		listens = err == nil
		return conn, err
	}, driver.NewConnectLimit(1))
	// nil stands for a LOGO!, a small Siemens controller without slots.
	for _, slot := range []*int32{new(int32(1)), new(int32(2)), new(int32(3)), new(int32(4)), nil} {
		found := v1alpha1.FoundDevice{Protocol: v1alpha1.ProtocolS7, Endpoint: "tcp://" + target.HostPort, Slot: slot}
		var spec v1alpha1.IOModuleSpec
		configureS7(&spec, &found)
		config := s7Config(&spec)
		config.Timeout = scanTimeout
		device, err := client.Open(config)
		if err != nil {
			return nil
		}
		if _, err = device.Check(ctx); err == nil {
			// Ignore the error, because some CPUs report no identity.
			identity, _ := device.Identify(ctx)
			found.Identity = identityOf(identity)
		}
		_ = device.Close()
		if err == nil {
			return []v1alpha1.FoundDevice{found}
		}
		if !listens {
			break
		}
	}
	return nil
}

// ruleOf returns the text of an error that is a rule, or "" for nil.
func ruleOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
