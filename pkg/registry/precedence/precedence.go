// Package precedence lets urgent updates of an object, such as a HOLD command or the report of a fault, take priority (requirement I-15).
//
// Kubernetes uses optimistic concurrency: an update fails or is retried if another one is stored first. So a client that changes a Unit
// every 10 ms could forever block a controller that needs 30 ms to read the Unit and write its fault.
//
// To prevent that, an urgent write reserves its object, and ordinary writes to a reserved object wait. In the example, the controller's
// first attempt gets a conflict, but makes the client wait for 50 ms. The second attempt then succeeds and releases the object.
package precedence

import (
	"context"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
)

const (
	// A pause is the time for which ordinary writes wait after an attempt of an urgent write. The first pause is short, because a
	// controller may give up after a conflict, and users then wait for nothing. Each further attempt doubles the pause, up to lastPause.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
	// sharedPause is reached at the third attempt. The competing writes may then be going through another replica of the server, so all
	// replicas are asked to reserve the object.
	sharedPause = 4 * firstPause
	// forgetAfter is the time without an attempt after which the next pause is firstPause again.
	forgetAfter = 2 * lastPause
	// maxWait limits the wait of a user's write, so that a controller with endless conflicts cannot lock users out.
	maxWait = 2 * lastPause
)

type urgentKey struct{}

// Urgent returns a context for a user's write that goes first, such as a HOLD. The object stays reserved after that write, so that the
// controller that executes the command goes next.
func Urgent(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// Order has the reservations of one replica.
type Order struct {
	// etcd is nil for a single replica. Otherwise the replicas announce reserved objects in the value of etcdKey.
	etcd    *clientv3.Client
	etcdKey string

	mu           sync.Mutex
	reservations map[string]reservation
	queues       map[queueKey]*queue
}

// reservation keeps users from writing an object.
type reservation struct {
	// pause is the length of the latest pause: 50 ms, 100 ms, 200 ms and so on. until is its end. After that time users may write again,
	// but the entry stays, so that a further urgent attempt can double the pause.
	pause time.Duration
	until time.Time
	// released is closed when the entry is removed. The timer expiry removes it after forgetAfter without an attempt.
	released chan struct{}
	expiry   *time.Timer
}

type queueKey struct{ object, user string }

// queue lets the writes of one user to one object run one at a time. Otherwise each stored write would make all others start again.
type queue struct {
	// turn is a lock whose wait can be cancelled: a send locks it, and a receive unlocks it.
	turn chan struct{}
	// length counts the running write and the waiting ones. The queue is deleted when it is empty.
	length int
}

// New returns an Order. etcd is nil if there are no other replicas. etcdKey must be outside the prefix of the objects.
func New(etcd *clientv3.Client, etcdKey string) *Order {
	return &Order{etcd: etcd, etcdKey: etcdKey, reservations: map[string]reservation{}, queues: map[queueKey]*queue{}}
}

// Run reserves the objects that replicas announce, until the context ends.
func (o *Order) Run(ctx context.Context) {
	if o.etcd == nil {
		return
	}
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		for response := range o.etcd.Watch(clientv3.WithRequireLeader(ctx), o.etcdKey) {
			for _, event := range response.Events {
				o.reserve(string(event.Kv.Value))
			}
		}
	}, time.Second)
}

// enqueue waits for the turn of a write. Call leave afterwards, also after an error.
func (o *Order) enqueue(ctx context.Context, key queueKey) (leave func(), err error) {
	o.mu.Lock()
	q := o.queues[key]
	if q == nil {
		q = &queue{turn: make(chan struct{}, 1)}
		o.queues[key] = q
	}
	q.length++
	o.mu.Unlock()
	select {
	case q.turn <- struct{}{}:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return func() {
		if gotTurn := err == nil; gotTurn {
			<-q.turn
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		q.length--
		if q.length == 0 {
			delete(o.queues, key)
		}
	}, err
}

// await waits while an object is reserved, at most for maxWait.
func (o *Order) await(ctx context.Context, key string) {
	limit := time.Now().Add(maxWait)
	for ctx.Err() == nil {
		// Read the reservation in each iteration, because it may have been extended. Without one, r.until is zero, which ends the wait.
		r := o.reservationOf(key)
		left := min(time.Until(r.until), time.Until(limit))
		if left <= 0 {
			return
		}
		select {
		case <-r.released:
		case <-time.After(left):
		case <-ctx.Done(): // The write then fails with the error of ctx.
		}
	}
}

func (o *Order) reservationOf(key string) reservation {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.reservations[key]
}

// reserve begins or extends the reservation of an object, and returns its length.
func (o *Order) reserve(key string) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	r, reserved := o.reservations[key]
	if !reserved {
		r = reservation{released: make(chan struct{}), expiry: time.AfterFunc(forgetAfter, func() { o.release(key) })}
	}
	r.expiry.Reset(forgetAfter)
	// Double the pause. A new reservation has 0, and so gets firstPause.
	r.pause = min(max(2*r.pause, firstPause), lastPause)
	r.until = time.Now().Add(r.pause)
	o.reservations[key] = r
	return r.pause
}

// announce asks all replicas to reserve an object, once its pause has reached sharedPause. It writes the key of the object as the value of
// etcdKey, which each replica watches in Run.
func (o *Order) announce(ctx context.Context, key string, pause time.Duration) {
	if o.etcd == nil || pause < sharedPause {
		return
	}
	if _, err := o.etcd.Put(ctx, o.etcdKey, key); err != nil {
		klog.FromContext(ctx).Error(err, "Other replicas cannot reserve an object", "key", key)
	}
}

func (o *Order) release(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if r, reserved := o.reservations[key]; reserved {
		r.expiry.Stop()
		close(r.released)
		delete(o.reservations, key)
	}
}
