package ioprobe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// These tests run with a fake clock (testing/synctest).

// fakeDevice calls the functions that the test sets.
type fakeDevice struct {
	mu       sync.Mutex
	behave   func(ctx context.Context) (driver.CheckResult, error)
	identity driver.Identity
	noName   bool
	checks   int
	asked    int
	closed   int

	discover   func(ctx context.Context, limit int) (driver.ChannelList, error)
	discovered int
	read       func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error)
	write      func(ctx context.Context, channel driver.Channel, value any) error
	// panics makes Open and Close panic. slow is how long Close takes.
	panics bool
	slow   time.Duration
}

func (f *fakeDevice) Check(ctx context.Context) (driver.CheckResult, error) {
	f.mu.Lock()
	f.checks++
	behave := f.behave
	f.mu.Unlock()
	return behave(ctx)
}

func (f *fakeDevice) Identify(context.Context) (driver.Identity, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked++
	if f.noName {
		return driver.Identity{}, &driver.Error{Reason: driver.ReasonNotSupported, Responded: true}
	}
	return f.identity, nil
}

func (f *fakeDevice) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	if f.read == nil {
		return nil, errors.ErrUnsupported
	}
	return f.read(ctx, channels)
}

func (f *fakeDevice) Write(ctx context.Context, channel driver.Channel, value any) error {
	if f.write == nil {
		return errors.ErrUnsupported
	}
	return f.write(ctx, channel, value)
}

func (f *fakeDevice) Channels(ctx context.Context, limit int) (driver.ChannelList, error) {
	f.mu.Lock()
	f.discovered++
	discover := f.discover
	f.mu.Unlock()
	if discover == nil {
		return driver.ChannelList{}, nil
	}
	return discover(ctx, limit)
}

func (f *fakeDevice) Close() error {
	time.Sleep(f.slow)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed++
	if f.panics {
		panic("close")
	}
	return nil
}

func (f *fakeDevice) setCheck(behave func(ctx context.Context) (driver.CheckResult, error)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.behave = behave
}

func answers(context.Context) (driver.CheckResult, error) { return driver.CheckResult{}, nil }

// unresponsive takes a whole timeout.
func unresponsive(ctx context.Context) (driver.CheckResult, error) {
	select {
	case <-time.After(time.Second):
		return driver.CheckResult{}, &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("no answer")}
	case <-ctx.Done():
		return driver.CheckResult{}, ctx.Err()
	}
}

func refuses(context.Context) (driver.CheckResult, error) {
	return driver.CheckResult{}, &driver.Error{Reason: driver.ReasonRefused, Err: errors.New("connection refused")}
}

func notMeasured(context.Context) (driver.CheckResult, error) {
	return driver.CheckResult{}, &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("busy line")}
}

// site is a probe with fake devices, by endpoint.
type site struct {
	*Probe
	mu      sync.Mutex
	devices map[string]*fakeDevice
	opened  []string
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{devices: map[string]*fakeDevice{}}
	s.Probe = New(Options{
		Open: func(spec v1alpha1.IOModuleSpec) (driver.Device, error) {
			if spec.Modbus == nil {
				return nil, driver.ConfigurationError("spec.modbus is missing")
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.opened = append(s.opened, spec.Modbus.Endpoint)
			d := s.deviceLocked(spec.Modbus.Endpoint)
			if d.panics {
				panic("open")
			}
			return d, nil
		},
		Clock:    clock.RealClock{},
		Seed:     1,
		BootID:   "boot",
		Log:      logr.Discard(),
		Registry: prometheus.NewRegistry(),
	})
	t.Cleanup(s.Stop)
	return s
}

func (s *site) device(endpoint string) *fakeDevice {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deviceLocked(endpoint)
}

func (s *site) deviceLocked(endpoint string) *fakeDevice {
	d := s.devices[endpoint]
	if d == nil {
		d = &fakeDevice{behave: answers}
		s.devices[endpoint] = d
	}
	return d
}

// opens returns the endpoints that were opened since the last call.
func (s *site) opens() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.opened
	s.opened = nil
	slices.Sort(o)
	return o
}

func entry(name, endpoint string, generation int) string {
	return fmt.Sprintf(`{"name":%q,"uid":"uid-%s","generation":%d,"spec":{"protocol":"modbus","modbus":{"endpoint":%q}}}`,
		name, name, generation, endpoint)
}

func (s *site) apply(t *testing.T, entries ...string) {
	t.Helper()
	c, err := ParseConfig([]byte(`{"modules":[` + strings.Join(entries, ",") + `]}`))
	require.NoError(t, err)
	s.Apply(c)
}

func (s *site) state(t *testing.T, name string) probeapi.ModuleState {
	t.Helper()
	for _, m := range s.List().Modules {
		if m.Name == name {
			return m
		}
	}
	t.Fatalf("no state of module %s", name)
	return probeapi.ModuleState{}
}

// until waits until the state meets the condition, and returns how long that took.
func (s *site) until(t *testing.T, name, what string, condition func(probeapi.ModuleState) bool) time.Duration {
	t.Helper()
	return testkit.Within(time.Hour).Every(100*time.Millisecond).Until(t, func() string {
		state := s.state(t, name)
		return testkit.Unless(condition(state), "module %s is not %s: %+v", name, what, state)
	})
}

func online(m probeapi.ModuleState) bool { return m.Found && m.Connected }
func fault(m probeapi.ModuleState) bool  { return m.Found && !m.Connected }

// Req: P-06, P-16
func TestTimesToFaultAndBack(t *testing.T) {
	for _, c := range []struct {
		name   string
		fault  func(context.Context) (driver.CheckResult, error)
		reason driver.Reason
	}{
		{"silent device", unresponsive, driver.ReasonTimeout},
		{"refused connection", refuses, driver.ReasonRefused},
		{"absent host", func(ctx context.Context) (driver.CheckResult, error) {
			result, _ := unresponsive(ctx)
			return result, driver.ConnectError(context.DeadlineExceeded, "a:502")
		}, driver.ReasonHostUnreachable},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				d := s.device("tcp://a")
				s.apply(t, entry("a", "tcp://a", 1))
				m := s.state(t, "a")
				assert.False(t, m.Found, "before any check")
				assert.Equal(t, probeapi.ReasonMeasuring, m.Reason, "before any check")
				assert.Equal(t, "uid-a", m.UID, "before any check")
				assert.EqualValues(t, 1, m.Generation, "before any check")
				assert.LessOrEqual(t, s.until(t, "a", "online", online), 2100*time.Millisecond)
				// At any time within the period.
				for phase := range 10 {
					time.Sleep(time.Minute + time.Duration(phase)*100*time.Millisecond)
					d.setCheck(c.fault)
					took := s.until(t, "a", "fault", fault)
					assert.LessOrEqual(t, took, 7*time.Second)
					assert.GreaterOrEqual(t, took, 5*time.Second)
					m := s.state(t, "a")
					assert.Equal(t, string(c.reason), m.Reason, "state in fault")
					assert.Equal(t, driver.HealthFailure, m.Health, "state in fault")
					assert.NotEmpty(t, m.Message, "state in fault")
					assert.NotContains(t, m.Message, string(c.reason), "state in fault")
					time.Sleep(time.Minute + time.Duration(phase)*100*time.Millisecond)
					m = s.state(t, "a")
					assert.True(t, fault(m), "a minute into the fault: %+v", m)
					assert.False(t, m.Stale, "a minute into the fault")
					d.setCheck(answers)
					took = s.until(t, "a", "online", online)
					assert.LessOrEqual(t, took, 15*time.Second, "want 5 s to 15 s")
					assert.GreaterOrEqual(t, took, 5*time.Second)
					m = s.state(t, "a")
					assert.Equal(t, probeapi.ReasonConnected, m.Reason, "state after recovery")
					assert.Equal(t, driver.HealthNormal, m.Health, "state after recovery")
					assert.Empty(t, m.Message, "state after recovery")
				}
			})
		})
	}
}

// Req: P-06
func TestNewDeviceNeedsFullFaultTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.setCheck(refuses)
		s.apply(t, entry("a", "tcp://a", 1))
		took := s.until(t, "a", "found", func(m probeapi.ModuleState) bool { return m.Found })
		assert.Equal(t, 6, d.checks)
		assert.True(t, fault(s.state(t, "a")), "after %s and %d checks", took, d.checks)
		assert.LessOrEqual(t, took, 6*time.Second)
	})
}

// Req: P-06 (debounce)
func TestSingleFailedChecksAreNoFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		since := s.state(t, "a").Since
		n := 0
		d.setCheck(func(ctx context.Context) (driver.CheckResult, error) {
			if n++; n%3 != 0 {
				return refuses(ctx)
			}
			return driver.CheckResult{}, nil
		})
		time.Sleep(time.Minute)
		m := s.state(t, "a")
		assert.True(t, online(m), "with two of three checks lost: %+v", m)
		assert.True(t, m.Since.Equal(since), "with two of three checks lost: %+v", m)
		assert.Equal(t, probeapi.ReasonConnected, m.Reason, "with two of three checks lost")
	})
}

// Req: P-16
func TestFaultLastsUntilDeviceIsStable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.setCheck(refuses)
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "fault", fault)
		episode := s.state(t, "a").Episode
		n := 0
		d.setCheck(func(ctx context.Context) (driver.CheckResult, error) {
			// Four successes, one failure: never stable for five seconds.
			if n++; n%5 == 0 {
				return refuses(ctx)
			}
			return driver.CheckResult{}, nil
		})
		time.Sleep(time.Minute)
		m := s.state(t, "a")
		assert.True(t, fault(m), "a device that flaps: %+v", m)
		assert.Equal(t, episode, m.Episode, "a device that flaps")
		assert.NotEmpty(t, episode, "a device that flaps")
		d.setCheck(answers)
		s.until(t, "a", "online", online)
		assert.Empty(t, s.state(t, "a").Episode, "online")
		d.setCheck(refuses)
		s.until(t, "a", "fault", fault)
		m = s.state(t, "a")
		assert.NotEqual(t, episode, m.Episode)
		assert.NotEmpty(t, m.Episode)
	})
}

// Req: P-07
func TestUnmeasuredModuleKeepsStateAndBecomesStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		d.setCheck(notMeasured)
		took := s.until(t, "a", "stale", func(m probeapi.ModuleState) bool { return m.Stale })
		assert.LessOrEqual(t, took, 6*time.Second, "want three periods and a timeout")
		assert.GreaterOrEqual(t, took, 3*time.Second)
		m := s.state(t, "a")
		assert.True(t, online(m), "unmeasured module: have %+v, want Online", m)
		assert.Equal(t, []string{"a"}, s.states.stale())
		d.setCheck(answers)
		s.until(t, "a", "fresh", func(m probeapi.ModuleState) bool { return !m.Stale })
	})
}

func TestDriverPanicIsFaultOfItsModule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.device("tcp://a").setCheck(func(context.Context) (driver.CheckResult, error) { panic("nil dereference") })
		s.apply(t, entry("a", "tcp://a", 1), entry("b", "tcp://b", 1))
		s.until(t, "a", "fault", fault)
		assert.Equal(t, string(driver.ReasonProtocolError), s.state(t, "a").Reason)
		m := s.state(t, "b")
		assert.True(t, online(m), "the other module: have %+v, want Online", m)
		s.device("tcp://a").setCheck(answers)
		s.until(t, "a", "online", online)
	})
}

// Req: P-06
func TestIdentityIsReadWhenDeviceComesOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.identity = driver.Identity{Vendor: "Acme", Serial: "1"}
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "identified", func(m probeapi.ModuleState) bool { return m.Identity != nil && m.Identity.Serial == "1" })
		time.Sleep(time.Minute)
		d.mu.Lock()
		assert.GreaterOrEqual(t, d.asked, 6, "want one in 10 s")
		assert.LessOrEqual(t, d.asked, 7)
		d.mu.Unlock()
		d.setCheck(refuses)
		s.until(t, "a", "fault", fault)
		d.mu.Lock()
		d.identity.Serial = "2"
		d.mu.Unlock()
		d.setCheck(answers)
		s.until(t, "a", "identified again", func(m probeapi.ModuleState) bool { return m.Identity.Serial == "2" })

		d.setCheck(refuses)
		s.until(t, "a", "fault", fault)
		d.mu.Lock()
		d.noName = true
		d.mu.Unlock()
		d.setCheck(answers)
		s.until(t, "a", "online without identity", func(m probeapi.ModuleState) bool { return online(m) && m.Identity == nil })
	})
}

// Req: F-15
func TestOnlyRunAndStopCountAsMode(t *testing.T) {
	for mode, want := range map[driver.Mode]bool{driver.ModeRun: true, driver.ModeStop: true, driver.ModeOther: false, "": false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.device("tcp://a").setCheck(func(context.Context) (driver.CheckResult, error) { return driver.CheckResult{Mode: mode}, nil })
			s.apply(t, entry("a", "tcp://a", 1))
			s.until(t, "a", "online", online)
			assert.Equal(t, want, s.state(t, "a").ReportsMode, mode)
		})
	}
}

// Req: P-13
func TestDeviceThatRefusesReadsIsOnlineWithReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.device("tcp://a").setCheck(func(context.Context) (driver.CheckResult, error) {
			return driver.CheckResult{Reason: driver.ReasonConfigurationError, Message: "holding:999 is refused"}, nil
		})
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		m := s.state(t, "a")
		assert.Equal(t, "ConfigurationError", m.Reason)
		assert.Equal(t, "holding:999 is refused", m.Message)
		assert.Equal(t, driver.HealthNormal, m.Health)
	})
}

// Req: P-11
func TestApplyTouchesOnlyChangedModules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.apply(t, entry("a", "tcp://a", 1), entry("b", "tcp://b", 1), entry("c", "tcp://c", 1))
		require.Equal(t, []string{"tcp://a", "tcp://b", "tcp://c"}, s.opens())
		for _, name := range []string{"a", "b", "c"} {
			s.until(t, name, "online", online)
		}
		hash := s.Info().ConfigHash
		since := s.state(t, "a").Since

		// a changes only its generation, b moves, c is removed, d is new.
		s.apply(t, entry("a", "tcp://a", 2), entry("b", "tcp://b2", 2), entry("d", "tcp://d", 1))
		assert.Equal(t, []string{"tcp://b2", "tcp://d"}, s.opens(), "want b2 and d")
		for endpoint, closed := range map[string]int{"tcp://a": 0, "tcp://b": 1, "tcp://c": 1, "tcp://b2": 0, "tcp://d": 0} {
			assert.Equal(t, closed, s.device(endpoint).closed, endpoint)
		}
		m := s.state(t, "a")
		assert.True(t, online(m), "module a after a reload without changes: %+v", m)
		assert.EqualValues(t, 2, m.Generation, "module a after a reload without changes")
		assert.True(t, m.Since.Equal(since), "module a after a reload without changes: %+v", m)
		m = s.state(t, "b")
		assert.False(t, m.Found, "b after it moved")
		assert.EqualValues(t, 2, m.Generation, "b after it moved")
		for _, m := range s.List().Modules {
			assert.NotEqual(t, "c", m.Name)
		}
		assert.NotEqual(t, hash, s.Info().ConfigHash, "want a new one")
		time.Sleep(10 * time.Second)
		assert.EqualValues(t, 2, s.state(t, "a").Generation)
	})
}

// Req: P-06, P-11, P-16 (edits do not split a fault into several episodes)
func TestEditsOfSameDeviceKeepItsState(t *testing.T) {
	const edit = `{"name":"a","uid":%q,"generation":%d,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://a","unitID":%d},` +
		`"channels":[{"name":"c","address":"holding:%d"}],"faultTime":"%ds"}}`
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.apply(t, fmt.Sprintf(edit, "uid-1", 1, 1, 0, 3))
		s.until(t, "a", "online", online)
		time.Sleep(2 * time.Second)
		before := s.state(t, "a")

		s.apply(t, fmt.Sprintf(edit, "uid-1", 2, 1, 7, 2))
		m := s.state(t, "a")
		assert.True(t, online(m), "connected device after an edit of its channels: %+v", m)
		assert.EqualValues(t, 2, m.Generation, "connected device after an edit of its channels")
		assert.True(t, m.Since.Equal(before.Since), "connected device after an edit of its channels: %+v", m)
		assert.True(t, m.MeasuredAt.Equal(before.MeasuredAt), "connected device after an edit of its channels: %+v", m)
		s.device("tcp://a").setCheck(refuses)
		assert.LessOrEqual(t, s.until(t, "a", "fault", fault), 2600*time.Millisecond, "with the new fault time of 2 s")
		before = s.state(t, "a")
		s.apply(t, fmt.Sprintf(edit, "uid-1", 3, 1, 8, 2))
		m = s.state(t, "a")
		assert.True(t, fault(m), "device in Fault after an edit of its channels: %+v", m)
		assert.EqualValues(t, 3, m.Generation, "device in Fault after an edit of its channels")
		assert.NotEmpty(t, m.Episode, "device in Fault after an edit of its channels")
		assert.Equal(t, before.Episode, m.Episode, "device in Fault after an edit of its channels")
		assert.Equal(t, before.Reason, m.Reason, "device in Fault after an edit of its channels")
		// Frequent edits must not make it stale.
		s.device("tcp://a").setCheck(unresponsive)
		for i := range 200 {
			s.apply(t, fmt.Sprintf(edit, "uid-1", 4+i, 1, i, 2))
			for range 30 {
				time.Sleep(137 * time.Millisecond)
				m := s.state(t, "a")
				require.True(t, fault(m), "device in Fault after edit %d: %+v", i, m)
				require.False(t, m.Stale, "device in Fault after edit %d", i)
				require.Equal(t, before.Episode, m.Episode, "device in Fault after edit %d", i)
			}
		}
		s.device("tcp://a").setCheck(answers)
		s.until(t, "a", "online", online)

		// Another unit ID or another object with the same name is another device.
		s.apply(t, fmt.Sprintf(edit, "uid-1", 999, 2, 8, 2))
		m = s.state(t, "a")
		assert.False(t, m.Found, "another unit of the same endpoint: want not found and no identity")
		assert.Nil(t, m.Identity, "another unit of the same endpoint")
		s.until(t, "a", "online", online)
		s.apply(t, fmt.Sprintf(edit, "uid-2", 1, 2, 8, 2))
		m = s.state(t, "a")
		assert.False(t, m.Found, "another object of the same name: want not found and uid-2")
		assert.Equal(t, "uid-2", m.UID, "another object of the same name")
	})
}

// Req: P-11
func TestInvalidModuleDoesNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		broken := `{"name":"a","uid":"uid-a","generation":2,"spec":{"protocol":"modbus"}}`
		unreadable := `{"name":"a","uid":"uid-a","generation":3,"spec":{"protocol":"modbus","colour":"red"}}`
		s.apply(t, entry("a", "tcp://a", 1), entry("b", "tcp://b", 1))
		s.until(t, "a", "online", online)
		for _, bad := range []string{broken, unreadable, broken} {
			s.apply(t, bad, entry("b", "tcp://b", 1))
			m := s.state(t, "a")
			assert.False(t, m.Found, "the broken module")
			assert.Equal(t, string(driver.ReasonConfigurationError), m.Reason, "the broken module")
			assert.NotEmpty(t, m.Message, "the broken module")
			assert.GreaterOrEqual(t, m.Generation, int64(2), "the broken module")
			time.Sleep(5 * time.Second)
			m = s.state(t, "b")
			assert.True(t, online(m), "the other module: have %+v, want Online", m)
		}
		s.apply(t, entry("a", "tcp://a", 4), entry("b", "tcp://b", 1))
		s.until(t, "a", "online", online)
		assert.Zero(t, s.device("tcp://b").closed, "other device")
		s.apply(t, broken)
		s.apply(t)
		assert.Empty(t, s.List().Modules, "after all modules were removed")
	})
}

// Req: P-11
func TestRefusedConfigKeepsPreviousOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		hash := s.Info().ConfigHash
		s.Refuse(io.ErrUnexpectedEOF)
		i := s.Info()
		assert.Equal(t, hash, i.ConfigHash, "want the old hash and an error")
		assert.NotEmpty(t, i.ConfigError)
		m := s.state(t, "a")
		assert.True(t, online(m), "have module %+v, want still Online", m)
		s.apply(t, entry("a", "tcp://a", 1))
		assert.Empty(t, s.Info().ConfigError, "after a valid file")
	})
}

// Req: P-11
func TestFollowerGetsLatestChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.apply(t, entry("a", "tcp://a", 1), entry("b", "tcp://b", 1))
		all, f := s.states.follow()
		defer s.states.unfollow(f)
		require.Len(t, all, 2)
		time.Sleep(10 * time.Second)
		s.apply(t, entry("a", "tcp://a", 1))
		<-f.ready
		changed, removed := s.states.takeChanges(f)
		require.Len(t, changed, 1)
		assert.True(t, online(changed[0]), changed)
		assert.Equal(t, []string{"b"}, removed)
		// Measurements without a change are not reported.
		time.Sleep(time.Minute)
		select {
		case <-f.ready:
			changed, removed := s.states.takeChanges(f)
			t.Errorf("have changes %+v, %v, want none", changed, removed)
		default:
		}
	})
}

// Req: P-16
func TestChecksAreSpreadOverPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		var mu sync.Mutex
		var halves [2]int
		began := time.Now()
		var entries []string
		for i := range 200 {
			endpoint := fmt.Sprintf("tcp://d%d", i)
			s.device(endpoint).setCheck(func(context.Context) (driver.CheckResult, error) {
				mu.Lock()
				defer mu.Unlock()
				halves[time.Since(began)/(500*time.Millisecond)]++
				return driver.CheckResult{}, nil
			})
			entries = append(entries, entry(fmt.Sprintf("m%d", i), endpoint, 1))
		}
		s.apply(t, entries...)
		time.Sleep(999 * time.Millisecond)
		mu.Lock()
		defer mu.Unlock()
		for half, n := range halves {
			assert.InDelta(t, 100, n, 20, half)
		}
	})
}
