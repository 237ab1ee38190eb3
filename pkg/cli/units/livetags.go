package units

import (
	"context"
	"maps"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// LiveTags are the values of a Unit's tags, kept up to date by Follow.
type LiveTags struct {
	// Changed is called after each change, by the goroutine of Follow.
	Changed func()

	mu      sync.Mutex
	tags    map[v1alpha1.TagReference]v1alpha1.TagValue
	current bool
	// busy is the 429 with which the server has last refused the stream, or nil.
	busy error
}

// Follow keeps the values up to date until the context ends or the server refuses the stream. Without only, it follows all tags.
func (l *LiveTags) Follow(
	ctx context.Context, env connection.Environment, t connection.Target, unit string, only ...v1alpha1.TagReference,
) error {
	env.Terminal = env.Silent()
	c := &tagsCommand{Environment: env, Target: t, unit: unit}
	for _, reference := range only {
		c.only = append(c.only, runtimeapi.ParseTagKey(reference.Tag))
	}
	err := c.follow(ctx, newTagBoard(env.Clock.Now()), liveView{l, env.Clock})
	l.set(false)
	return err
}

// Tags returns the last known values, and whether they are current. Without only, it returns all tags.
func (l *LiveTags) Tags(only ...v1alpha1.TagReference) (map[v1alpha1.TagReference]v1alpha1.TagValue, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(only) == 0 {
		return maps.Clone(l.tags), l.current
	}
	tags := make(map[v1alpha1.TagReference]v1alpha1.TagValue, len(only))
	for _, key := range only {
		if tag, known := l.tags[key]; known {
			tags[key] = tag
		}
	}
	return tags, l.current
}

// Busy returns the server's error while it has no room for the stream, and otherwise nil.
func (l *LiveTags) Busy() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.busy
}

func (l *LiveTags) set(current bool) {
	l.mu.Lock()
	changed := l.current != current
	l.current = current
	l.mu.Unlock()
	if changed {
		l.Changed()
	}
}

// liveView is the tagView of LiveTags.
type liveView struct {
	*LiveTags
	clock clock.PassiveClock
}

func (v liveView) changed(board *tagBoard, _ watch.EventType, tags *v1alpha1.UnitTags) error {
	v.mu.Lock()
	if v.tags == nil {
		v.tags = map[v1alpha1.TagReference]v1alpha1.TagValue{}
	}
	for _, tag := range tags.Items {
		v.tags[v1alpha1.TagReference{Tag: tag.Tag}] = tag
	}
	for _, key := range board.removedTags {
		delete(v.tags, key)
	}
	v.current = board.current(v.clock.Now())
	v.mu.Unlock()
	v.Changed()
	return nil
}

func (v liveView) lost(*tagBoard) { v.set(false) }

func (v liveView) found(*tagBoard, time.Duration) {}

func (v liveView) frame(board *tagBoard) error {
	v.mu.Lock()
	v.busy = nil
	if apierrors.IsTooManyRequests(board.streamErr) {
		v.busy = board.streamErr
	}
	v.mu.Unlock()
	v.set(board.known && board.current(v.clock.Now()))
	return nil
}

func (v liveView) close(*tagBoard) {}
