// Package delivery describes the result of a write, and decides when to repeat a write that stops equipment. Begin with Tracker.
package delivery

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Failure reasons that the runtime detects itself. Drivers have more reasons.
const (
	// ReasonNotFound: the Unit has no such tag.
	ReasonNotFound = "NotFound"
	// ReasonNotWritable: the tag's access or its entry does not allow it.
	ReasonNotWritable = "NotWritable"
	// ReasonInvalid: the tag cannot have this value.
	ReasonInvalid = "InvalidValue"
	// ReasonOutOfRange: the value is outside the range of the tag, its channel or its device.
	ReasonOutOfRange = "OutOfRange"
	// ReasonNotRefreshed: the device may have fallen back to its own value.
	ReasonNotRefreshed = "NotRefreshed"
	// ReasonSuperseded: the Unit was held or stopped before the value was sent.
	ReasonSuperseded = "Superseded"
)

// Response is how a device responded to a write.
type Response uint8

// The possible responses.
const (
	NotSent Response = iota
	NoResponse
	Refused
	Accepted
)

// Problem explains why an output is not known to have its safe value. The zero value is none.
type Problem struct {
	Reason, Message string
	// Refusal is true if the device itself has replied to a write with an error. That includes "busy", with which some devices reject all
	// writes in local mode. It affects only messages: Response decides about retries.
	Refusal bool
}

// String returns the device's message for a refusal. Otherwise it returns only the reason, because the messages of a failed connection vary
// from attempt to attempt, and each change would rewrite the Unit's status.
func (p Problem) String() string {
	if p.Refusal {
		return "the device refuses it: " + p.Message
	}
	if p.Reason == string(driver.ReasonRefused) {
		// The bare reason would read like a refusal of the write.
		return "the connection is refused"
	}
	return p.Reason
}

// ProblemOf returns the reason and the cause of a driver's error.
func ProblemOf(err error) Problem {
	return Problem{Reason: string(driver.ReasonOf(err)), Message: driver.CauseOf(err)}
}

// Result is the result of a write. Err is nil if the device accepted the value.
type Result struct {
	Response Response
	Err      error
}

// Invalid returns the result for a value that no device could accept.
func Invalid(reason driver.Reason, format string, args ...any) Result {
	return Result{Response: Refused, Err: &driver.Error{Reason: reason, Err: fmt.Errorf(format, args...)}}
}

// Superseded reports whether a change of the Unit or the tag has canceled the write.
func (r Result) Superseded() bool { return driver.ReasonOf(r.Err) == ReasonSuperseded }

// Uncertain reports whether the device may or may not have the value.
func (r Result) Uncertain() bool { return r.Response == NoResponse && driver.MaybeDone(r.Err) }

// Problem returns why the write has failed, or the zero value.
func (r Result) Problem() Problem {
	if r.Err == nil {
		return Problem{}
	}
	problem := ProblemOf(r.Err)
	if e, ok := errors.AsType[*driver.Error](r.Err); ok {
		problem.Refusal = e.Responded
	}
	return problem
}

// Outcome returns one word for metrics and logs: Done, Uncertain, or the reason of the failure.
func (r Result) Outcome() string {
	if r.Uncertain() {
		return "Uncertain"
	}
	return cmp.Or(r.Problem().Reason, "Done")
}

// StepError returns why a step has failed, or nil.
func (r Result) StepError() error {
	switch {
	case r.Response == Accepted:
		return nil
	case r.Uncertain():
		return fmt.Errorf("the device may or may not have the value (%s)", r.Problem().Reason)
	case r.Problem().Refusal:
		return errors.New("the device refused it: " + r.Problem().Message)
	default:
		return errors.New(r.Problem().Message)
	}
}
