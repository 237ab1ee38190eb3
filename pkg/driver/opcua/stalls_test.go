package opcua

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// gateway describes how a server responds to a Read that includes a node of its dead PLC.
type gateway struct {
	name                  string
	workers, nodesPerRead int
	// wait is the gateway's own timeout, or 0 if it never responds. It then refuses the request with fault, or else returns Bad values.
	wait  time.Duration
	fault ua.StatusCode
	// maxDead limits the nodes of the dead PLC. minPeriod is the shortest period that the gateway can serve.
	maxDead   int
	minPeriod time.Duration
}

func (g gateway) respond(isDead func(*ua.NodeID) bool) opcuatest.Interceptor {
	return func(request ua.Request, execute func() ua.Response) ua.Response {
		response := execute()
		values, isRead := response.(*ua.ReadResponse)
		var waits bool
		for i := 0; isRead && i < len(values.Results); i++ {
			if isDead(request.(*ua.ReadRequest).NodesToRead[i].NodeID) {
				values.Results[i] = &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadNoCommunication}
				waits = !opcuatest.IsSampling(request)
			}
		}
		if !waits {
			return response
		}
		if g.wait == 0 {
			return nil
		}
		time.Sleep(g.wait)
		values.ResponseHeader.ServiceResult = g.fault
		return response
	}
}

// Req: F-12
//
//test:extended
func TestDeadPLCAffectsOnlyItsOwnTags(t *testing.T) {
	for _, g := range []gateway{
		{name: "never answers", maxDead: 300},
		{name: "answers late", workers: 1000, wait: 5 * time.Second, maxDead: 300},
		{name: "answers just in time", workers: 1000, wait: 900 * time.Millisecond, maxDead: 300},
		{name: "refuses late", workers: 1000, wait: 300 * time.Millisecond, fault: ua.StatusBadTimeout, maxDead: 300},
		{name: "refuses at once", wait: 1, fault: ua.StatusBadCommunicationError, maxDead: 300},
		{name: "blames the size", wait: 1, fault: ua.StatusBadEncodingLimitsExceeded, maxDead: 300},
		{name: "has few workers", workers: 8, wait: 5 * time.Second, maxDead: 5},
		{name: "has one worker", nodesPerRead: 200, wait: 900 * time.Millisecond, maxDead: 20, minPeriod: time.Second},
	} {
		for seed := range testkit.Cases(4, 16) {
			t.Run(fmt.Sprint(g.name, "/", seed), func(t *testing.T) {
				random := rand.New(rand.NewPCG(uint64(seed), 0))
				n := []int{2, 9, 30, 120}[seed%4]
				period := max(g.minPeriod, []time.Duration{200 * time.Millisecond, time.Second}[random.IntN(2)])
				inPlant(t, n, opcuatest.Options{Workers: g.workers, NodesPerRead: g.nodesPerRead}, func(t *testing.T, p *plant) {
					dead := map[string]bool{}
					for _, i := range random.Perm(n)[:min(1+random.IntN(n-1), g.maxDead)] {
						dead[p.channels[i].Name] = true
					}
					p.followDeath(g, dead, period)
				})
			})
		}
	}
}

// followDeath polls like a runtime while a PLC dies and returns.
func (p *plant) followDeath(g gateway, dead map[string]bool, period time.Duration) {
	const diesAt, returnsAt, badWithin, backWithin = 3 * time.Second, 12 * time.Second, 3 * time.Second, 8 * time.Second
	began := time.Now()
	p.intercept(g.respond(func(node *ua.NodeID) bool {
		return dead[node.StringID()] && time.Since(began) > diesAt && time.Since(began) < returnsAt
	}))
	defer time.Sleep(g.wait)
	ctx := driver.WithRead(p.t.Context(), driver.ReadOptions{Schedule: driver.Schedule{Reader: "unit", Period: period, Polled: true}})
	goodAt := map[string]time.Duration{}
	for now := time.Duration(0); now < returnsAt+backWithin+time.Second; now = time.Since(began) {
		samples, err := p.device.Read(ctx, p.channels)
		require.NoError(p.t, err, now)
		for i, sample := range samples {
			name := p.channels[i].Name
			switch {
			case now < diesAt:
			case !dead[name] || now > returnsAt+backWithin:
				require.True(p.t, sample.Status.Good(), "%s: %s: %v", now, name, sample.Err)
				require.LessOrEqual(p.t, time.Since(began)-goodAt[name], 3*period, "%s: age of %s", now, name)
			case now > diesAt+badWithin && now < returnsAt-time.Second:
				require.True(p.t, sample.Status.Bad() && !sample.Pending(), "%s: %s: %+v", now, name, sample)
			}
			if sample.Status.Good() {
				goodAt[name] = now
			}
		}
		time.Sleep(period - time.Since(began)%period)
	}
}

// Req: F-12
func TestSlowServerIsNotAskedForSingleNodes(t *testing.T) {
	for _, workers := range []int{0, 100} {
		inPlant(t, 30, opcuatest.Options{Workers: workers}, func(t *testing.T, p *plant) {
			var requests atomic.Int32
			p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
				if read, ok := request.(*ua.ReadRequest); ok && !opcuatest.IsSampling(read) && read.NodesToRead[0].NodeID.Namespace() != 0 {
					requests.Add(1)
					time.Sleep(800 * time.Millisecond)
				}
				return execute()
			})
			p.pollFor(3)
			requests.Store(0)
			for range 50 {
				require.True(t, p.pollFor(1).Status.Good())
			}
			assert.EqualValues(t, 50, requests.Load(), "%d workers", workers)
		})
	}
}

// Req: F-12, S-02
func TestFullGatewayRecoversAndAcceptsHolds(t *testing.T) {
	inPlant(t, 100, opcuatest.Options{Workers: 4}, func(t *testing.T, p *plant) {
		g := gateway{wait: 5 * time.Second}
		defer time.Sleep(g.wait)
		var died atomic.Bool
		p.intercept(g.respond(func(node *ua.NodeID) bool { return died.Load() && node.StringID() > "V5" }))
		p.pollFor(3)
		died.Store(true)
		for second := range 120 {
			time.Sleep(time.Second)
			samples, err := p.poll()
			for i := 0; err == nil && i < len(samples); i++ {
				if p.channels[i].Name <= "V5" && !samples[i].Status.Good() {
					err = samples[i].Err
				}
			}
			require.True(t, err == nil || second < 100, "%d s: %v", second, err)
			assert.NoError(t, p.device.Write(driver.With(t.Context(), driver.Options{Hold: true}), p.channels[0], 0), second)
		}
	})
}

// Req: F-12
func TestLateNodeDoesNotWaitBehindDeadOnes(t *testing.T) {
	inPlant(t, 100, opcuatest.Options{Workers: 1000}, func(t *testing.T, p *plant) {
		var died, slow atomic.Bool
		respond := gateway{}.respond(func(node *ua.NodeID) bool { return died.Load() && node.StringID() > "V0" })
		p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			read, isRead := request.(*ua.ReadRequest)
			if isRead && slow.Load() && !opcuatest.IsSampling(read) && read.NodesToRead[0].NodeID.StringID() == "V0" {
				time.Sleep(700 * time.Millisecond)
			}
			return respond(request, execute)
		})
		p.pollFor(3)
		died.Store(true)
		p.pollFor(3)
		slow.Store(true)
		fast := driver.Schedule{Reader: "fast", Period: 200 * time.Millisecond, Polled: true}
		samples, err := p.device.Read(driver.WithRead(t.Context(), driver.ReadOptions{Schedule: fast}), p.channels)
		require.NoError(t, err)
		assert.True(t, samples[0].Pending(), "it is not Bad before the timeout")
		slow.Store(false)
		assert.True(t, p.pollFor(1).Status.Good())
	})
}

// Req: F-12
func TestDeadNodeDoesNotAffectLaterOnes(t *testing.T) {
	for _, wait := range []time.Duration{0, 700 * time.Millisecond} {
		inPlant(t, 5, opcuatest.Options{Workers: 100}, func(t *testing.T, p *plant) {
			p.pollFor(3)
			// The gateway reads the nodes in their order. When V2 has taken all the time, the remaining nodes time out too.
			p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
				response := execute()
				if read, ok := request.(*ua.ReadRequest); ok && !opcuatest.IsSampling(read) {
					dead := slices.IndexFunc(read.NodesToRead, func(n *ua.ReadValueID) bool { return n.NodeID.StringID() == "V2" })
					for i := dead; i >= 0 && i < len(read.NodesToRead); i++ {
						timedOut := &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadTimeout}
						response.(*ua.ReadResponse).Results[i] = timedOut
					}
					if dead >= 0 {
						time.Sleep(wait)
					}
				}
				return response
			})
			defer time.Sleep(wait)
			for range 20 {
				time.Sleep(time.Second)
				samples, err := p.poll()
				require.NoError(t, err)
				for i, sample := range samples {
					require.Equal(t, i != 2, sample.Status.Good(), "V%d: %v", i, sample.Err)
				}
			}
			assert.EqualValues(t, 1, p.subscribes.Load())
		})
	}
}

// Req: F-12
func TestReturningPLCDoesNotWaitForLargerOne(t *testing.T) {
	inPlant(t, 100, opcuatest.Options{Workers: 1000}, func(t *testing.T, p *plant) {
		var smallDead atomic.Bool
		p.pollFor(3)
		p.intercept(gateway{}.respond(func(node *ua.NodeID) bool {
			return node.StringID() > "V1" || (node.StringID() == "V0" && smallDead.Load())
		}))
		p.pollFor(3)
		smallDead.Store(true)
		require.True(t, p.pollFor(15).Status.Bad())
		smallDead.Store(false)
		assert.True(t, p.pollFor(12).Status.Good())
	})
}

// Req: F-12
func TestNodeThatBlocksTheServerIsLeftOut(t *testing.T) {
	inPlant(t, 3, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.pollFor(3)
		g := gateway{wait: 1500 * time.Millisecond}
		defer time.Sleep(g.wait)
		p.intercept(g.respond(func(node *ua.NodeID) bool { return node.StringID() == "V2" }))
		good := 0
		for range 60 {
			time.Sleep(time.Second)
			if samples, err := p.poll(); err == nil && samples[0].Status.Good() {
				good++
			}
		}
		assert.Greater(t, good, 30)
	})
}
