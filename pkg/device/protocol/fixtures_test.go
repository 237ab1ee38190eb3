package protocol_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// fixture is a simulated device for the conformance test.
type fixture struct {
	// addresses are those of two writable int16 values.
	addresses [2]string
	// missing is a valid address that the device does not have.
	missing string
	// server is not started. It is nil for a protocol without a network.
	server    server
	blackhole func(on bool)
}

// server is implemented by all devices that embed devicetest.Port.
type server interface {
	StartIn(network *testnet.Network) error
	Stop()
	Reset()
	Addr() string
	Accepted() int
	Open() int
}

var fixtures = map[v1alpha1.Protocol]func(t *testing.T, hostPort string) fixture{
	v1alpha1.ProtocolModbus: func(_ *testing.T, hostPort string) fixture {
		device := modbustest.New(hostPort)
		device.Unit(1).SetHolding(0, 0, 0)
		return fixture{[2]string{"holding:0", "holding:1"}, "holding:999", device, device.Blackhole}
	},
	v1alpha1.ProtocolOPCUA: func(t *testing.T, hostPort string) fixture {
		device, err := opcuatest.New(opcuatest.Options{Address: hostPort, Variables: []opcuatest.Variable{
			{Path: "A", Value: int16(0), Writable: true},
			{Path: "B", Value: int16(0), Writable: true},
		}})
		require.NoError(t, err)
		return fixture{[2]string{opcuatest.NodeID("A"), opcuatest.NodeID("B")}, opcuatest.NodeID("C"), device, device.Blackhole}
	},
	v1alpha1.ProtocolEtherNetIP: func(_ *testing.T, hostPort string) fixture {
		device := ethernetiptest.New(hostPort).Route(1, 0).Add("A", ethernetiptest.INT).Add("B", ethernetiptest.INT)
		return fixture{[2]string{"A", "B"}, "C", device, func(on bool) { device.Blackhole(on) }}
	},
	v1alpha1.ProtocolS7: func(_ *testing.T, hostPort string) fixture {
		device := s7test.New(hostPort, s7test.S7300).Resize(s7test.DB(1), 4)
		return fixture{[2]string{"DB1.DBW0", "DB1.DBW2"}, "DB1.DBW4", device, func(on bool) { device.Blackhole(on) }}
	},
	v1alpha1.ProtocolSimulation: func(*testing.T, string) fixture {
		return fixture{addresses: [2]string{"a", "b"}, missing: "c"}
	},
}
