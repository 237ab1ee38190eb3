package tagwatch

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/time/rate"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// narrowAfter is how long a stream keeps tags that no watcher needs. A client that connects again then causes no new snapshot.
const narrowAfter = 5 * time.Second

// Each pass of a runtime makes all watchers go through their tags. A genuine runtime makes ten passes a second.
const (
	passesPerSecond = 20
	passesAtOnce    = 100
)

// stream follows the tags of one runtime for its watchers. It connects again when they need other tags. It ends with its last watcher, or
// when it loses the runtime.
type stream struct {
	hub  *Hub
	key  streamKey
	unit *physical.Unit
	// passes limits the events with ObservedAt.
	passes *rate.Limiter

	// mu also guards the watchers' fields.
	mu       sync.Mutex
	watchers map[*watcher]bool
	ended    bool
	// leftAt is when the first watcher left since the selection was checked, or zero.
	leftAt time.Time

	// selection is that of the connection, and disconnect ends the connection. It is nil before the first one.
	selection  selection
	disconnect context.CancelFunc
	// current is true if table is from this connection, and no snapshot is under way. snapshot is the next table, or nil.
	current         bool
	table, snapshot *table
	observedAt      time.Time
	memory          account
}

func newStream(hub *Hub, key streamKey, unit *physical.Unit) *stream {
	// The whole Unit can be large, and the budget does not count it.
	identity := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: unit.Namespace, Name: unit.Name, UID: unit.UID}}
	identity.Status.RuntimePodName = unit.Status.RuntimePodName
	return &stream{
		hub: hub, key: key, unit: identity, watchers: map[*watcher]bool{}, table: &table{},
		memory: account{budget: hub.memory, namespace: unit.Namespace}, passes: rate.NewLimiter(passesPerSecond, passesAtOnce),
	}
}

// join adds a watcher, and wakes it when its tags are known. It returns false if the stream has ended.
func (s *stream) join(w *watcher) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return false
	}
	w.stream = s
	s.watchers[w] = true
	switch {
	case s.disconnect == nil:
		go s.run(s.connect())
	case !s.current:
		// The end of the snapshot serves the watcher.
	case s.selection.covers(w.patterns):
		s.attach(w, s.table)
	default:
		s.reconnect()
	}
	return true
}

// leave removes a watcher and frees its memory.
func (s *stream) leave(w *watcher) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.memory.close()
	s.drop(w, nil)
}

// drop ends a watcher with an error, which may be nil.
func (s *stream) drop(w *watcher, err error) {
	if !s.watchers[w] {
		return
	}
	delete(s.watchers, w)
	w.err = err
	w.tags = nil
	w.removed = nil
	w.notify()
	if s.leftAt.IsZero() {
		s.leftAt = s.hub.clock.Now()
	}
	if len(s.watchers) == 0 {
		s.reconnect()
	}
}

// connect prepares a connection for the present watchers.
func (s *stream) connect() (context.Context, selection) {
	var ctx context.Context
	ctx, s.disconnect = context.WithCancel(context.Background())
	s.selection = unionOf(s.watchers)
	s.leftAt = time.Time{}
	return ctx, s.selection
}

// reconnect ends the connection. run then opens the next one if there are watchers.
func (s *stream) reconnect() {
	s.current = false
	s.snapshot = nil
	s.disconnect()
}

// run follows the runtime until the stream ends.
func (s *stream) run(ctx context.Context, patterns selection) {
	for {
		err := panics.Catch(func() error {
			return s.hub.runtimes.FollowTags(ctx, s.unit, patterns, func(event runtimeapi.TagEvent) error { return s.handle(ctx, &event) })
		})
		s.mu.Lock()
		if ctx.Err() == nil {
			for w := range s.watchers {
				s.drop(w, err)
			}
		}
		if len(s.watchers) == 0 {
			s.ended = true
			s.table = nil
			s.memory.close()
			s.hub.remove(s.key)
			s.mu.Unlock()
			return
		}
		ctx, patterns = s.connect()
		s.mu.Unlock()
	}
}

// handle applies an event of the connection with the context ctx.
func (s *stream) handle(ctx context.Context, event *runtimeapi.TagEvent) error {
	if now := s.hub.clock.Now(); !event.ObservedAt.IsZero() {
		wire.Sleep(ctx, s.hub.clock, s.passes.ReserveN(now, 1).DelayFrom(now))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if event.Type == runtimeapi.TagSnapshot {
		s.current = false
		s.snapshot = &table{}
	}
	if err := s.store(event); err != nil || event.ObservedAt.IsZero() {
		return err
	}
	s.observedAt = event.ObservedAt
	if s.snapshot != nil {
		s.replaceTable()
	}
	for w := range s.watchers {
		if w.begun {
			w.notify()
		}
	}
	if !s.leftAt.IsZero() && s.hub.clock.Since(s.leftAt) >= narrowAfter {
		s.leftAt = time.Time{}
		if !unionOf(s.watchers).covers(s.selection) {
			s.reconnect()
		}
	}
	return nil
}

// store puts the tags of an event into the snapshot or the table.
func (s *stream) store(event *runtimeapi.TagEvent) error {
	switch {
	case s.current:
		if err := s.table.update(event); err != nil {
			return err
		}
		return s.memory.set(s.table.size, forRunningWatch)
	case s.snapshot == nil:
		return errors.New("it did not begin with a snapshot")
	}
	s.hub.quota.use(s.unit.Namespace, len(event.Tags), s.hub.clock.Now())
	if err := s.snapshot.extend(event.Tags); err != nil {
		return err
	}
	size := max(s.table.size, s.snapshot.size)
	err := s.memory.set(size, forNewWatch)
	if err != nil && !s.refuseWaiting(err) {
		return s.memory.set(size, forRunningWatch)
	}
	return err
}

// refuseWaiting drops the watchers that wait for a snapshot, so that the others can continue. It reports whether there were any.
func (s *stream) refuseWaiting(err error) bool {
	refused := false
	for w := range s.watchers {
		if !w.begun {
			s.drop(w, err)
			refused = true
		}
	}
	if refused {
		s.reconnect()
	}
	return refused
}

// replaceTable puts the complete snapshot in force.
func (s *stream) replaceTable() {
	previous := s.table
	s.table = s.snapshot
	s.table.continueVersions(previous)
	s.snapshot = nil
	s.current = true
	for w := range s.watchers {
		if w.begun || s.selection.covers(w.patterns) {
			s.attach(w, previous)
		} else {
			s.reconnect()
		}
	}
}

// attach gives a watcher its tags of the table. Its present ones, if any, are those of previous.
func (s *stream) attach(w *watcher, previous *table) {
	w.selectTags(previous, s.table)
	allowed := forNewWatch
	if w.begun {
		allowed = forRunningWatch
	}
	if err := w.memory.set(w.size(), allowed); err != nil {
		s.drop(w, err)
		return
	}
	w.begun = true
	w.notify()
}
