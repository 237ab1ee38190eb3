package console

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file orders the commands and writes of one page to one Unit. After a stall of the connection, they all arrive at once.
//
//	action                   waits for earlier              expires  a later HOLD, STOP or ABORT
//	HOLD, STOP or ABORT      nothing                        no
//	safe value of an Output  writes to its tag              no
//	stop value of a Command  writes to its tag, and starts  no
//	                         at its device
//	can start equipment      actions                        yes      cancels it if it waits, and is repeated after it

const (
	// expiry limits the time from a click until the console sends an action that can start equipment.
	expiry = 5 * time.Second
	// maxExtension limits how much longer such an action may wait for an earlier one while the cluster is slow.
	maxExtension = 10 * time.Second
	// startWriteTimeout limits the request of such a write, because a safe value for its tag waits for it. It allows for a pulse.
	startWriteTimeout = 10 * time.Second
)

// turn is the place of an action in the order. tag and device are empty for a command.
type turn struct {
	site, unit, tag, device string
	canStart, safeValue     bool
	// roundTrip returns the response time of the cluster.
	roundTrip func() time.Duration
	// canceled is set by a later stop.
	canceled atomic.Bool
	// finished ends when the action has its result.
	finished context.Context
}

// actionFunc sends an action, and returns its result.
type actionFunc func(context.Context, frontend.Timers) (any, error)

// turnOf classifies an action. It returns nil if the action operates no Unit.
func (s *session) turnOf(action *Action) *turn {
	switch {
	case action.Command != nil:
		return &turn{site: action.Site, unit: action.Command.Unit, canStart: !action.stops()}
	case action.Recover != nil:
		return &turn{site: action.Site, unit: action.Recover.Unit, canStart: true}
	case action.Write == nil:
		return nil
	}
	t := &turn{site: action.Site, unit: action.Write.Unit, tag: action.Write.Tag, canStart: true}
	site, _ := s.reader.Snapshot()
	if unit := site.Units[t.unit]; unit != nil && t.site == s.place.Site {
		tag := site.Declarations(t.unit)[physical.TagReference{Tag: t.tag}]
		moves := tag.Role == physical.TagRoleOutput || tag.Role == physical.TagRoleCommand || tag.Role == physical.TagRoleTrigger
		write := physical.TagWrite{Tag: t.tag, Value: action.Write.Value}
		t.device = tag.IOModule
		t.canStart = !moves || !plantconfig.StartsNothing(write, tag.SafeValue, unit.Spec.Sequences)
		t.safeValue = !t.canStart && tag.SafeValue != nil
	}
	return t
}

// follows reports whether the action must reach the Unit after an earlier one.
func (t *turn) follows(other *turn) bool {
	sameTag := t.tag != "" && t.tag == other.tag
	otherDevice := t.device != "" && other.device != "" && t.device != other.device
	undone := other.canStart && !t.safeValue && !otherDevice
	return t.site == other.site && t.unit == other.unit && (t.canStart || sameTag || undone)
}

// inOrder gives an action its turn, and returns a function that sends it at that turn. Only the session's goroutine may call inOrder.
func (s *session) inOrder(action *Action, send actionFunc) actionFunc {
	t := s.turnOf(action)
	if t == nil {
		return send
	}
	s.turns = slices.DeleteFunc(s.turns, func(other *turn) bool { return other.finished.Err() != nil })
	earlier := slices.DeleteFunc(slices.Clone(s.turns), func(other *turn) bool { return !t.follows(other) })
	for _, other := range earlier {
		other.canceled.CompareAndSwap(false, action.stops())
	}
	t.roundTrip = s.cluster.roundTrip
	var finish context.CancelFunc
	t.finished, finish = context.WithCancel(context.Background())
	s.turns = append(s.turns, t)
	clicked := time.Now()
	if action.Uptime != nil {
		clicked = s.began.Add(time.Duration(*action.Uptime) * time.Millisecond)
	}
	return func(ctx context.Context, timers frontend.Timers) (any, error) {
		defer finish()
		if t.canStart {
			return t.sendStart(ctx, timers, earlier, clicked.Add(expiry), send)
		}
		// The action must arrive even if the page is closed. Each request has its own time limit.
		ctx = context.WithoutCancel(ctx)
		stopped := false
		if action.stops() && len(earlier) > 0 {
			// The server executes an id only once. Keep that of the page for the second stop, which decides the outcome.
			id := action.Command.ID
			action.Command.ID = ""
			_, err := send(ctx, timers)
			stopped = err == nil
			action.Command.ID = id
		}
		await(ctx, earlier)
		result, err := send(ctx, timers)
		if stopped && apierrors.IsConflict(err) {
			return result, nil // The Unit has needed no second stop.
		}
		return result, err
	}
}

// sendStart sends an action that can start equipment, unless it expires or a stop cancels it.
func (t *turn) sendStart(ctx context.Context, timers frontend.Timers, earlier []*turn, expires time.Time, send actionFunc) (any, error) {
	waiting, stopWaiting := context.WithDeadline(ctx, expires)
	defer stopWaiting()
	arrivedInTime := waiting.Err() == nil
	await(waiting, earlier)
	if arrivedInTime && waiting.Err() != nil {
		// Allow for one slow response. Otherwise a START could never follow its Setpoint on a slow link.
		waiting, stopWaiting = context.WithDeadline(ctx, expires.Add(min(t.roundTrip(), maxExtension)))
		defer stopWaiting()
		await(waiting, earlier)
	}
	switch {
	case t.canceled.Load():
		return nil, newOutcomeError(OutcomeNotSent, "Canceled by your later stop command")
	case waiting.Err() != nil:
		return nil, newOutcomeError(OutcomeExpired, "Not sent within "+expiry.String()+". Send it again if you still want it")
	case t.tag != "":
		// Allow for two slow responses: the check of a typed value, and the write.
		sending, stop := context.WithTimeout(ctx, startWriteTimeout+2*min(t.roundTrip(), maxExtension))
		defer stop()
		return send(sending, timers)
	}
	// A stop ends the retries of a command. It interrupts no attempt, because it must be repeated after the server has handled that.
	sending, stop := context.WithCancel(ctx)
	defer stop()
	pause := timers.Pause
	timers.Pause = func(ctx context.Context, duration time.Duration) error {
		_ = pause(ctx, duration)
		if t.canceled.Load() {
			stop()
		}
		return ctx.Err()
	}
	result, err := send(sending, timers)
	switch {
	case err == nil || !t.canceled.Load() || sending.Err() == nil:
		return result, err
	case frontend.IsUnfinished(err):
		return nil, newOutcomeError(OutcomeUnknown, "Superseded by your later stop command")
	default:
		return nil, newOutcomeError(OutcomeNotSent, "Superseded by your later stop command")
	}
}

// await waits until the turns have finished, or the context ends.
func await(ctx context.Context, turns []*turn) {
	for _, t := range turns {
		select {
		case <-t.finished.Done():
		case <-ctx.Done():
		}
	}
}
