package properties

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

var seeds = flag.Int("seeds", 18, "number of scenarios for each protocol; half of them with -short")

// callTime is the time that probes and runtimes give to a call with the default timeout. A read that is known to be slow gets longer.
const (
	callTime     = 4 * time.Second
	slowReadTime = 30 * time.Second
)

// Req: F-12
func TestGoodMeansRightWithGeneratedFaults(t *testing.T) {
	for _, l := range links() {
		for seed := range testkit.Cases(*seeds/2, *seeds) {
			t.Run(fmt.Sprint(l.name, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					random := rand.New(rand.NewPCG(uint64(seed), 0))
					r := &run{T: t, link: l, scenario: generate(l, seed, random), random: random, history: newHistory()}
					r.execute()
					r.evaluate()
				})
			})
		}
	}
}

// run is the execution of a scenario.
type run struct {
	*testing.T
	scenario
	link    link
	history *history
	network testnet.Network
	peer    peer
	// random belongs to the proxy.
	random *rand.Rand
}

func (r *run) execute() {
	r.peer = r.link.start(r)
	require.NoError(r, r.peer.server.StartIn(&r.network))
	defer r.peer.server.Stop()
	ctx, stop := context.WithCancel(r.Context())
	between := &proxy{
		habits: r.habits, checksummed: r.link.checksummed, latency: r.latency, maxDelay: 6 * time.Second, choose: r.chooseFault,
		network: &r.network, ctx: ctx, random: r.random, carryUntil: time.Now().Add(stormTime),
	}
	if r.link.unitIndex >= 0 {
		// Serial servers always do that.
		between.carryUntil = time.Now().Add(totalTime)
	}
	if r.link.checksummed || r.lasting.ofDevice() {
		between.maxDelay = longestRTUDelay
	}
	defer between.running.Wait()
	defer stop()
	hostPort, err := between.start(r.peer.server.Addr())
	require.NoError(r, err)
	if r.reopens {
		r.use(hostPort, stormTime/2)
	}
	r.use(hostPort, totalTime)
}

// chooseFault returns the fault of the proxy for a frame.
func (r *run) chooseFault(frame []byte) fault {
	ofFaultyDevice := r.lasting.ofDevice() && int(frame[r.link.unitIndex]) == r.faulty.device+1
	switch {
	case r.history.now() < stormTime && r.random.IntN(r.stormRate) == 0:
		return pick(r.random, r.stormFaults...)
	case ofFaultyDevice && r.lasting == slowDevice:
		return late
	case ofFaultyDevice && r.lasting == flakyDevice:
		return pick(r.random, noFault, noFault, noFault, noFault, dropRequest, dropReply, late, repeat)
	default:
		return noFault
	}
}

// failureOf returns the lasting fault of a request for points. A disconnecting address resets the connection.
func (r *run) failureOf(asked []point) lastingFault {
	if r.lasting.ofDevice() || !slices.Contains(asked, r.faulty) {
		return noLastingFault
	}
	if r.lasting == disconnectingAddress {
		r.history.recordDisconnect()
		r.peer.server.Reset()
	}
	return r.lasting
}

// use opens the devices, and checks, reads and writes each at the same time, like a probe with its runtimes. It cancels the last calls.
func (r *run) use(hostPort string, until time.Duration) {
	ctx, cancel := context.WithCancel(r.Context())
	defer time.AfterFunc(until-r.history.now(), cancel).Stop()
	var callers sync.WaitGroup
	var opened []driver.Device
	for id := range r.devices {
		points := pointsOf(id)
		var channels []driver.Channel
		for _, p := range points {
			channels = append(channels, driver.Channel{Address: r.peer.address(p), DataType: driver.Uint16})
		}
		device, err := r.peer.open(hostPort, id, channels[:inputs])
		require.NoError(r, err)
		opened = append(opened, device)
		callers.Go(func() { supervise(ctx, device) })
		callers.Go(func() { r.keepReading(ctx, device, points[:inputs], channels[:inputs]) })
		callers.Go(func() { r.keepWriting(ctx, device, points[inputs:], channels[inputs:]) })
	}
	callers.Wait()
	for _, device := range opened {
		require.NoError(r, device.Close())
	}
}

// repeatCall makes a call in each period until ctx ends. The call returns the period.
func repeatCall(ctx context.Context, limit time.Duration, do func(context.Context) time.Duration) {
	for wait := time.Duration(0); sleep(ctx, wait); {
		started := time.Now()
		limited, cancel := context.WithTimeout(ctx, limit)
		wait = do(limited) - time.Since(started)
		cancel()
	}
}

func supervise(ctx context.Context, device driver.Device) {
	repeatCall(ctx, callTime, func(ctx context.Context) time.Duration {
		_, err := device.Check(ctx)
		return driver.PaceOf(device, time.Second, err != nil).Period
	})
}

func (r *run) keepReading(ctx context.Context, device driver.Device, points []point, channels []driver.Channel) {
	limit := callTime
	if r.period < time.Second || r.lasting.ofDevice() {
		limit = slowReadTime
	}
	var reads int
	repeatCall(ctx, limit, func(ctx context.Context) time.Duration {
		start := r.history.now()
		if reads++; reads%4 != 0 {
			// A driver with subscriptions may serve these reads from notifications.
			ctx = driver.WithRead(ctx, driver.ReadOptions{Schedule: driver.Schedule{Reader: "unit", Period: r.period}})
		}
		samples, err := device.Read(ctx, channels)
		for i, p := range points {
			if err != nil {
				r.history.record(&r.history.reads, call{point: p, start: start, err: err})
				continue
			}
			for _, change := range samples[i].Changes.All() {
				r.history.record(&r.history.changes, readOf(p, start, change))
			}
			if samples[i].Status.Good() && samples[i].Age > 2*r.period {
				r.Errorf("%s: %s is Good with the age %s", start, p, samples[i].Age)
			}
			if !samples[i].Pending() {
				r.history.record(&r.history.reads, readOf(p, start, samples[i]))
			}
		}
		return r.periodAfter(device, err, r.period)
	})
}

func readOf(p point, start time.Duration, sample driver.Sample) call {
	read := call{point: p, start: start, age: sample.Age}
	read.value, _ = sample.Value.(uint16)
	if !sample.Status.Good() {
		read.err = fmt.Errorf("%s: %w", sample.Status, sample.Err)
	}
	return read
}

// keepWriting writes the outputs in turn. In the storm, some writes are those of holds.
func (r *run) keepWriting(ctx context.Context, device driver.Device, points []point, channels []driver.Channel) {
	var count int
	repeatCall(ctx, callTime, func(ctx context.Context) time.Duration {
		count++
		i := count / 3 % outputs
		write := call{point: points[i], start: r.history.now(), value: r.history.newValue()}
		if count%5 == 0 && write.start < stormTime {
			ctx = driver.With(ctx, driver.Options{Hold: true})
		}
		write.err = device.Write(ctx, channels[i], write.value)
		r.history.record(&r.history.writes, write)
		return r.periodAfter(device, write.err, 900*time.Millisecond)
	})
}

// periodAfter returns the time to the next call. Together, reader and writer ask a failing device as often as a runtime does.
func (r *run) periodAfter(device driver.Device, err error, period time.Duration) time.Duration {
	if err == nil || r.history.now() < stormTime {
		return period
	}
	// A runtime goes on when a check succeeds, so the pause must not outlast the recovery.
	return min(2*driver.PaceOf(device, time.Second, true).Period, recoveryTime/2)
}

// isExcused reports whether no driver can prevent the failure of a call for a healthy point. A closed connection ends the writes on it,
// and they must not be repeated. A neighbour can take all the time of a call, but then the driver must not blame the healthy device.
func (r *run) isExcused(c call) bool {
	if r.lasting == flakyDevice || r.lasting == slowDevice {
		return driver.ReasonOf(c.err) == driver.ReasonNotMeasured
	}
	isWrite := c.point.index >= inputs
	return isWrite && r.history.disconnectedDuring(c)
}

func (r *run) evaluate() {
	recovered := stormTime + recoveryTime
	if r.harmless() {
		recovered = 0
	}
	for property, violations := range map[string][]string{
		"wrong values":    r.history.wrongValues(),
		"wrong writes":    r.history.wrongWrites(),
		"affected points": r.history.affected(r.healthy(r.link), recovered, totalTime-2*callTime, r.isExcused),
	} {
		if len(violations) > 0 {
			r.Errorf("%d %s:\n%s", len(violations), property, strings.Join(violations[:min(3, len(violations))], "\n"))
		}
	}
	if r.Failed() {
		r.Logf("scenario: %+v", r.scenario)
	}
}
