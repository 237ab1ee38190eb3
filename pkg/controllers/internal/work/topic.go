package work

import "sync"

// Topic passes events that no informer has from one controller to others. The publisher does not know the subscribers. The zero value
// is ready to use.
type Topic[T any] struct {
	mu       sync.Mutex
	handlers []func(T)
}

// Subscribe adds a handler for all later events. The handler must not block.
func (t *Topic[T]) Subscribe(handler func(T)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handlers = append(t.handlers, handler)
}

// Publish calls all handlers.
func (t *Topic[T]) Publish(event T) {
	t.mu.Lock()
	handlers := t.handlers
	t.mu.Unlock()
	for _, handle := range handlers {
		handle(event)
	}
}
