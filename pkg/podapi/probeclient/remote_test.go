package probeclient_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// network connects the clients and servers of these tests in memory, so that synctest controls their timeouts.
var network testnet.Network

// startProbe starts a probe of site-a with one IOModule, uid-a, for plc. open returns the device through the probe.
func startProbe(
	t *testing.T, plc *modbustest.Device, wrap func(http.Handler) http.Handler,
) (open func(pair probetest.Pair) driver.Device, ca *probetest.Authority, stop func()) {
	t.Helper()
	p := ioprobe.New(ioprobe.Options{
		Open:  device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(4), "", 1).Open,
		Clock: clock.RealClock{}, Seed: 1, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})
	t.Cleanup(p.Stop)
	config, err := ioprobe.ParseConfig(fmt.Appendf(nil,
		`{"modules":[{"name":"a","uid":"uid-a","spec":{"protocol":"modbus","modbus":{"endpoint":%q,"unitID":1,"maxConnections":1}}}]}`,
		plc.Endpoint()))
	require.NoError(t, err)
	p.Apply(config)
	ca = probetest.NewAuthority(t)
	listener, err := network.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := &httptest.Server{Config: &http.Server{Handler: wrap(p.Handler())}}
	server.Listener = tls.NewListener(listener, wire.ServerConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-a"))))
	server.Start()
	t.Cleanup(server.Close)
	return func(pair probetest.Pair) driver.Device {
		address := server.Listener.Addr().String()
		client := probeclient.New(address, "site-a", ca.Credentials(t, pair), network.Dial, clock.RealClock{})
		r := probeclient.NewRemote(address, client, t.Name())
		t.Cleanup(r.Close)
		d := r.Open("uid-a", &config.Modules[0].Spec)
		t.Cleanup(func() { _ = d.Close() })
		return d
	}, ca, server.Close
}

// newDevice starts a device.
func newDevice(t *testing.T) *modbustest.Device {
	t.Helper()
	d := modbustest.New("127.0.0.1:0")
	require.NoError(t, d.StartIn(&network))
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func unchanged(h http.Handler) http.Handler { return h }

// Req: P-13, P-14
func TestRemoteDeviceUsesConnectionOfProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plc := newDevice(t)
		plc.MaxClients(1)
		plc.Unit(1).SetHolding(0, 7, 0x41CC, 0x0000)
		open, ca, _ := startProbe(t, plc, unchanged)
		d := open(ca.Namespace(t, "site-a"))
		samples, err := d.Read(t.Context(), []driver.Channel{
			{Name: "n", Address: "holding:0"},
			{Name: "f", Address: "holding:1", DataType: driver.Float32},
			{Name: "x", Address: "holding:500"},
			{Name: "y", Address: "nowhere"},
		})
		require.NoError(t, err)
		require.Len(t, samples, 4)
		assert.Equal(t, uint16(7), samples[0].Value)
		assert.Equal(t, float32(25.5), samples[1].Value)
		assert.Nil(t, samples[0].Err)
		for i, responded := range map[int]bool{2: true, 3: false} {
			s := samples[i]
			require.NotNil(t, s.Err, "sample %d", i)
			assert.Equal(t, responded, s.Err.Responded, "sample %d", i)
			assert.Equal(t, driver.ReasonConfigurationError, s.Err.Reason, "sample %d", i)
			assert.Equal(t, driver.StatusBadConfigurationError, s.Status, "sample %d", i)
		}
		require.NoError(t, d.Write(t.Context(), driver.Channel{Address: "holding:0"}, uint16(9)), "want no error and 9")
		assert.EqualValues(t, 9, plc.Unit(1).Holding(0))
		err = d.Write(t.Context(), driver.Channel{Address: "holding:0"}, -1)
		assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err), "a value that does not fit")
		assert.False(t, driver.MaybeDone(err), "a value that does not fit: %v", err)
		err = d.Write(t.Context(), driver.Channel{Address: "holding:0"}, []int{1})
		assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err), "an unsupported value")
		_, err = d.Check(t.Context())
		assert.NoError(t, err, "check")
		assert.Equal(t, 1, plc.Accepted(), "want the probe's one")
		samples, err = d.Read(t.Context(), nil)
		require.NoError(t, err, "no channels")
		assert.Empty(t, samples, "no channels")
	})
}

// Req: P-11, P-12
func TestProbeRejectsOtherNamespaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plc := newDevice(t)
		plc.Unit(1).SetHolding(0, 7)
		open, ca, _ := startProbe(t, plc, unchanged)
		d := open(ca.Namespace(t, "site-b"))
		err := d.Write(t.Context(), driver.Channel{Address: "holding:0"}, uint16(9))
		assert.Error(t, err, "have a write of another namespace without an error, want an error")
		assert.EqualValues(t, 7, plc.Unit(1).Holding(0))
	})
}

// Req: P-15
func TestErrorsBetweenClientAndProbe(t *testing.T) {
	for _, c := range []struct {
		name string
		wrap func(http.Handler) http.Handler
		want driver.Reason
		// maybeDone is true if a write may have been executed.
		maybeDone bool
	}{
		{"a probe of another module", func(http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusNotFound)
				_, _ = w.Write([]byte(`{"code":404,"reason":"NotFound","message":"no such module"}`))
			})
		}, driver.ReasonProbeUnavailable, false},
		{"a probe that is busy", func(http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = w.Write([]byte(`{"code":503,"reason":"Busy","message":"too many"}`))
			})
		}, driver.ReasonNotMeasured, false},
		{"a probe that hangs up", func(http.Handler) http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				panic(http.ErrAbortHandler)
			})
		}, driver.ReasonConnectionLost, true},
		{"not a probe", func(http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("hello")) })
		}, driver.ReasonProtocolError, true},
		{"a probe that does not answer", func(http.Handler) http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				// The server notices that the client disconnects only after it has read the body.
				_, _ = io.Copy(io.Discard, r.Body)
				<-r.Context().Done()
			})
		}, driver.ReasonTimeout, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				open, ca, _ := startProbe(t, newDevice(t), c.wrap)
				d := open(ca.Namespace(t, "site-a"))
				limit := 30 * time.Second
				if c.want == driver.ReasonTimeout {
					limit = 500 * time.Millisecond
				}
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				_, err := d.Read(ctx, []driver.Channel{{Address: "holding:0"}})
				e, ok := errors.AsType[*driver.Error](err)
				require.True(t, ok, "read: %v", err)
				assert.Equal(t, c.want, e.Reason, "read")
				assert.False(t, e.Responded, "read")
				assert.Contains(t, e.Error(), "the probe at", "read")
				ctx, cancel = context.WithTimeout(t.Context(), limit)
				defer cancel()
				err = d.Write(ctx, driver.Channel{Address: "holding:0"}, uint16(1))
				assert.Equal(t, c.want, driver.ReasonOf(err), "write")
				assert.Equal(t, c.maybeDone, driver.MaybeDone(err), "write")
			})
		})
	}
}

// Req: P-15
func TestStoppedProbeIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open, ca, stop := startProbe(t, newDevice(t), unchanged)
		d := open(ca.Namespace(t, "site-a"))
		stop()
		err := d.Write(t.Context(), driver.Channel{Address: "holding:0"}, uint16(1))
		assert.Equal(t, driver.ReasonProbeUnavailable, driver.ReasonOf(err), "write")
		assert.False(t, driver.MaybeDone(err), "write: %v", err)
		assert.ErrorContains(t, err, "connection refused", "write")
		_ = d.Close()
		_, err = d.Read(t.Context(), []driver.Channel{{Address: "holding:0"}})
		assert.Error(t, err, "have a read from a closed device, want an error")
	})
}

// Req: P-15, P-16 (a safe value must be the last value)
func TestAbandonedWriteIsNotExecutedAfterNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plc := newDevice(t)
		plc.Unit(1).SetHolding(0, 0)
		arrived := make(chan struct{})
		first := true
		open, ca, _ := startProbe(t, plc, func(h http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.HasSuffix(r.URL.Path, "/write") && first {
					// Delay the first write.
					first = false
					body, _ := io.ReadAll(r.Body)
					close(arrived)
					time.Sleep(300 * time.Millisecond)
					r = r.WithContext(context.WithoutCancel(r.Context()))
					r.Body = io.NopCloser(strings.NewReader(string(body)))
				}
				h.ServeHTTP(w, r)
			})
		})
		d := open(ca.Namespace(t, "site-a"))
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-arrived
			cancel()
		}()
		err := d.Write(ctx, driver.Channel{Address: "holding:0"}, uint16(1))
		assert.True(t, driver.MaybeDone(err), "abandoned write: have %v, want an uncertain result", err)
		assert.NoError(t, d.Write(t.Context(), driver.Channel{Address: "holding:0"}, uint16(2)), "next write")
		time.Sleep(600 * time.Millisecond)
		assert.EqualValues(t, 2, plc.Unit(1).Holding(0), "want that of the later write")
	})
}

// Req: S-04
func TestDeviceOfUnknownProbeIsNotMeasured(t *testing.T) {
	ca := probetest.NewAuthority(t)
	client := probeclient.New("", "site-a", ca.Credentials(t, ca.Namespace(t, "site-a")), network.Dial, clock.RealClock{})
	r := probeclient.NewRemote("", client, t.Name())
	defer r.Close()
	d := r.Open("uid-a", &v1alpha1.IOModuleSpec{})
	defer d.Close()
	_, checkErr := d.Check(t.Context())
	_, readErr := d.Read(t.Context(), []driver.Channel{{Address: "holding:0"}})
	for _, err := range []error{checkErr, readErr, d.Write(t.Context(), driver.Channel{Address: "holding:0"}, uint16(1))} {
		assert.Equal(t, driver.ReasonNotMeasured, driver.ReasonOf(err), err)
		assert.False(t, driver.MaybeDone(err), err)
	}
}
