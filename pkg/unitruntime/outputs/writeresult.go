package outputs

import (
	"context"
	"errors"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

var (
	errSuperseded = &driver.Error{
		Reason: delivery.ReasonSuperseded, Err: errors.New("not sent: the state of the Unit or the tag has changed meanwhile"),
	}
	errCanceled = &driver.Error{
		Reason: delivery.ReasonSuperseded, Err: errors.New("canceled while it was being sent; it may or may not have been written"),
	}
	errNoLease = &driver.Error{
		Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: the server has not renewed the runtime's lease"),
	}
	errOutOfService = &driver.Error{
		Reason: runtimeapi.ReasonOutOfService, Err: errors.New("not sent: the device is out of service, or has a pending stop"),
	}
	errLocked = &driver.Error{
		Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: an earlier write to the device is still running"),
	}
)

// resultOf classifies the error of a driver's Write. The class decides about the retries of safe values and stop commands: see
// delivery.Tracker. delivery.NotSent allows an attempt on the other path.
func resultOf(err error) delivery.Result {
	e, typed := errors.AsType[*driver.Error](err)
	switch {
	case err == nil:
		return delivery.Result{Response: delivery.Accepted}
	case driver.ReasonOf(err) == driver.ReasonDeviceBusy:
		// "Busy" is no refusal, because the device asks for another attempt.
		return delivery.Result{Response: delivery.NoResponse, Err: err}
	case typed && e.Responded:
		return delivery.Result{Response: delivery.Refused, Err: err}
	case values.Responded(err):
		// A driver or a probe has rejected the value. The path works, but the device itself has not responded.
		return delivery.Result{Response: delivery.NoResponse, Err: err}
	case !driver.MaybeDone(err):
		return delivery.Result{Response: delivery.NotSent, Err: err}
	case errors.Is(err, context.Canceled):
		// In this case and the following ones, the request may have reached the device. They differ only in the reported error.
		return delivery.Result{Response: delivery.NoResponse, Err: errCanceled}
	case !typed:
		return delivery.Result{Response: delivery.NoResponse, Err: &driver.Error{Reason: driver.LinkReason(err), Err: err}}
	default:
		return delivery.Result{Response: delivery.NoResponse, Err: err}
	}
}
