package outputs

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file executes the steps that wait, either for a fixed time or until a condition is true. forHold is true in a sequence that ends a
// run. Its reads have priority, and may use both paths to a device: the direct connection and the probe pod.

const (
	// An "until" step reads its tags less often the longer it waits. The pause is the time waited so far divided by pollShare, but between
	// minPoll and maxPoll: 100 ms at first, 500 ms after 10 s, and 1 s from 20 s on.
	minPoll   = 100 * time.Millisecond
	maxPoll   = time.Second
	pollShare = 20
)

// waitStep executes a step that is no write.
func (o *Outputs) waitStep(ctx context.Context, step *v1alpha1.Step, forHold bool) error {
	switch {
	case step.Wait != nil:
		wakeup.Wait(ctx, o.options.Clock, step.Wait.Duration, nil)
		return nil
	case step.Until != nil && step.Until.Timeout != nil:
		return o.untilStep(ctx, step.Until, forHold)
	default:
		return errors.New("set write, wait, or until with a timeout")
	}
}

// untilStep waits until the condition of a step is true. It reads the tags more often than their periods.
func (o *Outputs) untilStep(ctx context.Context, step *v1alpha1.UntilStep, forHold bool) error {
	condition := o.options.Conditions.BeginStep(&step.TagCondition)
	defer condition.End()
	began := o.now()
	ctx, cancel := context.WithTimeout(ctx, step.Timeout.Duration)
	defer cancel()
	for {
		asked := o.now()
		o.readAll(ctx, condition.Tags(), forHold, condition.Missed)
		// Pause at least as long as the reads took, so that other requests get half of the line's time.
		readTime := o.options.Clock.Since(asked)
		backoff := min(o.options.Clock.Since(began)/pollShare, maxPoll)
		pause := max(minPoll, readTime, backoff)
		if end := condition.DelayEnd(); end.After(asked) {
			// Read again when the condition's delay ends. On a slow line, a full pause would move that reading past the timeout.
			pause = min(pause, end.Sub(o.now()))
		}
		// inTime is false after the timeout or a cancellation. A condition that is met at the same moment still counts.
		inTime := wakeup.Wait(ctx, o.options.Clock, pause, condition.Ended())
		select {
		case <-condition.Ended():
			return condition.Err()
		default:
		}
		if !inTime {
			return errors.New(condition.Observed())
		}
	}
}

// readAll reads tags from all their devices concurrently. It calls missed for each device that cannot be read.
func (o *Outputs) readAll(ctx context.Context, keys []runtimeapi.TagKey, forHold bool, missed func()) {
	var reads sync.WaitGroup
	for d, tags := range o.mode().byDevice(keys) {
		reads.Go(func() {
			if !readNow(ctx, d, tags, forHold) {
				missed()
			}
		})
	}
	reads.Wait()
}
