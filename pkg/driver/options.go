package driver

import (
	"cmp"
	"context"
	"time"
)

// MinHoldTimeout is the shortest request timeout of a hold. So an IOModule's timeout that is too short cannot prevent a hold.
const MinHoldTimeout = 2 * time.Second

// Options is all that a caller can ask of the calls of a Device. The zero value is an ordinary call.
//
// The options are part of the context, like the deadline: they apply to all calls of one task, such as a hold.
type Options struct {
	// Hold is true for the calls of a hold. They go first on a shared line, and their request timeout is at least MinHoldTimeout.
	Hold bool
	// Condition is true for the reads that interlocks and other conditions depend on, and for watchdogs. On a shared line, only the calls
	// of a hold go before them.
	Condition bool
	// Once is true for reads that a user asks for once. The device does not count as used after them: on a busy line, used devices are
	// checked more often than others.
	Once bool
	// Trial is true for the reads of an examination, which the device may ignore. They are always sent, and let other requests go first.
	// Their failure does not count against the device, its neighbours, or the same request of other callers.
	Trial bool
	// Schedule is set for a repeated read. Only such a read can have samples with an Age or with Changes.
	Schedule Schedule
	// WithoutWaiting makes a read return pending samples instead of waiting for their values. A Schedule implies it.
	WithoutWaiting bool
	// WithoutSubscription is true for reads on a connection that must be closed at once. A device that refreshes its values only for
	// subscribers then returns old ones.
	WithoutSubscription bool
	// Wanted is optional: a write is sent only while it returns true. Canceling is not enough for a program that was paused, because it
	// may send the write before it notices the cancellation.
	Wanted func() bool
}

type optionsKey struct{}

// With returns a context that has the options of ctx, and those that are set in added.
func With(ctx context.Context, added Options) context.Context {
	options := OptionsOf(ctx)
	options.Hold = options.Hold || added.Hold
	options.Condition = options.Condition || added.Condition
	options.Once = options.Once || added.Once
	options.Trial = options.Trial || added.Trial
	options.Schedule = cmp.Or(added.Schedule, options.Schedule)
	options.WithoutWaiting = options.WithoutWaiting || added.WithoutWaiting || options.Schedule != Schedule{}
	options.WithoutSubscription = options.WithoutSubscription || added.WithoutSubscription
	if added.Wanted != nil {
		options.Wanted = added.Wanted
	}
	return context.WithValue(ctx, optionsKey{}, options)
}

// WithoutSchedule returns the context for a repeated read on a connection that ends before the next one. The read waits for its values.
func WithoutSchedule(ctx context.Context) context.Context {
	options := OptionsOf(ctx)
	if options.Schedule == (Schedule{}) {
		return ctx
	}
	options.Schedule = Schedule{}
	options.WithoutWaiting = false
	return context.WithValue(ctx, optionsKey{}, options)
}

// OptionsOf returns the options of a call.
func OptionsOf(ctx context.Context) Options {
	options, _ := ctx.Value(optionsKey{}).(Options)
	return options
}
