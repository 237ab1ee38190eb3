package devices

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/driver/s7"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// connect starts a device with one point, and opens it with the real driver.
func connect(t *testing.T, protocol v1alpha1.Protocol, dataType v1alpha1.DataType) (*Device, driver.Device, driver.Channel) {
	t.Helper()
	network := &testnet.Network{}
	device, err := Start(Options{Protocol: protocol, Network: network, Points: []v1alpha1.DataType{dataType}})
	require.NoError(t, err)
	t.Cleanup(device.Close)
	var client driver.Device
	switch spec := device.Spec(); protocol {
	case v1alpha1.ProtocolModbus:
		client, err = modbus.New(network.Dial, driver.NewConnectLimit(1)).Open(modbus.Config{Endpoint: spec.Modbus.Endpoint, UnitID: 1})
	case v1alpha1.ProtocolOPCUA:
		config := opcua.Config{Endpoint: spec.OPCUA.Endpoint, SecurityPolicy: opcua.PolicyNone}
		client, err = opcua.New(network.Dial, driver.NewConnectLimit(1), opcua.Options{}).Open(config)
	case v1alpha1.ProtocolS7:
		client, err = s7.New(network.Dial, driver.NewConnectLimit(1)).Open(s7.Config{Endpoint: spec.S7.Endpoint, Slot: int(*spec.S7.Slot)})
	default:
		config := ethernetip.Config{Endpoint: spec.Ethernetip.Endpoint, Path: spec.Ethernetip.Path}
		client, err = ethernetip.New(network.Dial, driver.NewConnectLimit(1), 1).Open(config)
	}
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return device, client, driver.Channel{Address: device.Address(0), DataType: driver.DataType(dataType), Access: driver.AccessReadWrite}
}

// overAll runs a test with each protocol and type, in virtual time.
func overAll(t *testing.T, test func(*testing.T, *Device, driver.Device, driver.Channel)) {
	for _, protocol := range Protocols() {
		for _, dataType := range []v1alpha1.DataType{v1alpha1.DataTypeBool, v1alpha1.DataTypeInt16, v1alpha1.DataTypeFloat32} {
			t.Run(fmt.Sprint(protocol, "/", dataType), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					device, client, channel := connect(t, protocol, dataType)
					test(t, device, client, channel)
				})
			})
		}
	}
}

// reconnect lets a client notice a broken connection, and waits until it may connect again.
func reconnect(t *testing.T, client driver.Device) {
	_, _ = client.Check(t.Context())
	time.Sleep(10 * time.Second)
}

func TestWriteQuirks(t *testing.T) {
	overAll(t, func(t *testing.T, device *Device, client driver.Device, channel driver.Channel) {
		for quirk, want := range map[WriteQuirk]struct {
			confirmed bool
			value     float64
		}{
			TakeWrites:    {true, 0},
			IgnoreWrites:  {false, 30},
			DiscardWrites: {true, 30},
			ShortReply:    {false, 0},
			RefuseWrites:  {false, 30},
			ClampWrites:   {true, Minimum},
		} {
			device.Set(0, 30)
			device.OnWrite(0, quirk)
			assert.Equal(t, want.confirmed, client.Write(t.Context(), channel, device.typed(0, 0)) == nil, quirk)
			reconnect(t, client)
			value, err := drivertest.ReadOne(t.Context(), client, channel)
			require.NoError(t, err, quirk)
			assert.Equal(t, device.typed(0, want.value), value, quirk)
			record := device.Record()
			last := record[len(record)-1]
			assert.Equal(t, Write, last.Kind, quirk)
			assert.Equal(t, quirk, last.Fate)
			assert.Equal(t, number(value), last.Value, quirk)
		}
	})
}

func TestUnreadableDevicePassesItsCheck(t *testing.T) {
	overAll(t, func(t *testing.T, device *Device, client driver.Device, channel driver.Channel) {
		for _, quirk := range []ReadQuirk{FailReads, IgnoreReads} {
			device.OnAllReads(quirk)
			value, err := drivertest.ReadOne(t.Context(), client, channel)
			assert.Error(t, err, "%v: the read returns %v", quirk, value)
			reconnect(t, client)
			_, err = client.Check(t.Context())
			require.NoError(t, err)
		}
	})
}

func TestReplacementAndFirmwareChangeTheIdentity(t *testing.T) {
	overAll(t, func(t *testing.T, device *Device, client driver.Device, _ driver.Channel) {
		identify := func() driver.Identity {
			reconnect(t, client)
			identity, err := client.Identify(t.Context())
			require.NoError(t, err)
			return identity
		}
		original := identify()
		require.NoError(t, device.UpdateFirmware())
		updated := identify()
		assert.Equal(t, original.Product, updated.Product)
		assert.NotEqual(t, original.Revision, updated.Revision)
		require.NoError(t, device.Replace(1))
		assert.NotEqual(t, original.Product, identify().Product)
	})
}

func TestReorderedNamespacesMisdirectWritesByIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		device, client, channel := connect(t, v1alpha1.ProtocolOPCUA, v1alpha1.DataTypeInt16)
		require.NoError(t, device.ReorderNamespaces())
		require.NoError(t, client.Write(t.Context(), channel, int16(30)))
		channel.Address = "ns=1;s=P0"
		require.NoError(t, client.Write(t.Context(), channel, int16(40)))
		record := device.Record()
		require.Len(t, record, 2)
		assert.Equal(t, Misdirected, record[1].Kind)
		assert.Equal(t, 30.0, device.Value(0))
	})
}
