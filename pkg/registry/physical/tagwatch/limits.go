package tagwatch

import (
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// retryAfterSeconds is how long a client waits after a 429.
const retryAfterSeconds = 5

// share is the part of the limit that may be used, in percent.
type share int

const (
	forNewWatch share = 80
	// forRunningWatch is more, so that new watches do not end running ones whose values get longer.
	forRunningWatch share = 100
)

// budget counts the memory of all watches, in bytes.
type budget struct {
	limit int

	mu          sync.Mutex
	used        int
	byNamespace map[string]int
}

// account is the part of the budget that one stream or watcher uses.
type account struct {
	*budget
	namespace string
	size      int
}

// set changes the size of the account. It returns a 429 if the account grows and the budget has no room.
func (a *account) set(size int, allowed share) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	growth := size - a.size
	limit := a.limit / 100 * int(allowed)
	if growth > 0 && (a.used+growth > limit || a.byNamespace[a.namespace]+growth > limit/3*2) {
		return apierrors.NewTooManyRequests(
			"the server has no room for more watches of tags: end some, select fewer tags, or use spec.publish", retryAfterSeconds)
	}
	a.size = size
	a.used += growth
	a.byNamespace[a.namespace] += growth
	if a.byNamespace[a.namespace] == 0 {
		delete(a.byNamespace, a.namespace)
	}
	return nil
}

// close returns the memory to the budget.
func (a *account) close() { _ = a.set(0, forRunningWatch) }
