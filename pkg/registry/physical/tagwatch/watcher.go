package tagwatch

import (
	"context"
	"errors"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// snapshotTimeout limits the wait for the first values of a runtime.
	snapshotTimeout = 10 * time.Second
	// bookmarkAfter is the time without an event after which a heartbeat of the runtime causes a bookmark. It is a bit shorter than the
	// period of heartbeats, because they can arrive early.
	bookmarkAfter = wire.Heartbeat * 9 / 10
	// watchOverhead is the approximate memory of a watch without tags, in bytes: two connections with their goroutines and buffers.
	watchOverhead = 192 << 10

	// For Limits.ValuesPerSecond, an event counts as eventCost values, and a tag in a snapshot of the runtime as snapshotTagCost values.
	eventCost       = 100
	snapshotTagCost = 4
)

// watcher is the watch of one client:
//
//	runtime ─▶ receiveStream ─▶ table ─▶ sendEvents ─▶ client
//
// The two goroutines do not wait for each other. Otherwise old values would queue up for a slow client, and look current on arrival.
type watcher struct {
	unit      *physical.Unit
	bookmarks bool
	clock     clock.Clock
	reserved  *reservation
	stop      context.CancelFunc
	events    chan watch.Event
	// updated gets an element each time the table has all changes of the runtime.
	updated chan struct{}
	// streamEnded is closed when the stream of the runtime has ended. streamErr then has the cause.
	streamEnded chan struct{}
	streamErr   error
	// snapshot collects the parts of a snapshot, and then replaces table. It is nil between snapshots.
	snapshot *table

	mu    sync.Mutex
	table *table
}

// Stop ends the watch.
func (w *watcher) Stop() { w.stop() }

// ResultChan is closed when the watch has ended.
func (w *watcher) ResultChan() <-chan watch.Event { return w.events }

// cleanUp ends the stream of the runtime, and releases the reservation.
func (w *watcher) cleanUp() {
	w.stop()
	<-w.streamEnded
	w.reserved.release()
}

// receiveStream applies the events of the runtime to the table, until the stream fails or ctx ends.
func (w *watcher) receiveStream(ctx context.Context, runtimes Runtimes, patterns []string) {
	defer close(w.streamEnded)
	handle := func(event runtimeapi.TagEvent) error {
		if event.Type == runtimeapi.TagSnapshot {
			w.snapshot = &table{}
		}
		if w.snapshot != nil {
			// Count snapshots against the user's rate, because they are expensive, and a client causes one with each new watch.
			w.limitRate(ctx, snapshotTagCost*len(event.Tags))
		}
		return w.apply(&event)
	}
	w.streamErr = panics.Catch(func() error { return runtimes.FollowTags(ctx, w.unit, patterns, handle) })
}

// apply stores an event of the runtime in the snapshot or the table.
func (w *watcher) apply(event *runtimeapi.TagEvent) (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var size int
	if w.snapshot != nil {
		err = w.snapshot.extend(event.Tags)
		size = max(w.table.size, w.snapshot.size)
	} else {
		err = w.table.update(event)
		size = w.table.size
	}
	if err != nil {
		return err
	}
	// Reserve twice the size, because a tag can be in the table and also in an event or the next snapshot.
	if err := w.reserved.setMemory(watchOverhead + 2*size); err != nil {
		return err
	}
	// The runtime can split an update into several events. Only the last one has ObservedAt.
	if moreFollows := event.ObservedAt.IsZero(); moreFollows {
		return nil
	}
	if w.snapshot != nil {
		w.snapshot.inherit(w.table)
		w.table = w.snapshot
		w.snapshot = nil
	}
	w.table.observedAt = event.ObservedAt
	wakeup.Send(w.updated)
	return nil
}

// awaitSnapshot waits until the table has the first values.
func (w *watcher) awaitSnapshot(ctx context.Context) error {
	timeout := w.clock.NewTimer(snapshotTimeout)
	defer timeout.Stop()
	select {
	case <-w.updated:
		return nil
	case <-w.streamEnded:
		return w.streamErr
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C():
		return apierrors.NewTimeoutError("the Unit's runtime did not send its tags within 10s", 0)
	}
}

// sendEvents sends the changes of the table to the client, until the stream of the runtime fails or ctx ends.
func (w *watcher) sendEvents(ctx context.Context) {
	defer close(w.events)
	defer w.cleanUp()
	var sentAt time.Time
	for ctx.Err() == nil {
		tags := w.takeUnsent()
		moreFollows := tags.ObservedAt == nil
		if eventType := w.typeOf(tags, sentAt); eventType != "" {
			cost := eventCost + len(tags.Items) + len(tags.Removed)
			w.send(ctx, watch.Event{Type: eventType, Object: tags})
			sentAt = w.clock.Now()
			w.limitRate(ctx, cost)
		}
		if moreFollows {
			continue
		}
		select {
		case <-w.updated:
		case <-w.streamEnded:
			// The end of ctx also ends the stream, and is not an error.
			if ctx.Err() == nil {
				w.send(ctx, watch.Event{Type: watch.Error, Object: statusOf(w.streamErr)})
			}
			return
		}
	}
}

func (w *watcher) takeUnsent() *physical.UnitTags {
	w.mu.Lock()
	defer w.mu.Unlock()
	tags := w.table.takeUnsent()
	tags.ObjectMeta = w.unit.ObjectMeta
	return tags
}

// limitRate counts values, and pauses while the user is above Limits.ValuesPerSecond.
func (w *watcher) limitRate(ctx context.Context, values int) {
	wakeup.Wait(ctx, w.clock, w.reserved.countValues(values, w.clock.Now()), nil)
}

// typeOf returns the type of the event for tags, or "" if none is due. sentAt is the time of the last event, or zero.
func (w *watcher) typeOf(tags *physical.UnitTags, sentAt time.Time) watch.EventType {
	switch {
	case sentAt.IsZero():
		return watch.Added
	case len(tags.Items)+len(tags.Removed) > 0:
		return watch.Modified
	case w.bookmarks && w.clock.Since(sentAt) >= bookmarkAfter:
		return watch.Bookmark
	default:
		return ""
	}
}

func (w *watcher) send(ctx context.Context, event watch.Event) {
	select {
	case w.events <- event:
	case <-ctx.Done():
	}
}

// statusOf converts the error that ends a watch.
func statusOf(err error) *metav1.Status {
	api, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		api = apierrors.NewServiceUnavailable(err.Error())
	}
	return new(api.Status())
}
