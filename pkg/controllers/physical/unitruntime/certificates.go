package unitruntime

import (
	"context"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// certificateAge is the time between two checks of a certificate. A namespace may have 1,000 Units, and its certificate is renewed weeks
// before it expires.
const certificateAge = time.Minute

// certificates ensures the certificate of each namespace.
type certificates struct {
	renew func(ctx context.Context, namespace string) error
	clock clock.PassiveClock

	mu        sync.Mutex
	checkedAt map[string]time.Time
}

func (c *certificates) ensure(ctx context.Context, namespace string) error {
	c.mu.Lock()
	at, ok := c.checkedAt[namespace]
	c.mu.Unlock()
	if ok && c.clock.Since(at) < certificateAge {
		return nil
	}
	if err := c.renew(ctx, namespace); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkedAt[namespace] = c.clock.Now()
	return nil
}

func (c *certificates) forget(namespace string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.checkedAt, namespace)
}
