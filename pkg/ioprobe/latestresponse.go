package ioprobe

import (
	"sync"
	"time"
)

// latest has the last response to a request that all clients of a device make: Check or Identify.
// A client that has waited for the line takes a response that arrived meanwhile. Otherwise each client would repeat the request on a line
// that is already too busy, and leave no time for the tags of interlocks.
type latest[A any] struct {
	mu       sync.Mutex
	response A
	at       time.Time
}

func (l *latest[A]) set(response A, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.response = response
	l.at = now
}

// getOrAsk returns the response that has arrived after a time. Without one, it asks the device.
func (l *latest[A]) getOrAsk(after time.Time, now func() time.Time, ask func() (A, error)) (A, error) {
	l.mu.Lock()
	response := l.response
	current := l.at.After(after)
	l.mu.Unlock()
	if current {
		return response, nil
	}
	response, err := ask()
	if err == nil {
		l.set(response, now())
	}
	return response, err
}
