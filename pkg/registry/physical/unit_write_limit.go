package physical

import (
	"fmt"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
)

// maxWrites is the number of values that one server writes to a Unit at a time.
const maxWrites = 32

// writeLimiter counts the values that this server is writing to each Unit. The count is in memory, so it ends with the process. The Pending
// entries of status.writes cannot replace it, because a crash leaves them behind.
type writeLimiter struct {
	mu     sync.Mutex
	values map[types.UID]int
}

func newWriteLimiter() *writeLimiter { return &writeLimiter{values: map[types.UID]int{}} }

// begin counts the values of a request until end is called. It returns a 429 if they exceed maxWrites.
func (l *writeLimiter) begin(unit types.UID, values int) (end func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.values[unit]+values > maxWrites {
		return nil, tooManyWrites(l.values[unit], maxWrites)
	}
	l.values[unit] += values
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.values[unit] -= values
		if l.values[unit] == 0 {
			delete(l.values, unit)
		}
	}, nil
}

func tooManyWrites(inProgress, limit int) error {
	const retryAfterSeconds = 1
	message := fmt.Sprintf("%d writes to the Unit are in progress, and the limit is %d: try again in a second", inProgress, limit)
	return apierrors.NewTooManyRequests(message, retryAfterSeconds)
}
