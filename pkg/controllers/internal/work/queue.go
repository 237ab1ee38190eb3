package work

import (
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
)

// Queue holds the keys that wait. Urgent keys leave it first. With fair queueing between namespaces, a tenant with thousands of keys
// does not delay the others.
type Queue struct {
	workqueue.TypedRateLimitingInterface[types.NamespacedName]
	name  string
	order *order
}

// NewQueue returns a queue. The delays after failed reconciles grow from first to last.
func NewQueue(name string, first, last time.Duration, c clock.WithTicker) Queue {
	o := newOrder()
	return Queue{name: name, order: o, TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueueWithConfig(
		workqueue.NewTypedItemExponentialFailureRateLimiter[types.NamespacedName](first, last),
		workqueue.TypedRateLimitingQueueConfig[types.NamespacedName]{
			Name: name, Clock: c,
			DelayingQueue: workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[types.NamespacedName]{
				Name: name, Clock: c,
				Queue: workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[types.NamespacedName]{Name: name, Clock: c, Queue: o}),
			}),
		},
	)}
}

// AddUrgent adds a key that is reconciled before others, also if it waits already. It stays urgent until its reconcile succeeds.
func (q Queue) AddUrgent(key types.NamespacedName) {
	q.order.mark(key)
	q.Add(key)
}

// AddFirst is AddUrgent, but puts the key before all others of its namespace.
func (q Queue) AddFirst(key types.NamespacedName) {
	q.order.markFirst(key)
	q.Add(key)
}

// AddRateLimited adds a key whose reconcile failed.
func (q Queue) AddRateLimited(key types.NamespacedName) {
	q.order.retry(key)
	q.TypedRateLimitingInterface.AddRateLimited(key)
}

// Forget ends the retries of a key.
func (q Queue) Forget(key types.NamespacedName) {
	q.order.succeed(key)
	q.TypedRateLimitingInterface.Forget(key)
}

// UrgentWaits reports whether an urgent key waits.
func (q Queue) UrgentWaits() bool {
	q.order.mu.Lock()
	defer q.order.mu.Unlock()
	return q.order.urgentWaiting > 0
}

// order is the order in which keys leave a queue.
//
// The workqueue passes only the key to Push, so urgency travels beside it: AddUrgent puts the key into marked, Push copies that mark into
// waiting, and Pop moves it to poppedUrgent. After a failed reconcile, retry marks the key again.
type order struct {
	mu sync.Mutex
	// marked keys are urgent when they are added next.
	marked map[types.NamespacedName]bool
	// first keys are marked, and also go to the front of their line.
	first map[types.NamespacedName]bool
	// poppedUrgent keys were urgent when a worker got them. If the reconcile fails, its retry is urgent too.
	poppedUrgent map[types.NamespacedName]bool
	// waiting has each key in the queue, and whether it is urgent. A key that becomes urgent while it waits is in both lines.
	waiting       map[types.NamespacedName]bool
	urgentWaiting int
	urgent, other line
}

var _ workqueue.Queue[types.NamespacedName] = &order{}

func newOrder() *order {
	return &order{
		marked: map[types.NamespacedName]bool{}, poppedUrgent: map[types.NamespacedName]bool{}, waiting: map[types.NamespacedName]bool{},
		first:  map[types.NamespacedName]bool{},
		urgent: line{keys: map[string][]types.NamespacedName{}}, other: line{keys: map[string][]types.NamespacedName{}},
	}
}

func (o *order) mark(key types.NamespacedName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.marked[key] = true
}

func (o *order) markFirst(key types.NamespacedName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.marked[key] = true
	o.first[key] = true
	o.urgent.moveToFront(key)
}

func (o *order) retry(key types.NamespacedName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.poppedUrgent[key] {
		o.marked[key] = true
	}
}

func (o *order) succeed(key types.NamespacedName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.poppedUrgent, key)
}

// Touch implements workqueue.Queue: a key that waits was added again.
func (o *order) Touch(key types.NamespacedName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	urgent, waits := o.waiting[key]
	becomesUrgent := !urgent && o.marked[key]
	if waits && becomesUrgent {
		o.push(key)
	}
}

// Push implements workqueue.Queue.
func (o *order) Push(key types.NamespacedName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.push(key)
}

func (o *order) push(key types.NamespacedName) {
	urgent := o.marked[key]
	o.waiting[key] = urgent
	if urgent {
		o.urgentWaiting++
		o.urgent.push(key)
		if o.first[key] {
			o.urgent.moveToFront(key)
		}
	} else {
		o.other.push(key)
	}
}

// Len implements workqueue.Queue.
func (o *order) Len() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.waiting)
}

// Pop implements workqueue.Queue.
func (o *order) Pop() types.NamespacedName {
	o.mu.Lock()
	defer o.mu.Unlock()
	// A key that has become urgent leaves a stale entry in the other line, so each line checks its entries against o.waiting.
	waitsAsUrgent := func(key types.NamespacedName) bool { return o.waiting[key] }
	waitsAsOther := func(key types.NamespacedName) bool {
		urgent, waits := o.waiting[key]
		return waits && !urgent
	}
	key, urgent := o.urgent.pop(waitsAsUrgent)
	if !urgent {
		key, _ = o.other.pop(waitsAsOther)
	}
	delete(o.waiting, key)
	delete(o.marked, key)
	delete(o.first, key)
	delete(o.poppedUrgent, key)
	if urgent {
		o.urgentWaiting--
		o.poppedUrgent[key] = true
	}
	return key
}

// line is a round-robin queue: it returns the oldest key of each namespace in turn.
type line struct {
	// namespaces have keys in the line; the first is next.
	namespaces []string
	keys       map[string][]types.NamespacedName
}

func (l *line) push(key types.NamespacedName) {
	if len(l.keys[key.Namespace]) == 0 {
		l.namespaces = append(l.namespaces, key.Namespace)
	}
	l.keys[key.Namespace] = append(l.keys[key.Namespace], key)
}

// moveToFront makes a key the next one of its namespace, if it is in the line.
func (l *line) moveToFront(key types.NamespacedName) {
	keys := l.keys[key.Namespace]
	if i := slices.Index(keys, key); i > 0 {
		copy(keys[1:], keys[:i])
		keys[0] = key
	}
}

// pop returns the next key. It drops the keys that no longer wait in this line.
func (l *line) pop(waits func(types.NamespacedName) bool) (types.NamespacedName, bool) {
	for len(l.namespaces) > 0 {
		namespace := l.namespaces[0]
		l.namespaces = l.namespaces[1:]
		keys := l.keys[namespace]
		for len(keys) > 0 && !waits(keys[0]) {
			keys = keys[1:]
		}
		// Remove the first key. A namespace with further keys goes to the end of the line.
		if len(keys) <= 1 {
			delete(l.keys, namespace)
		} else {
			l.keys[namespace] = keys[1:]
			l.namespaces = append(l.namespaces, namespace)
		}
		if len(keys) > 0 {
			return keys[0], true
		}
	}
	return types.NamespacedName{}, false
}
