package outputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// Reasons of writes that were not sent. Drivers have more reasons.
const (
	// reasonNotFound: the Unit has no such tag.
	reasonNotFound = "NotFound"
	// reasonNotWritable: the tag's access or its entry does not allow it.
	reasonNotWritable = "NotWritable"
	// reasonInvalid: the tag cannot have this value.
	reasonInvalid = "InvalidValue"
	// reasonOutOfRange: the value is outside the range of the tag, its channel or its device.
	reasonOutOfRange = "OutOfRange"
	// reasonNotRefreshed: the device may have fallen back to its own value.
	reasonNotRefreshed = "NotRefreshed"
	// reasonSuperseded: the Unit was held or stopped before the value was sent.
	reasonSuperseded = "Superseded"
)

var (
	errSuperseded = &driver.Error{
		Reason: reasonSuperseded, Err: errors.New("not sent: the state of the Unit or the tag has changed meanwhile"),
	}
	errCanceled = &driver.Error{
		Reason: reasonSuperseded, Err: errors.New("canceled while it was being sent; it may or may not have been written"),
	}
	errNoLease = &driver.Error{
		Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: the server has not renewed the runtime's lease"),
	}
	errLocked = &driver.Error{
		Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: an earlier write to the device is still running"),
	}
)

// writeResult is the result of a write. err is nil if the device accepted the value.
type writeResult struct {
	response response
	err      error
}

// invalid returns the result for a value that no device could accept.
func invalid(reason driver.Reason, format string, args ...any) writeResult {
	return writeResult{refused, &driver.Error{Reason: reason, Err: fmt.Errorf(format, args...)}}
}

// resultOf classifies the error of a driver's Write. The class decides about the retries of safe values and stop commands: a refused write
// is repeated only a few times, but one without a response without a limit. notSent allows an attempt on the other path.
func resultOf(err error) writeResult {
	e, typed := errors.AsType[*driver.Error](err)
	switch {
	case err == nil:
		return writeResult{response: accepted}
	case driver.ReasonOf(err) == driver.ReasonDeviceBusy:
		// "Busy" is no refusal, because the device asks for another attempt.
		return writeResult{noResponse, err}
	case typed && e.Responded:
		return writeResult{refused, err}
	case values.Responded(err):
		// A driver or a probe has rejected the value. The path works, but the device itself has not responded.
		return writeResult{noResponse, err}
	case !driver.MaybeDone(err):
		return writeResult{notSent, err}
	case errors.Is(err, context.Canceled):
		// In this case and the following ones, the request may have reached the device. They differ only in the reported error.
		return writeResult{noResponse, errCanceled}
	case !typed:
		return writeResult{noResponse, &driver.Error{Reason: driver.LinkReason(err), Err: err}}
	default:
		return writeResult{noResponse, err}
	}
}

func (r writeResult) superseded() bool { return driver.ReasonOf(r.err) == reasonSuperseded }

// uncertain reports whether the device may or may not have the value.
func (r writeResult) uncertain() bool { return r.response == noResponse && driver.MaybeDone(r.err) }

func (r writeResult) problem() outputProblem {
	if r.err == nil {
		return outputProblem{}
	}
	return problemOf(r.err)
}

// outcome returns one word for metrics and logs: Done, Uncertain, or the reason of the failure.
func (r writeResult) outcome() string {
	if r.uncertain() {
		return "Uncertain"
	}
	return cmp.Or(r.problem().reason, "Done")
}
