package outputs

import (
	"context"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
)

// writeLock makes sure that a device gets one write at a time, in order.
type writeLock struct {
	// token has one element while a write has the lock.
	token chan struct{}
	// stuck is true if the driver hangs in a write.
	stuck atomic.Bool
	// probeBusyUntil is how long a probe may still execute an unanswered write that can start equipment, or nil.
	probeBusyUntil atomic.Pointer[time.Time]
}

// acquire waits for the lock. It does not wait for a driver that hangs: many waiting requests would block writes to other devices.
func (l *writeLock) acquire(ctx context.Context, c clock.Clock, timeout time.Duration) bool {
	if l.stuck.Load() {
		select {
		case l.token <- struct{}{}:
			return true
		default:
			return false
		}
	}
	timer := c.NewTimer(timeout)
	defer timer.Stop()
	select {
	case l.token <- struct{}{}:
		return true
	case <-ctx.Done():
	case <-timer.C():
	}
	return false
}

// release frees the lock.
func (l *writeLock) release() {
	l.stuck.Store(false)
	<-l.token
}

// awaitProbe waits until no user's value can arrive through the probe after a write on the other path. It returns false if ctx has ended.
func (l *writeLock) awaitProbe(ctx context.Context, c clock.Clock) bool {
	// A canceled write returns at once, and only then sets the time.
	if l.acquire(ctx, c, probeWriteTime) {
		l.release()
	}
	until := l.probeBusyUntil.Load()
	return until == nil || notify.Wait(ctx, c, until.Sub(c.Now()), nil)
}
