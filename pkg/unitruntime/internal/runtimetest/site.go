// Package runtimetest runs a runtime with fake devices in virtual time, for the tests of unitruntime and its subpackages. Begin with
// Bubble.
package runtimetest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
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
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish"
)

// Site is a runtime with fake devices, by the UID of their IOModule.
type Site struct {
	*unitruntime.Runtime
	T         *testing.T
	StatePath string
	ids       int
	Devices   map[string]*FakeDevice
	Opened    map[string]int
	// Clock is nil for the real one.
	Clock clock.WithTicker
	// probeDown and directDown are the errors of all probes, and of the runtime's own connections.
	probeDown, directDown *driver.Error
	Mu                    sync.Mutex
	Shutdown              func()
	// Pod is the UID of the program's pod.
	Pod string
	Log logr.Logger
	// Revision is that of the last call of next.
	Revision int64
	// inherited has the values that a previous runtime has written in the first run.
	inherited []runtimeapi.WrittenValue
	// Network leads to brokers, and to the simulators of drivers.
	Network testnet.Network
	// Drivers replace the fake devices if they are set.
	Drivers *device.Drivers
}

// NewSite starts a runtime. In a bubble, stop it before the bubble ends.
func NewSite(t *testing.T) *Site {
	s := &Site{T: t, StatePath: filepath.Join(t.TempDir(), "state.json"), Devices: map[string]*FakeDevice{}, Opened: map[string]int{}}
	s.Boot()
	return s
}

// Bubble runs a test with a runtime in fake time.
func Bubble(t *testing.T, f func(t *testing.T, s *Site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := NewSite(t)
		defer func() { s.Shutdown() }()
		f(t, s)
	})
}

// After waits, and lets everything that is due happen.
func After(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// LongTime is the time in which a test waits for something that must not happen. Each second of it costs some reads.
func LongTime() time.Duration { return testkit.Cases(5*time.Minute, time.Hour) }

// SetPaths sets the errors of all probes, and of the runtime's own connections.
func (s *Site) SetPaths(probeDown, directDown *driver.Error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.probeDown = probeDown
	s.directDown = directDown
}

// Boot starts the program with the existing state file.
func (s *Site) Boot() {
	s.Runtime = unitruntime.New(unitruntime.Options{
		Open: func(m config.Module) (driver.Device, error) {
			if s.Drivers != nil {
				return s.Drivers.Open(m.Spec)
			}
			s.Mu.Lock()
			s.Opened[m.UID]++
			s.Mu.Unlock()
			return &path{s.Device(m.UID), func() *driver.Error {
				s.Mu.Lock()
				defer s.Mu.Unlock()
				switch {
				case m.Shared && m.Probe == "":
					return ProbeUnknown
				case m.Shared:
					return s.probeDown
				default:
					return s.directDown
				}
			}}, nil
		},
		Clock:  cmp.Or[clock.WithTicker](s.Clock, clock.RealClock{}),
		BootID: "boot of " + s.Pod,
		PodUID: s.Pod,
		NewID: func() string {
			s.ids++
			return fmt.Sprintf("decision-%d", s.ids)
		},
		StateFile: s.StatePath,
		Namespace: "site-a",
		Brokers:   publish.Network{Dial: s.Network.Dial},
		Log:       s.Log,
		Registry:  prometheus.NewRegistry(),
	})
	// An uptime of 0 gives no lease.
	time.Sleep(time.Nanosecond)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); s.Run(ctx) }()
	runtime := s.Runtime
	s.Shutdown = func() {
		cancel()
		<-ended
		runtime.Stop()
	}
}

func (s *Site) Device(uid string) *FakeDevice {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if s.Devices[uid] == nil {
		s.Devices[uid] = newFake()
	}
	return s.Devices[uid]
}

// Configure activates a config.
func (s *Site) Configure(file string) {
	s.T.Helper()
	c, err := s.Parse([]byte(file))
	require.NoError(s.T, err)
	s.Apply(c)
}

func (s *Site) WriteTag(key, value string) (runtimeapi.WriteResult, *wire.Error) {
	module, name, _ := strings.Cut(key, "/")
	response, failure := s.Write(context.Background(), runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{
		{TagKey: runtimeapi.TagKey{ControlModule: module, Name: name}, Value: value},
	}})
	if failure != nil {
		return runtimeapi.WriteResult{}, failure
	}
	return response.Results[0], nil
}

// RestartProgram ends the program without warning, and starts it again.
func (s *Site) RestartProgram() {
	file := string(s.Config().File)
	s.Shutdown()
	s.Boot()
	s.Configure(file)
}

// ReplacePod is RestartProgram in a new pod, which has no state file.
func (s *Site) ReplacePod() {
	require.NoError(s.T, os.Remove(s.StatePath))
	s.Pod += "+"
	s.RestartProgram()
}

// RestartAsPod restarts the program as another pod.
func (s *Site) RestartAsPod(uid string) {
	s.Shutdown()
	s.Pod = uid
	s.Boot()
}
