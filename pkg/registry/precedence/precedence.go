// Package precedence orders the updates of one object, so that holds and faults go first (requirement I-15).
//
// An update fails or starts again if another one is stored first. Without an order, a client that writes all the time starves each slower
// writer. So the server's writes and stop commands reserve the object, and the writes of users wait.
package precedence

import (
	"context"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

const (
	// Each attempt of an urgent write reserves its object: the writes of users pause. The first pause is short, because after a conflict
	// the controller may decide not to write, and then nothing releases the object. Each further attempt doubles the pause, up to
	// lastPause.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
	// Once the pause has grown to sharedPause, the other replicas are asked to reserve the object too.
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

// Stores opens stores whose updates follow an Order.
type Stores struct {
	generic.RESTOptionsGetter
	Order *Order
}

// GetRESTOptions implements generic.RESTOptionsGetter.
func (s Stores) GetRESTOptions(resource schema.GroupResource, example runtime.Object) (generic.RESTOptions, error) {
	options, err := s.RESTOptionsGetter.GetRESTOptions(resource, example)
	open := options.Decorator
	options.Decorator = func(config *storagebackend.ConfigForResource, prefix string, keyOf func(runtime.Object) (string, error),
		newObject, newList func() runtime.Object, attributes storage.AttrFunc, triggers storage.IndexerFuncs, indexers *cache.Indexers,
	) (storage.Interface, factory.DestroyFunc, error) {
		opened, destroy, err := open(config, prefix, keyOf, newObject, newList, attributes, triggers, indexers)
		return store{opened, s.Order}, destroy, err
	}
	return options, err
}

type store struct {
	storage.Interface
	order *Order
}

// GuaranteedUpdate implements storage.Interface. An urgent write never waits for a user's write, which may hang in a webhook.
// If writes of users are already in progress, at most one of them is stored. The others get a conflict, start again, and then wait.
//
// There are three kinds of writes. The first two are urgent.
//
//	write                   waits  reserves the object  releases the object
//	by the server           no     at each attempt      at its end, except after a conflict
//	by a user, with Urgent  no     if it is accepted    no, so that the controller goes next
//	by a user, otherwise    yes    no                   no
func (s store) GuaranteedUpdate(ctx context.Context, key string, destination runtime.Object, ignoreNotFound bool,
	preconditions *storage.Preconditions, tryUpdate storage.UpdateFunc, cached runtime.Object,
) error {
	name := object.UserName(ctx)
	isServer := name == user.APIServerUser
	urgent := isServer || ctx.Value(urgentKey{}) != nil
	if !urgent {
		leave, err := s.order.enqueue(ctx, queueKey{key, name})
		defer leave()
		if err != nil {
			return err
		}
	}
	try := func(stored runtime.Object, meta storage.ResponseMeta) (runtime.Object, *uint64, error) {
		if !urgent {
			// Wait before tryUpdate, which runs admission. A wait after it would let its checks of other objects become outdated.
			s.order.await(ctx, key)
		}
		updated, ttl, err := tryUpdate(stored, meta)
		// Each attempt of the server reserves the object. A user's urgent write reserves it only if the write was accepted.
		acceptedUrgentWrite := urgent && err == nil
		if isServer || acceptedUrgentWrite {
			pause := s.order.reserve(key)
			s.order.announce(ctx, key, pause)
		}
		return updated, ttl, err
	}
	err := s.Interface.GuaranteedUpdate(ctx, key, destination, ignoreNotFound, preconditions, try, cached)
	// Release the object when the server is done. Keep it reserved after a conflict, because the controller will read it and try again.
	if isServer && !apierrors.IsConflict(err) {
		s.order.release(key)
	}
	return err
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
		if err == nil {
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
		// Read the reservation in each round, because it may have been extended. Without one, r.until is zero, which ends the wait.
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

// announce asks the other replicas to reserve an object, if the reservation in this one has not helped.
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
