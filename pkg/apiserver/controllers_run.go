package apiserver

import (
	"context"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// controllerRun is the goroutine in which the controllers run. A post-start hook starts it, and a pre-shutdown hook stops it. If the
// server is stopped during its start, the two hooks can run in either order.
type controllerRun struct {
	stop    chan struct{}
	stopped sync.WaitGroup
	// mu prevents a start during or after the stop.
	mu sync.Mutex
}

// start calls lead in a goroutine, with a context that stopAndWait cancels. After stopAndWait, it does nothing.
func (r *controllerRun) start(ctx context.Context, lead func(context.Context)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.stop:
		return
	default:
	}
	r.stopped.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			select {
			case <-r.stop:
				cancel()
			case <-ctx.Done():
			}
		}()
		lead(ctx)
	})
}

func (r *controllerRun) stopAndWait() {
	r.mu.Lock()
	close(r.stop)
	r.mu.Unlock()
	r.stopped.Wait()
}

// runControllers runs a set of controllers until the context ends. If one fails, all
// are stopped and created again, because they share data in memory.
func runControllers(ctx context.Context, newControllers func() map[string]controllers.Controller) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		set := newControllers()
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		var stopped sync.WaitGroup
		for name, controller := range set {
			stopped.Go(func() {
				defer stop()
				if err := controller.Run(ctx); err != nil && ctx.Err() == nil {
					klog.ErrorS(fmt.Errorf("controller %s: %w", name, err),
						"A controller failed; all are started again", "stack", panics.Stack(err))
				}
			})
		}
		klog.InfoS("Controllers started", "count", len(set))
		stopped.Wait()
	}, restartPause)
}

// retryUntilDone calls do until it succeeds. It returns false if the context ends first.
func retryUntilDone(ctx context.Context, do func(context.Context) error, clock clock.Clock) bool {
	for ctx.Err() == nil {
		err := do(ctx)
		if err == nil {
			return true
		}
		klog.ErrorS(err, "The controllers do not start yet")
		wakeup.Wait(ctx, clock, restartPause, nil)
	}
	return false
}
