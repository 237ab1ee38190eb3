package ioprobe_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/scan"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// A scan waits this long for a device, and for a unit behind a slow gateway.
const (
	timeout     = time.Second
	gatewayWait = 5 * time.Second
)

// network connects the clients and servers of these tests in memory, so that synctest controls their timeouts.
var network testnet.Network

// start starts a device and returns its port.
func start(t *testing.T, device interface {
	Start() error
	Stop()
	Addr() string
}) *int32 {
	t.Helper()
	require.NoError(t, device.Start())
	t.Cleanup(device.Stop)
	return portOf(t, device.Addr())
}

// startGateway starts a Modbus device in memory and returns its port.
func startGateway(t *testing.T, device *modbustest.Device) *int32 {
	t.Helper()
	require.NoError(t, device.StartIn(&network))
	t.Cleanup(device.Stop)
	return portOf(t, device.Addr())
}

func portOf(t *testing.T, address string) *int32 {
	t.Helper()
	_, text, _ := net.SplitHostPort(address)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	return new(int32(port))
}

func run(t *testing.T, spec v1alpha1.DeviceScanSpec, dial protocol.Dial, inUse ...string) probeapi.Scan {
	t.Helper()
	object := v1alpha1.DeviceScan{Spec: spec}
	v1alpha1.SetObjectDefaults_DeviceScan(&object)
	s, err := scan.New(&object.Spec, inUse, dial)
	require.NoError(t, err)
	s.Run(t.Context())
	return s.State()
}

func texts(devices []v1alpha1.FoundDevice) []string {
	var all []string
	for _, d := range devices {
		text := string(d.Protocol)
		if d.UnitID != nil {
			text += fmt.Sprintf(" %d", *d.UnitID)
		}
		if d.Identity != nil {
			text += fmt.Sprintf(" %s|%s|%s|%s", d.Identity.Vendor, d.Identity.Product, d.Identity.Serial, d.Identity.Revision)
		}
		all = append(all, strings.TrimSpace(text+" "+strings.Join(d.Security, " ")))
	}
	return all
}

// Req: F-08
func TestDevicesOfAllProtocolsAreFound(t *testing.T) {
	gateway := modbustest.New("127.0.0.1:0")
	gateway.Unit(1).SetHolding(0, 7).SetIdentity(map[byte]string{0: "Example", 1: "EM-1", 2: "1.4"})
	gateway.Unit(2)            // It refuses both requests.
	gateway.Unit(4).Fail(0x0B) // Nothing is behind the gateway.
	controller := ethernetiptest.New("127.0.0.1:0").SetIdentity(ethernetiptest.Identity{
		Vendor: 1, Major: 2, Minor: 3, Serial: 0xAB, Name: "Drive",
	})
	open, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Name: "Press"})
	require.NoError(t, err)
	secured, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Name: "Vault", WithoutNone: true})
	require.NoError(t, err)
	result := run(t, v1alpha1.DeviceScanSpec{Addresses: []string{"127.0.0.1"}, Protocols: []v1alpha1.ScanProtocol{
		{Protocol: v1alpha1.ProtocolModbus, Port: start(t, gateway), UnitIDs: "1-4"},
		{Protocol: v1alpha1.ProtocolEtherNetIP, Port: start(t, controller)},
		{Protocol: v1alpha1.ProtocolOPCUA, Port: start(t, open)},
		{Protocol: v1alpha1.ProtocolOPCUA, Port: start(t, secured)},
	}}, driver.Dial)
	want := []string{
		"modbus 1 Example|EM-1||1.4",
		"modbus 2",
		"ethernetip Rockwell Automation/Allen-Bradley|Drive|000000AB|2.003",
		"opcua fieldplane|Press||1.0 Basic256Sha256/Sign Basic256Sha256/SignAndEncrypt None/None",
		"opcua",
	}
	have := texts(result.Devices)
	assert.Equal(t, want, have, "have\n%s\nwant\n%s", strings.Join(have, "\n"), strings.Join(want, "\n"))
	assert.True(t, result.Done)
	assert.EqualValues(t, 1, result.Tried)
	if d := result.Devices; len(d) > 0 {
		assert.Equal(t, gateway.Endpoint(), d[0].Endpoint)
	}
	assert.Empty(t, gateway.Unit(1).Writes())
}

// Req: F-08
func TestSunSpecModelsAreListed(t *testing.T) {
	const identify = 43
	for name, quirk := range map[string]func(*modbustest.Unit){
		"reports its identity":             func(u *modbustest.Unit) { u.SetIdentity(map[byte]string{0: "Example"}) },
		"refuses the request for identity": func(*modbustest.Unit) {},
		"ignores the request for identity": func(u *modbustest.Unit) { u.IgnoreFunction(identify) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gateway := modbustest.New("127.0.0.1:0")
				gateway.Unit(2).SetHolding(0, 7)
				for _, id := range []byte{1, 3} {
					quirk(gateway.Unit(id).SetHolding(40000, 0x5375, 0x6E53, 1, 2, 0, 0, 103, 1, 0, 64001, 0, 0xFFFF, 0))
				}
				result := run(t, v1alpha1.DeviceScanSpec{Addresses: []string{"127.0.0.1"}, Protocols: []v1alpha1.ScanProtocol{
					{Protocol: v1alpha1.ProtocolModbus, Port: startGateway(t, gateway), UnitIDs: "1-3"},
				}}, network.Dial)
				require.Len(t, result.Devices, 3)
				assert.Equal(t, []int32{1, 103, 64001}, result.Devices[0].SunSpecModels)
				assert.Empty(t, result.Devices[1].SunSpecModels)
				assert.Equal(t, []int32{1, 103, 64001}, result.Devices[2].SunSpecModels)
			})
		})
	}
}

// Req: F-08
func TestMissingUnitsCostLittleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gateway := modbustest.New("127.0.0.1:0")
		gateway.Unit(1).SetHolding(0, 7)
		port := startGateway(t, gateway)
		began := time.Now()
		result := run(t, v1alpha1.DeviceScanSpec{Addresses: []string{"127.0.0.1"}, Protocols: []v1alpha1.ScanProtocol{
			{Protocol: v1alpha1.ProtocolModbus, Port: port, UnitIDs: "1-5"},
		}}, network.Dial)
		assert.Equal(t, []string{"modbus 1"}, texts(result.Devices))
		assert.Less(t, time.Since(began), 4*gatewayWait)

		gateway.Absent(modbustest.RespondTargetFailed)
		before := gateway.Accepted()
		began = time.Now()
		result = run(t, v1alpha1.DeviceScanSpec{Addresses: []string{"127.0.0.1"}, Protocols: []v1alpha1.ScanProtocol{
			{Protocol: v1alpha1.ProtocolModbus, Port: port, UnitIDs: "0-255"},
		}}, network.Dial)
		assert.Less(t, time.Since(began), 255*timeout)
		assert.Len(t, result.Devices, 1)
		assert.Equal(t, 1, gateway.Accepted()-before, "want 1 for all unit ids")
	})
}

// Req: F-08 (a gateway cannot ask the next unit while it waits for a missing one)
func TestSlowGatewayHidesNoDevice(t *testing.T) {
	for name, c := range map[string]struct {
		absent                        modbustest.AbsentUnit
		responseTime, missing, warmUp time.Duration
	}{
		"silent about missing units":            {modbustest.NoResponse, 0, 5 * timeout / 2, 0},
		"that reports missing units":            {modbustest.RespondTargetFailed, 0, 5 * timeout / 2, 0},
		"with devices that answer later":        {modbustest.RespondTargetFailed, 3 * timeout / 2, timeout / 10, 0},
		"that ignores requests after a connect": {modbustest.NoResponse, 0, 0, 5 * timeout / 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				gateway := modbustest.New("127.0.0.1:0")
				gateway.Absent(c.absent)
				gateway.Bus(c.responseTime, c.missing)
				gateway.WarmUp(c.warmUp)
				for _, id := range []byte{2, 5} {
					gateway.Unit(id).SetHolding(0, 7).SetIdentity(map[byte]string{0: "Example"})
				}
				result := run(t, v1alpha1.DeviceScanSpec{Addresses: []string{"127.0.0.1"}, Protocols: []v1alpha1.ScanProtocol{
					{Protocol: v1alpha1.ProtocolModbus, Port: startGateway(t, gateway), UnitIDs: "1-5"},
				}}, network.Dial)
				assert.Equal(t, []string{"modbus 2 Example|||", "modbus 5 Example|||"}, texts(result.Devices))
				if c.missing > timeout {
					assert.Contains(t, result.Message, gateway.Addr(), "want the address of the slow gateway")
				}
			})
		})
	}
}

// Req: F-08, I-07
func TestOnlyDeclaredAddressesAndPortsAreTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var dialled []string
		open := 0
		most := 0
		dial := func(ctx context.Context, _, address string) (net.Conn, error) {
			mu.Lock()
			dialled = append(dialled, address)
			open++
			most = max(most, open)
			mu.Unlock()
			time.Sleep(5 * time.Millisecond)
			mu.Lock()
			open--
			mu.Unlock()
			return nil, syscall.ECONNREFUSED
		}
		result := run(t, v1alpha1.DeviceScanSpec{
			Addresses: []string{"192.0.2.9"}, Cidrs: []string{"198.51.100.0/28"}, Parallelism: ptr.To[int32](3),
			Protocols: []v1alpha1.ScanProtocol{
				{Protocol: v1alpha1.ProtocolModbus, UnitIDs: "1-100"},
				{Protocol: v1alpha1.ProtocolOPCUA},
				{Protocol: v1alpha1.ProtocolEtherNetIP, Port: ptr.To[int32](2222)},
			},
		}, dial)
		var want []string
		for i := range 17 {
			address := fmt.Sprintf("198.51.100.%d", i)
			if i == 16 {
				address = "192.0.2.9"
			}
			want = append(want, address+":502", address+":4840", address+":2222")
		}
		slices.Sort(want)
		slices.Sort(dialled)
		assert.Equal(t, want, dialled)
		assert.Equal(t, 3, most)
		assert.EqualValues(t, 17, result.Tried)
		assert.True(t, result.Done)
		assert.Empty(t, result.Devices)
	})
}

// Req: F-08 (a search for new devices must not disturb those that a Unit needs)
func TestDevicesInUseAreNotConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		used := modbustest.New("127.0.0.1:0")
		free := modbustest.New("127.0.0.1:0")
		used.Unit(1)
		free.Unit(1)
		protocols := []v1alpha1.ScanProtocol{
			{Protocol: v1alpha1.ProtocolModbus, Port: startGateway(t, used)},
			{Protocol: v1alpha1.ProtocolModbus, Port: startGateway(t, free)},
		}
		for _, tc := range []struct {
			name      string
			protocols []v1alpha1.ScanProtocol
			tried     int32
			found     string
		}{
			{"one of two endpoints", protocols, 1, free.Endpoint()},
			{"the only endpoint", protocols[:1], 0, ""},
		} {
			result := run(t, v1alpha1.DeviceScanSpec{Addresses: []string{"127.0.0.1"}, Protocols: tc.protocols}, network.Dial, used.Addr())
			found := ""
			for _, device := range result.Devices {
				found += device.Endpoint
			}
			assert.Equal(t, tc.found, found, "%s is in use", tc.name)
			assert.Equal(t, tc.tried, result.Tried, "%s is in use", tc.name)
			assert.True(t, result.Done, "%s is in use", tc.name)
		}
		assert.Zero(t, used.Accepted())
		run(t, v1alpha1.DeviceScanSpec{Addresses: []string{"127.0.0.1"}, Protocols: protocols[:1]}, network.Dial)
		assert.NotZero(t, used.Accepted(), "the device has no connection although it is free")
	})
}

// An io-probe without inUse has the spec of a DeviceScan as its config.
//
// Req: F-08
func TestOlderVersionsRefuseEndpointsInUse(t *testing.T) {
	config := probeapi.ScanConfig{DeviceScanSpec: v1alpha1.DeviceScanSpec{Addresses: []string{"192.0.2.7"}}}
	for _, inUse := range [][]string{nil, {"192.0.2.7:502"}} {
		config.InUse = inUse
		data, err := json.Marshal(config)
		require.NoError(t, err)
		var have probeapi.ScanConfig
		require.NoError(t, device.Decode(data, &have))
		assert.Equal(t, config, have)
		assert.Equal(t, inUse != nil, device.Decode(data, &v1alpha1.DeviceScanSpec{}) != nil, "endpoints in use %q", inUse)
	}
}

func TestCancelledScanIsNotDone(t *testing.T) {
	object := v1alpha1.DeviceScan{
		Spec: v1alpha1.DeviceScanSpec{
			Cidrs: []string{"192.0.2.0/24"}, Protocols: []v1alpha1.ScanProtocol{{Protocol: v1alpha1.ProtocolModbus}},
		},
	}
	v1alpha1.SetObjectDefaults_DeviceScan(&object)
	ctx, cancel := context.WithCancel(t.Context())
	s, err := scan.New(&object.Spec, nil, func(ctx context.Context, _, _ string) (net.Conn, error) {
		cancel()
		<-ctx.Done()
		return nil, ctx.Err()
	})
	require.NoError(t, err)
	s.Run(ctx)
	assert.False(t, s.State().Done, "the scan is done")
}
