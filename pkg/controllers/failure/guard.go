package failure

import (
	"context"
	"fmt"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	firstRetry = 100 * time.Millisecond
	lastRetry  = time.Minute
	// stableAfter is how long a loop must run without a panic until its failure ends.
	stableAfter = 10 * time.Second
)

// NextRetry returns the next backoff delay for work that has no queue. Pass zero to get the first delay.
func NextRetry(last time.Duration) time.Duration { return min(max(2*last, firstRetry), lastRetry) }

// reporter is the value in the context of a controller.
type reporter struct {
	tracker    *Tracker
	controller string
}

type reporterKey struct{}

// NewContext returns the context for a controller. Guard reports to the tracker of its context.
func (t *Tracker) NewContext(ctx context.Context, controller string) context.Context {
	return context.WithValue(ctx, reporterKey{}, reporter{t, controller})
}

// Guard does one step of a controller for an object. After a panic, it returns a *panics.Error, and the object is failed until the same
// step succeeds. The caller tries again. Without a tracker in the context, as in tests, the panic continues.
func Guard(ctx context.Context, step string, object Object, call func() error) error {
	var err error
	// Report only a panic of call itself. If call returns a *panics.Error, an inner Guard has reported it for another object, and this
	// object counts as healthy.
	if caught := panics.Try(func() { err = call() }); caught != nil {
		report(ctx, step, object, caught)
		return caught
	}
	if err == nil || panics.Is(err) {
		Clear(ctx, step, object)
	}
	return err
}

// Clear ends the failure of a step that an object no longer needs.
func Clear(ctx context.Context, step string, object Object) {
	if r, ok := ctx.Value(reporterKey{}).(reporter); ok {
		r.tracker.Set(object, Source{r.controller, step}, Failure{})
	}
}

func report(ctx context.Context, step string, object Object, caught error) {
	r, ok := ctx.Value(reporterKey{}).(reporter)
	if !ok {
		panic(panics.Stack(caught))
	}
	r.tracker.metrics.panics.WithLabelValues(r.controller).Inc()
	message := fmt.Sprintf("Controller %s: %v. Undo the last change, and report this bug with the server's log", r.controller, caught)
	if r.tracker.Set(object, Source{r.controller, step}, Failure{v1alpha1.ReasonInternalError, message}) {
		klog.FromContext(ctx).Error(caught, "A controller panicked", "failed", object, "step", step, "stack", panics.Stack(caught))
	}
}

// GuardLoop is Guard for a function that runs until ctx ends. After a panic it starts the function again, with backoff.
func GuardLoop(ctx context.Context, c clock.Clock, step string, object Object, loop func(context.Context)) {
	defer Clear(ctx, step, object)
	run := func() error { return panics.Try(func() { loop(ctx) }) }
	err := run()
	for pause := firstRetry; err != nil; pause = NextRetry(pause) {
		report(ctx, step, object, err)
		if !wakeup.Wait(ctx, c, pause, nil) {
			return
		}
		// The failure ends if the restarted loop runs for stableAfter.
		ended := make(chan error)
		go func() { ended <- run() }()
		select {
		case err = <-ended:
		case <-c.After(stableAfter):
			Clear(ctx, step, object)
			pause = 0
			err = <-ended
		}
	}
}
