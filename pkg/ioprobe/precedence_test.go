package ioprobe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// oneConnection is a device that handles one request at a time.
type oneConnection struct {
	line         chan struct{}
	unresponsive atomic.Bool
	// used counts the requests on the line.
	used atomic.Int32
}

func (o *oneConnection) ask(ctx context.Context) error {
	select {
	case o.line <- struct{}{}:
		defer func() { <-o.line }()
	case <-ctx.Done():
		return driver.LinkError(ctx.Err(), "waiting")
	}
	o.used.Add(1)
	if o.unresponsive.Load() {
		_, err := unresponsive(ctx)
		return err
	}
	time.Sleep(10 * time.Millisecond)
	return nil
}

// Req: P-16, P-14 (unresponsive → Fault ≤ 5 s, with any number of readers)
func TestReadersDoNotDelayFault(t *testing.T) {
	for _, readers := range []int{1, 2, 8} {
		t.Run(fmt.Sprint(readers, " readers"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				o := &oneConnection{line: make(chan struct{}, 1)}
				d := s.device("tcp://a")
				d.setCheck(func(ctx context.Context) (driver.CheckResult, error) { return driver.CheckResult{}, o.ask(ctx) })
				d.read = func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
					if err := o.ask(ctx); err != nil {
						return nil, err
					}
					return make([]driver.Sample, len(channels)), nil
				}
				s.apply(t, entry("a", "tcp://a", 1))
				s.until(t, "a", "online", online)
				var users sync.WaitGroup
				defer users.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var good, timeouts atomic.Int32
				for i := range readers {
					users.Go(func() {
						time.Sleep(time.Duration(i) * 70 * time.Millisecond)
						for ctx.Err() == nil {
							callCtx, end := context.WithTimeout(ctx, 3*time.Second)
							_, err := s.readForClient(callCtx, probeapi.Target{UID: "uid-a"}, []probeapi.Channel{{Address: "holding:0"}})
							end()
							if err == nil {
								good.Add(1)
							} else if driver.ReasonOf(err) == driver.ReasonTimeout {
								timeouts.Add(1)
							}
							time.Sleep(500 * time.Millisecond)
						}
					})
				}
				for phase := range 10 {
					time.Sleep(time.Minute + time.Duration(phase)*100*time.Millisecond)
					o.unresponsive.Store(true)
					timeouts.Store(0)
					took := s.until(t, "a", "fault", fault)
					assert.LessOrEqual(t, took, 8*time.Second)
					assert.GreaterOrEqual(t, took, 5*time.Second)
					assert.GreaterOrEqual(t, timeouts.Load(), int32(readers), "%d readers: want at least one each", readers)
					// Now only the supervisor sends requests.
					time.Sleep(5 * time.Second)
					before := o.used.Load()
					time.Sleep(time.Minute)
					assert.LessOrEqual(t, o.used.Load()-before, int32(31), "want at most 31")
					o.unresponsive.Store(false)
					good.Store(0)
					took = s.until(t, "a", "online", online)
					assert.LessOrEqual(t, took, 15*time.Second, "want 5 s to 15 s")
					assert.GreaterOrEqual(t, took, 5*time.Second)
					assert.GreaterOrEqual(t, good.Load(), int32(readers), "%d readers: want at least one each", readers)
				}
			})
		})
	}
}

// Req: P-15
func TestUnansweredReadCausesNoFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.read = func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
			if channels[0].Address == "holding:666" {
				_, err := unresponsive(ctx)
				return nil, err
			}
			return make([]driver.Sample, len(channels)), nil
		}
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		var users sync.WaitGroup
		defer users.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		users.Go(func() {
			for ctx.Err() == nil {
				_, _ = s.readForClient(ctx, probeapi.Target{UID: "uid-a"}, []probeapi.Channel{{Address: "holding:666"}})
			}
		})
		for range 20 {
			time.Sleep(100 * time.Millisecond)
			began := time.Now()
			_, err := s.readForClient(ctx, probeapi.Target{UID: "uid-a"}, []probeapi.Channel{{Address: "holding:0"}})
			require.NoError(t, err, "other reader: want no error within 2 s")
			assert.LessOrEqual(t, time.Since(began), 2*time.Second, "other reader")
			m := s.state(t, "a")
			require.True(t, online(m), m)
			require.False(t, m.Stale)
		}
	})
}

// Req: P-16
func TestCheckDoesNotWaitForLongReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		d := s.device("tcp://a")
		d.read = func(ctx context.Context, _ []driver.Channel) ([]driver.Sample, error) {
			<-ctx.Done()
			return nil, &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("much was asked for")}
		}
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		var users sync.WaitGroup
		defer users.Wait()
		users.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, _ = s.readForClient(ctx, probeapi.Target{UID: "uid-a"}, []probeapi.Channel{{Address: "holding:0"}})
		})
		for range 50 {
			time.Sleep(time.Second)
			m := s.state(t, "a")
			require.True(t, online(m), m)
			require.False(t, m.Stale)
		}
	})
}
