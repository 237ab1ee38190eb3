package unitruntime_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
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
func TestUnitRarelyWakesUp(t *testing.T) {
	for state, episode := range map[isa88.State]string{isa88.Running: "", isa88.Held: "e"} {
		t.Run(string(state), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				counter := &wakeupClock{}
				s.Shutdown()
				s.Clock = counter
				s.Boot()
				s.StartBroker()
				// Loops that begin at different times must still wake up together.
				After(33 * time.Millisecond)
				s.Configure(PublishingConfig(PublishAll))
				After(33 * time.Millisecond)
				s.PutState(1, state, episode)
				defer s.KeepAlive()()
				After(5 * time.Second)

				const (
					seconds = 20
					// Each second has four ticks, a read of each device, a desired state and a message to the broker.
					perSecond = 4 + 2 + 1 + 1
				)
				before := counter.wakeups()
				for i := range seconds {
					s.Device("uid-sensor").Set("level", float64(i))
					After(time.Second)
				}
				assert.LessOrEqual(t, counter.wakeups()-before, seconds*perSecond)
			})
		})
	}
}
