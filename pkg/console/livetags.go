package console

import (
	"context"
	"maps"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/client"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// liveTags are the values of a Unit's tags, kept up to date by Follow.
type liveTags struct {
	// notify is called after each change, by the goroutine of Follow.
	notify func()

	mu      sync.Mutex
	tags    map[physical.TagReference]physical.TagValue
	current bool
	// busy is the 429 with which the server has last refused the stream, or nil.
	busy error
}

// Follow keeps the values up to date until the context ends or the server refuses the stream. Without only, it follows all tags.
func (l *liveTags) Follow(ctx context.Context, timers client.Timers, t client.Target, unit string, only ...physical.TagReference) error {
	var selection client.TagSelection
	for _, reference := range only {
		selection = append(selection, runtimeapi.ParseTagKey(reference.Tag))
	}
	err := client.FollowTags(ctx, timers, t, unit, selection, client.NewTagBoard(timers.Clock.Now()), liveView{l, timers.Clock})
	l.set(false)
	return err
}

// Tags returns the last known values, and whether they are current. Without only, it returns all tags.
func (l *liveTags) Tags(only ...physical.TagReference) (map[physical.TagReference]physical.TagValue, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(only) == 0 {
		return maps.Clone(l.tags), l.current
	}
	tags := make(map[physical.TagReference]physical.TagValue, len(only))
	for _, key := range only {
		if tag, known := l.tags[key]; known {
			tags[key] = tag
		}
	}
	return tags, l.current
}

// Busy returns the server's error while it has no room for the stream, and otherwise nil.
func (l *liveTags) Busy() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.busy
}

func (l *liveTags) set(current bool) {
	l.mu.Lock()
	changed := l.current != current
	l.current = current
	l.mu.Unlock()
	if changed {
		l.notify()
	}
}

// liveView is the client.TagView of liveTags.
type liveView struct {
	*liveTags
	clock clock.PassiveClock
}

func (v liveView) Changed(board *client.TagBoard, _ watch.EventType, tags *physical.UnitTags) error {
	v.mu.Lock()
	if v.tags == nil {
		v.tags = map[physical.TagReference]physical.TagValue{}
	}
	for _, tag := range tags.Items {
		v.tags[physical.TagReference{Tag: tag.Tag}] = tag
	}
	for _, key := range board.RemovedTags {
		delete(v.tags, key)
	}
	v.current = board.Current(v.clock.Now())
	v.mu.Unlock()
	v.notify()
	return nil
}

func (v liveView) Lost(*client.TagBoard) { v.set(false) }

func (v liveView) Found(*client.TagBoard, time.Duration) {}

func (v liveView) Frame(board *client.TagBoard) error {
	v.mu.Lock()
	v.busy = nil
	if apierrors.IsTooManyRequests(board.StreamErr) {
		v.busy = board.StreamErr
	}
	v.mu.Unlock()
	v.set(board.Known && board.Current(v.clock.Now()))
	return nil
}
