package values

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// Options are the dependencies of Devices.
type Options struct {
	// Open opens the device of an IOModule without connecting. Its errors are *driver.Error.
	Open  func(config.Module) (driver.Device, error)
	Store *Store
	Clock clock.Clock
	// Seed is the seed of the jitter.
	Seed uint64
	// Stalls detects pauses of this process. Nil: it has none.
	Stalls device.Stalls
	// Changed is called when the reported state of a device changes. Measured is called after each scheduled read or check.
	Changed  func()
	Measured func(err error, took time.Duration)
	Log      logr.Logger

	// grid is set by NewDevices.
	grid *device.Grid
}

// open opens an IOModule's device. It returns a panic of the driver as an error.
func (o *Options) open(m config.Module) (d driver.Device, err error) {
	if m.Err != nil {
		return nil, m.Err
	}
	defer device.Recover(&err, o.Log, m.Name)
	return o.Open(m)
}

// Set has the devices of one config. It does not change.
type Set struct {
	Config *config.Config
	// Devices has the open devices by the name of their IOModule. Errors has all other IOModules, also missing ones that a tag names.
	Devices map[string]*Device
	Errors  map[string]error
}

// Devices keeps one open Device for each IOModule of the Unit's config. Users can edit an IOModule while the plant runs, so each new config
// keeps the connections, values and known failures that are still valid.
//
// Apply and Close must not run at the same time.
type Devices struct {
	options Options
	// opened counts the opened devices, to give each its own random seed.
	opened  uint64
	current atomic.Pointer[Set]
	// lines limits the use of connections that this runtime shares with other pods, by host:port.
	lines map[string]*turns
}

// NewDevices returns Devices without a config.
func NewDevices(o Options) *Devices {
	o.grid = &device.Grid{}
	all := &Devices{options: o, lines: map[string]*turns{}}
	all.current.Store(&Set{Config: &config.Config{}})
	return all
}

// Apply opens the devices of a config. Unchanged IOModules keep their connection. A changed IOModule opens its new device before it closes
// the old one, so that both can share the connection. After activate returns, the caller must use only the devices of the new Set.
func (all *Devices) Apply(c *config.Config, activate func(*Set)) {
	previous := all.current.Load()
	tags := config.ByModule(c.Tags)
	next, replacements := all.open(c, previous)
	sources := next.assignSources(tags)
	all.handOver(replacements)

	all.options.Store.apply(c.Tags, sources)
	batches := &reading.Batches{}
	for name, d := range next.Devices {
		d.configure(c.Modules[name], tags[name], batches)
	}
	all.current.Store(next)
	activate(next)
	previous.closeExcept(next)
	for name, d := range next.Devices {
		if previous.Devices[name] != d {
			r := newReader(d)
			d.Start(r.run, r.readConcurrently, d.followProperties, d.followHeartbeat)
		}
	}
}

// assignSources returns a source, the state that the tags of one device share in the store, for each IOModule that a tag names. Without an
// open device, the source carries the error, which makes these tags Bad. The error of a missing IOModule is also added to s.Errors, so
// call assignSources before s is in use.
func (s *Set) assignSources(tags map[string][]*config.Tag) map[string]*source {
	sources := map[string]*source{}
	for name := range tags {
		if d := s.Devices[name]; d != nil {
			sources[name] = d.source
			continue
		}
		if s.Errors[name] == nil {
			s.Errors[name] = s.Config.Module(name).Err
		}
		sources[name] = &source{problem: s.Errors[name].Error()}
	}
	return sources
}

// handOver copies the state of each replaced Device to its successor.
func (all *Devices) handOver(replacements map[*Device]*Device) {
	// Let the requests of the previous Devices finish before their state is copied. If frequent edits canceled each request before its
	// timeout, an unresponsive device would never count as lost. Safe values are still written during this wait.
	var edited []*device.Monitor
	for old := range replacements {
		edited = append(edited, old.Monitor)
	}
	device.Finish(all.options.Clock, edited)
	for old, d := range replacements {
		d.inherit(old)
	}
}

// open returns the devices of a config. replacements maps a previous Device to its successor, if an edit needs a new driver for the same
// physical device.
func (all *Devices) open(c *config.Config, previous *Set) (next *Set, replacements map[*Device]*Device) {
	next = &Set{Config: c, Devices: map[string]*Device{}, Errors: map[string]error{}}
	replacements = map[*Device]*Device{}
	for name, m := range c.Modules {
		old := previous.Devices[name]
		mayReuse := old != nil && m.Err == nil
		if mayReuse && old.Module().SameConnection(m) {
			next.Devices[name] = old
			continue
		}
		opened, err := all.options.open(m)
		if err != nil {
			next.Errors[name] = err
			all.options.Log.Info("IOModule cannot be used", "module", name, "reason", driver.ReasonOf(err), "message", driver.CauseOf(err))
			continue
		}
		all.opened++
		d := newDevice(&all.options, m, opened, rand.New(rand.NewPCG(all.options.Seed, all.opened))) //nolint:gosec // Delays are no secret.
		if m.Shared {
			// The device has too few connections, so the runtime uses it through the probe pod that monitors it.
			d.share(all.turnsOf(m), rand.New(rand.NewPCG(all.opened, all.options.Seed))) //nolint:gosec // Delays are no secret.
		}
		next.Devices[name] = d
		if old != nil {
			// The probe may still execute a write from before the edit, and later writes must not overtake that write.
			d.probeBusyUntil = old.probeBusyUntil
		}
		if old != nil && old.Module().SameDevice(m.Module) {
			replacements[old] = d
		}
		if old != nil && old.Module().SameValues(m) {
			// With the same source, the store keeps the values of the tags.
			d.source = old.source
		}
	}
	return next, replacements
}

// turnsOf returns the object that limits how long this runtime occupies the connection of a shared device. All devices at one host and port
// get the same object, because they use the same connection.
func (all *Devices) turnsOf(m config.Module) *turns {
	hostPort, _ := protocol.Connection(&m.Spec)
	if all.lines[hostPort] == nil {
		all.lines[hostPort] = &turns{}
	}
	return all.lines[hostPort]
}

// SetProbes changes the addresses of the probes of shared IOModules, by their names.
func (all *Devices) SetProbes(addresses map[string]string) {
	devices := all.current.Load().Devices
	for name, address := range addresses {
		if d := devices[name]; d != nil && d.shared != nil {
			d.shared.setProbe(address)
		}
	}
}

// Close closes all devices. The values stay as they are.
func (all *Devices) Close() {
	none := &Set{Config: &config.Config{}}
	all.current.Load().closeExcept(none)
	all.current.Store(none)
}

// Closed reports whether no device is open.
func (all *Devices) Closed() bool { return len(all.current.Load().Devices) == 0 }

func (s *Set) closeExcept(kept *Set) {
	var closed sync.WaitGroup
	for name, d := range s.Devices {
		if kept.Devices[name] != d {
			closed.Go(func() { d.Stop(func() { d.Close(d.Driver) }) })
		}
	}
	closed.Wait()
}

// Connections returns the state of each IOModule, sorted by name.
func (all *Devices) Connections() []runtimeapi.ModuleConnection {
	s := all.current.Load()
	var modules []runtimeapi.ModuleConnection
	for _, name := range slices.Sorted(maps.Keys(s.Config.Modules)) {
		if d := s.Devices[name]; d != nil {
			modules = append(modules, d.moduleConnection())
			continue
		}
		err := s.Errors[name]
		modules = append(modules, runtimeapi.ModuleConnection{
			Name: name, UID: s.Config.Modules[name].UID, Known: true, Reason: string(driver.ReasonOf(err)), Message: driver.CauseOf(err),
		})
	}
	return modules
}

// FailedRequired is like Failed, but leaves out the devices that the Unit only monitors.
func (all *Devices) FailedRequired() []string {
	modules := all.current.Load().Config.Modules
	return slices.DeleteFunc(all.Failed(), func(name string) bool {
		module, exists := modules[name]
		return !exists || module.MonitorOnly
	})
}

// Failed returns the devices that are lost, unreadable, halted or replaced, sorted. It skips those without a tag or out of service.
func (all *Devices) Failed() []string {
	var failed []string
	for name, d := range all.current.Load().Devices {
		required := len(d.settings.Load().latest) > 0 && !d.OutOfService()
		if required && d.Failed() {
			failed = append(failed, name)
		}
	}
	slices.Sort(failed)
	return failed
}
