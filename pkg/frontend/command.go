package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	// CommandTimeout is the longest time to wait for a response, and then for the new state.
	CommandTimeout = 30 * time.Second
	// sendAgainFor limits retries of commands that start equipment, so that it does not start when the user no longer expects it.
	sendAgainFor = 10 * time.Second
	// FollowEvery is the shortest time between two reads of the Unit.
	FollowEvery = 250 * time.Millisecond
)

// Command is a command to a Unit. All attempts have the id of Spec, so the server executes it only once.
type Command struct {
	Timers
	Target
	Unit string
	Spec physical.UnitCommandSpec
	// Timeout is the longest time to wait for a response.
	Timeout time.Duration
	// ConfirmedHold is optional. It is the HoldVersion of the Unit as the user has seen it. The command is not sent if the Unit has
	// got another hold cause or command since then. For this check, the user needs the permission to get the Unit.
	ConfirmedHold string

	// resourceVersion is the version of the Unit in which sendIfSameHold has checked ConfirmedHold, or "".
	resourceVersion string
	// mayBeStored becomes true once an attempt ends without a clear refusal. The server may then have the command.
	mayBeStored *atomic.Bool
}

// Send posts the command until the server responds or Timeout has passed. A command that stops equipment is repeated for the whole time.
// Any other command is repeated only for sendAgainFor. For the rest of the time, Send only looks for its record in the Unit. Before each
// further attempt, Send calls retrying with the last error, which is nil if the Unit just had no record.
func (c Command) Send(ctx context.Context, retrying func(error)) (*physical.UnitCommand, error) {
	if c.ConfirmedHold != "" {
		return c.sendIfSameHold(ctx, retrying)
	}
	return c.send(ctx, retrying)
}

func (c Command) send(ctx context.Context, retrying func(error)) (*physical.UnitCommand, error) {
	started := c.Clock.Now()
	retryPeriod := c.Timeout
	if !c.Spec.Command.Stops() {
		retryPeriod = min(retryPeriod, sendAgainFor)
	}
	c.mayBeStored = &atomic.Bool{}
	for {
		// Once it is too late to send the command again, only check whether an earlier attempt has arrived.
		sends := c.Clock.Since(started) < retryPeriod
		attempt, cancel := context.WithTimeout(ctx, min(RequestTimeout, max(c.Timeout-c.Clock.Since(started), lateAfter)))
		var response *physical.UnitCommand
		var err error
		if sends {
			response, err = Hedge(attempt, c.Link, c.post, c.whileLate, retrying)
		} else {
			response, err = c.Stored(attempt)
		}
		cancel()
		mayBeStored := c.mayBeStored.Load()
		denied := apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err)
		switch {
		case err == nil && response != nil:
			return response, nil
		case mayBeStored && (denied || !sends) && err != nil && !Retriable(err):
			// Do not report a plain refusal, because an earlier attempt may have been executed.
			return nil, c.unknownOutcome("a response was lost, and the server refuses the next attempt", err)
		case err != nil && !Retriable(err):
			return nil, c.explain(err)
		}
		switch elapsed := c.Clock.Since(started); {
		case !mayBeStored && (ctx.Err() != nil || elapsed+PollInterval >= retryPeriod):
			return nil, c.explain(err)
		case ctx.Err() != nil:
			return nil, c.unknownOutcome("interrupted", err)
		case elapsed >= c.Timeout && err == nil:
			return nil, c.unknownOutcome(
				fmt.Sprintf("the Unit has no record of it after %s, so it probably never reached the server", c.Timeout), nil)
		case elapsed >= c.Timeout:
			return nil, c.unknownOutcome(fmt.Sprintf("no response within %s", c.Timeout), err)
		}
		retrying(err)
		// Ignore a cancelled context here. The next iteration reports it.
		_ = c.Pause(ctx, PollInterval)
	}
}

func (c Command) post(ctx context.Context) (*physical.UnitCommand, error) {
	ctx, connected := traceConnection(withKind(ctx, kindRepeatable))
	response, err := c.Client.PhysicalV1alpha1().Units(c.Namespace).Command(ctx, c.Unit, c.request(), metav1.CreateOptions{})
	// The client returns the error of a context that has already ended, without a request.
	endedBefore := errors.Is(err, ctx.Err()) && !connected()
	if err == nil || OutcomeUnknown(err) && !endedBefore {
		c.mayBeStored.Store(true)
	}
	return response, err
}

// whileLate runs beside an attempt that is late. It repeats only a stop. A second START could be executed while the refusal of the first is
// on its way, so for other commands it waits for their record.
func (c Command) whileLate(ctx context.Context) (*physical.UnitCommand, error) {
	if c.Spec.Command.Stops() {
		return c.post(ctx)
	}
	if response, _ := c.Stored(ctx); response != nil {
		return response, nil
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// Stored returns the server's response, built from the record in the Unit. Without a record, it returns nil.
func (c Command) Stored(ctx context.Context) (*physical.UnitCommand, error) {
	unit, err := GetUnit(ctx, c.Target, c.Unit)
	if err != nil {
		return nil, err
	}
	record := unit.CommandRecord(c.Spec.ID)
	if record == nil {
		return nil, nil
	}
	response := c.request()
	response.Status = physical.UnitCommandStatus{Record: record, State: unit.Status.State, RunID: RunID(unit)}
	return response, nil
}

func (c Command) request() *physical.UnitCommand {
	if c.Spec.Command.Stops() {
		// The server does this too. But a very large request loses its priority.
		c.Spec.Reason = physicalrules.CleanReason(c.Spec.Reason)
	}
	return &physical.UnitCommand{
		ObjectMeta: metav1.ObjectMeta{Name: c.Unit, Namespace: c.Namespace, ResourceVersion: c.resourceVersion}, Spec: c.Spec,
	}
}

func (c Command) explain(err error) error {
	stops := c.Spec.Command.Stops()
	role := unitOperatorRole
	if stops {
		role = unitStopRole
	}
	return UnitRequest{
		Operation: "send " + string(c.Spec.Command), Namespace: c.Namespace, Unit: c.Unit, Verb: "create", Subresource: "command",
		Role: role, Start: !stops, Manual: c.Spec.Manual, Override: c.Spec.Override,
	}.Explain(err)
}

func (c Command) unknownOutcome(cause string, err error) error {
	if err != nil {
		cause += ": " + Clean(err.Error())
	}
	return &Error{
		Problem: fmt.Sprintf("it is unknown whether %s was executed: %s", c.Spec.Command, cause), Cause: err, Unfinished: true,
		Advice: fmt.Sprintf("Check: kubectl -n %s get unit %s -o yaml. To try again without executing it twice, add --id %s",
			c.Namespace, c.Unit, c.Spec.ID),
	}
}

// NotExecuted returns the error for a command that was accepted and then not executed.
func NotExecuted(command physical.UnitCommandName, record *physical.UnitCommandRecord, state physical.UnitState, advice string) error {
	outcome := map[physical.CommandOutcome]string{
		physical.CommandRefused: "is refused", physical.CommandExpired: "has expired", physical.CommandSuperseded: "is superseded",
	}[record.Outcome]
	return NewError(join(": ", string(command)+" "+cmp.Or(outcome, "was not executed"), Clean(record.Message)),
		fmt.Sprintf("The Unit is %s. %s", OrUnknown(string(state)), advice))
}

// IsAccepted reports whether the server has stored a command, but has not executed it yet.
func IsAccepted(response *physical.UnitCommand) bool {
	return response.Status.Record != nil && response.Status.Record.Outcome == physical.CommandAccepted
}
