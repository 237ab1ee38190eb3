package unitruntime

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// wakeupClock counts the moments at which it is read. In virtual time, each is one wake-up of the process.
type wakeupClock struct {
	clock.RealClock

	mu    sync.Mutex
	last  time.Time
	count int
}

func (c *wakeupClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.After(c.last) {
		c.last = now
		c.count++
	}
	return c.last
}

func (c *wakeupClock) wakeups() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count
}

// Wake-ups take most of the CPU time of a small Unit.
func TestRunningUnitRarelyWakesUp(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		counter := &wakeupClock{}
		s.stop()
		s.clock = counter
		s.boot()
		s.startBroker()
		// Loops that begin at different times must still wake up together.
		after(33 * time.Millisecond)
		s.apply(publishingConfig(publishAll))
		after(33 * time.Millisecond)
		s.putState(1, isa88.Running, "")
		defer s.keepAlive()()
		after(5 * time.Second)

		const (
			seconds = 20
			// Each second has four ticks, a read of each device, a desired state and a message to the broker.
			perSecond = 4 + 2 + 1 + 1
		)
		before := counter.wakeups()
		for i := range seconds {
			s.device("uid-sensor").set("level", float64(i))
			after(time.Second)
		}
		assert.LessOrEqual(t, counter.wakeups()-before, seconds*perSecond)
	})
}
