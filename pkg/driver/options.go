package driver

import (
	"context"
	"time"
)

// MinHoldTimeout is the shortest request timeout of a hold. So an IOModule's timeout that is too short cannot prevent a hold.
const MinHoldTimeout = 2 * time.Second

// Options describe how urgent the calls of a Device are. The zero value is for ordinary calls.
//
// Like a deadline, the urgency is part of the context: it applies to every connect, check, read and write of one task.
type Options struct {
	// Hold is true for the calls of a hold, which brings the equipment of a Unit into its safe state. They go first on a shared
	// connection, and their request timeout is at least MinHoldTimeout.
	Hold bool
	// Condition is true for the reads that interlocks and other conditions depend on, and for watchdogs. On a shared connection, only the
	// calls of a hold go before them.
	Condition bool
}

type optionsKey struct{}

// With returns a context that has the options of ctx, and those that are set in added. So it never makes a call less urgent.
func With(ctx context.Context, added Options) context.Context {
	options := OptionsOf(ctx)
	options.Hold = options.Hold || added.Hold
	options.Condition = options.Condition || added.Condition
	return context.WithValue(ctx, optionsKey{}, options)
}

// OptionsOf returns the options of a call.
func OptionsOf(ctx context.Context) Options {
	options, _ := ctx.Value(optionsKey{}).(Options)
	return options
}

// RequestTimeout returns how long each request of a call may take. configured is the timeout of the IOModule.
func RequestTimeout(ctx context.Context, configured time.Duration) time.Duration {
	if OptionsOf(ctx).Hold {
		return max(configured, MinHoldTimeout)
	}
	return configured
}
