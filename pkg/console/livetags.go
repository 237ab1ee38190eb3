package console

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/feed"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// stream follows the tags of a Unit. It implements frontend.TagView.
type stream struct {
	clock clock.PassiveClock
	cache *frontend.TagCache
	// only has the tags that the stream follows, or nil for all.
	only   []physical.TagReference
	stop   context.CancelFunc
	wakeUp func()
}

// startStream watches the tags of a Unit in the background, until the stream's stop is called. Each change wakes the session.
func (s *session) startStream(unit string, only []physical.TagReference) *stream {
	ctx, cancel := context.WithCancel(s.context)
	timers := s.Timers
	one := &stream{clock: timers.Clock, cache: frontend.NewTagCache(timers.Clock.Now()), only: only, stop: cancel, wakeUp: s.wakeUp}
	target := s.Target
	target.Namespace = s.place.Site
	var selection frontend.TagSelection
	for _, reference := range only {
		selection = append(selection, runtimeapi.ParseTagKey(reference.Tag))
	}
	go func() {
		for ctx.Err() == nil {
			if err := frontend.FollowTags(ctx, timers, target, unit, selection, one.cache, one); err != nil {
				one.cache.Lose(timers.Clock.Now(), err)
				one.wakeUp()
			}
			// Try again even after a refusal, because a server also refuses requests while it starts.
			_ = timers.Pause(ctx, feed.DeniedRetry)
		}
	}()
	return one
}

// tags implements view.Tags.
func (s *stream) tags(only ...physical.TagReference) (tags map[physical.TagReference]physical.TagValue, live bool, problem string) {
	tags, live, err := s.cache.Tags(s.clock.Now(), only...)
	if _, refused := errors.AsType[*frontend.Error](err); refused || apierrors.IsTooManyRequests(err) {
		problem = snapshot.ExplainError(err)
	}
	return tags, live, problem
}

func (s *stream) Changed(*frontend.TagCache, watch.EventType, *physical.UnitTags) error {
	s.wakeUp()
	return nil
}

func (s *stream) Lost(*frontend.TagCache) { s.wakeUp() }

func (*stream) Found(*frontend.TagCache, time.Duration) {}

// Frame does nothing, because the session already refreshes the page every second.
func (*stream) Frame(*frontend.TagCache) error { return nil }

// followTags starts and stops streams of tag values, so that there is one for each visible Unit.
func (s *session) followTags(current *snapshot.Site) {
	wanted := s.visibleUnits[:min(len(s.visibleUnits), maxStreams)]
	if s.place.View == view.PageUnit {
		wanted = []string{s.place.Item}
	}
	for name, stream := range s.streams {
		if !slices.Contains(wanted, name) {
			stream.stop()
			delete(s.streams, name)
		}
	}
	for _, unit := range wanted {
		// only selects the tags to follow, and nil selects all. The overview needs just a few tags.
		var only []physical.TagReference
		if found := current.Units[unit]; found != nil && s.place.View != view.PageUnit {
			only = current.Excerpt(found, snapshot.KeyValues)
		}
		if running := s.streams[unit]; running != nil {
			if slices.Equal(running.only, only) {
				continue
			}
			running.stop()
		}
		s.streams[unit] = s.startStream(unit, only)
	}
}

// valuesProblem returns why some visible Units get no values, or "". It leaves out a lost runtime, which the tile itself reports.
func (s *session) valuesProblem() string {
	for _, key := range slices.Sorted(maps.Keys(s.streams)) {
		if _, _, problem := s.streams[key].tags(); problem != "" {
			return problem
		}
	}
	if len(s.visibleUnits) > maxStreams {
		return fmt.Sprintf("A page shows the values of at most %d tiles. Zoom in, or use a smaller window.", maxStreams)
	}
	return ""
}
