package channels

import "sync"

const (
	// maxReads and maxNamespaceReads limit how many pages are read at once, in total and per namespace. Each page may need tens of MiB, and
	// a slow probe may keep it until the request ends.
	maxReads          = 16
	maxNamespaceReads = 4
)

// limiter limits the number of pages that are read at once.
type limiter struct {
	mu          sync.Mutex
	total       int
	byNamespace map[string]int
}

func newLimiter() *limiter { return &limiter{byNamespace: map[string]int{}} }

// acquire reserves a slot if one is free. The caller must call release once.
func (l *limiter) acquire(namespace string) (release func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total == maxReads || l.byNamespace[namespace] == maxNamespaceReads {
		return nil, false
	}
	l.total++
	l.byNamespace[namespace]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.total--
		if l.byNamespace[namespace]--; l.byNamespace[namespace] == 0 {
			delete(l.byNamespace, namespace)
		}
	}, true
}
