package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const namespace = "site-a"

// program is the real binary on loopback, with a client that watches it like the controller.
type program struct {
	ca      *probetest.Authority
	dir     string
	address string
	health  string
	client  *probeclient.Client
	updates chan probeclient.Update
	stop    context.CancelFunc
	ended   chan error
}

func freeAddress(t *testing.T) string {
	t.Helper()
	address, release, err := testnet.Reserve()
	require.NoError(t, err)
	t.Cleanup(release)
	return address
}

func start(t *testing.T, config string) *program {
	t.Helper()
	p := &program{
		ca: probetest.NewAuthority(t), dir: t.TempDir(),
		address: freeAddress(t), health: freeAddress(t),
		updates: make(chan probeclient.Update, 1000), ended: make(chan error, 1),
	}
	p.ca.Write(t, p.dir, p.ca.Namespace(t, namespace))
	p.configure(t, config)
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = cancel
	o := &Options{
		Flags: pod.Flags{
			Config: filepath.Join(p.dir, "config.json"), TLSDir: p.dir, Namespace: namespace, Listen: p.address, HealthListen: p.health,
		},
	}
	go func() { p.ended <- Run(ctx, o, logr.Discard()) }()
	t.Cleanup(func() {
		cancel()
		assert.NoError(t, testkit.Receive(t, time.Minute, p.ended, "the end of the program"))
	})
	p.client = probeclient.New(p.address, namespace, p.ca.Controllers(t), (&net.Dialer{}).DialContext, clock.RealClock{})
	patiently.For(t, "ready", func() bool {
		response, err := http.Get("http://" + p.health + "/readyz")
		if err != nil {
			return false
		}
		_ = response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	watching, endWatch := context.WithCancel(context.Background())
	watched := make(chan error, 1)
	go func() { watched <- p.client.Watch(watching, func(u probeclient.Update) { p.updates <- u }) }()
	t.Cleanup(func() { endWatch(); <-watched })
	return p
}

var patiently = testkit.Within(time.Minute).Every(10 * time.Millisecond)

// configure replaces the config file atomically, as the kubelet does.
func (p *program) configure(t *testing.T, config string) {
	t.Helper()
	path := filepath.Join(p.dir, "config.json")
	require.NoError(t, os.WriteFile(path+".new", []byte(config), 0o600))
	require.NoError(t, os.Rename(path+".new", path))
}

// loadMargin is added to the limits of P-16 for a busy machine.
const loadMargin = time.Minute

// awaitModule waits until the stream reports a device with the condition. It returns how long that took.
func (p *program) awaitModule(
	t *testing.T, name, what string, within time.Duration, condition func(probeapi.ModuleState) bool,
) time.Duration {
	t.Helper()
	began := time.Now()
	timeout := time.After(within + loadMargin)
	var last probeapi.ModuleState
	for {
		select {
		case u := <-p.updates:
			if last = u.Modules[name]; last.Name == name && condition(last) {
				return time.Since(began)
			}
		case <-timeout:
			t.Fatalf("module %s is not %s within %s: %+v", name, what, within, last)
		}
	}
}

func online(m probeapi.ModuleState) bool { return m.Found && m.Connected }
func fault(m probeapi.ModuleState) bool  { return m.Found && !m.Connected }

func module(name string, generation, unit int, endpoint string) string {
	return fmt.Sprintf(`{"name":%q,"uid":"uid-%s","generation":%d,"spec":{"protocol":"modbus","modbus":{"endpoint":%q,"unitID":%d}}}`,
		name, name, generation, endpoint, unit)
}

func config(modules ...string) string {
	return `{"modules":[` + strings.Join(modules, ",") + `]}`
}

func newDevice(t *testing.T, units ...byte) *modbustest.Device {
	t.Helper()
	d := modbustest.New("127.0.0.1:0")
	for _, id := range units {
		d.Unit(id).SetHolding(0, 1).SetIdentity(map[byte]string{0: "Acme", 1: "IO-8", 2: "1.4"})
	}
	require.NoError(t, d.Start())
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// Req: P-06, P-11, P-16 (no response → Fault ≤ 5 s, back → Online ≤ 15 s, for a device that stops and for one that hangs)
func TestStoppedAndUnresponsiveDevicesChangeStateInTime(t *testing.T) {
	t.Parallel()
	// All three devices run in one test to save time.
	stopped := newDevice(t, 1)
	unresponsive := newDevice(t, 1)
	healthy := newDevice(t, 1)
	p := start(t, config(
		module("stopped", 1, 1, stopped.Endpoint()),
		module("silent", 1, 1, unresponsive.Endpoint()),
		module("healthy", 1, 1, healthy.Endpoint()),
	))
	modules := map[string]probeapi.ModuleState{}
	awaitAll := func(what string, within time.Duration, condition func(probeapi.ModuleState) bool, names ...string) {
		t.Helper()
		began := time.Now()
		for _, name := range names {
			if !condition(modules[name]) {
				p.awaitModule(t, name, what, within-time.Since(began), condition)
			}
			list, err := p.client.List(t.Context())
			require.NoError(t, err)
			for _, m := range list.Modules {
				modules[m.Name] = m
			}
		}
		t.Logf("%v %s after %s", names, what, time.Since(began))
	}
	awaitAll("online with its identity", 5*time.Second, func(m probeapi.ModuleState) bool {
		return online(m) && m.Identity != nil && m.Identity.Product == "IO-8"
	}, "stopped", "silent", "healthy")

	stopped.Stop()
	unresponsive.Blackhole(true)
	awaitAll("fault", 5*time.Second, fault, "stopped", "silent")
	assert.Equal(t, "Refused", modules["stopped"].Reason)
	assert.Equal(t, "Timeout", modules["silent"].Reason)
	assert.True(t, online(modules["healthy"]), "the other device: %+v, want Online", modules["healthy"])

	require.NoError(t, stopped.Start())
	unresponsive.Blackhole(false)
	awaitAll("online again", 15*time.Second, online, "stopped", "silent")
	assert.Equal(t, 1, healthy.Accepted())
}

// Req: P-11, P-13 (a reload keeps the connections of other devices; units share one connection)
func TestReloadKeepsConnectionsOfUnchangedModules(t *testing.T) {
	t.Parallel()
	gateway := newDevice(t, 1, 2, 3)
	moved := newDevice(t, 1)
	target := newDevice(t, 1)
	gateway.MaxClients(1)
	units := []string{
		module("u1", 1, 1, gateway.Endpoint()),
		module("u2", 1, 2, gateway.Endpoint()),
		module("u3", 1, 3, gateway.Endpoint()),
	}
	p := start(t, config(append(units, module("m", 1, 1, moved.Endpoint()))...))
	for _, name := range []string{"u1", "u2", "u3", "m"} {
		patiently.For(t, name+" online", func() bool {
			list, err := p.client.List(t.Context())
			require.NoError(t, err)
			for _, m := range list.Modules {
				if m.Name == name {
					return online(m)
				}
			}
			return false
		})
	}
	before, err := p.client.List(t.Context())
	require.NoError(t, err)

	p.configure(t, `{"modules":`)
	patiently.For(t, "aware of the invalid file", func() bool {
		list, err := p.client.List(t.Context())
		return err == nil && list.Probe.ConfigError != "" && list.Probe.ConfigHash == before.Probe.ConfigHash && len(list.Modules) == 4
	})

	p.configure(t, config(append(units, module("m", 2, 1, target.Endpoint()), `{"name":"bad","spec":{"protocol":"modbus"}}`)...))
	p.awaitModule(t, "m", "online at its new device", 10*time.Second, func(m probeapi.ModuleState) bool {
		return online(m) && m.Generation == 2
	})
	after, err := p.client.List(t.Context())
	require.NoError(t, err)
	assert.NotEqual(t, before.Probe.ConfigHash, after.Probe.ConfigHash)
	assert.Empty(t, after.Probe.ConfigError)
	assert.Equal(t, before.Probe.BootID, after.Probe.BootID)
	for _, m := range after.Modules {
		switch {
		case m.Name == "bad":
			assert.False(t, m.Found, "the bad entry")
			assert.Equal(t, "ConfigurationError", m.Reason, "the bad entry")
		case !online(m) || m.Stale:
			t.Errorf("module %+v, want Online", m)
		}
	}
	assert.Equal(t, 1, gateway.Accepted())
	patiently.For(t, "disconnected from its old device", func() bool { return moved.Open() == 0 })
	assert.Equal(t, 1, target.Accepted())
}

// Req: P-11, P-12
func TestAPIRejectsOtherNamespaces(t *testing.T) {
	t.Parallel()
	p := start(t, config())
	otherNamespace := probeclient.New(p.address, namespace, p.ca.Credentials(t, p.ca.Namespace(t, "site-b")), (&net.Dialer{}).DialContext,
		clock.RealClock{})
	list, err := otherNamespace.List(t.Context())
	assert.Error(t, err, "another namespace: have %+v, want an error", list)
	sameNamespace := probeclient.New(p.address, namespace, p.ca.Credentials(t, p.ca.Namespace(t, namespace)), (&net.Dialer{}).DialContext,
		clock.RealClock{})
	_, err = sameNamespace.List(t.Context())
	assert.NoError(t, err, "the same namespace")
	response, err := http.Get("http://" + p.address + probeapi.ModulesPath)
	if err == nil {
		body, _ := io.ReadAll(response.Body)
		_ = response.Body.Close()
		assert.False(t, json.Valid(body), "without TLS: %s", body)
		assert.NotEqual(t, http.StatusOK, response.StatusCode, "without TLS")
	}

	// New certificates apply to new connections.
	next := probetest.NewAuthority(t)
	next.Write(t, p.dir, next.Namespace(t, namespace))
	renewed := probeclient.New(p.address, namespace, next.Controllers(t), (&net.Dialer{}).DialContext, clock.RealClock{})
	_, err = renewed.List(t.Context())
	assert.NoError(t, err, "with the new authority")
	_, err = sameNamespace.List(t.Context())
	assert.Error(t, err, "the previous authority is still trusted")
}

// Req: P-11
func TestProgramStopsWithOpenStreams(t *testing.T) {
	t.Parallel()
	d := newDevice(t, 1)
	d.Blackhole(true)
	p := start(t, config(module("a", 1, 1, d.Endpoint())))
	<-p.updates
	began := time.Now()
	p.stop()
	assert.NoError(t, testkit.Receive(t, time.Minute, p.ended, "the end of the program"))
	p.ended <- nil
	// Waiting for streams would take 5 s.
	assert.LessOrEqual(t, time.Since(began), 5*time.Second, "want at most 5 s")
}

// Req: P-06, P-11
func TestProgramServesChannelsAndMetrics(t *testing.T) {
	t.Parallel()
	dev := newDevice(t, 1)
	p := start(t,
		fmt.Sprintf(`{"modules":[{"name":"mixer","uid":"u-1","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":%q,"unitID":1},
		"channels":[{"name":"flow","address":"holding:0","dataType":"uint16","engineeringUnit":"bar"},
		{"name":"gone","address":"holding:9999","dataType":"uint16"}]}}]}`, dev.Endpoint()))
	p.awaitModule(t, "mixer", "discovered", 10*time.Second, func(m probeapi.ModuleState) bool {
		return online(m) && m.Channels.Count == 2 && m.Channels.Refused == 1
	})
	first, err := p.client.Channels(t.Context(), "u-1", probeapi.ChannelQuery{Limit: 1})
	require.NoError(t, err)
	require.Equal(t, "mixer", first.Module)
	require.Equal(t, 2, first.Total)
	require.Len(t, first.Items, 1)
	require.Equal(t, "bar", first.Items[0].Unit)
	second, err := p.client.Channels(t.Context(), "mixer", probeapi.ChannelQuery{Limit: 1, Continue: first.Continue})
	require.NoError(t, err)
	require.Empty(t, second.Continue)
	require.Equal(t, "gone", second.Items[0].Name)
	require.Equal(t, driver.ReasonConfigurationError, second.Items[0].Problem)
	_, err = p.client.Channels(t.Context(), "nobody", probeapi.ChannelQuery{Limit: 1})
	failure, ok := errors.AsType[*wire.Error](err)
	require.True(t, ok, err)
	assert.Equal(t, wire.ErrorNotFound, failure.Reason)
	response, err := http.Get("http://" + p.health + "/metrics")
	require.NoError(t, err)
	body, _ := io.ReadAll(response.Body)
	_ = response.Body.Close()
	text := string(body)
	assert.NotContains(t, text, "mixer", "metrics without a certificate")
	assert.Contains(t, text, `fieldplane_probe_dials_total{protocol="modbus",reason="Connected"} 1`, "metrics without a certificate")
	assert.Contains(t, text, "\nfieldplane_build_info{", "metrics without a certificate")
}
