package pod

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"
)

// Req: P-07
func TestLongestStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = minInterval
		start := time.Unix(1000, 0)
		fake := clocktesting.NewFakeClock(start)
		p := NewStallDetector(fake)
		// beatAfter lets the next beat find that d has passed.
		beatAfter := func(d time.Duration) time.Time {
			fake.Step(d)
			time.Sleep(interval)
			synctest.Wait()
			return fake.Now()
		}
		longest := func(since time.Time, want time.Duration) {
			t.Helper()
			assert.Equal(t, want, p.LongestStall(since))
		}
		fake.Step(time.Hour)
		longest(start, 0) // nothing is watched yet
		endFirst := p.Watch(interval)
		for range 100 {
			beatAfter(2 * interval)
		}
		calm := fake.Now()
		longest(start, 0)

		endSecond := p.Watch(interval)
		endFirst()
		stalled := beatAfter(interval + 2*time.Second)
		longest(calm, 2*time.Second)
		longest(stalled.Add(-time.Second), time.Second)
		longest(stalled, 0)
		asked := beatAfter(interval + time.Second)
		longest(calm, 2*time.Second)
		longest(stalled, time.Second)

		// The caller runs before the next beat, and so does another call.
		fake.Step(interval + 300*time.Millisecond)
		p.Watch(interval)()
		longest(asked, 300*time.Millisecond)
		beatAfter(0)
		for range remembered {
			beatAfter(3 * interval)
		}
		longest(calm, 2*interval)

		endSecond()
		ended := fake.Now()
		beatAfter(time.Hour)
		longest(ended, 0)
		assert.Equal(t, ended.Add(interval), p.due, "it beats without a watch")
	})
}

// Req: P-07
func TestStallsAreMeasuredWithFinestResolution(t *testing.T) {
	for _, resolution := range []time.Duration{25 * time.Millisecond, 100 * time.Millisecond, maxInterval} {
		for offset := time.Duration(0); offset < time.Second; offset += 7 * time.Millisecond {
			synctest.Test(t, func(t *testing.T) {
				start := time.Unix(1000, 0).Add(offset)
				fake := clocktesting.NewFakeClock(start)
				p := NewStallDetector(fake)
				defer p.Watch(time.Hour)()
				defer p.Watch(resolution)()
				defer p.Watch(time.Hour)()
				fake.Step(3 * resolution)
				assert.GreaterOrEqual(t, p.LongestStall(start), 2*resolution)
				assert.LessOrEqual(t, p.LongestStall(start), 3*resolution)
			})
		}
	}
}

type countingClock struct {
	clock.RealClock
	readings atomic.Int32
}

func (c *countingClock) Now() time.Time {
	c.readings.Add(1)
	return time.Now()
}

// Req: S-09
func TestPendingCallBeatsFourTimesPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		counter := &countingClock{}
		defer NewStallDetector(counter).Watch(time.Second / 4)()
		time.Sleep(10 * time.Second)
		assert.InDelta(t, 40, counter.readings.Load(), 1)
	})
}
