package work

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Run runs a controller until ctx ends, and returns when all its goroutines have ended. The handlers of the sources add keys to the queue.
// The workers start when the handlers have seen all existing objects. The functions in concurrent run at the same time as the workers. If
// one of them panics, the controller ends with an error.
func Run(ctx context.Context, q Queue, sources []Source, workers Workers, concurrent ...func(context.Context)) error {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName(q.name))
	defer q.ShutDown()

	stop, synced, err := Follow(ctx, sources...)
	defer stop()

	if err != nil || !synced {
		return err
	}

	running, ctx := errgroup.WithContext(ctx)

	for _, run := range concurrent {
		running.Go(func() error { return panics.Try(func() { run(ctx) }) })
	}

	workers.Run(ctx, q)

	return running.Wait()
}

// Every calls do at the end of each period, until ctx ends.
func Every(ctx context.Context, c clock.WithTicker, period time.Duration, do func()) {
	ticker := c.NewTicker(period)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
			do()
		}
	}
}
