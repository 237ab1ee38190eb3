package opcua

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// poll reads like the reader of a condition.
func (p *plant) poll() ([]driver.Sample, error) {
	return p.device.Read(driver.WithRead(p.t.Context(), driver.ReadOptions{
		Schedule: driver.Schedule{Reader: "unit", Period: time.Second, Polled: true},
	}), p.channels)
}

// pollFor polls once a second, and returns the last sample of V0.
func (p *plant) pollFor(seconds int) (last driver.Sample) {
	for range seconds {
		time.Sleep(time.Second)
		samples, err := p.poll()
		require.NoError(p.t, err)
		last = samples[0]
	}
	return last
}

// ignoreReads makes the server ignore the Read requests of clients while ignores is true.
func (p *plant) ignoreReads(ignores *atomic.Bool) {
	p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
		if _, reads := request.(*ua.ReadRequest); reads && !opcuatest.IsSampling(request) && ignores.Load() {
			return nil
		}
		return execute()
	})
}

// Req: F-13
func TestFailedReadKeepsTheChanges(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		var ignores atomic.Bool
		p.ignoreReads(&ignores)
		p.pollFor(3)
		p.stepThrough(1, 0, 0, 0)
		ignores.Store(true)
		time.AfterFunc(200*time.Millisecond, func() { p.Set("V0", int32(2)) })
		_, err := p.poll()
		require.Error(t, err)
		ignores.Store(false)
		sample := p.pollFor(1)
		require.Equal(t, []int32{1, 0, 2}, changesOf(sample))
		assert.Equal(t, int32(0), sample.Changes.Before.Value)
		assert.Nil(t, p.pollFor(1).Changes)
	})
}

// Req: F-12
func TestPolledReaderOutlastsLostSubscription(t *testing.T) {
	for _, lazy := range []bool{false, true} {
		inPlant(t, 1, opcuatest.Options{Lazy: lazy}, func(t *testing.T, p *plant) {
			p.Set("V0", int32(-1))
			p.pollFor(3)
			p.onMessage(func(*ua.PublishResponse) bool { return false })
			good := 0
			for range 30 {
				if p.pollFor(1).Status.Good() {
					good++
				}
			}
			assert.Equal(t, !lazy, good == 30, "%d values are Good", good)
		})
	}
}

// Req: F-12
func TestLateFirstNotificationIsNotUsed(t *testing.T) {
	for _, publishing := range []time.Duration{time.Second, 2 * time.Second, 3 * time.Second} {
		for offset := time.Duration(0); offset < publishing; offset += 300 * time.Millisecond {
			inPlant(t, 2, opcuatest.Options{Lazy: true}, func(t *testing.T, p *plant) {
				p.SetLimits(opcuatest.Limits{Publishing: publishing})
				all := p.channels
				p.channels = all[1:]
				p.readAs("unit", 20*time.Second)
				time.Sleep(2*publishing + offset)
				p.Set("V0", int32(2500))
				p.channels = all
				var last driver.Sample
				for range 80 {
					last = p.readAs("unit", 20*time.Second)[0]
					for _, sample := range append(last.Changes.All(), last) {
						require.True(t, !sample.Status.Good() || sample.Value == int32(2500), "%s %s: %+v", publishing, offset, sample)
					}
					time.Sleep(100 * time.Millisecond)
				}
				assert.True(t, last.Status.Good())
			})
		}
	}
}

// Req: F-12
func TestRefusedItemWaitsForTheEvidence(t *testing.T) {
	inPlant(t, 2, opcuatest.Options{Lazy: true}, func(t *testing.T, p *plant) {
		p.SetLimits(opcuatest.Limits{Items: 1})
		p.Set("V0", int32(2500))
		p.Set("V1", int32(2500))
		samples, err := p.device.Read(t.Context(), p.channels)
		require.NoError(t, err)
		assert.Equal(t, int32(2500), samples[0].Value)
		assert.True(t, samples[1].Status.Uncertain(), "%+v", samples[1])
	})
}

// Req: F-12
func TestOverloadedItemIsRead(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			response := execute()
			if opcuatest.IsSampling(request) {
				frozen := &ua.DataValue{Value: ua.MustVariant(int32(0)), Status: ua.StatusGoodOverload}
				frozen.UpdateMask()
				response.(*ua.ReadResponse).Results[0] = frozen
			}
			return response
		})
		p.follow(3)
		p.Set("V0", int32(1))
		assert.Equal(t, driver.Sample{Value: int32(1)}, p.follow(1)[0])
	})
}

// Req: F-13
func TestCreatingItemsLeavesTimeForRequests(t *testing.T) {
	const variables = 300
	inPlant(t, variables, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.SetLimits(opcuatest.Limits{ItemsPerCall: 1000})
		p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			if r, creates := request.(*ua.CreateMonitoredItemsRequest); creates {
				time.Sleep(time.Duration(len(r.ItemsToCreate)) * 20 * time.Millisecond)
			}
			return execute()
		})
		p.readAs("unit", time.Second)
		for range 10 {
			time.Sleep(50 * time.Millisecond)
			began := time.Now()
			require.NoError(t, p.device.Write(driver.With(t.Context(), driver.Options{Hold: true}), p.channels[0], 0))
			require.Less(t, time.Since(began), time.Second)
		}
		p.follow(10)
		assert.Equal(t, variables, p.countNotified("unit", time.Second))
	})
}

func TestKeepAlivesDoNotHideIgnoredRequests(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		var ignores atomic.Bool
		p.ignoreReads(&ignores)
		p.pollFor(3)
		stuck, _, err := p.device.connection.acquire(t.Context())
		require.NoError(t, err)
		ignores.Store(true)
		for range 3 {
			_, _ = p.device.Check(t.Context())
		}
		assert.Error(t, stuck.failure(), "only a new connection can help")
	})
}
