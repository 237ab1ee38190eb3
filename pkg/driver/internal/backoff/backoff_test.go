package backoff

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const never = time.Hour

// device has one address for each request, and checks them in turn.
type device struct {
	Tracker
	latencies []time.Duration
}

func newDevice(requests int) *device {
	d := &device{latencies: make([]time.Duration, requests)}
	d.Timeout = time.Second
	d.Ask = func(ctx context.Context, n int, trial time.Duration) (driver.CheckResult, error) {
		return driver.CheckResult{Message: strconv.Itoa(n % requests)}, d.send(ctx, n%requests, trial)
	}
	return d
}

func (d *device) send(_ context.Context, i int, trial time.Duration) error {
	wait := cmp.Or(trial, d.Timeout)
	time.Sleep(min(wait, d.latencies[i]))
	if d.latencies[i] > wait {
		return &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("no response")}
	}
	return nil
}

// poll reads once in a period of a second. It returns the refused requests, and the duration of the read.
func (d *device) poll(ctx context.Context) (refused []int, took time.Duration, err error) {
	started := time.Now()
	err = d.Read(ctx, Requests{
		Count: len(d.latencies), Key: strconv.Itoa, Send: d.send,
		Refuse: func(i int, _ *driver.Error) { refused = append(refused, i) },
	})
	took = time.Since(started)
	time.Sleep(time.Second - took)
	return refused, took, err
}

// Req: F-12
func TestIgnoredRequestsAffectOnlyThemselves(t *testing.T) {
	for seed := range uint64(50) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				d := newDevice(2 + random.IntN(40))
				ignored := random.Perm(len(d.latencies))[:1+random.IntN(len(d.latencies)/2)]
				for _, i := range ignored {
					d.latencies[i] = never
				}
				for range 10 + len(ignored) {
					_, _, _ = d.poll(t.Context())
				}
				var lost time.Duration
				for range 100 {
					refused, took, err := d.poll(t.Context())
					require.NoError(t, err)
					require.ElementsMatch(t, ignored, refused)
					require.LessOrEqual(t, took, d.Timeout)
					lost += took
				}
				require.Less(t, lost, 35*time.Second)

				clear(d.latencies)
				time.Sleep(maxPauseFactor * time.Second)
				refused, _, err := d.poll(t.Context())
				require.NoError(t, err)
				require.Empty(t, refused)
			})
		})
	}
}

// Req: F-12
func TestDeadDeviceFailsAfterOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDevice(3)
		d.latencies = []time.Duration{never, never, never}
		for range 10 {
			_, took, err := d.poll(t.Context())
			require.Error(t, err)
			require.Equal(t, d.Timeout, took)
		}
		clear(d.latencies)
		refused, _, err := d.poll(t.Context())
		require.NoError(t, err)
		require.Empty(t, refused)
	})
}

// Req: F-12
func TestSlowRequestRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDevice(2)
		for _, latency := range []time.Duration{never, 900 * time.Millisecond} {
			d.latencies[1] = latency
			for range 30 {
				_, _, _ = d.poll(t.Context())
			}
		}
		refused, _, err := d.poll(t.Context())
		require.NoError(t, err)
		require.Empty(t, refused)
	})
}

// Req: F-12
func TestCheckMovesOnAndReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDevice(3)
		d.latencies[0] = never
		_, err := d.Check(t.Context())
		require.Error(t, err)
		for range 100 {
			_, err := d.Check(t.Context())
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		clear(d.latencies)
		time.Sleep(recheckAfter)
		response, err := d.Check(t.Context())
		require.NoError(t, err)
		require.Equal(t, "0", response.Message)
	})
}

// Req: F-12
func TestReadsRecoverAlthoughChecksAreMalformed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDevice(1)
		d.Ask = func(context.Context, int, time.Duration) (driver.CheckResult, error) {
			return driver.CheckResult{}, &driver.Error{Reason: driver.ReasonProtocolError, Err: errors.New("wrong service")}
		}
		d.latencies[0] = never
		_, _, err := d.poll(t.Context())
		require.Error(t, err)
		d.latencies[0] = 0
		refused, _, err := d.poll(t.Context())
		require.NoError(t, err)
		require.Empty(t, refused)
	})
}
