package ioprobe

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Options are the dependencies of a Probe.
type Options struct {
	Open  device.Open
	Clock clock.WithTicker
	// Seed is the seed of the jitter, the random delay that spreads the checks over time.
	Seed uint64
	// BootID is different after each start.
	BootID   string
	Log      logr.Logger
	Registry *prometheus.Registry
	// Stalls detects pauses of this process. If it is nil, the probe assumes that there are no pauses.
	Stalls device.Stalls
}

// Probe checks whether field devices respond. Its config has an entry for each IOModule, and each IOModule gets a supervisor: a
// goroutine that checks the device. Many devices accept only one connection, so clients, such as Unit runtimes, can also read and
// write through the supervisor's connection.
//
// An IOModule is in one of three situations:
//
//	its entry                                      in supervisors            in broken
//	works                                          yes                       no
//	has become invalid                             with the previous entry   yes
//	was never valid, or is refused by the driver   no                        yes
//
// The second case exists so that a bad edit cannot keep a Unit from writing its safe values.
type Probe struct {
	options Options
	// states has the results of the checks, and catalogue has the discovered channels. Clients read both.
	states    *states
	catalogue *catalogue
	// discoveries is a semaphore that limits how many devices are asked for their channels at the same time.
	discoveries chan struct{}
	metrics     *metrics
	modules     *perModuleCollector
	grid        device.Grid
	// faultCount counts the faults of all devices, to give each fault an ID.
	faultCount atomic.Int64
	// diagnosedEndpoints has each host:port at which "device doctor" is diagnosing a device.
	diagnosedEndpoints sync.Map

	// applyMu serializes Apply and Stop, and guards the fields of this group. Its maps are keyed by the name of the IOModule.
	applyMu     sync.Mutex
	supervisors map[string]*supervisor
	// broken has the entries that are invalid, or that the driver refuses to open.
	broken map[string]device.Module
	// started counts the supervisors so far. It gives each one its own jitter.
	started uint64

	// mu guards the fields below, which the requests of clients use. So requests do not wait for a slow Apply.
	mu          sync.Mutex
	configHash  string
	configError string
	// supervisorsByUID has the running supervisors, by the UID of the IOModule.
	supervisorsByUID map[string]*supervisor
	// brokenErrors has the error of each broken IOModule, by UID.
	brokenErrors map[string]*driver.Error
	// writes keeps a delayed write from undoing a later write, for each IOModule by name. It outlasts the replacement of a supervisor.
	writes map[string]*writeOrder
}

// New returns a probe without IOModules.
func New(o Options) *Probe {
	p := &Probe{
		options:          o,
		states:           newStates(o.Clock),
		catalogue:        newCatalogue(o.BootID),
		discoveries:      make(chan struct{}, maxDiscoveries),
		modules:          newPerModuleCollector(),
		supervisors:      map[string]*supervisor{},
		broken:           map[string]device.Module{},
		supervisorsByUID: map[string]*supervisor{},
		brokenErrors:     map[string]*driver.Error{},
		writes:           map[string]*writeOrder{},
	}
	p.metrics = newMetrics(o.Registry, p)
	return p
}

// Apply activates a config in three steps:
//
//	removeUnwanted       stops the supervisors of deleted IOModules
//	prepare              opens a device for each new or changed IOModule
//	replaceSupervisors   stops the old supervisors of these IOModules, and starts the new ones
//
// The new device is opened before the old one is closed, so that both can share the connection. The state stays as long as the IOModule
// names the same device: an edit of its channels neither clears a fault nor makes an Online device Unknown.
func (p *Probe) Apply(c *Config) {
	p.applyMu.Lock()
	defer p.applyMu.Unlock()

	wanted := map[string]device.Module{}
	for _, m := range c.Modules {
		wanted[m.Name] = m
	}
	p.removeUnwanted(wanted)
	var replacements []replacement
	for _, m := range c.Modules {
		if next, changed := p.prepare(m); changed {
			replacements = append(replacements, next)
		}
	}
	p.replaceSupervisors(replacements)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.configHash = c.Hash
	p.configError = ""
	if c.Unnamed > 0 {
		p.configError = fmt.Sprintf("config file: %d entries have no name and are ignored", c.Unnamed)
	}
}

// replaceSupervisors stops the old supervisors concurrently, and starts each successor as soon as its own predecessor has ended. So one
// slow device does not interrupt the checks of the other devices. The caller holds applyMu.
func (p *Probe) replaceSupervisors(replacements []replacement) {
	stopped := make(chan replacement)
	for _, next := range replacements {
		go func() {
			if next.old != nil {
				// Let a running check complete, so that its result is not lost.
				device.Finish(p.options.Clock, []*device.Monitor{next.old.Monitor})
				p.stopSupervisors([]*supervisor{next.old})
			}
			stopped <- next
		}()
	}
	for range replacements {
		p.startSupervisor(<-stopped)
	}
}

// removeUnwanted stops and forgets the IOModules that the new config no longer has. The caller holds applyMu.
func (p *Probe) removeUnwanted(wanted map[string]device.Module) {
	var stopping []*supervisor
	for name, s := range p.supervisors {
		m, isWanted := wanted[name]
		// If an entry becomes invalid, its supervisor normally continues with the previous entry. But a new UID means that the IOModule was
		// deleted and created again, and the supervisor of the deleted IOModule must stop.
		recreatedInvalid := m.Err != nil && m.UID != s.module.UID
		if !isWanted || recreatedInvalid {
			stopping = append(stopping, s)
			delete(p.supervisors, name)
		}
	}
	p.stopSupervisors(stopping)
	for _, s := range stopping {
		p.forget(s.module.Name)
	}
	for name, m := range p.broken {
		if _, ok := wanted[name]; !ok {
			p.removeBroken(m)
			p.forget(name)
		}
	}
}

// forget removes all data of an IOModule.
func (p *Probe) forget(name string) {
	p.states.remove(name)
	p.catalogue.remove(name)
	p.modules.remove(name)
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.writes, name)
}

// removeBroken removes an IOModule from the broken ones.
func (p *Probe) removeBroken(m device.Module) {
	delete(p.broken, m.Name)
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.brokenErrors, m.UID)
}

// replacement is a new or changed IOModule.
type replacement struct {
	module device.Module
	// device and err have three combinations:
	//
	//	only device   the new entry works
	//	only err      the new entry is broken, and no device is open
	//	both          the new entry is invalid, and device is that of the last valid entry
	device driver.Device
	err    error
	// old is nil if the device was not supervised.
	old *supervisor
}

// prepare compares an entry of the new config with what is running. If the IOModule is new or its settings have changed, prepare opens the
// device for a new supervisor. Otherwise it updates the IOModule in place, and changed is false.
func (p *Probe) prepare(m device.Module) (next replacement, changed bool) {
	next = replacement{module: m, old: p.supervisors[m.Name]}
	broken, wasBroken := p.broken[m.Name]
	sameSettings := next.old != nil && next.old.module.Same(m)
	staysValid := m.Err == nil && !wasBroken
	// The running supervisor can stay. It only needs the new generation and baseline (what the device reported first).
	if sameSettings && staysValid {
		device.SetBaseline(next.old.device, m.Baseline)
		next.old.baseline = m.Baseline
		next.old.generation.Store(m.Generation)
		p.states.setGeneration(m.Name, m.Generation)
		return next, false
	}
	// The IOModule is still broken in the same way.
	if wasBroken && broken.Same(m) {
		p.broken[m.Name] = m
		p.states.setGeneration(m.Name, m.Generation)
		return next, false
	}
	if m.Err != nil {
		next.err = m.Err
		next.device = p.reopen(next.old)
	} else {
		next.device, next.err = p.open(m)
		device.SetBaseline(next.device, m.Baseline)
	}
	return next, true
}

// reopen opens a device with the entry of the supervisor s, because s closes its own device when it stops. The result is nil if s is nil,
// or if opening fails.
func (p *Probe) reopen(s *supervisor) driver.Device {
	if s == nil {
		return nil
	}
	d, err := p.open(s.module)
	if err != nil {
		return nil
	}
	device.SetBaseline(d, s.baseline)
	return d
}

// startSupervisor completes a replacement after the old supervisor has ended. A working entry gets a new supervisor. A broken entry is
// reported, and its device stays supervised with the last valid entry if prepare could reopen that device.
func (p *Probe) startSupervisor(next replacement) {
	m := next.module
	old := next.old
	delete(p.supervisors, m.Name)
	if broken, ok := p.broken[m.Name]; ok {
		p.removeBroken(broken)
	}
	if next.err == nil {
		s := p.newSupervisor(m, next.device, p.states, p.catalogue)
		p.handOver(old, s)
		p.modules.put(m.Name, s.moduleMetrics)
		p.launch(s)
		return
	}
	p.reportBroken(m, next.err)
	if m.Err != nil && next.device != nil {
		p.serveLastValidEntry(old, next.device)
	}
}

// serveLastValidEntry continues with the entry of old after the new entry has turned out invalid. The probe may have the device's only
// connection, which a Unit needs to write its safe values. The results go to throwaway stores, so that clients still see the error.
func (p *Probe) serveLastValidEntry(old *supervisor, reopened driver.Device) {
	m := old.module
	m.Baseline = old.baseline
	s := p.newSupervisor(m, reopened, newStates(p.options.Clock), newCatalogue(p.options.BootID))
	p.handOver(old, s)
	p.launch(s)
}

// handOver gives s the state of old, which may be nil, if both have the same device. Otherwise it forgets the discovered channels.
func (p *Probe) handOver(old, s *supervisor) {
	if old != nil && old.module.SameDevice(s.module) {
		s.inherit(old)
		return
	}
	p.catalogue.remove(s.module.Name)
}

// launch registers and starts a supervisor.
func (p *Probe) launch(s *supervisor) {
	p.started++
	p.supervisors[s.module.Name] = s
	p.offerToClients(s)
	s.publish()
	s.Start(s.run, s.followHeartbeat)
}

// newSupervisor returns a supervisor that is not started yet. It will put its results into states and catalogue.
func (p *Probe) newSupervisor(m device.Module, opened driver.Device, states *states, catalogue *catalogue) *supervisor {
	precedence := newPrecedence()
	jitter := rand.New(rand.NewPCG(p.options.Seed, p.started)) //nolint:gosec // Delays are no secret.
	s := &supervisor{
		Monitor: device.NewMonitor(m, device.Options{
			Clock: p.options.Clock, Rand: jitter, Grid: &p.grid, Log: p.options.Log, Stalls: p.options.Stalls,
			Pace:           func(period time.Duration, lost bool) driver.Pace { return driver.PaceOf(opened, period, lost) },
			ProgramChanged: func() { wakeup.Send(precedence.checkNow) },
		}),
		module:        m,
		baseline:      m.Baseline,
		device:        opened,
		clock:         p.options.Clock,
		states:        states,
		metrics:       p.metrics,
		moduleMetrics: &moduleMetrics{},
		log:           p.options.Log,
		newFaultID:    p.newFaultID,
		discovery:     discovery{slots: p.discoveries, catalogue: catalogue, results: make(chan discoveryResult, 1)},
		sharing:       newSharing(),
		precedence:    precedence,
		checkLock:     make(chan struct{}, 1),
	}
	s.generation.Store(m.Generation)
	s.state = unmeasuredState(m, p.options.Clock.Now())
	return s
}

// offerToClients lets the requests of clients find a supervisor. The supervisor continues the order of writes of its predecessor.
func (p *Probe) offerToClients(s *supervisor) {
	p.mu.Lock()
	if p.writes[s.module.Name] == nil {
		p.writes[s.module.Name] = &writeOrder{lock: make(chan struct{}, 1), newest: map[string]uint64{}}
	}
	s.writes = p.writes[s.module.Name]
	p.supervisorsByUID[s.module.UID] = s
	p.mu.Unlock()
}

// reportBroken reports a device that cannot be supervised. Its state is Unknown.
func (p *Probe) reportBroken(m device.Module, err error) {
	p.broken[m.Name] = m
	p.catalogue.remove(m.Name)
	p.modules.remove(m.Name)
	state := unmeasuredState(m, p.options.Clock.Now())
	state.Reason = string(driver.ReasonOf(err))
	state.Message = printable(driver.CauseOf(err))
	const neverStale = 0
	p.states.set(state, neverStale)
	p.mu.Lock()
	p.brokenErrors[m.UID] = &driver.Error{Reason: driver.ReasonOf(err), Err: errors.New(driver.CauseOf(err))}
	p.mu.Unlock()
	p.options.Log.Info("IOModule cannot be supervised", "module", m.Name, "reason", state.Reason, "message", state.Message)
}

// open opens an IOModule's device. It returns a panic of the driver as an error.
func (p *Probe) open(m device.Module) (d driver.Device, err error) {
	defer device.Recover(&err, p.options.Log, m.Name)
	return p.options.Open(m.Spec)
}

// newFaultID returns a unique identifier for a fault, also after restarts.
func (p *Probe) newFaultID() string {
	return fmt.Sprintf("%s-%d", p.options.BootID, p.faultCount.Add(1))
}

// stopSupervisors stops supervisors and closes their devices. It does so concurrently, because each device may take a second.
func (p *Probe) stopSupervisors(supervisors []*supervisor) {
	var closing sync.WaitGroup
	for _, s := range supervisors {
		p.mu.Lock()
		if p.supervisorsByUID[s.module.UID] == s {
			delete(p.supervisorsByUID, s.module.UID)
		}
		p.mu.Unlock()
		closing.Go(func() {
			s.Stop(func() {
				s.sharing.end()
				s.Close(s.device)
			})
		})
	}
	closing.Wait()
}

// Stop stops all supervisors and closes their connections. The states stay as they are.
func (p *Probe) Stop() {
	p.applyMu.Lock()
	defer p.applyMu.Unlock()
	var all []*supervisor
	for name, s := range p.supervisors {
		all = append(all, s)
		delete(p.supervisors, name)
	}
	p.stopSupervisors(all)
}

// Refuse reports the error of a new config file. The current config stays active.
func (p *Probe) Refuse(err error) {
	p.metrics.configErrors.Inc()
	p.options.Log.Error(err, "The config file is invalid; the previous config stays active")
	p.mu.Lock()
	defer p.mu.Unlock()
	p.configError = err.Error()
}

// Info returns the probe's description of itself.
func (p *Probe) Info() probeapi.ProbeInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	return probeapi.ProbeInfo{
		BootID:      p.options.BootID,
		ConfigHash:  p.configHash,
		ConfigError: p.configError,
		Time:        p.options.Clock.Now(),
	}
}

// List returns the states of all IOModules.
func (p *Probe) List() probeapi.List {
	return probeapi.List{Probe: p.Info(), Modules: p.states.list()}
}
