package driver

import (
	"context"
	"errors"
)

type writeGuardKey struct{}

// WithWriteGuard returns a context whose writes are sent only while wanted returns true. Canceling the context is not enough for a program
// that was paused, because the program may send the write before it notices the cancellation.
func WithWriteGuard(ctx context.Context, wanted func() bool) context.Context {
	return context.WithValue(ctx, writeGuardKey{}, wanted)
}

// MayWrite returns an error if the caller has given up. Drivers call it immediately before they send a write.
func MayWrite(ctx context.Context) error {
	wanted, guarded := ctx.Value(writeGuardKey{}).(func() bool)
	withdrawn := guarded && !wanted()
	if withdrawn || ctx.Err() != nil {
		return &Error{Reason: ReasonNotMeasured, Err: errors.New("not sent: the client has stopped waiting")}
	}
	return nil
}
