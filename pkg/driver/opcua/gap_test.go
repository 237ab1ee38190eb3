package opcua

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// Req: S-22
func TestConcurrentReadsResumeOneTimeoutAfterAGap(t *testing.T) {
	for gap := 300 * time.Millisecond; gap < 5*time.Second; gap += 400 * time.Millisecond {
		inPlant(t, 3, opcuatest.Options{}, func(t *testing.T, p *plant) {
			// The Unit was stopped a short time ago.
			require.NoError(t, p.device.Write(driver.With(t.Context(), driver.Options{Hold: true}), p.channels[0], int32(0)))
			p.pollFor(6)

			p.Blackhole(true)
			time.AfterFunc(gap, func() { p.Blackhole(false) })
			deadline := time.Now().Add(gap + p.device.timeout*3/2)
			var readers sync.WaitGroup
			for _, channel := range p.channels {
				readers.Go(func() {
					assert.True(t, p.becomesGood(channel, deadline), "%s after a gap of %s", channel.Name, gap)
				})
			}
			readers.Wait()
		})
	}
}

// becomesGood reads a channel repeatedly, and reports whether it is Good before a deadline.
func (p *plant) becomesGood(channel driver.Channel, deadline time.Time) bool {
	for time.Now().Before(deadline) {
		samples, err := p.device.Read(p.t.Context(), []driver.Channel{channel})
		if err == nil && samples[0].Status.Good() {
			return time.Now().Before(deadline)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return false
}
