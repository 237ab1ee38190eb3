package values

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// slowClock makes each caller keep the store's lock for so long that the lock goes directly to the next one.
type slowClock struct{ clock.RealClock }

func (slowClock) Now() time.Time {
	time.Sleep(2 * time.Millisecond)
	return time.Now()
}

// Req
func TestValuesCanChangeWhileWatchBegins(t *testing.T) {
	c, err := config.Parse([]byte(`{"unit":{"name":"mixer","uid":"1"},"modules":[],
		"tags":[{"controlModule":"m","name":"a","ioModule":"io","address":"a"}]}`))
	require.NoError(t, err)
	from := &source{}
	s := NewStore(slowClock{})
	s.apply(c.Tags, map[string]*source{"io": from})
	var readers sync.WaitGroup
	var stop atomic.Bool
	var value atomic.Int32
	for range 3 {
		readers.Go(func() {
			for !stop.Load() {
				assert.NotPanics(t, func() { s.update(from, c.Tags, []driver.Sample{{Value: value.Add(1)}}, time.Now()) })
			}
		})
	}
	for range 30 {
		s.Watch(c.Tags).Cancel()
	}
	stop.Store(true)
	readers.Wait()
}

// Req: R-01
func TestWatchOfPartlySharedPreviousTagsHasEnded(t *testing.T) {
	parse := func(previous *config.Config, channels string) *config.Config {
		c, err := config.ParseNext(previous, []byte(`{"unit":{"name":"mixer","uid":"1"},"tags":[],
			"modules":[{"name":"io","uid":"1","spec":{"protocol":"modbus","modbus":{"endpoint":"127.0.0.1:502"},"channels":[
				{"name":"a","address":"holding:0","dataType":"uint16"},{"name":"b","address":"holding:1","dataType":"uint16"}]}}],
			"tagsFrom":[{"controlModule":"m","ioModule":"io","channels":["`+channels+`"]}]}`))
		require.NoError(t, err)
		return c
	}
	previous := parse(&config.Config{}, "*")
	next := parse(previous, "a")
	require.Len(t, previous.Tags, 2)
	require.Same(t, previous.Tags[0], next.Tags[0])
	s := NewStore(clock.RealClock{})
	s.apply(next.Tags, map[string]*source{"io": {}})

	_, continues := s.Watch(previous.Tags).Next()
	assert.False(t, continues)
	assert.NotPanics(t, func() { s.sweep(previous.Tags) })
}
