// Package notify wakes goroutines that wait for a change.
package notify

import (
	"context"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Broadcaster wakes its subscribers. The zero value is ready to use.
type Broadcaster struct {
	mu          sync.Mutex
	subscribers map[chan struct{}]struct{}
}

// Subscribe returns a channel that has one element after a call of Notify.
func (b *Broadcaster) Subscribe() (changed <-chan struct{}, cancel func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.subscribers == nil {
		b.subscribers = map[chan struct{}]struct{}{}
	}
	c := make(chan struct{}, 1)
	b.subscribers[c] = struct{}{}
	return c, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.subscribers, c)
	}
}

// Notify wakes all subscribers. It does not block.
func (b *Broadcaster) Notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c := range b.subscribers {
		wakeup.Send(c)
	}
}

// Tick is wakeup.Wait for periodic work. See wakeup.UntilTick.
func Tick(ctx context.Context, c clock.Clock, period time.Duration, changed <-chan struct{}) bool {
	return wakeup.Wait(ctx, c, wakeup.UntilTick(c.Now(), period), changed)
}
