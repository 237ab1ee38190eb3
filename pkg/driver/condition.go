package driver

import "context"

type conditionKey struct{}

// ForCondition returns a context for the reads that interlocks and other conditions depend on, and for watchdogs. On a shared line they go
// before all other calls except those of a hold.
func ForCondition(ctx context.Context) context.Context {
	return context.WithValue(ctx, conditionKey{}, true)
}

// IsForCondition reports whether ctx comes from ForCondition.
func IsForCondition(ctx context.Context) bool { return ctx.Value(conditionKey{}) != nil }
