// Package tagwatch serves the watches of tags.
//
//	runtime ─▶ stream ─▶ table ─▶ watcher ─▶ client
//
// All watches of a Unit share one stream, which asks the runtime only for the tags that they select. The table has the latest value of each
// such tag. A watcher remembers which version of each tag its client has. So no queue grows, and a slow client gets the latest values.
//
// Users who can edit a namespace control its runtimes, and this process serves all namespaces. Therefore the package trusts no event.
package tagwatch

import (
	"context"
	"runtime"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/util/flowcontrol"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// snapshotTimeout limits the wait for the first values of a runtime.
const snapshotTimeout = 10 * time.Second

// Runtimes connects to the runtimes of Units.
type Runtimes interface {
	// FollowTags calls handle with the events of the tags that the patterns select, until handle fails, ctx ends or the runtime stops
	// responding. It always returns an error.
	FollowTags(ctx context.Context, unit *physical.Unit, patterns []string, handle func(runtimeapi.TagEvent) error) error
}

// Limits bound all watches of the server together.
type Limits struct {
	// Memory is in bytes. One namespace can use two thirds of it. Beyond that, a new watch gets 429.
	Memory int
	// ValuesPerSecond is how many values the watches send. Beyond that, clients get fewer events, each with the latest values.
	ValuesPerSecond int
}

// DefaultLimits leave about half of the processors to holds and other requests.
func DefaultLimits() Limits {
	return Limits{Memory: 384 << 20, ValuesPerSecond: 125_000 * runtime.GOMAXPROCS(0)}
}

// Hub has the watches of all Units.
type Hub struct {
	runtimes Runtimes
	clock    clock.Clock
	memory   *budget
	pace     *rate.Limiter
	quota    snapshotQuota

	mu      sync.Mutex
	streams map[streamKey]*stream
}

// streamKey identifies the runtime of a Unit.
type streamKey struct {
	unit types.UID
	pod  string
}

// NewHub returns a Hub without watches.
func NewHub(runtimes Runtimes, limits Limits, c clock.Clock) *Hub {
	return &Hub{
		runtimes: runtimes,
		clock:    c,
		memory:   &budget{limit: limits.Memory, byNamespace: map[string]int{}},
		pace:     rate.NewLimiter(rate.Limit(limits.ValuesPerSecond), max(limits.ValuesPerSecond/4, tagsInEvent+eventCost)),
		quota:    snapshotQuota{usedUntil: map[string]time.Time{}},
		streams:  map[streamKey]*stream{},
	}
}

// Watch follows the tags of a Unit that the patterns select, or all without patterns. It waits for the first values, so that the request
// itself fails if they do not arrive.
func (h *Hub) Watch(ctx context.Context, unit *physical.Unit, patterns []string, bookmarks bool) (watch.Interface, error) {
	if err := h.quota.check(unit.Namespace, h.clock.Now()); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	w := &watcher{patterns: patterns, bookmarks: bookmarks, stop: stop, events: make(chan watch.Event), wake: make(chan struct{}, 1)}
	w.memory = account{budget: h.memory, namespace: unit.Namespace}
	err := w.memory.set(w.size(), forNewWatch)
	if err == nil {
		for !h.streamOf(unit).join(w) {
		}
		if err = h.awaitSnapshot(ctx, w); err != nil {
			w.stream.leave(w)
		}
	}
	if err != nil {
		stop()
		return nil, err
	}
	// A watch occupies a seat of API Priority and Fairness until it reports that it has begun. Stores report it themselves.
	flowcontrol.WatchInitialized(ctx)
	go w.run(ctx)
	return w, nil
}

func (h *Hub) awaitSnapshot(ctx context.Context, w *watcher) error {
	timeout := h.clock.NewTimer(snapshotTimeout)
	defer timeout.Stop()
	select {
	case <-w.wake:
		return w.refusal()
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C():
		return apierrors.NewTimeoutError("the Unit's runtime did not send its tags within 10s", 0)
	}
}

// streamOf returns the stream of a Unit. It may end before the caller joins it.
func (h *Hub) streamOf(unit *physical.Unit) *stream {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := streamKey{unit.UID, unit.Status.RuntimePodName}
	if h.streams[key] == nil {
		h.streams[key] = newStream(h, key, unit)
	}
	return h.streams[key]
}

func (h *Hub) remove(key streamKey) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.streams, key)
}
