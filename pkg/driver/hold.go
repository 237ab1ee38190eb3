package driver

import (
	"context"
	"time"
)

// MinHoldTimeout is the shortest request timeout of a hold. So an IOModule's timeout that is too short cannot prevent a hold.
const MinHoldTimeout = 2 * time.Second

type holdKey struct{}

// ForHold returns a context for the calls of a hold. They go first on a shared line, and their request timeout is at least MinHoldTimeout.
func ForHold(ctx context.Context) context.Context { return context.WithValue(ctx, holdKey{}, true) }

// IsForHold reports whether ctx comes from ForHold.
func IsForHold(ctx context.Context) bool { return ctx.Value(holdKey{}) != nil }
