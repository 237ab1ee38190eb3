package protocol_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	// timeout is the default request timeout of an IOModule.
	timeout = time.Second
	// malformed is an address that no protocol accepts.
	malformed = "not an address["
)

// Req: P-01, P-13
func TestEveryProtocolConforms(t *testing.T) {
	for _, row := range protocol.All() {
		for _, promise := range []struct {
			name         string
			needsNetwork bool
			test         func(*rig)
		}{
			{"module is valid", false, moduleIsValid},
			{"check succeeds", false, func(r *rig) { assert.NoError(r, r.check()) }},
			{"written values are read back", false, writtenValuesAreReadBack},
			{"value out of range is refused", false, valueOutOfRangeIsRefused},
			{"bad address affects only its channel", false, badAddressAffectsOnlyItsChannel},
			{"declared channels are listed", false, declaredChannelsAreListed},
			{"outputs overlap only at one address", false, outputsOverlapOnlyAtOneAddress},
			{"canceled context writes nothing", false, canceledContextWritesNothing},
			{"concurrent calls get their own values", false, concurrentCallsGetTheirOwnValues},
			{"closed device sends nothing", true, closedDeviceSendsNothing},
			{"second close affects no other module", false, secondCloseAffectsNoOtherModule},
			{"invalid settings are refused", true, invalidSettingsAreRefused},
			{"endpoint identifies the device", true, endpointIdentifiesTheDevice},
			{"connection limit is reported", true, connectionLimitIsReported},
			{"silent device times out", true, unresponsiveTimesOut},
			{"failed write is not sent later", true, failedWriteIsNotSentLater},
			{"cancel ends a call at once", true, cancelEndsCallAtOnce},
			{"reset connection is replaced", true, resetConnectionIsReplaced},
			{"restarted device is reconnected", true, restartedDeviceIsReconnected},
			{"modules share one connection", true, modulesShareOneConnection},
		} {
			if row.Network != nil || !promise.needsNetwork {
				t.Run(string(row.Name)+"/"+promise.name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { promise.test(newRig(t, row)) })
				})
			}
		}
	}
}

// rig is an open device for a fixture. A scan has found its settings.
type rig struct {
	*testing.T
	fixture
	network testnet.Network
	row     *protocol.Protocol
	spec    *v1alpha1.IOModuleSpec
	driver  protocol.Driver
	device  driver.Device
}

func newRig(t *testing.T, row *protocol.Protocol) *rig {
	require.Contains(t, fixtures, row.Name, "add the protocol to fixtures_test.go")
	r := &rig{T: t, row: row, fixture: fixtures[row.Name](t, "127.0.0.1:0")}
	found := v1alpha1.FoundDevice{Protocol: row.Name}
	if row.Network != nil {
		require.NoError(t, r.server.StartIn(&r.network))
		t.Cleanup(r.server.Stop)
		found = r.scan()
	}
	module := v1alpha1.IOModule{Spec: protocol.SpecFor(&found)}
	for i, address := range r.addresses {
		declared := v1alpha1.Channel{Name: fmt.Sprint("value", i), Address: address, DataType: "int16", Access: v1alpha1.AccessReadWrite}
		module.Spec.Channels = append(module.Spec.Channels, declared)
	}
	v1alpha1.SetObjectDefaults_IOModule(&module)
	r.spec = &module.Spec
	r.driver = row.NewDriver(protocol.Environment{Dial: r.network.Dial, Connects: driver.NewConnectLimit(4), Serial: 100})
	r.device = r.open()
	return r
}

func (r *rig) scan() v1alpha1.FoundDevice {
	target := protocol.ScanTarget{HostPort: r.server.Addr(), UnitIDs: "1", Dial: r.network.Dial, ReportSlow: func() {}}
	devices := r.row.Network.Scan(r.Context(), target)
	require.Len(r, devices, 1)
	require.Zero(r, r.connections(), "after a scan")
	found := devices[0]
	found.Security = []string{"None/None"} // Servers in memory do not encrypt.
	return found
}

func (r *rig) open() driver.Device {
	device, err := r.driver.Open(r.spec)
	require.NoError(r, err)
	r.Cleanup(func() { _ = device.Close() })
	return device
}

func (r *rig) connections() int {
	synctest.Wait()
	return r.server.Open()
}

func (r *rig) channel(i int) driver.Channel { return protocol.DriverChannel(&r.spec.Channels[i]) }

func (r *rig) check() error {
	_, err := r.device.Check(r.Context())
	return err
}

func (r *rig) write(i int, value int16) error {
	return r.device.Write(r.Context(), r.channel(i), value)
}

// read returns the value of a channel, or the error.
func (r *rig) read(i int) any {
	samples, err := r.device.Read(r.Context(), []driver.Channel{r.channel(i)})
	if err != nil {
		return err
	}
	return samples[0].Value
}

func (r *rig) requireRecovery() {
	require.Eventually(r, func() bool { return r.check() == nil }, 5*timeout, timeout)
}

// set changes one of the IOModule's connection settings by its JSON name.
func (r *rig) set(name string, value any) {
	patch, err := json.Marshal(map[v1alpha1.Protocol]any{r.row.Name: map[string]any{name: value}})
	require.NoError(r, err)
	r.spec = r.spec.DeepCopy()
	require.NoError(r, json.Unmarshal(patch, r.spec))
}

func (r *rig) validate() field.ErrorList {
	return physicalrules.ValidateIOModule(&v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "module"}, Spec: *r.spec})
}

func moduleIsValid(r *rig) { assert.Empty(r, r.validate()) }

func writtenValuesAreReadBack(r *rig) {
	require.NoError(r, r.write(0, -7))
	require.NoError(r, r.write(1, 300))
	samples, err := r.device.Read(r.Context(), []driver.Channel{r.channel(1), r.channel(0)})
	require.NoError(r, err)
	require.Len(r, samples, 2)
	assert.Equal(r, int16(300), samples[0].Value)
	assert.Equal(r, int16(-7), samples[1].Value)
	assert.Equal(r, driver.StatusGood, samples[0].Status)
}

func valueOutOfRangeIsRefused(r *rig) {
	require.NoError(r, r.write(0, 1))
	assert.Error(r, r.device.Write(r.Context(), r.channel(0), int64(70000)))
	assert.Equal(r, int16(1), r.read(0))
}

func badAddressAffectsOnlyItsChannel(r *rig) {
	for _, address := range []string{r.missing, malformed} {
		bad := driver.Channel{Name: "bad", Address: address, DataType: driver.Int16}
		samples, err := r.device.Read(r.Context(), []driver.Channel{bad, r.channel(0)})
		require.NoError(r, err, address)
		require.Len(r, samples, 2, address)
		assert.True(r, samples[0].Status.Bad(), address)
		assert.Nil(r, samples[0].Value, address)
		assert.Equal(r, driver.StatusGood, samples[1].Status, address)

		err = r.device.Write(r.Context(), bad, int16(1))
		assert.Equal(r, driver.ReasonConfigurationError, driver.ReasonOf(err), address)
		assert.False(r, driver.MaybeDone(err), address)
	}
}

func declaredChannelsAreListed(r *rig) {
	list, err := r.device.Channels(r.Context(), 0)
	require.NoError(r, err)
	var addresses []string
	for _, item := range list.Items {
		addresses = append(addresses, item.Address)
	}
	assert.Subset(r, addresses, r.addresses[:])
}

func outputsOverlapOnlyAtOneAddress(r *rig) {
	output := func(i int) driver.Output {
		outputs, err := r.row.Outputs(r.spec, r.channel(i))
		require.NoError(r, err)
		require.NotEmpty(r, outputs)
		return outputs[0]
	}
	assert.True(r, output(0).Overlaps(output(0)))
	assert.False(r, output(0).Overlaps(output(1)))
	assert.NotEqual(r, r.row.AddressKey(r.spec, r.addresses[0]), r.row.AddressKey(r.spec, r.addresses[1]))
}

func canceledContextWritesNothing(r *rig) {
	require.NoError(r, r.write(0, 1))
	ctx, cancel := context.WithCancel(r.Context())
	cancel()
	assert.Error(r, r.device.Write(ctx, r.channel(0), int16(2)))
	synctest.Wait()
	assert.Equal(r, int16(1), r.read(0))
}

func concurrentCallsGetTheirOwnValues(r *rig) {
	var callers sync.WaitGroup
	for i := range r.addresses {
		callers.Go(func() {
			for n := range 20 {
				value := int16(100*i + n)
				assert.NoError(r, r.write(i, value))
				assert.Equal(r, value, r.read(i))
				assert.NoError(r, r.check())
			}
		})
	}
	callers.Wait()
}

func closedDeviceSendsNothing(r *rig) {
	require.NoError(r, r.write(0, 7))
	require.NoError(r, r.device.Close())
	assert.Error(r, r.write(0, 8))
	assert.Error(r, r.check())
	assert.Zero(r, r.connections())
	r.device = r.open()
	assert.Equal(r, int16(7), r.read(0))
}

func secondCloseAffectsNoOtherModule(r *rig) {
	require.NoError(r, r.check())
	endpoints := r.driver.Endpoints()
	other := r.open()
	assert.NoError(r, other.Close())
	assert.NoError(r, other.Close())
	assert.Equal(r, endpoints, r.driver.Endpoints())
	assert.NoError(r, r.check())
}

func invalidSettingsAreRefused(r *rig) {
	r.set("endpoint", "wrong://192.0.2.1")
	r.spec.Channels[1].Address = malformed
	errs := r.validate()
	require.Len(r, errs, 2)
	assert.Equal(r, "spec."+string(r.row.Name)+".endpoint", errs[0].Field)
	assert.Equal(r, "spec.channels[1].address", errs[1].Field)
	_, err := r.driver.Open(r.spec)
	assert.Equal(r, driver.ReasonConfigurationError, driver.ReasonOf(err))
}

func endpointIdentifiesTheDevice(r *rig) {
	network := r.row.Network
	oldSpec := r.spec
	oldHostPort, _ := protocol.Connection(oldSpec)
	assert.Equal(r, r.server.Addr(), oldHostPort)

	r.set("endpoint", strings.Replace(network.Settings(oldSpec).Endpoint, oldHostPort, "192.0.2.1", 1))
	hostPort, _ := protocol.Connection(r.spec)
	assert.NotEqual(r, network.Access(oldSpec, oldHostPort), network.Access(r.spec, hostPort))
	assert.NotEqual(r, network.WriteTarget(oldSpec), network.WriteTarget(r.spec))

	scan := v1alpha1.ScanProtocol{Protocol: r.row.Name}
	v1alpha1.SetDefaults_ScanProtocol(&scan)
	require.NotNil(r, scan.Port, "add the protocol to defaultPorts")
	assert.Equal(r, fmt.Sprint("192.0.2.1:", *scan.Port), hostPort, "scans and endpoints have the same default port")
}

func connectionLimitIsReported(r *rig) {
	unlimited := r.spec
	r.set("maxConnections", 3)
	hostPort, limit := protocol.Connection(r.spec)
	assert.Equal(r, 3, limit)
	assert.Equal(r, r.row.Network.Access(unlimited, hostPort), r.row.Network.Access(r.spec, hostPort), "a new limit must not hide a fault")
}

func unresponsiveTimesOut(r *rig) {
	require.NoError(r, r.check())
	r.blackhole(true)
	for range 3 {
		start := time.Now()
		assert.Equal(r, driver.ReasonTimeout, driver.ReasonOf(r.check()))
		assert.LessOrEqual(r, time.Since(start), timeout)
	}
	r.blackhole(false)
	r.requireRecovery()
}

func failedWriteIsNotSentLater(r *rig) {
	require.NoError(r, r.write(0, 1))
	r.blackhole(true)
	require.Error(r, r.write(0, 2))
	r.blackhole(false)
	r.requireRecovery()
	assert.Equal(r, int16(1), r.read(0))
}

func cancelEndsCallAtOnce(r *rig) {
	for _, state := range []string{"connecting", "connected"} {
		r.blackhole(true)
		ctx, cancel := context.WithCancel(r.Context())
		time.AfterFunc(timeout/10, cancel)
		start := time.Now()
		_, err := r.device.Check(ctx)
		assert.Error(r, err, state)
		assert.Equal(r, timeout/10, time.Since(start), state)
		r.blackhole(false)
		r.requireRecovery()
	}
}

// resetConnectionIsReplaced covers device-modbus-go#606: "broken pipe" until the process restarts.
func resetConnectionIsReplaced(r *rig) {
	before := r.server.Accepted()
	require.NoError(r, r.check())
	for range 3 {
		r.server.Reset()
		require.NoError(r, r.check())
	}
	assert.Equal(r, 4, r.server.Accepted()-before)
}

func restartedDeviceIsReconnected(r *rig) {
	require.NoError(r, r.check())
	r.server.Stop()
	time.Sleep(timeout)
	assert.Equal(r, driver.ReasonRefused, driver.ReasonOf(r.check()))
	require.NoError(r, r.server.StartIn(&r.network))
	r.requireRecovery()
}

func modulesShareOneConnection(r *rig) {
	other := r.open()
	assert.Zero(r, r.connections(), "before the first call")
	_, err := other.Check(r.Context())
	require.NoError(r, err)
	require.NoError(r, r.check())
	assert.Equal(r, 1, r.connections())
	assert.Equal(r, 1, r.driver.Endpoints())

	require.NoError(r, other.Close())
	assert.NoError(r, r.check())
	require.NoError(r, r.device.Close())
	assert.Zero(r, r.connections(), "after the last Close")
	assert.Zero(r, r.driver.Endpoints())
}
