package driver

import (
	"cmp"
	"context"
)

// Purpose is the reason for a read.
type Purpose int

const (
	// ForUnit is the default: a Unit depends on the values. The device then counts as used. On a busy line, used devices are checked more
	// often than others.
	ForUnit Purpose = iota
	// ForUser is a read whose values are only shown to a user.
	ForUser
	// ForDiagnosis is an experiment of package quirk, which the device may ignore. Its requests are always sent, and let others go first.
	// Their failure does not count against the device, its neighbours, or the same request of other callers.
	ForDiagnosis
)

// ReadOptions are the options that concern only Device.Read. The zero value is a single read that waits for fresh values.
// All fields except Purpose matter only for drivers that use subscriptions.
type ReadOptions struct {
	Purpose Purpose
	// Schedule is set for a repeated read. Only such a read can have samples with an Age or with Changes.
	Schedule Schedule
	// WithoutWaiting makes a read return pending samples instead of waiting for their values. A Schedule implies it.
	WithoutWaiting bool
	// WithoutSubscription is true for reads on a connection that must be closed at once. A device that refreshes its values only for
	// subscribers then returns old ones.
	WithoutSubscription bool
}

type readOptionsKey struct{}

// WithRead returns a context that has the read options of ctx, and those that are set in added. Each layer between a Unit and its driver
// adds the options that it decides on.
func WithRead(ctx context.Context, added ReadOptions) context.Context {
	options := ReadOptionsOf(ctx)
	// The purposes are ordered by falling importance, and the less important one wins.
	options.Purpose = max(options.Purpose, added.Purpose)
	options.Schedule = cmp.Or(added.Schedule, options.Schedule)
	if added.WithoutWaiting || options.Schedule != (Schedule{}) {
		options.WithoutWaiting = true
	}
	options.WithoutSubscription = options.WithoutSubscription || added.WithoutSubscription
	return context.WithValue(ctx, readOptionsKey{}, options)
}

// WithoutSchedule returns the context for a repeated read on a connection that ends before the next read. The read waits for its values.
func WithoutSchedule(ctx context.Context) context.Context {
	options := ReadOptionsOf(ctx)
	if options.Schedule == (Schedule{}) {
		return ctx
	}
	options.Schedule = Schedule{}
	options.WithoutWaiting = false
	return context.WithValue(ctx, readOptionsKey{}, options)
}

// ReadOptionsOf returns the options of a read.
func ReadOptionsOf(ctx context.Context) ReadOptions {
	options, _ := ctx.Value(readOptionsKey{}).(ReadOptions)
	return options
}
