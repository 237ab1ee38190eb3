package testkit

import "testing"

// Cases returns the size of a generated or exhaustive test: few with go test -short, as in make test, and otherwise all, as in CI.
func Cases[T any](few, all T) T {
	if testing.Short() {
		return few
	}
	return all
}
