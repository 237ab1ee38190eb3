package device

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

func specOf(t *testing.T, spec string) v1alpha1.IOModuleSpec {
	t.Helper()
	m := ParseModule([]byte(`{"name":"a","spec":`+spec+`}`), nil)
	require.Nil(t, m.Err)
	return m.Spec
}

func allDrivers(dial func(context.Context, string, string) (net.Conn, error)) Drivers {
	return NewDrivers(DialAll(dial), driver.NewConnectLimit(20), "", 1)
}

// Req: P-01, P-13
func TestOpenUsesDriverOfProtocol(t *testing.T) {
	refused := errors.New("no network in this test")
	var dialled []string
	all := allDrivers(func(_ context.Context, _, address string) (net.Conn, error) {
		dialled = append(dialled, address)
		return nil, refused
	})
	for _, c := range []struct{ name, spec, dials string }{
		{"modbus", `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1"}}`, "127.0.0.1:502"},
		{"opcua", `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1","securityPolicy":"None"}}`, "127.0.0.1:4840"},
		{"ethernetip", `{"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://127.0.0.1"}}`, "127.0.0.1:44818"},
		{"simulation", `{"protocol":"simulation","simulation":{"seed":7},"controllerRef":{"name":"c"}}`, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			dialled = nil
			d, err := all.Open(specOf(t, c.spec))
			require.NoError(t, err)
			defer func() { _ = d.Close() }()
			assert.Empty(t, dialled)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err = d.Check(ctx)
			assert.Equal(t, c.dials == "", err == nil)
			assert.Equal(t, c.dials, strings.Join(dialled, ","))
		})
	}
	assert.Zero(t, all.Endpoints())
}

// Req: P-01
func TestOpenReturnsTypedErrors(t *testing.T) {
	all := allDrivers((&net.Dialer{}).DialContext)
	for _, c := range []struct {
		name, spec string
		drivers    Drivers
		want       driver.Reason
		message    string
	}{
		{"no settings for modbus", `{"protocol":"modbus"}`, all, driver.ReasonConfigurationError, "spec.modbus"},
		{"no settings for opcua", `{"protocol":"opcua"}`, all, driver.ReasonConfigurationError, "spec.opcua"},
		{"no settings for ethernetip", `{"protocol":"ethernetip"}`, all, driver.ReasonConfigurationError, "spec.ethernetip"},
		{"unknown protocol", `{"protocol":"carrierpigeon"}`, all, driver.ReasonNotSupported, "carrierpigeon"},
		{"missing driver", `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1"}}`, Drivers{}, driver.ReasonNotSupported,
			"opcua"},
		{"invalid unit ID", `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1","unitID":256}}`, all,
			driver.ReasonConfigurationError, "256"},
		{"an endpoint of another protocol", `{"protocol":"opcua","opcua":{"endpoint":"tcp://127.0.0.1"}}`, all,
			driver.ReasonConfigurationError, "opc.tcp"},
		{"invalid route", `{"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://127.0.0.1","path":"1"}}`, all,
			driver.ReasonConfigurationError, "path"},
		{
			"a password in clear text",
			`{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1","securityPolicy":"None","identity":"UserName","userName":"u",` +
				`"credentialsKey":"k"}}`, all, driver.ReasonInsecureAuthentication, "others could read the password",
		},
		{"simulated channel of unknown type", `{"protocol":"simulation","channels":[{"name":"a","address":"a","dataType":"int7"}]}`, all,
			driver.ReasonConfigurationError, "int7"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, err := c.drivers.Open(specOf(t, c.spec))
			e, ok := err.(*driver.Error)
			require.True(t, ok, err)
			assert.Equal(t, c.want, e.Reason)
			assert.Contains(t, e.Error(), c.message)
			assert.Nil(t, d)
		})
	}
}

// Req: P-13
func TestOpenPassesDeclaredChannelsToDriver(t *testing.T) {
	dev := modbustest.New("127.0.0.1:0")
	dev.Unit(1).SetHolding(10, 1, 2, 3)
	require.NoError(t, dev.Start())
	defer func() { _ = dev.Close() }()
	d, err := allDrivers((&net.Dialer{}).DialContext).Open(
		specOf(t, `{"protocol":"modbus","modbus":{"endpoint":"`+dev.Endpoint()+`"},"channels":[
		{"name":"set","address":"holding:99","access":"Write"},
		{"name":"row","address":"holding:10","count":3,"access":"Read","dataType":"int16"},
		{"name":"gone","address":"holding:12","count":2}]}`))
	require.NoError(t, err)
	defer func() { _ = d.Close() }()
	result, err := d.Check(t.Context())
	require.NoError(t, err, "a check must read a readable channel")
	assert.Empty(t, result.Reason, "a check must read a readable channel")
	list, err := d.Channels(t.Context(), 0)
	require.NoError(t, err)
	require.Len(t, list.Items, 3)
	assert.Empty(t, list.Items[0].Problem)
	assert.Equal(t, 3, list.Items[1].Count)
	assert.Empty(t, list.Items[1].Problem)
	assert.Equal(t, driver.ReasonConfigurationError, list.Items[2].Problem)
}
