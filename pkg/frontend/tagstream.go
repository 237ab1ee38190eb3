package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	// tickEvery is the time between two checks of a stream, and between two frames of its view.
	tickEvery = 200 * time.Millisecond
	// StreamSilence is the time without an event after which the client connects again. A healthy stream is never that silent, because
	// the server sends a bookmark after a second without a change.
	StreamSilence = 12 * time.Second
	// StreamQuiet is the shorter time without an event after which values are shown as old. The stream stays open.
	StreamQuiet = 7 * time.Second
	// RoutineEnd is the age from which the end of a stream is no sign of a fault. The server ends each watch after 30 to 60 minutes.
	RoutineEnd = 10 * time.Minute
)

// RetryDelay returns the delay before the next attempt to connect.
func RetryDelay(failures int) time.Duration {
	waits := []time.Duration{0, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second}
	return waits[min(failures, len(waits)-1)]
}

// TagSelection selects tags. A key without a name selects all tags of its ControlModule, and no key selects all tags.
type TagSelection []runtimeapi.TagKey

// Selects reports whether MODULE/TAG is selected.
func (s TagSelection) Selects(tag string) bool {
	key := runtimeapi.ParseTagKey(tag)
	wholeModule := runtimeapi.TagKey{ControlModule: key.ControlModule}
	return len(s) == 0 || slices.ContainsFunc(s, func(only runtimeapi.TagKey) bool {
		return only == key || only == wholeModule
	})
}

// Patterns returns the selection for the server.
func (s TagSelection) Patterns() []string {
	return xslices.Map(s, func(only runtimeapi.TagKey) string { return only.ControlModule + "/" + cmp.Or(only.Name, "*") })
}

// TagsRequest describes a request that reads the tags of a Unit.
func TagsRequest(namespace, unit, verb string) UnitRequest {
	return UnitRequest{Operation: "read the tags", Namespace: namespace, Unit: unit, Verb: verb, Subresource: "tags", Role: ViewRole}
}

// TagView shows the tags in a cache.
type TagView interface {
	// Changed is called after each event.
	Changed(cache *TagCache, event watch.EventType, tags *physical.UnitTags) error
	// Lost is called when the connection is lost, Found when it is back.
	Lost(cache *TagCache)
	Found(cache *TagCache, after time.Duration)
	// Frame is called at each tick.
	Frame(cache *TagCache) error
}

// openResult is the result of opening a stream.
type openResult struct {
	stream watch.Interface
	err    error
}

// FollowTags puts the tags of a Unit in a cache, until the context ends or the server refuses the stream. It connects again after each
// failure that may pass.
func FollowTags(ctx context.Context, timers Timers, t Target, unit string, only TagSelection, cache *TagCache, view TagView) error {
	ticks, stop := timers.Ticks(tickEvery)
	defer stop()
	s := &tagStream{Timers: timers, Target: t, unit: unit, only: only, cache: cache, view: view}
	s.open(ctx)
	defer s.close()
	for {
		var err error
		select {
		case <-ctx.Done():
			return nil
		case result := <-s.opening:
			if ctx.Err() != nil {
				return nil
			}
			err = s.opened(result)
		case event, ok := <-s.events:
			err = s.receive(event, ok)
		case <-ticks:
			s.checkTimes(ctx)
			err = view.Frame(cache)
		}
		if err != nil {
			return err
		}
	}
}

// tagStream is the connection of FollowTags. It is in one of three states:
//
//	opening  the channel opening is set, and delivers the result of the attempt
//	open     the channel events is set
//	closed   both are nil, and the first tick from retryAt on opens a new stream
//
// A nil channel never delivers, so the select in FollowTags needs no check of the state.
type tagStream struct {
	Timers
	Target
	unit  string
	only  TagSelection
	cache *TagCache
	view  TagView

	opening chan openResult
	cancel  context.CancelFunc
	stream  watch.Interface
	events  <-chan watch.Event
	// partialList collects the initial list of tags while the server sends it in several events. Otherwise it is nil.
	partialList *physical.UnitTags
	// lastProgress is when the stream opened, or the last event came.
	lastProgress time.Time
	openedAt     time.Time
	retryAt      time.Time
	// failures counts the failures since the last event.
	failures int
}

func (s *tagStream) open(ctx context.Context) {
	ctx, s.cancel = context.WithCancel(ctx)
	results := make(chan openResult, 1)
	s.opening = results
	var patterns []string
	// With more patterns than the server accepts, watch all tags. The cache then filters them.
	if len(s.only) <= runtimeapi.MaxPatterns {
		patterns = s.only.Patterns()
	}
	go func() {
		stream, err := s.WatchTags(ctx, s.Namespace, s.unit, patterns...)
		results <- openResult{stream, err}
	}()
}

func (s *tagStream) opened(result openResult) error {
	s.opening = nil
	switch {
	case result.err == nil:
		s.stream = result.stream
		s.events = result.stream.ResultChan()
		s.lastProgress = s.Clock.Now()
		s.openedAt = s.lastProgress
	case !Retriable(result.err):
		return TagsRequest(s.Namespace, s.unit, "watch").Explain(result.err)
	default:
		s.fail(result.err)
	}
	return nil
}

func (s *tagStream) receive(event watch.Event, open bool) error {
	tags, hasTags := event.Object.(*physical.UnitTags)
	switch {
	case !open && s.Clock.Since(s.openedAt) >= RoutineEnd:
		// The server has ended an old watch as a matter of routine, so do not report a lost connection. The next tick opens a new stream.
		s.close()
	case !open:
		s.fail(errors.New("the server closed the connection"))
	case event.Type == watch.Error:
		s.fail(apierrors.FromObject(event.Object))
	case !hasTags:
		s.fail(fmt.Errorf("the server sent a %T", event.Object))
	default:
		s.failures = 0
		s.lastProgress = s.Clock.Now()
		return s.show(event.Type, tags)
	}
	return nil
}

// show puts an event in the cache, and notifies the view.
//
// The server splits a long initial list: 2500 tags arrive in three events, with a RemainingItemCount of 1500, 500 and 0. The cache takes
// an Added event as the complete list, and would drop all other tags. So show collects the parts, and passes them on as one Added event.
func (s *tagStream) show(event watch.EventType, tags *physical.UnitTags) error {
	if s.partialList != nil {
		prependEarlierTags(tags, s.partialList)
		event = watch.Added
		s.partialList = nil
	}
	if event == watch.Added && tags.RemainingItemCount > 0 {
		s.partialList = tags
		return nil
	}
	if after, reconnected := s.cache.put(s.lastProgress, event, tags, s.only); reconnected {
		s.view.Found(s.cache, after)
	}
	return s.view.Changed(s.cache, event, tags)
}

// prependEarlierTags puts the earlier parts of a list before tags, without the tags that have been removed since.
func prependEarlierTags(tags, earlier *physical.UnitTags) {
	for _, removed := range tags.Removed {
		earlier.Items = slices.DeleteFunc(earlier.Items, func(tag physical.TagValue) bool {
			return tag.Tag == removed.Tag
		})
	}
	tags.Items = append(earlier.Items, tags.Items...)
	tags.Removed = nil
}

// checkTimes ends a stalled connection, and opens the next one when it is due.
func (s *tagStream) checkTimes(ctx context.Context) {
	closed := s.opening == nil && s.events == nil
	now := s.Clock.Now()
	switch {
	case s.events != nil && now.Sub(s.lastProgress) > StreamSilence:
		s.fail(errors.New("the server stopped sending"))
	case closed && !now.Before(s.retryAt):
		s.open(ctx)
	}
}

// fail closes the connection and plans the next attempt.
func (s *tagStream) fail(err error) {
	s.close()
	now := s.Clock.Now()
	// Wait longer than usual if the server asks for that with Retry-After.
	seconds, _ := apierrors.SuggestsClientDelay(err)
	s.retryAt = now.Add(max(RetryDelay(s.failures), time.Duration(seconds)*time.Second))
	s.failures++
	if s.cache.Lose(now, err) {
		s.view.Lost(s.cache)
	}
}

func (s *tagStream) close() {
	s.cancel()
	if s.stream != nil {
		s.stream.Stop()
	}
	s.opening = nil
	s.stream = nil
	s.events = nil
	s.partialList = nil
}
