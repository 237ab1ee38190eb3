package console

import (
	"errors"

	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// Outcome is how an action has ended.
type Outcome string

// Only an action that is done has had its whole effect. One that has failed has had a part of it, and an unknown one may have.
const (
	OutcomeDone    Outcome = "done"
	OutcomeNotSent Outcome = "not sent"
	OutcomeRefused Outcome = "refused"
	OutcomeExpired Outcome = "expired"
	OutcomeFailed  Outcome = "failed"
	OutcomeUnknown Outcome = "unknown"
)

// Reply is the result of an action. Error is empty if it is done.
type Reply struct {
	ID      int64   `json:"id"`
	Outcome Outcome `json:"outcome"`
	Error   string  `json:"error,omitempty"`
	Result  any     `json:"result,omitempty"`
	// Harmless is true if HOLD, STOP or ABORT was refused, but the Unit does not need it.
	Harmless bool `json:"harmless,omitempty"`
}

// outcomeError is an error that states the outcome of its action.
type outcomeError struct {
	error
	outcome Outcome
}

func (e outcomeError) Unwrap() error { return e.error }

func newOutcomeError(outcome Outcome, problem string) error {
	return outcomeError{frontend.NewError(problem, ""), outcome}
}

// replyOf returns the Reply for the result of an action.
func replyOf(action *Action, result any, err error) Reply {
	if err == nil {
		return Reply{ID: action.ID, Outcome: OutcomeDone, Result: result}
	}
	reply := Reply{ID: action.ID, Outcome: OutcomeRefused, Error: snapshot.ExplainError(err)}
	_, reply.Harmless = errors.AsType[harmlessRefusal](err)
	stated, isStated := errors.AsType[outcomeError](err)
	outage := snapshot.DescribeOutage(err) != "" && !action.reads()
	switch {
	case panics.Is(err):
		return Reply{ID: action.ID, Outcome: OutcomeUnknown, Error: prose.Sentence(err.Error())}
	case isStated:
		reply.Outcome = stated.outcome
	case frontend.IsUnfinished(err):
		reply.Outcome = OutcomeUnknown
	case outage:
		reply.Outcome = OutcomeNotSent
	}
	if outage {
		// Use the past tense, because the page shows an outcome also after the outage.
		reply.Error = "The server did not respond."
	}
	return reply
}
