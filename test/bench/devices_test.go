package bench

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// polled is a simulated device that counts its requests.
type polled interface{ Requests() int }

// startDevices runs Modbus devices until the benchmark ends. Each has its own address.
func startDevices(b *testing.B, third, n int) []*modbustest.Device {
	b.Helper()
	devices := make([]*modbustest.Device, n)
	for i := range devices {
		devices[i] = modbustest.New(net.JoinHostPort(loopback(third, i), "5020"))
		devices[i].Unit(1).SetIdentity(map[byte]string{0: "fieldplane", 1: "Mixer", 2: "1.0"}).SetHolding(0, 215, 1480)
		require.NoError(b, devices[i].Start())
		b.Cleanup(func() { devices[i].Close() })
	}
	return devices
}

// modbusSpec returns the spec of a device with all defaults: one check per second, and Fault after three failures.
func modbusSpec(device *modbustest.Device) v1alpha1.IOModuleSpec {
	return v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: device.Endpoint()}}
}
