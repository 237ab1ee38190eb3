// Package call has the rules that the context of a call sets for the requests of all drivers.
package call

import (
	"context"
	"errors"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Timeout returns the request timeout of a call, for the timeout of its IOModule.
func Timeout(ctx context.Context, module time.Duration) time.Duration {
	if driver.IsForHold(ctx) {
		return max(module, driver.MinHoldTimeout)
	}
	return module
}

type wantedKey struct{}

// WhileWanted returns a context whose writes are sent only while wanted returns true. Canceling is not enough for a program that was
// paused: it may send the write before it notices the cancellation.
func WhileWanted(ctx context.Context, wanted func() bool) context.Context {
	return context.WithValue(ctx, wantedKey{}, wanted)
}

// MayWrite returns an error if the caller has given up. Drivers call it immediately before they send a write.
func MayWrite(ctx context.Context) error {
	wanted, conditional := ctx.Value(wantedKey{}).(func() bool)
	if ctx.Err() != nil || (conditional && !wanted()) {
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: the client has stopped waiting")}
	}
	return nil
}
