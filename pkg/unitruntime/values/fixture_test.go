package values

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

const (
	deviceAddress = "127.0.0.1:1000"
	probeAddress  = "127.0.0.1:9443"
	// step is how often tests look at a Unit.
	step = 50 * time.Millisecond
)

// plant has real drivers and a real probe on a network in memory. Its IOModules a and b name the same device.
type plant struct {
	t       *testing.T
	network testnet.Network
	// spec has the members of the IOModules' spec.
	spec string
	// credentials are set if the Units use the device through the probe.
	credentials *wire.Credentials
	stopProbe   func()
}

// inPlant runs a test in virtual time.
func inPlant(t *testing.T, name string, test func(t *testing.T, p *plant)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, &plant{t: t}) })
	})
}

// onBothPaths runs a test with a direct connection and through the probe.
func onBothPaths(t *testing.T, name string, test func(t *testing.T, p *plant, shared bool)) {
	t.Helper()
	for path, shared := range map[string]bool{"direct": false, "probe": true} {
		inPlant(t, name+"/"+path, func(t *testing.T, p *plant) { test(t, p, shared) })
	}
}

// start starts a simulator.
func (p *plant) start(simulator interface {
	StartIn(*testnet.Network) error
	Stop()
}, spec string) {
	require.NoError(p.t, simulator.StartIn(&p.network))
	p.t.Cleanup(simulator.Stop)
	p.spec = spec
}

func (p *plant) drivers(serial uint32) device.Drivers {
	return device.NewDrivers(device.DialAll(p.network.Dial), driver.NewConnectLimit(4), "", serial)
}

// modules returns the entries of the IOModules. more has further members of each. $NAME in the spec stands for the name.
func (p *plant) modules(more string, names ...string) string {
	var entries []string
	for _, name := range names {
		spec := strings.ReplaceAll(p.spec, "$NAME", name)
		entries = append(entries, fmt.Sprintf(`{"name":%[1]q,"uid":%[1]q,"generation":1,"spec":{%s}%s}`, name, spec, more))
	}
	return strings.Join(entries, ",")
}

// share starts a probe for devices if shared is true.
func (p *plant) share(shared bool, names ...string) {
	if !shared {
		return
	}
	program := ioprobe.New(ioprobe.Options{
		Open: p.drivers(1).Open, Clock: clock.RealClock{}, Seed: 1, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})
	file, err := ioprobe.ParseConfig([]byte(`{"modules":[` + p.modules("", names...) + `]}`))
	require.NoError(p.t, err)
	program.Apply(file)
	authority := probetest.NewAuthority(p.t)
	p.credentials = new(authority.Credentials(p.t, authority.Namespace(p.t, "site")))
	listener, err := p.network.Listen("tcp", probeAddress)
	require.NoError(p.t, err)
	server := &http.Server{Handler: program.Handler(), ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0)}
	go func() { _ = server.Serve(tls.NewListener(listener, wire.ServerConfig("site", *p.credentials))) }()
	p.stopProbe = sync.OnceFunc(func() {
		_ = server.Close()
		program.Stop()
	})
	p.t.Cleanup(p.stopProbe)
}

// unit has the devices and the values of one runtime.
type unit struct {
	*Devices
	plant *plant
	store *Store
	gaps  gaps
}

func (p *plant) newUnit(seed uint64) *unit {
	drivers := p.drivers(uint32(2 + seed))
	var via *probeclient.Remote
	if p.credentials != nil {
		client := probeclient.New(probeAddress, "site", *p.credentials, p.network.Dial, clock.RealClock{})
		via = probeclient.NewRemote(probeAddress, client, fmt.Sprint("unit-", seed))
		p.t.Cleanup(via.Close)
	}
	u := &unit{plant: p, store: NewStore(clock.RealClock{})}
	u.store.AddObserver(u.gaps.observe)
	u.Devices = NewDevices(Options{
		Open: func(m config.Module) (driver.Device, error) {
			if m.Shared {
				return via.Open(m.UID, &m.Spec), nil
			}
			return drivers.Open(m.Spec)
		},
		Store: u.store, Clock: clock.RealClock{}, Seed: seed, Changed: func() {}, Measured: func(error, time.Duration) {},
	})
	p.t.Cleanup(u.Close)
	return u
}

// apply gives the Unit IOModules and tags. The tag m/level has an interlock if interlocked is true.
func (u *unit) apply(modules []string, interlocked bool, tags ...string) {
	var via, logic string
	if u.plant.credentials != nil {
		via = `,"via":{"address":"` + probeAddress + `"}`
	}
	if interlocked {
		logic = `,"logic":{"interlocks":[{"name":"overfill","tag":"m/level","above":90}]}`
	}
	c, err := config.Parse(fmt.Appendf(nil, `{"unit":{"name":"mixer","uid":"1"},"modules":[%s],"tags":[%s]%s}`,
		u.plant.modules(via, modules...), strings.Join(tags, ","), logic))
	require.NoError(u.plant.t, err)
	require.NoError(u.plant.t, c.NotUnderstood)
	u.Apply(c, func(*Set) {})
}

// device returns the device of IOModule a.
func (u *unit) device() *Device { return u.current.Load().Devices["a"] }

func (u *unit) status(name string) driver.StatusCode {
	return u.store.Current(runtimeapi.TagKey{ControlModule: "m", Name: name}).Status
}

func tagEntry(name, module, address string, period time.Duration) string {
	return fmt.Sprintf(`{"controlModule":"m","name":%q,"ioModule":%q,"address":%q,"dataType":"int16","period":%q}`,
		name, module, address, period)
}

// during calls check at each step for a duration.
func during(d time.Duration, check func()) {
	for range d / step {
		time.Sleep(step)
		check()
	}
}

// within waits for a condition, and fails if that takes longer than limit.
func within(t *testing.T, limit time.Duration, what string, reached func() bool) {
	t.Helper()
	for deadline := time.Now().Add(limit); !reached(); time.Sleep(step) {
		require.True(t, time.Now().Before(deadline), "%s: not within %s", what, limit)
	}
}
