package units

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const (
	// streamSilence is the longest time without an event. The server sends a bookmark after a second without a change.
	streamSilence = 12 * time.Second
	// streamQuiet is the time without an event after which values count as old.
	streamQuiet = 7 * time.Second
	// openTimeout is the longest time to open a stream. The server waits up to 10 s for the first values.
	openTimeout = 15 * time.Second
	// routineEnd is the age from which the end of a stream is no sign of a fault. The server ends each watch after 30 to 60 minutes.
	routineEnd = 10 * time.Minute
)

// retryDelay returns the delay before the next attempt to connect.
func retryDelay(failures int) time.Duration {
	waits := []time.Duration{0, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second}
	return waits[min(failures, len(waits)-1)]
}

// tagView shows the tags on a board.
type tagView interface {
	// changed is called after each event.
	changed(board *tagBoard, event watch.EventType, tags *v1alpha1.UnitTags) error
	// lost is called when the connection is lost, found when it is back.
	lost(board *tagBoard)
	found(board *tagBoard, after time.Duration)
	// frame is called at each FrameInterval.
	frame(board *tagBoard) error
	close(board *tagBoard)
}

// watch shows the tags until it is interrupted or the server refuses the stream.
func (c *tagsCommand) watch(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	board := newTagBoard(c.Clock.Now())
	view := c.view()
	err := c.follow(ctx, board, view)
	view.close(board)
	return err
}

// openResult is the result of opening a stream.
type openResult struct {
	stream watch.Interface
	err    error
}

// follow puts the tags on a board, and connects again after each failure that may pass.
func (c *tagsCommand) follow(ctx context.Context, board *tagBoard, view tagView) error {
	ticks, stop := c.Ticks(terminal.FrameInterval)
	defer stop()
	s := &tagStream{command: c, board: board, view: view}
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
			err = view.frame(board)
		}
		if err != nil {
			return err
		}
	}
}

// tagStream is the connection of follow. It is being opened, has events, or waits until retryAt.
type tagStream struct {
	command *tagsCommand
	board   *tagBoard
	view    tagView

	opening chan openResult
	cancel  context.CancelFunc
	stream  watch.Interface
	events  <-chan watch.Event
	// first has the first tags while more of them follow, or nil.
	first *v1alpha1.UnitTags
	// since is the time of the last progress.
	since    time.Time
	openedAt time.Time
	retryAt  time.Time
	failures int
}

func (s *tagStream) open(ctx context.Context) {
	ctx, s.cancel = context.WithCancel(ctx)
	results := make(chan openResult, 1)
	s.opening = results
	s.since = s.command.Clock.Now()
	go func() {
		stream, err := s.command.WatchTags(ctx, s.command.Namespace, s.command.unit, s.command.options().Tags...)
		results <- openResult{stream, err}
	}()
}

func (s *tagStream) opened(result openResult) error {
	s.opening = nil
	switch {
	case result.err == nil:
		s.stream = result.stream
		s.events = result.stream.ResultChan()
		s.since = s.command.Clock.Now()
		s.openedAt = s.since
	case !connection.Retriable(result.err):
		return s.command.attempt("watch").explain(result.err)
	default:
		s.fail(result.err)
	}
	return nil
}

func (s *tagStream) receive(event watch.Event, open bool) error {
	tags, hasTags := event.Object.(*v1alpha1.UnitTags)
	switch {
	case !open && s.command.Clock.Since(s.openedAt) >= routineEnd:
		// The next tick opens a new stream. If that takes long, the values become old as with a silent server.
		s.close()
	case !open:
		s.fail(errors.New("the server closed the connection"))
	case event.Type == watch.Error:
		s.fail(apierrors.FromObject(event.Object))
	case !hasTags:
		s.fail(fmt.Errorf("the server sent a %T", event.Object))
	default:
		s.failures = 0
		s.since = s.command.Clock.Now()
		return s.show(event.Type, tags)
	}
	return nil
}

// show puts an event on the board. It joins the events that have the first tags, so that Added has all of them.
func (s *tagStream) show(event watch.EventType, tags *v1alpha1.UnitTags) error {
	if first := s.first; first != nil {
		for _, removed := range tags.Removed {
			first.Items = slices.DeleteFunc(first.Items, func(tag v1alpha1.TagValue) bool {
				return tag.Tag == removed.Tag
			})
		}
		tags.Items = append(first.Items, tags.Items...)
		tags.Removed = nil
		event = watch.Added
	}
	s.first = nil
	if event == watch.Added && tags.RemainingItemCount > 0 {
		s.first = tags
		return nil
	}
	if after, reconnected := s.board.put(s.since, event, tags, s.command.shows); reconnected {
		s.view.found(s.board, after)
	}
	return s.view.changed(s.board, event, tags)
}

// checkTimes ends a silent connection, and opens the next one when it is due.
func (s *tagStream) checkTimes(ctx context.Context) {
	now := s.command.Clock.Now()
	switch {
	case s.opening != nil && now.Sub(s.since) > openTimeout:
		s.fail(errors.New("no answer from the server"))
	case s.events != nil && now.Sub(s.since) > streamSilence:
		s.fail(errors.New("the server stopped sending"))
	case s.opening == nil && s.events == nil && !now.Before(s.retryAt):
		s.open(ctx)
	}
}

// fail closes the connection and plans the next attempt.
func (s *tagStream) fail(err error) {
	s.close()
	now := s.command.Clock.Now()
	seconds, _ := apierrors.SuggestsClientDelay(err)
	s.retryAt = now.Add(max(retryDelay(s.failures), time.Duration(seconds)*time.Second))
	s.failures++
	if s.board.lose(now, err) {
		s.view.lost(s.board)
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
	s.first = nil
}
