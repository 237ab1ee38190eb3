package ioprobe

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

func (f *fakeDevice) setChannels(discover func(ctx context.Context, limit int) (driver.ChannelList, error)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.discover = discover
}

func (f *fakeDevice) discoveries() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.discovered
}

func (f *fakeDevice) checked() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.checks
}

func lists(n int) func(context.Context, int) (driver.ChannelList, error) {
	return func(context.Context, int) (driver.ChannelList, error) { return channelList(n), nil }
}

func withChannels(name, endpoint string, generation int, channel string) string {
	return fmt.Sprintf(`{"name":%q,"uid":"uid-%s","generation":%d,"spec":{"protocol":"modbus","modbus":{"endpoint":%q},`+
		`"channels":[{"name":%q,"address":"holding:0"}]}}`,
		name, name, generation, endpoint, channel)
}

func counts(n int) func(probeapi.ModuleState) bool {
	return func(m probeapi.ModuleState) bool { return m.Channels.Revision != "" && m.Channels.Count == n }
}

// Req: P-06 (Online, then channel discovery; again when the device comes back)
func TestChannelsAreDiscoveredWhenDeviceComesOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.setCheck(refuses)
		d.setChannels(lists(3))
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "fault", fault)
		time.Sleep(time.Minute)
		assert.Zero(t, d.discoveries())
		assert.Zero(t, s.state(t, "a").Channels)
		d.setCheck(answers)
		s.until(t, "a", "online", online)
		assert.LessOrEqual(t, s.until(t, "a", "discovered", counts(3)), 2*time.Second, "want at most 2 s")
		revision := s.state(t, "a").Channels.Revision
		time.Sleep(time.Hour)
		assert.Equal(t, 1, d.discoveries())

		d.setCheck(refuses)
		s.until(t, "a", "fault", fault)
		assert.Equal(t, 3, s.state(t, "a").Channels.Count, "in Fault: want the known channels")
		d.setChannels(lists(4))
		d.setCheck(answers)
		s.until(t, "a", "discovered again", counts(4))
		assert.NotEqual(t, revision, s.state(t, "a").Channels.Revision, "want a new one")
	})
}

// Req: P-06
func TestEditsStartDiscoveryAndNewDeviceClearsChannels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.setChannels(lists(3))
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "discovered", counts(3))

		s.apply(t, entry("a", "tcp://a", 2))
		time.Sleep(time.Minute)
		assert.Equal(t, 1, d.discoveries(), "a new generation of the same entry")
		d.setChannels(lists(4))
		s.apply(t, withChannels("a", "tcp://a", 3, "x"))
		m := s.state(t, "a")
		assert.True(t, online(m), "just after the edit: %+v", m)
		assert.Equal(t, 3, m.Channels.Count, "just after the edit")
		s.until(t, "a", "discovered again", counts(4))

		other := s.device("tcp://b")
		other.setCheck(refuses)
		s.apply(t, entry("a", "tcp://b", 4))
		assert.Zero(t, s.state(t, "a").Channels, "another device")
		page, err := s.channelPage("a", probeapi.ChannelQuery{Limit: 10})
		assert.NotNil(t, err, "another device: have %+v, want an error", page)
		s.apply(t)
		_, err = s.channelPage("a", probeapi.ChannelQuery{Limit: 10})
		require.NotNil(t, err, "removed module")
		assert.Equal(t, 404, err.Code, "removed module")
	})
}

// Req: P-06
func TestDiscoveryDelaysNoCheckAndTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.setChannels(func(ctx context.Context, limit int) (driver.ChannelList, error) {
			assert.Equal(t, driver.MaxChannels, limit)
			<-ctx.Done()
			return driver.ChannelList{}, ctx.Err()
		})
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		checks := d.checked()
		time.Sleep(30 * time.Second)
		assert.GreaterOrEqual(t, d.checked()-checks, 29, "want at least 29")
		took := s.until(t, "a", "timed out", func(m probeapi.ModuleState) bool { return m.Channels.Reason == string(driver.ReasonTimeout) })
		m := s.state(t, "a")
		assert.LessOrEqual(t, took, 32*time.Second)
		assert.True(t, online(m), "after 30 s and %s: %+v", took, m)
		assert.Equal(t, probeapi.ReasonConnected, m.Reason, "after 30 s and %s", took)
		assert.Contains(t, m.Channels.Message, "1m0s", "after 30 s and %s", took)
		_, err := s.channelPage("uid-a", probeapi.ChannelQuery{Limit: 10})
		require.NotNil(t, err)
		assert.Equal(t, wire.ErrorNotDiscovered, err.Reason)
		assert.Contains(t, err.Message, "Timeout")
		// The next attempt succeeds and clears the error.
		d.setChannels(lists(2))
		assert.LessOrEqual(t, s.until(t, "a", "discovered", counts(2)), 15*time.Second, "want at most 15 s")
		m = s.state(t, "a")
		assert.Empty(t, m.Channels.Reason)
		assert.Empty(t, m.Channels.Message)
	})
}

// Req: P-06
func TestFailedDiscoveriesAreRetriedUnlessNotSupported(t *testing.T) {
	for _, c := range []struct {
		name     string
		err      error
		min, max int
	}{
		{"a failure", &driver.Error{Reason: driver.ReasonConnectionLost, Err: errors.New("lost")}, 12, 20},
		{"not supported", &driver.Error{Reason: driver.ReasonNotSupported, Responded: true, Err: errors.New("no browsing")}, 1, 1},
		{"context error from the driver", context.Canceled, 12, 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				d := s.device("tcp://a")
				d.setChannels(func(context.Context, int) (driver.ChannelList, error) { return driver.ChannelList{}, c.err })
				s.apply(t, entry("a", "tcp://a", 1))
				time.Sleep(time.Hour)
				n := d.discoveries()
				assert.GreaterOrEqual(t, n, c.min)
				assert.LessOrEqual(t, n, c.max)
				m := s.state(t, "a")
				assert.Equal(t, string(driver.ReasonOf(c.err)), m.Channels.Reason)
				assert.True(t, online(m), m)
			})
		})
	}
}

// Req: P-06
func TestConcurrentDiscoveriesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		var now, most atomic.Int32
		var entries []string
		for i := range 9 {
			endpoint := fmt.Sprint("tcp://", i)
			s.device(endpoint).setChannels(func(context.Context, int) (driver.ChannelList, error) {
				most.Store(max(most.Load(), now.Add(1)))
				defer now.Add(-1)
				time.Sleep(10 * time.Second)
				return channelList(1), nil
			})
			entries = append(entries, entry(fmt.Sprint("m", i), endpoint, 1))
		}
		s.apply(t, entries...)
		time.Sleep(time.Minute)
		assert.EqualValues(t, maxDiscoveries, most.Load())
		for i := range 9 {
			assert.Equal(t, 1, s.state(t, fmt.Sprint("m", i)).Channels.Count)
		}
	})
}

// Req: P-06
func TestDiscoveryEndsWithFaultAndRemovalOfModule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		var running atomic.Int32
		d.setChannels(func(ctx context.Context, _ int) (driver.ChannelList, error) {
			running.Add(1)
			defer running.Add(-1)
			<-ctx.Done()
			return driver.ChannelList{}, ctx.Err()
		})
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		time.Sleep(2 * time.Second)
		require.EqualValues(t, 1, running.Load())
		d.setCheck(refuses)
		s.until(t, "a", "fault", fault)
		time.Sleep(10 * time.Second)
		m := s.state(t, "a")
		assert.Zero(t, running.Load(), "in Fault: want none and no reason")
		assert.Empty(t, m.Channels.Reason, "in Fault")
		d.setCheck(answers)
		s.until(t, "a", "online", online)
		time.Sleep(2 * time.Second)
		assert.EqualValues(t, 1, running.Load(), "online again")
		s.apply(t)
		assert.Zero(t, running.Load(), "module removed: want 0 and 1")
		assert.Equal(t, 1, d.closed, "module removed")
	})
}

// A hostile device must stop neither the probe nor the supervision of its IOModule.
func TestDriverPanicsAffectOnlyTheirModule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.device("tcp://a").setChannels(func(context.Context, int) (driver.ChannelList, error) { panic("index out of range") })
		s.device("tcp://b").setChannels(lists(1))
		s.apply(t, entry("a", "tcp://a", 1), entry("b", "tcp://b", 1))
		s.until(t, "a", "reported", func(m probeapi.ModuleState) bool { return m.Channels.Reason == string(driver.ReasonProtocolError) })
		s.until(t, "b", "discovered", counts(1))
		m := s.state(t, "a")
		assert.True(t, online(m), m)
		s.device("tcp://c").panics = true
		s.apply(t, entry("c", "tcp://c", 1))
		m = s.state(t, "c")
		assert.False(t, m.Found, "driver that panics in Open: want not found and ProtocolError")
		assert.Equal(t, string(driver.ReasonProtocolError), m.Reason, "driver that panics in Open")
		s.device("tcp://b").panics = true
		s.apply(t)
	})
}

// Req: P-06 (a new identity starts a new discovery)
func TestReplacedDeviceIsNoticedWithoutFault(t *testing.T) {
	for _, c := range []struct {
		name   string
		behave func() func(context.Context) (driver.CheckResult, error)
		within time.Duration
	}{
		{"with one failed check", func() func(context.Context) (driver.CheckResult, error) {
			n := 0
			return func(ctx context.Context) (driver.CheckResult, error) {
				if n++; n == 1 {
					return refuses(ctx)
				}
				return driver.CheckResult{}, nil
			}
		}, 5 * time.Second},
		{"between two checks", func() func(context.Context) (driver.CheckResult, error) { return answers }, identifyPeriod + 2*time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				d := s.device("tcp://a")
				d.identity = driver.Identity{Serial: "1"}
				d.setChannels(lists(3))
				s.apply(t, entry("a", "tcp://a", 1))
				s.until(t, "a", "discovered", counts(3))
				time.Sleep(time.Minute)
				d.setChannels(lists(4))
				d.mu.Lock()
				d.identity.Serial = "2"
				d.mu.Unlock()
				d.setCheck(c.behave())
				assert.LessOrEqual(t, s.until(t, "a", "discovered again", counts(4)), c.within)
				m := s.state(t, "a")
				assert.True(t, online(m), m)
				assert.Equal(t, "2", m.Identity.Serial)
				assert.Empty(t, m.Episode)
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.identity = driver.Identity{Serial: "1"}
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		time.Sleep(time.Minute)
		d.mu.Lock()
		d.noName = true
		d.mu.Unlock()
		time.Sleep(time.Hour)
		m := s.state(t, "a")
		require.NotNil(t, m.Identity, "connected device without identity")
		assert.Equal(t, "1", m.Identity.Serial, "connected device without identity")
		assert.Equal(t, 1, d.discoveries(), "connected device without identity")
	})
}

// Req: P-06, P-13
func TestHangingDiscoveriesDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		hangs := make(chan struct{})
		var entries []string
		for i := range maxDiscoveries {
			name := fmt.Sprint("hangs", i)
			s.device("tcp://" + name).setChannels(func(context.Context, int) (driver.ChannelList, error) {
				<-hangs
				return driver.ChannelList{}, nil
			})
			entries = append(entries, entry(name, "tcp://"+name, 1))
		}
		s.apply(t, entries...)
		time.Sleep(5 * time.Second)
		s.device("tcp://a").setChannels(lists(3))
		s.apply(t, append(entries, entry("a", "tcp://a", 1))...)
		s.until(t, "a", "discovered", counts(3))
		close(hangs)
	})
}
