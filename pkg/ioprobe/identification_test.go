package ioprobe

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"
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
)

// Req: S-15
func TestIdentityThatBecomesReadableIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.noName = true
		d.identity = driver.Identity{Serial: "1"}
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		d.mu.Lock()
		d.noName = false
		d.mu.Unlock()
		s.until(t, "a", "identified", func(m probeapi.ModuleState) bool { return m.Identity != nil })
	})
}

// Req: S-13
func TestProbeBindsIndexesToBaseline(t *testing.T) {
	variables := []opcuatest.Variable{{Path: "Speed", Value: 2.5}}
	server, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Name: "Press", Variables: variables})
	require.NoError(t, err)
	require.NoError(t, server.Start())
	defer server.Stop()
	drivers := device.NewDrivers(device.DialAll((&net.Dialer{}).DialContext), driver.NewConnectLimit(20), "", 1)
	p := New(Options{Open: drivers.Open, Clock: clock.RealClock{}, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry()})
	defer p.Stop()
	_, follower := p.states.follow()
	const file = `{"modules":[{"name":"plc","uid":"uid-1","baseline":{"namespaces":["","urn:gone",%q]},
		"spec":{"protocol":"opcua","probe":{"period":"250ms","timeout":"20s"},"opcua":{"endpoint":%q,"trustedThumbprint":%q}}}]}`
	for uri, want := range map[string]any{opcuatest.Namespace: 2.5, "urn:other": nil} {
		config, err := ParseConfig(fmt.Appendf(nil, file, uri, server.Endpoint(), opcuatest.Thumbprint))
		require.NoError(t, err)
		p.Apply(config)
		samples, err := p.readDevice(t.Context(), probeapi.Target{UID: "uid-1"}, []driver.Channel{
			{Address: "ns=1;s=Speed"}, {Address: "ns=2;s=Speed"},
		})
		require.NoError(t, err, "ns=2 is %s", uri)
		assert.NotNil(t, samples[0].Err, "ns=2 is %s", uri)
		assert.Equal(t, want, samples[1].Value, "ns=2 is %s", uri)
	}
	assert.EqualValues(t, 1, p.started, "want 1 for both baselines")
	var state probeapi.ModuleState
	for !state.Connected {
		select {
		case <-follower.ready:
			state, _ = p.states.find("uid-1")
		case <-time.After(time.Minute):
			t.Fatalf("have %+v, want Online", state)
		}
	}
	assert.NotNil(t, state.Identity, "want identity and namespaces in the first report")
	assert.Contains(t, state.NamespaceURIs(), opcuatest.Namespace)
}
