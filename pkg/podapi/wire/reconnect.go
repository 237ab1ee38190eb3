package wire

import (
	"context"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// FirstDelay is the delay after the first failure.
const FirstDelay = 100 * time.Millisecond

// Follower keeps a stream open.
type Follower[T any] struct {
	// Watch calls handle with each document of one stream. Its error is never nil.
	Watch func(ctx context.Context, handle func(T)) error
	// Received is called with each document. first is true for the first one of each stream.
	Received func(document T, first bool)
	// Failed is called with each error of Watch, before the delay.
	Failed func(error)
	// MaxDelay is the longest delay between two calls of Watch.
	MaxDelay time.Duration
	Clock    clock.Clock
	Log      logr.Logger
}

// Run calls Watch until ctx ends. The delay between two calls doubles while no document arrives.
func (f Follower[T]) Run(ctx context.Context) {
	delay := FirstDelay
	for {
		received := false
		err := f.Watch(ctx, func(document T) {
			f.Received(document, !received)
			received = true
		})
		if ctx.Err() != nil {
			return
		}
		if received {
			delay = FirstDelay
			f.Log.Info("The stream ended", "err", err.Error())
		} else {
			f.Log.V(2).Info("Cannot open the stream", "err", err.Error())
		}
		f.Failed(err)
		if !wakeup.Wait(ctx, f.Clock, delay, nil) {
			return
		}
		delay = min(2*delay, f.MaxDelay)
	}
}
