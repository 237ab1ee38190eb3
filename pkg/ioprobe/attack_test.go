package ioprobe

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

type fakeStall struct{ atomic.Int64 }

func (f *fakeStall) Watch(time.Duration) (end func())     { return func() {} }
func (f *fakeStall) LongestStall(time.Time) time.Duration { return time.Duration(f.Load()) }

// Req: P-07, P-16 (a paused probe reports no Fault)
func TestPausedProbeReportsNoFault(t *testing.T) {
	for _, c := range []struct {
		stall time.Duration
		fault bool
	}{{0, true}, {400 * time.Millisecond, true}, {600 * time.Millisecond, false}, {time.Minute, false}} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			stall := &fakeStall{}
			s.options.Stalls = stall
			d := s.device("tcp://a")
			s.apply(t, entry("a", "tcp://a", 1))
			s.until(t, "a", "online", online)
			stall.Store(int64(c.stall))
			d.setCheck(unresponsive)
			if c.fault {
				assert.LessOrEqual(t, s.until(t, "a", "fault", fault), 7*time.Second, "want at most 7 s")
				return
			}
			took := s.until(t, "a", "stale", func(m probeapi.ModuleState) bool { return m.Stale })
			assert.LessOrEqual(t, took, 6*time.Second, "want at most 6 s")
			m := s.state(t, "a")
			assert.True(t, online(m), "stall of %s: have %+v, want Online", c.stall, m)
			// A refusal counts, however late the probe reads it.
			d.setCheck(refuses)
			s.until(t, "a", "fault", fault)
		})
	}
}

// Req: P-13 (a hostile device)
func TestDeviceErrorsAreShortAndPrintable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		bad := "\x1b[2J" + strings.Repeat("policy", 20_000)
		d := s.device("tcp://a")
		s.apply(t, entry("a", "tcp://a", 1))
		check := func(condition func(probeapi.ModuleState) bool) {
			t.Helper()
			s.until(t, "a", "reported", func(m probeapi.ModuleState) bool { return condition(m) && m.Message != "" })
			m := s.state(t, "a")
			if assert.LessOrEqual(t, len(m.Message), maxText) {
				assert.NotContains(t, m.Message, "\x1b")
			}
		}
		d.setCheck(func(context.Context) (driver.CheckResult, error) { return driver.CheckResult{Message: bad}, nil })
		check(online)
		d.setCheck(func(context.Context) (driver.CheckResult, error) {
			return driver.CheckResult{}, &driver.Error{Reason: driver.ReasonProtocolError, Err: errors.New(bad)}
		})
		check(fault)
		d.setCheck(func(context.Context) (driver.CheckResult, error) { panic(bad) })
		check(fault)
	})
}

// Req: P-11 (devices that close slowly do not delay a new config)
func TestDevicesAreClosedConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		var entries []string
		for i := range 300 {
			name := fmt.Sprint("m", i)
			s.device("tcp://" + name).slow = time.Second
			entries = append(entries, entry(name, "tcp://"+name, 1))
		}
		s.apply(t, entries...)
		for i, e := range entries {
			entries[i] = strings.Replace(e, `"modbus":{`, `"modbus":{"unitID":7,`, 1)
		}
		began := time.Now()
		s.apply(t, entries...)
		assert.LessOrEqual(t, time.Since(began), 2*time.Second, "want at most 2 s")
		began = time.Now()
		s.apply(t)
		assert.LessOrEqual(t, time.Since(began), 2*time.Second, "want at most 2 s")
		s.apply(t, entries...)
		began = time.Now()
		s.Stop()
		assert.LessOrEqual(t, time.Since(began), 2*time.Second, "want at most 2 s")
	})
}

// Req: P-11, P-13
func TestHangingDriverDoesNotDelayConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		hangs := make(chan struct{})
		s.device("tcp://a").setCheck(func(context.Context) (driver.CheckResult, error) { <-hangs; return driver.CheckResult{}, nil })
		s.apply(t, entry("a", "tcp://a", 1))
		time.Sleep(5 * time.Second)
		began := time.Now()
		s.apply(t, entry("a", "tcp://b", 2), entry("c", "tcp://c", 1))
		assert.LessOrEqual(t, time.Since(began), 5*time.Second, "want at most 5 s")
		for _, name := range []string{"a", "c"} {
			s.until(t, name, "online", online)
		}
		s.device("tcp://b").setCheck(refuses)
		s.until(t, "a", "fault", fault)
		close(hangs)
		synctest.Wait()
		m := s.state(t, "a")
		assert.True(t, fault(m), "after the driver returned: %+v", m)
		assert.Equal(t, 1, s.device("tcp://a").closed, "after the driver returned")
	})
}

// Req: P-11, P-16
func TestHangingDriverDoesNotDelayOtherEditedModules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		module := func(name string, period int) string {
			return fmt.Sprintf(`{"name":%q,"uid":%q,"generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://%s"},`+
				`"probe":{"period":"%dms"}}}`, name, name, name, period)
		}
		s.apply(t, module("a", 1000), module("b", 1000))
		s.until(t, "b", "online", online)
		hangs := make(chan struct{})
		s.device("tcp://a").setCheck(func(context.Context) (driver.CheckResult, error) { <-hangs; return driver.CheckResult{}, nil })
		time.Sleep(2 * time.Second)
		applied := make(chan struct{})
		go func() { defer close(applied); s.apply(t, module("a", 999), module("b", 999)) }()
		time.Sleep(100 * time.Millisecond)
		s.device("tcp://b").setCheck(unresponsive)
		assert.LessOrEqual(t, s.until(t, "b", "fault", fault), 7*time.Second, "other device: want at most 7 s")
		<-applied
		close(hangs)
	})
}

// Users who may edit an IOModule while its Unit runs must not be able to hide a Fault with frequent edits.
//
// Req: P-16
func TestFrequentEditsDoNotHideFault(t *testing.T) {
	const module = `{"name":"a","uid":"u","generation":%d,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://a"%s}%s}}`
	for name, edit := range map[string]func(i int) string{
		"channels": func(i int) string {
			return fmt.Sprintf(module, i, "", fmt.Sprintf(`,"channels":[{"name":"c","address":"holding:%d"}]`, i))
		},
		"period": func(i int) string {
			return fmt.Sprintf(module, i, "", fmt.Sprintf(`,"probe":{"period":"%dms"}`, 5000-i))
		},
		"maxConnections": func(i int) string { return fmt.Sprintf(module, i, fmt.Sprintf(`,"maxConnections":%d`, 64-i%60), "") },
		"addressing": func(i int) string {
			return fmt.Sprintf(module, i, fmt.Sprintf(`,"addressing":%q`, []string{"ZeroBased", "Reference"}[i%2]), "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				s.apply(t, edit(1))
				s.until(t, "a", "online", online)
				s.device("tcp://a").setCheck(unresponsive)
				began := time.Now()
				for i := 2; !fault(s.state(t, "a")); i++ {
					require.LessOrEqual(t, time.Since(began), 30*time.Second, i)
					s.apply(t, edit(i))
					time.Sleep(200 * time.Millisecond)
				}
			})
		})
	}
}
