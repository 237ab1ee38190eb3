package pod

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	clocktesting "k8s.io/utils/clock/testing"
)

// Req: P-07
func TestLongestStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
		endFirst := p.Watch()
		for range 100 {
			beatAfter(interval + minStall - time.Millisecond)
		}
		calm := fake.Now()
		longest(start, 0)

		endSecond := p.Watch()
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
		p.Watch()()
		longest(asked, 300*time.Millisecond)
		beatAfter(0)
		for range remembered {
			beatAfter(interval + minStall)
		}
		longest(calm, minStall)

		endSecond()
		ended := fake.Now()
		beatAfter(time.Hour)
		longest(ended, 0)
		assert.Equal(t, ended, p.last, "it beats without a watch")
	})
}
