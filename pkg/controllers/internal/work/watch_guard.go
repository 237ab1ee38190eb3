package work

import (
	"context"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
)

// step names the handlers of a controller in failures.
const step = "events"

// guarded wraps an informer's event handler, so that a panic affects only the object that caused it. That object is reported as failed, and
// its event is repeated with backoff until the handler succeeds or a newer event replaces it.
type guarded struct {
	ctx     context.Context
	handler cache.ResourceEventHandler

	// mu lets the handler see one event at a time.
	mu      sync.Mutex
	failed  map[failure.Object]*event
	stopped bool
}

// event is a change of an object. Before is nil if the object is new, and after is nil if it is gone.
type event struct {
	before, after any
	initial       bool

	pause time.Duration
	retry *time.Timer
}

func newGuarded(ctx context.Context, handler cache.ResourceEventHandler) *guarded {
	return &guarded{ctx: ctx, handler: handler, failed: map[failure.Object]*event{}}
}

// OnAdd implements cache.ResourceEventHandler.
func (g *guarded) OnAdd(after any, initial bool) {
	g.handle(after, &event{after: after, initial: initial})
}

// OnUpdate implements cache.ResourceEventHandler.
func (g *guarded) OnUpdate(before, after any) { g.handle(after, &event{before: before, after: after}) }

// OnDelete implements cache.ResourceEventHandler.
func (g *guarded) OnDelete(before any) {
	if tombstone, ok := before.(cache.DeletedFinalStateUnknown); ok {
		before = tombstone.Obj
	}
	g.handle(before, &event{before: before})
}

func (g *guarded) handle(subject any, e *event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	typed, ok := subject.(metav1.Object)
	if !ok || g.stopped {
		return
	}
	object := failure.Of(typed)
	if missed := g.failed[object]; missed != nil {
		missed.retry.Stop()
		e.pause = missed.pause
		// Merge the two events. If the update from v1 to v2 has failed, and the update from v2 to v3 arrives, the handler gets v1 to v3.
		// Otherwise it would never see what v2 has changed. An add followed by a deletion is not merged, because both before and after
		// would be nil.
		addedThenDeleted := missed.before == nil && e.after == nil
		if !addedThenDeleted {
			e.before = missed.before
		}
	}
	g.deliver(object, e)
}

// deliver calls the handler. The caller holds mu.
func (g *guarded) deliver(object failure.Object, e *event) {
	delete(g.failed, object)
	err := failure.Guard(g.ctx, step, object, func() error {
		switch {
		case e.before == nil:
			g.handler.OnAdd(e.after, e.initial)
		case e.after == nil:
			g.handler.OnDelete(e.before)
		default:
			g.handler.OnUpdate(e.before, e.after)
		}
		return nil
	})
	switch {
	case err == nil:
		return
	case e.after == nil:
		// Give up on a failed deletion event, because no user can correct a deleted object.
		failure.Clear(g.ctx, step, object)
	default:
		g.failed[object] = e
		e.pause = failure.NextRetry(e.pause)
		e.retry = time.AfterFunc(e.pause, func() { g.repeat(object, e) })
	}
}

func (g *guarded) repeat(object failure.Object, e *event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed[object] == e && !g.stopped {
		g.deliver(object, e)
	}
}

// stop returns after the last call of the handler.
func (g *guarded) stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopped = true
	for _, e := range g.failed {
		e.retry.Stop()
	}
}
