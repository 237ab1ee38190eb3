package ioprobe

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: F-07 (from the certificate of an unknown server to its first value)
func TestStateHasPresentedCertificate(t *testing.T) {
	server, err := opcuatest.New(opcuatest.Options{
		Address: "127.0.0.1:0", Name: "Press", Variables: []opcuatest.Variable{{Path: "Press/Pressure", Value: 2.5, Unit: "bar"}},
	})
	require.NoError(t, err)
	require.NoError(t, server.Start())
	defer server.Stop()
	drivers := device.NewDrivers(device.DialAll((&net.Dialer{}).DialContext), driver.NewConnectLimit(20), "", 1)
	p := New(Options{Open: drivers.Open, Clock: clock.RealClock{}, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry()})
	defer p.Stop()
	apply := func(trusted string) {
		config, err := ParseConfig(fmt.Appendf(nil,
			`{"modules":[{"name":"plc","uid":"uid-1","spec":{"protocol":"opcua","probe":{"period":"250ms"},"opcua":{"endpoint":%q,`+
				`"trustedThumbprint":%q}}}]}`,
			server.Endpoint(), trusted))
		require.NoError(t, err)
		p.Apply(config)
	}
	wait := func(what string, done func(probeapi.ModuleState) bool) probeapi.ModuleState {
		t.Helper()
		var state probeapi.ModuleState
		testkit.Within(30*time.Second).Every(20*time.Millisecond).Until(t, func() string {
			state, _ = p.states.find("uid-1")
			return testkit.Unless(done(state), "have %+v, want %s", state, what)
		})
		return state
	}

	apply("")
	// On a busy machine, the first attempts can time out.
	state := wait("a reply", func(s probeapi.ModuleState) bool { return s.Found && s.Reason != string(driver.ReasonTimeout) })
	require.Equal(t, string(driver.ReasonCertificateUntrusted), state.Reason)
	require.NotNil(t, state.Certificate)
	require.Equal(t, opcuatest.Thumbprint, state.Certificate.Thumbprint)
	require.NotEmpty(t, state.Certificate.Subject)
	require.False(t, state.Certificate.ExpiresAt.IsZero())

	apply(state.Certificate.Thumbprint)
	state = wait("Online with channels", func(s probeapi.ModuleState) bool { return s.Connected && s.Channels.Revision != "" })
	assert.NotNil(t, state.Certificate)
	web := serveHTTP(t, p.Handler())
	defer web.Close()
	_, text := get(t, web.URL+probeapi.ChannelsPath("uid-1")+"?values=true&filter=*Pressure")
	var page probeapi.ChannelPage
	require.NoError(t, json.Unmarshal([]byte(text), &page), text)
	require.Len(t, page.Values, 1)
	require.NotNil(t, page.Values[0].Value)
	assert.Equal(t, "2.5", *page.Values[0].Value)
	assert.True(t, strings.HasSuffix(page.Items[0].Name, "Press/Pressure"))
}
