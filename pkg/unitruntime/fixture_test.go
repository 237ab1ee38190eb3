package unitruntime

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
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
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish"
)

// fakeDevice is a device without a network. Tests can cut its link, make it refuse, delay or hang, and read what was written.
type fakeDevice struct {
	mu      sync.Mutex
	values  map[string]any
	refused map[string]*driver.Error
	times   map[string]time.Time
	ranges  map[string]*driver.Range
	units   map[string]string
	link    *driver.Error
	delay   time.Duration
	// closeDelay is how long Close takes.
	closeDelay time.Duration
	// linePeriod is how often the line has time for the device.
	linePeriod time.Duration
	// hangs blocks all calls until it is closed.
	hangs chan struct{}
	// writeHangs blocks only writes.
	writeHangs chan struct{}
	panics     bool
	written    []string
	reads      int
	checks     int
	inCall     int
	closed     int
	// lastRead is the number of channels in the last read.
	lastRead int
	// ignored are the addresses whose writes get no response.
	ignored   map[string]bool
	onIgnored func()
	identity  driver.Identity
	// checkResult is the result of a check.
	checkResult driver.CheckResult
	onWrite     func(address string, value any)
	// onRead can change each sample.
	onRead func(address string, sample *driver.Sample)
}

func newFake() *fakeDevice {
	return &fakeDevice{values: map[string]any{}, refused: map[string]*driver.Error{}, times: map[string]time.Time{}}
}

var (
	linkDown     = &driver.Error{Reason: driver.ReasonRefused, Err: errors.New("connection refused")}
	probeUnknown = &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("the address of the IOModule's probe is not known yet")}
	probeLost    = &driver.Error{Reason: driver.ReasonProbeUnavailable, Err: errors.New("the probe cannot be reached")}
)

func (f *fakeDevice) enter(ctx context.Context, hangs func() chan struct{}) error {
	f.mu.Lock()
	f.inCall++
	delay := f.delay
	link := f.link
	panics := f.panics
	wait := hangs()
	f.mu.Unlock()
	if panics {
		panic("unexpected bytes")
	}
	if wait != nil {
		<-wait
	}
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return &driver.Error{Reason: driver.ReasonTimeout, Err: ctx.Err()}
		}
	}
	if link != nil {
		return link
	}
	return nil
}

func (f *fakeDevice) leave() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.inCall--
}

func (f *fakeDevice) Check(ctx context.Context) (driver.CheckResult, error) {
	defer f.leave()
	err := f.enter(ctx, func() chan struct{} { f.checks++; return f.hangs })
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.checkResult, err
}

func (f *fakeDevice) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	defer f.leave()
	if err := f.enter(ctx, func() chan struct{} { f.reads++; return f.hangs }); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastRead = len(channels)
	samples := make([]driver.Sample, len(channels))
	for i, c := range channels {
		if e := f.refused[c.Address]; e != nil {
			samples[i] = driver.Refused(e)
		} else {
			samples[i] = driver.Sample{Value: f.values[c.Address], Request: 1, SourceTime: f.times[c.Address]}
		}
		if f.onRead != nil {
			f.onRead(c.Address, &samples[i])
		}
		if c.WithProperties {
			samples[i].Range = f.ranges[c.Address]
			samples[i].Unit = f.units[c.Address]
		}
	}
	return samples, nil
}

func (f *fakeDevice) Write(ctx context.Context, c driver.Channel, value any) error {
	defer f.leave()
	err := f.enter(ctx, func() chan struct{} {
		if f.hangs != nil {
			return f.hangs
		}
		return f.writeHangs
	})
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if e := f.refused[c.Address]; e != nil {
		return e
	}
	if f.ignored[c.Address] {
		if f.onIgnored != nil {
			f.onIgnored()
		}
		return &driver.Error{Reason: driver.ReasonTimeout}
	}
	f.values[c.Address] = value
	f.written = append(f.written, fmt.Sprintf("%s=%v", c.Address, value))
	if f.onWrite != nil {
		f.onWrite(c.Address, value)
	}
	return nil
}

func (f *fakeDevice) Pace(period time.Duration, _ bool) driver.Pace {
	f.mu.Lock()
	defer f.mu.Unlock()
	return driver.Pace{Period: max(period, f.linePeriod)}
}

func (f *fakeDevice) Identify(ctx context.Context) (driver.Identity, error) {
	defer f.leave()
	err := f.enter(ctx, func() chan struct{} { return f.hangs })
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.identity, err
}

func (f *fakeDevice) Channels(context.Context, int) (driver.ChannelList, error) {
	return driver.ChannelList{}, errors.ErrUnsupported
}

func (f *fakeDevice) Close() error {
	time.Sleep(f.closeDelay)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed++
	return nil
}

// with changes the device.
func (f *fakeDevice) with(change func(*fakeDevice)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

func (f *fakeDevice) set(address string, value any) {
	f.with(func(f *fakeDevice) { f.values[address] = value })
}

func (f *fakeDevice) cut()     { f.with(func(f *fakeDevice) { f.link = linkDown }) }
func (f *fakeDevice) restore() { f.with(func(f *fakeDevice) { f.link = nil }) }

// writes returns the values that were written since the last call.
func (f *fakeDevice) writes() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	text := strings.Join(f.written, " ")
	f.written = nil
	return text
}

// site is a runtime with fake devices, by the UID of their IOModule.
type site struct {
	*Runtime
	t       *testing.T
	state   string
	ids     int
	devices map[string]*fakeDevice
	opened  map[string]int
	// clock is nil for the real one.
	clock clock.WithTicker
	// probeDown and directDown are the errors of all probes, and of the runtime's own connections.
	probeDown, directDown *driver.Error
	mu                    sync.Mutex
	stop                  func()
	// pod is the UID of the program's pod.
	pod string
	log logr.Logger
	// revision is that of the last call of next.
	revision int64
	// inherited has the values that a previous runtime has written in the first run.
	inherited []runtimeapi.WrittenValue
	// network leads to brokers, and to the simulators of drivers.
	network testnet.Network
	// drivers replace the fake devices if they are set.
	drivers *device.Drivers
}

// path is a path to a fake device, through its probe or direct.
type path struct {
	*fakeDevice
	down func() *driver.Error
}

func (p *path) Check(ctx context.Context) (driver.CheckResult, error) {
	if err := p.down(); err != nil {
		return driver.CheckResult{}, err
	}
	return p.fakeDevice.Check(ctx)
}

func (p *path) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	if err := p.down(); err != nil {
		return nil, err
	}
	return p.fakeDevice.Read(ctx, channels)
}

func (p *path) Write(ctx context.Context, c driver.Channel, value any) error {
	if err := p.down(); err != nil {
		return err
	}
	return p.fakeDevice.Write(ctx, c, value)
}

// setPaths sets the errors of all probes, and of the runtime's own connections.
func (s *site) setPaths(probeDown, directDown *driver.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probeDown = probeDown
	s.directDown = directDown
}

// newSite starts a runtime. In a bubble, stop it before the bubble ends.
func newSite(t *testing.T) *site {
	s := &site{t: t, state: filepath.Join(t.TempDir(), "state.json"), devices: map[string]*fakeDevice{}, opened: map[string]int{}}
	s.boot()
	return s
}

// boot starts the program with the existing state file.
func (s *site) boot() {
	s.Runtime = New(Options{
		Open: func(m config.Module) (driver.Device, error) {
			if s.drivers != nil {
				return s.drivers.Open(m.Spec)
			}
			s.mu.Lock()
			s.opened[m.UID]++
			s.mu.Unlock()
			return &path{s.device(m.UID), func() *driver.Error {
				s.mu.Lock()
				defer s.mu.Unlock()
				switch {
				case m.Shared && m.Probe == "":
					return probeUnknown
				case m.Shared:
					return s.probeDown
				default:
					return s.directDown
				}
			}}, nil
		},
		Clock:  cmp.Or[clock.WithTicker](s.clock, clock.RealClock{}),
		BootID: "boot of " + s.pod,
		PodUID: s.pod,
		NewID: func() string {
			s.ids++
			return fmt.Sprintf("decision-%d", s.ids)
		},
		StateFile: s.state,
		Namespace: "site-a",
		Brokers:   publish.Network{Dial: s.network.Dial},
		Log:       s.log,
		Registry:  prometheus.NewRegistry(),
	})
	// An uptime of 0 gives no lease.
	time.Sleep(time.Nanosecond)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); s.Run(ctx) }()
	runtime := s.Runtime
	s.stop = func() {
		cancel()
		<-ended
		runtime.Stop()
	}
}

func (s *site) device(uid string) *fakeDevice {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.devices[uid] == nil {
		s.devices[uid] = newFake()
	}
	return s.devices[uid]
}

// apply activates a config.
func (s *site) apply(file string) {
	s.t.Helper()
	c, err := s.Parse([]byte(file))
	require.NoError(s.t, err)
	s.Apply(c)
}

// switchedOn explains why an Output of a fixture does not begin with its safe value.
func (s *site) switchedOn(name, value string) {
	write := runtimeapi.TagWrite{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, Value: value}
	s.inherited = append(s.inherited, runtimeapi.WrittenValue{TagWrite: write})
}

// putState sends a desired state that must be accepted.
func (s *site) putState(revision int64, state isa88.State, episode string) runtimeapi.ReportedState {
	s.t.Helper()
	return s.putDesired(runtimeapi.DesiredState{Revision: revision, State: state, Episode: episode})
}

func (s *site) putDesired(d runtimeapi.DesiredState) runtimeapi.ReportedState {
	s.t.Helper()
	d.UID = "unit-1"
	if isa88.Holdable(d.State) {
		d.Written = slices.Concat(s.inherited, d.Written)
	} else if isa88.Holds(d.State) {
		s.inherited = nil
	}
	d.LeaseStart = cmp.Or(d.LeaseStart, s.Info().Uptime)
	reported, failure := s.PutDesiredState(context.Background(), d)
	require.Nil(s.t, failure, "desired state %+v", d)
	return reported
}

// keepAlive repeats the current desired state until stop is called.
func (s *site) keepAlive() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			if d := s.ReportedState().Desired; d != nil {
				renewed := *d
				renewed.LeaseStart = s.Info().Uptime
				_, _ = s.PutDesiredState(ctx, renewed)
			}
			select {
			case <-time.After(runtimeapi.KeepAlive):
			case <-ctx.Done():
			}
		}
	}()
	return func() { cancel(); <-ended }
}

func (s *site) write(key, value string) (runtimeapi.WriteResult, *wire.Error) {
	module, name, _ := strings.Cut(key, "/")
	response, failure := s.Write(context.Background(), runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{
		{TagKey: runtimeapi.TagKey{ControlModule: module, Name: name}, Value: value},
	}})
	if failure != nil {
		return runtimeapi.WriteResult{}, failure
	}
	return response.Results[0], nil
}

// tag returns a tag with its current value.
func (s *site) tag(key string) runtimeapi.TagValue {
	s.t.Helper()
	for _, v := range s.store.List(s.Config().Tags) {
		if v.ControlModule+"/"+v.Name == key {
			return v
		}
	}
	s.t.Fatalf("no tag %s", key)
	return runtimeapi.TagValue{}
}

// show returns a tag's value and quality.
func (s *site) show(key string) string {
	s.t.Helper()
	v := s.tag(key)
	text := "-"
	if v.Value != nil {
		text = *v.Value
	}
	return text + " " + v.Status.String()
}

// bubble runs a test with a runtime in fake time.
func bubble(t *testing.T, f func(t *testing.T, s *site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		defer func() { s.stop() }()
		f(t, s)
	})
}

// after waits, and lets everything that is due happen.
func after(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// longTime is the time in which a test waits for something that must not happen. Each second of it costs some reads.
func longTime() time.Duration { return testkit.Cases(5*time.Minute, time.Hour) }

func moduleEntry(name string, generation int, spec ...string) string {
	s := `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"}}`
	if len(spec) > 0 {
		s = spec[0]
	}
	return fmt.Sprintf(`{"name":%q,"uid":"uid-%s","generation":%d,"spec":%s}`, name, name, generation, s)
}

// tagEntry returns the entry of tag CONTROLMODULE/NAME in a config file. The address is the name. more has further JSON members.
func tagEntry(key, module, more string) string {
	controlModule, name, _ := strings.Cut(key, "/")
	if more != "" {
		more = "," + more
	}
	return fmt.Sprintf(`{"controlModule":%q,"name":%q,"ioModule":%q,"address":%q%s}`, controlModule, name, module, name, more)
}

func configFile(modules []string, tags ...string) string {
	return fmt.Sprintf(`{"unit":{"name":"mixer","uid":"unit-1","generation":1},"modules":[%s],"tags":[%s]}`,
		strings.Join(modules, ","), strings.Join(tags, ","))
}

func inJSON(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(data)
}
