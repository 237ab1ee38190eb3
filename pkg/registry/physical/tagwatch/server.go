// Package tagwatch serves tag watches (requirement R-01).
//
// Each watch opens its own stream to the runtime of the Unit, and passes it on as Kubernetes watch events. The runtime selects the tags,
// and limits the number of its streams. This package limits the watches of each user.
package tagwatch

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/util/flowcontrol"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Runtimes connects to the runtimes of Units.
type Runtimes interface {
	// FollowTags calls handle with the events of the tags that the patterns select, until handle fails, ctx ends or the runtime stops
	// responding. It always returns an error.
	FollowTags(ctx context.Context, unit *physical.Unit, patterns []string, handle func(runtimeapi.TagEvent) error) error
}

// Server serves the watches of all Units.
type Server struct {
	runtimes Runtimes
	clock    clock.Clock
	limiter  *limiter
}

// NewServer returns a Server without watches.
func NewServer(runtimes Runtimes, limits Limits, c clock.Clock) *Server {
	return &Server{runtimes: runtimes, clock: c, limiter: &limiter{limits: limits, users: map[string]*userUsage{}}}
}

// Watch follows the tags of a Unit that the patterns select, or all without patterns. The watch ends with ctx. Watch waits for the first
// values, so that the request itself fails if they do not arrive.
func (s *Server) Watch(ctx context.Context, unit *physical.Unit, patterns []string, bookmarks bool) (watch.Interface, error) {
	reserved, err := s.limiter.reserve(object.UserName(ctx), unit)
	if err != nil {
		return nil, err
	}
	if err := reserved.setMemory(watchOverhead); err != nil {
		reserved.release()
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	w := &watcher{
		unit:        identityOf(unit),
		bookmarks:   bookmarks,
		clock:       s.clock,
		reserved:    reserved,
		stop:        stop,
		events:      make(chan watch.Event),
		updated:     make(chan struct{}, 1),
		streamEnded: make(chan struct{}),
		table:       &table{},
	}
	go w.receiveStream(ctx, s.runtimes, patterns)
	if err := w.awaitSnapshot(ctx); err != nil {
		w.cleanUp()
		return nil, err
	}
	// Report that the watch has begun, which frees its seat in API Priority and Fairness. For stored kinds, the library does that.
	flowcontrol.WatchInitialized(ctx)
	go w.sendEvents(ctx)
	return w, nil
}

// identityOf returns only the fields that identify a Unit and its runtime. The whole Unit can be large, and watches are long-lived.
func identityOf(unit *physical.Unit) *physical.Unit {
	identity := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: unit.Namespace, Name: unit.Name, UID: unit.UID}}
	identity.Status.RuntimePodName = unit.Status.RuntimePodName
	return identity
}
