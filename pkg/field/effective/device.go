package effective

import (
	"cmp"
	"net"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	cipaddress "github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	modbusaddress "github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	opcuaaddress "github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// SameDevice reports whether two specifications of a module name the same device, so that its state stays valid. It ignores all other
// settings. Otherwise an edit could hide a fault.
func SameDevice(a, b *v1alpha1.IOModuleSpec) bool {
	return a.Protocol == b.Protocol && equality.Semantic.DeepEqual(linkOf(a), linkOf(b))
}

// linkOf returns the connection settings that identify the device and the access to it. The user of an OPC UA session is one of them:
// another user may not have write access.
func linkOf(spec *v1alpha1.IOModuleSpec) any {
	hostPort, _ := Connection(spec)
	switch {
	case spec.Modbus != nil:
		link := *spec.Modbus
		v1alpha1.SetDefaults_ModbusConnection(&link)
		// Word order and addressing are compared per tag.
		link.Framing = cmp.Or(link.Framing, v1alpha1.ModbusFramingTCP)
		link.ConnectDelay = ptr.To(metav1.Duration{Duration: ConnectDelay(spec)})
		link.Endpoint = cmp.Or(hostPort, link.Endpoint)
		link.WordOrder, link.Addressing, link.MaxConnections, link.CloseAfterPoll = "", "", nil, false
		return link
	case spec.OPCUA != nil:
		link := *spec.OPCUA
		v1alpha1.SetDefaults_OPCUAConnection(&link)
		link.MaxConnections = nil
		return link
	case spec.Ethernetip != nil:
		link := *spec.Ethernetip
		link.Endpoint, link.MaxConnections = cmp.Or(hostPort, link.Endpoint), nil
		return link
	}
	return nil
}

func probeOf(spec *v1alpha1.IOModuleSpec) v1alpha1.ProbeSettings {
	settings := ptr.Deref(spec.Probe, v1alpha1.ProbeSettings{})
	v1alpha1.SetDefaults_ProbeSettings(&settings)
	return settings
}

// locationOf returns the same text for all notations of an address.
func locationOf(address string, module *v1alpha1.IOModuleSpec) string {
	switch module.Protocol {
	case v1alpha1.ProtocolModbus:
		return modbusaddress.Key(address, addressing(module))
	case v1alpha1.ProtocolOPCUA:
		return opcuaaddress.Key(address)
	case v1alpha1.ProtocolEtherNetIP:
		return cipaddress.Key(address)
	}
	return address
}

func addressing(module *v1alpha1.IOModuleSpec) modbusaddress.Addressing {
	if module.Modbus == nil {
		return modbusaddress.ZeroBased
	}
	return modbusaddress.Addressing(module.Modbus.Addressing)
}

// canonicalHostPort returns the same text for all endpoints that may reach one port, as far as that is known without DNS.
func canonicalHostPort(spec *v1alpha1.IOModuleSpec) string {
	hostPort, _ := Connection(spec)
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return hostPort
	}
	address, err := netip.ParseAddr(host)
	if err == nil && !address.IsLinkLocalUnicast() {
		address = address.WithZone("")
		host = address.String()
	}
	if strings.HasSuffix("."+host, ".localhost") || address.IsUnspecified() || address == netip.IPv6Loopback() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
