package values

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: R-01
func TestWatchesBeginWhileValuesChange(t *testing.T) {
	m := newMeters(t, 1)
	tags := m.config.Tags[:10]
	from := m.store.cells[0].source
	ctx, stop := context.WithCancel(t.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	reading.Go(func() {
		samples := make([]driver.Sample, len(tags))
		for value := uint16(0); ctx.Err() == nil; value++ {
			for i := range samples {
				samples[i].Value = value
			}
			m.store.record(from, tags, samples, time.Now())
		}
	})
	for range 1000 {
		watch := m.store.Watch(tags)
		event, _ := watch.Next()
		assert.Len(t, event.Tags, len(tags))
		watch.Cancel()
	}
}
