//go:build extended

package opcua

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	gopcuaserver "github.com/gopcua/opcua/server"
	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// gopcua starts the gopcua server with the variables. It returns the endpoint and the index of their namespace.
func gopcua(t *testing.T, variables map[string]any) (endpoint string, namespace uint16) {
	t.Helper()
	address, release, err := testnet.Reserve()
	require.NoError(t, err)
	t.Cleanup(release)
	port := int(netip.MustParseAddrPort(address).Port())
	s := gopcuaserver.New(gopcuaserver.EndPoint("127.0.0.1", port), gopcuaserver.EnableSecurity("None", ua.MessageSecurityModeNone),
		gopcuaserver.EnableAuthMode(ua.UserTokenTypeAnonymous))
	ns := gopcuaserver.NewNodeNameSpace(s, "urn:gopcua:plant")
	for name, value := range variables {
		ns.Objects().AddRef(ns.AddNewVariableStringNode(name, value), gopcuaserver.RefTypeIDOrganizes, true)
	}
	require.NoError(t, s.Start(context.Background()))
	t.Cleanup(func() { _ = s.Close() })
	return fmt.Sprintf("opc.tcp://127.0.0.1:%d", port), ns.ID()
}

// The server ignores index ranges. The driver reads single elements, but refuses to write them, because this would
// overwrite the whole array.
//
// Req: P-13, F-02
func TestGopcuaServer(t *testing.T) {
	born := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	endpoint, namespace := gopcua(t, map[string]any{
		"Boolean":    true,
		"SByte":      int8(-1),
		"Byte":       byte(1),
		"Int16":      int16(-2),
		"UInt16":     uint16(2),
		"Int32":      int32(-3),
		"UInt32":     uint32(3),
		"Int64":      int64(-4),
		"UInt64":     uint64(4),
		"Float":      float32(1.5),
		"Double":     2.5,
		"String":     "a",
		"DateTime":   born,
		"Line.Temps": []float32{1, 2, 3},
		"Line.One":   []int16{7},
	})
	device := open(t, newDriver(nil), opcua.Config{Endpoint: endpoint, SecurityPolicy: opcua.PolicyNone})
	check(t, device)
	channel := func(name string) driver.Channel {
		return driver.Channel{Name: name, Address: fmt.Sprintf("ns=%d;s=%s", namespace, name)}
	}
	for name, c := range map[string]struct{ initial, written any }{
		"Boolean": {true, false}, "SByte": {int8(-1), int8(-128)}, "Byte": {uint8(1), uint8(255)}, "Int16": {int16(-2), int16(-32768)},
		"UInt16": {uint16(2), uint16(65535)}, "Int32": {int32(-3), int32(-1 << 31)}, "UInt32": {uint32(3), uint32(1<<32 - 1)},
		"Int64": {int64(-4), int64(-1 << 63)}, "UInt64": {uint64(4), uint64(1<<64 - 1)}, "Float": {float32(1.5), float32(-0.25)},
		"Double": {2.5, 1e300}, "String": {"a", "Äther"}, "DateTime": {"2026-01-02T03:04:05Z", "2027-01-02T03:04:05Z"},
	} {
		before, err := drivertest.ReadOne(t.Context(), device, channel(name))
		require.NoError(t, err, name)
		assert.Equal(t, c.initial, before, name)
		assert.NoError(t, device.Write(t.Context(), channel(name), c.written), name)
		after, err := drivertest.ReadOne(t.Context(), device, channel(name))
		require.NoError(t, err, name)
		assert.Equal(t, c.written, after, name)
	}
	for name, want := range map[string]any{
		"Line.Temps[2]": float32(3), "Line.Temps[0]": float32(1), "Line.One[0].2": true, "Line.One[1]": nil, "Line.Temps[3]": nil,
	} {
		value, err := drivertest.ReadOne(t.Context(), device, channel(name))
		assert.Equal(t, want, value, name)
		assert.Equal(t, want == nil, err != nil, name)
	}
	err := device.Write(t.Context(), channel("Line.Temps[2]"), float32(9))
	assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err))
	value, err := drivertest.ReadOne(t.Context(), device, channel("Line.Temps[0]"))
	assert.Equal(t, float32(1), value, "the array is lost")
	assert.NoError(t, err, "the array is lost")
}
