// Package drivers tests that all drivers keep the same promises, directly and through a probe.
package drivers

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// callTime and holdTime are the times that a runtime gives to a call with the default timeout.
const (
	callTime = 4 * time.Second
	holdTime = 5 * time.Second
)

// site is a network with one path to its devices.
type site struct {
	*testing.T
	network  *testnet.Network
	protocol v1alpha1.Protocol
	viaProbe bool
	// joinsPoints is true if one request can have several points.
	joinsPoints bool
}

// overPaths runs a test in virtual time, directly and through a probe.
func overPaths(t *testing.T, name string, test func(site)) {
	for _, viaProbe := range []bool{false, true} {
		t.Run(fmt.Sprintf("%s/probe=%t", name, viaProbe), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(site{T: t, network: &testnet.Network{}, viaProbe: viaProbe}) })
		})
	}
}

func overProtocols(t *testing.T, name string, test func(site)) {
	for _, protocol := range devices.Protocols() {
		overPaths(t, fmt.Sprint(name, "/", protocol), func(s site) {
			s.protocol = protocol
			test(s)
		})
	}
}

func (s site) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	s.Cleanup(cancel)
	return ctx
}

func (s site) hold() context.Context {
	return driver.With(s.within(holdTime), driver.Options{Hold: true})
}

// start starts a device whose points have their own number as value.
func (s site) start(points int, scattered bool) (*devices.Device, []driver.Channel) {
	types := slices.Repeat([]v1alpha1.DataType{v1alpha1.DataTypeInt16}, points)
	plc, err := devices.Start(devices.Options{Protocol: s.protocol, Network: s.network, Points: types, Scattered: scattered})
	require.NoError(s, err)
	s.Cleanup(plc.Close)
	var channels []driver.Channel
	for point := range points {
		plc.Set(point, float64(point))
		channels = append(channels, driver.Channel{Address: plc.Address(point), DataType: driver.Int16})
	}
	return plc, channels
}

func withTimeout(spec v1alpha1.IOModuleSpec, timeout time.Duration) v1alpha1.IOModuleSpec {
	spec.Probe = &v1alpha1.ProbeSettings{Timeout: &scalar.Duration{Duration: timeout}}
	return spec
}

// open returns the devices of IOModules.
func (s site) open(specs ...v1alpha1.IOModuleSpec) (clients []driver.Device) {
	dial := func(v1alpha1.Protocol) func(context.Context, string, string) (net.Conn, error) { return s.network.Dial }
	drivers := device.NewDrivers(dial, driver.NewConnectLimit(4), s.TempDir(), 1)
	config := &ioprobe.Config{}
	for i, spec := range specs {
		entry, err := json.Marshal(configfile.Module{Name: fmt.Sprint(i), UID: fmt.Sprint(i), Spec: &spec})
		require.NoError(s, err)
		config.Modules = append(config.Modules, device.ParseModule(entry, nil))
	}
	open := func(m device.Module) (driver.Device, error) { return drivers.Open(m.Spec) }
	if s.viaProbe {
		via := s.startProbe(drivers, config)
		open = func(m device.Module) (driver.Device, error) { return via.Open(m.UID, &m.Spec), nil }
	}
	for _, m := range config.Modules {
		client, err := open(m)
		require.NoError(s, err)
		s.Cleanup(func() { _ = client.Close() })
		clients = append(clients, client)
	}
	return clients
}

func (s site) startProbe(drivers device.Drivers, config *ioprobe.Config) *probeclient.Remote {
	p := ioprobe.New(ioprobe.Options{Open: drivers.Open, Clock: clock.RealClock{}, Log: logr.Discard(), Registry: prometheus.NewRegistry()})
	s.Cleanup(p.Stop)
	p.Apply(config)
	ca := probetest.NewAuthority(s.T)
	credentials := ca.Credentials(s.T, ca.Namespace(s.T, "site"))
	listener, err := s.network.Listen("tcp", "127.0.0.1:0")
	require.NoError(s, err)
	server := &http.Server{Handler: p.Handler()}
	go func() { _ = server.Serve(tls.NewListener(listener, wire.ServerConfig("site", credentials))) }()
	s.Cleanup(func() { _ = server.Close() })
	address := listener.Addr().String()
	via := probeclient.NewRemote(address, probeclient.New(address, "site", credentials, s.network.Dial, clock.RealClock{}), "runtime")
	s.Cleanup(via.Close)
	return via
}

// keepChecking checks a device until the test ends.
func (s site) keepChecking(ctx context.Context, client driver.Device) {
	done := make(chan struct{})
	s.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			_, _ = client.Check(ctx)
			time.Sleep(300 * time.Millisecond)
		}
	}()
}
