package outputs

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Steps and users' values come from other goroutines than the one that writes to the device. This file queues them for that goroutine.

// submit lets the writer of a device send a step or a user's value, and waits for the result.
func (w *writer) submit(ctx context.Context, d *values.Device, r *request) delivery.Result {
	var forbidden bool
	w.locked(func() { forbidden = w.serviceForbids(r) })
	if forbidden {
		return delivery.Result{Response: delivery.NotSent, Err: errOutOfService}
	}
	deadline := w.now().Add(runtimeapi.RenewalWait)
	hasLease := func() bool { return !r.needsLease || w.current.LeaseLeft(w.now()) > 0 }
	for {
		leased := w.await(ctx, deadline.Sub(w.now()), hasLease)
		// If ctx has ended, go on to enqueue, so that the result names the real cause instead of a missing lease.
		if !leased && ctx.Err() == nil {
			return delivery.Result{Response: delivery.NotSent, Err: errNoLease}
		}
		result := w.enqueue(ctx, 2*d.HoldCallTime(noChannels), r)
		if !errors.Is(result.Err, errNoLease) {
			return result
		}
		// The lease has expired while the request was queued. Wait for its renewal.
	}
}

// enqueue queues a request for the writer's goroutine, and waits for the result. It withdraws the request if the goroutine has not taken
// it when the timeout or ctx ends.
func (w *writer) enqueue(ctx context.Context, timeout time.Duration, r *request) delivery.Result {
	r.ctx = ctx
	r.at = w.now()
	r.done = make(chan delivery.Result, 1)
	w.locked(func() { w.requests = append(w.requests, r) })
	wakeup.Send(w.woken)
	timer := w.options.Clock.NewTimer(timeout)
	defer timer.Stop()
	select {
	case result := <-r.done:
		return result
	case <-ctx.Done():
	case <-timer.C():
	}
	withdrawn := w.dequeue(r)
	switch {
	case !withdrawn:
		// The writer has already taken the request, so only its result shows whether the value was sent.
		return <-r.done
	case r.epoch.ended():
		return delivery.Result{Response: delivery.NotSent, Err: errSuperseded}
	default:
		return delivery.Result{Response: delivery.NotSent, Err: errLocked}
	}
}

// dequeue removes a request, and reports whether it was still waiting.
func (w *writer) dequeue(r *request) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.requests, r)
	if i >= 0 {
		w.requests = slices.Delete(w.requests, i, i+1)
	}
	return i >= 0
}

// serve sends a queued request, unless the requester has withdrawn it. The write is canceled if the requester gives up, or if ctx ends
// because the connection is being closed.
func (w *writer) serve(ctx context.Context, r *request) {
	// If the connection closes, leave a valid request in the queue for the next one.
	if ctx.Err() != nil && !r.epoch.ended() {
		return
	}
	if waiting := w.dequeue(r); !waiting {
		return
	}
	during, cancel := context.WithCancel(r.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	r.done <- w.write(during, r)
}
