// Package panics turns panics into errors, so that a bug that one object triggers does not crash the process (requirement I-09).
package panics

import (
	"errors"
	"path"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
)

// Error is a panic that was caught. It does not have the value of the panic, which may contain secrets.
type Error struct {
	// Function is the name of the function that panicked.
	Function string
	// Stack is for the log. If the Go runtime raised the panic, Stack begins with its message.
	Stack string
}

// Error returns the same text for every panic of a function.
func (e *Error) Error() string { return "internal error in " + e.Function }

// Is reports whether an error comes from a panic.
func Is(err error) bool { return Stack(err) != "" }

// Stack returns the stack of the panic that an error comes from, or "".
func Stack(err error) string {
	if caught, ok := errors.AsType[*Error](err); ok {
		return caught.Stack
	}
	return ""
}

// Catch returns the error of call, or an *Error if it panics. Code that can panic while it holds a lock must unlock with defer.
func Catch(call func() error) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case *Error:
			err = cause
		case runtime.Error:
			err = &Error{Function: origin(), Stack: cause.Error() + "\n" + string(debug.Stack())}
		default:
			err = &Error{Function: origin(), Stack: string(debug.Stack())}
		}
	}()
	return call()
}

// Try is Catch for a function without a result.
func Try(call func()) error {
	return Catch(func() error {
		call()
		return nil
	})
}

// origin returns the name of the function that panicked.
func origin() string {
	// Skip Callers, origin and the deferred function.
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])])
	for {
		frame, more := frames.Next()
		inGoRuntime := strings.HasPrefix(strings.TrimPrefix(frame.Function, "internal/"), "runtime")
		if !more || !inGoRuntime {
			return path.Base(frame.Function)
		}
	}
}

// Group is a sync.WaitGroup that passes the first panic of its goroutines to the caller of Wait.
type Group struct {
	running sync.WaitGroup
	first   atomic.Pointer[Error]
}

// Go calls a function in a new goroutine.
func (g *Group) Go(call func()) {
	g.running.Go(func() { g.Do(call) })
}

// Do calls a function, and delays its panic until Wait.
func (g *Group) Do(call func()) {
	if caught, ok := errors.AsType[*Error](Try(call)); ok {
		g.first.CompareAndSwap(nil, caught)
	}
}

// Wait waits for all goroutines, and then panics if one of them did.
func (g *Group) Wait() {
	g.running.Wait()
	if caught := g.first.Load(); caught != nil {
		panic(caught)
	}
}
