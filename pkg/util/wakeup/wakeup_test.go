package wakeup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"
)

func TestWaitsEndWithTimeOrContext(t *testing.T) {
	for name, wait := range map[string]func(context.Context, time.Duration) bool{
		"Sleep": Sleep,
		"Wait":  func(ctx context.Context, d time.Duration) bool { return Wait(ctx, clock.RealClock{}, d, nil) },
	} {
		for _, test := range []struct {
			duration, timeout, elapsed time.Duration
			active                     bool
		}{
			{time.Second, time.Minute, time.Second, true},
			{time.Minute, time.Second, time.Second, false},
			{-time.Second, time.Minute, 0, true},
			{0, 0, 0, false},
		} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
				defer cancel()
				started := time.Now()
				assert.Equal(t, test.active, wait(ctx, test.duration), "%s: %v", name, test)
				assert.Equal(t, test.elapsed, time.Since(started), "%s: %v", name, test)
			})
		}
	}
}

func TestWakeUpEndsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		woken := make(chan struct{}, 1)
		time.AfterFunc(time.Second, func() { Send(woken) })
		started := time.Now()
		assert.True(t, Wait(t.Context(), clock.RealClock{}, time.Minute, woken))
		assert.Equal(t, time.Second, time.Since(started))
	})
}
