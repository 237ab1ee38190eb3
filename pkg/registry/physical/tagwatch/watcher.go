package tagwatch

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// An event ends after this number of tags, or after tags with this sizeOf.
	tagsInEvent  = 1000
	bytesInEvent = 512 << 10
	// eventCost is the number of values that take as long to send as an empty event.
	eventCost = 100
	// bookmarkAfter is the time without an event after which the next news of the runtime cause a bookmark. Heartbeats can be a bit early.
	bookmarkAfter = wire.Heartbeat * 9 / 10

	// watchOverhead is the approximate memory of a request with its goroutines and buffers, in bytes.
	watchOverhead = 128 << 10
	// bufferPerTag is the approximate memory for a tag in the events that are being sent.
	bufferPerTag = 1500
	// placeSize is the memory of a watchedTag.
	placeSize = 16
)

// watcher is the watch of one client.
type watcher struct {
	patterns  selection
	bookmarks bool
	stream    *stream
	stop      context.CancelFunc
	events    chan watch.Event
	// wake has a buffer of one.
	wake chan struct{}

	// The stream's lock guards the other fields. begun is true once the watcher has its tags, and err is why the stream has dropped it.
	begun  bool
	err    error
	memory account
	tags   []watchedTag
	// unknown counts the tags that the client has never received. removed are those that it knows, and that no longer exist.
	unknown int
	removed []physical.TagReference
	// A pass goes through all tags. next is the place at which it continues, and observedAt the time of the table when it began.
	next       int
	observedAt time.Time
}

// watchedTag is a place in the table, and the version of that tag which the client has, or 0.
type watchedTag struct {
	place int
	sent  uint64
}

// Stop ends the watch.
func (w *watcher) Stop() { w.stop() }

// ResultChan is closed when the watch has ended.
func (w *watcher) ResultChan() <-chan watch.Event { return w.events }

func (w *watcher) notify() {
	wakeup.Send(w.wake)
}

// refusal returns why the stream has dropped the watcher, or nil.
func (w *watcher) refusal() error {
	w.stream.mu.Lock()
	defer w.stream.mu.Unlock()
	return w.err
}

// size returns the approximate memory in bytes. A pattern that searches all tags counts like a watch, because of the time that it takes.
func (w *watcher) size() int {
	size := watchOverhead*(1+w.patterns.searches()) + placeSize*len(w.tags) + bufferPerTag*min(len(w.tags), tagsInEvent)
	for _, key := range w.removed {
		size += 2*placeSize + len(key.Tag)
	}
	return size
}

// selectTags finds the watcher's tags in a table. It keeps what the client knows of the previous table.
func (w *watcher) selectTags(previous, next *table) {
	known := w.tags
	places := runtimeapi.Select(len(next.tags), next.key, w.patterns)
	w.tags = make([]watchedTag, len(places))
	w.unknown = 0
	for i, place := range places {
		w.tags[i].place = place
		for len(known) > 0 && previous.key(known[0].place).Compare(next.key(place)) < 0 {
			w.remove(previous, known[0])
			known = known[1:]
		}
		if len(known) > 0 && previous.key(known[0].place) == next.key(place) {
			w.tags[i].sent = known[0].sent
			known = known[1:]
		} else {
			// The places have moved, so the pass begins again.
			w.next = 0
		}
		if w.tags[i].sent == 0 {
			w.unknown++
		}
	}
	for _, tag := range known {
		w.remove(previous, tag)
	}
}

func (w *watcher) remove(from *table, tag watchedTag) {
	w.next = 0
	if tag.sent > 0 {
		w.removed = append(w.removed, physical.TagReference{Tag: from.tags[tag.place].Tag})
	}
}

// nextEvent returns what the client does not know yet. more is true if the pass has not ended.
func (w *watcher) nextEvent() (tags *physical.UnitTags, more bool, err error) {
	s := w.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.err != nil {
		return nil, false, w.err
	}
	tags = &physical.UnitTags{ObjectMeta: s.unit.ObjectMeta}
	if n := min(len(w.removed), tagsInEvent); n > 0 {
		// Removals have their own event, because a tag of the same name may exist again.
		tags.Removed = w.removed[:n:n]
		w.removed = w.removed[n:]
		more = true
	} else {
		tags.Items, more = w.takeChanged(s)
	}
	tags.RemainingItemCount = int64(w.unknown)
	if !more {
		tags.ObservedAt = &metav1.MicroTime{Time: w.observedAt}
	}
	return tags, more, nil
}

// takeChanged continues the pass until an event is full.
func (w *watcher) takeChanged(s *stream) (items []physical.TagValue, more bool) {
	if w.next == 0 {
		w.observedAt = s.observedAt
	}
	// Count first: the items are most of the garbage of a watch.
	end, count := w.next, 0
	for size := 0; end < len(w.tags); end++ {
		if tag := w.tags[end]; tag.sent != s.table.versions[tag.place] {
			if count == tagsInEvent || size > bytesInEvent {
				break
			}
			size += sizeOf(&s.table.tags[tag.place])
			count++
		}
	}
	items = make([]physical.TagValue, 0, count)
	for i := w.next; len(items) < count; i++ {
		if tag := &w.tags[i]; tag.sent != s.table.versions[tag.place] {
			if tag.sent == 0 {
				w.unknown--
			}
			tag.sent = s.table.versions[tag.place]
			items = append(items, s.table.tags[tag.place])
		}
	}
	w.next = end
	if end == len(w.tags) {
		w.next = 0
	}
	return items, end < len(w.tags)
}

// run sends events to the client until it disconnects or the stream drops the watcher.
func (w *watcher) run(ctx context.Context) {
	defer close(w.events)
	defer w.stream.leave(w)
	clock := w.stream.hub.clock
	var sentAt time.Time
	for {
		tags, more, err := w.nextEvent()
		if err != nil {
			w.send(ctx, watch.Event{Type: watch.Error, Object: statusOf(err)})
			return
		}
		if kind := w.typeOf(tags, sentAt); kind != "" {
			values := len(tags.Items) + len(tags.Removed)
			if !w.send(ctx, watch.Event{Type: kind, Object: tags}) {
				return
			}
			sentAt = clock.Now()
			if !wire.Sleep(ctx, clock, w.stream.hub.pace.ReserveN(sentAt, eventCost+values).DelayFrom(sentAt)) {
				return
			}
		}
		if more {
			continue
		}
		select {
		case <-w.wake:
		case <-ctx.Done():
			return
		}
	}
}

// typeOf returns the type of the event for tags, or "" if none is due. sentAt is the time of the last event, or zero.
func (w *watcher) typeOf(tags *physical.UnitTags, sentAt time.Time) watch.EventType {
	switch {
	case sentAt.IsZero():
		return watch.Added
	case len(tags.Items)+len(tags.Removed) > 0:
		return watch.Modified
	case w.bookmarks && w.stream.hub.clock.Since(sentAt) >= bookmarkAfter:
		return watch.Bookmark
	default:
		return ""
	}
}

func (w *watcher) send(ctx context.Context, event watch.Event) bool {
	select {
	case w.events <- event:
		return true
	case <-ctx.Done():
		return false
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
