// Package runtimelink connects the server to the runtimes of Units: it receives their reported states and sends them the desired state from
// the Unit's controller (requirement P-16b). It brings their events into the journal (requirement R-07). It makes no decisions.
//
// RBAC in the host cluster: pods get, list, watch.
package runtimelink

import (
	"cmp"
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "runtimelink"

const (
	// contactCheck is the interval of the checks for lost contact.
	contactCheck = 250 * time.Millisecond
	// reconcileTimeout bounds the start and stop of the sessions of one Unit.
	reconcileTimeout = time.Minute

	firstRetry = 5 * time.Millisecond
	lastRetry  = 10 * time.Second
)

// Runtime is a client of a Unit's runtime, such as *runtimeclient.Client.
type Runtime interface {
	WatchReportedState(ctx context.Context, handle func(runtimeapi.ReportedState)) error
	Put(ctx context.Context, desired runtimeapi.DesiredState) (*runtimeapi.ReportedState, error)
	Alarms(ctx context.Context) (*runtimeapi.AlarmList, error)
	PutAlarms(ctx context.Context, stored runtimeapi.StoredAlarms) error
	Events(ctx context.Context, cursor runtimeapi.EventCursor) (*runtimeapi.EventList, error)
	Close()
}

// ConnectRuntimes returns clients that use mutual TLS with the controllers' certificate. They verify that a runtime belongs to its
// namespace.
func ConnectRuntimes(controllers *authority.ControllerClient, dial wire.Dial, c clock.Clock) func(namespace, address string) Runtime {
	return func(namespace, address string) Runtime {
		return runtimeclient.New(address, namespace, wire.CredentialsOf(controllers, namespace), dial, c)
	}
}

// Options configure the controller. Every field is required.
type Options struct {
	// Pods is the informer for all namespaces. It may select by the label podspec.RuntimeLabel.
	Pods    caches.Pods
	Units   caches.Units
	Journal Journal
	// Connect returns a client for the runtime at an address, without dialing.
	Connect func(namespace, address string) Runtime
	// Untrusted is called with a namespace whenever a runtime or the server refuses the other's certificate. It must not block.
	Untrusted func(namespace string)
	// Changed is called when the result of Contacts changes, except its times. It must not block.
	Changed func(unit types.NamespacedName)
	// StoredAlarms returns the Alarms of a Unit and of the devices that it requires, sorted. ok is false if they are not known yet.
	StoredAlarms func(unit types.NamespacedName) (alarms []runtimeapi.StoredAlarm, ok bool)
	// ProbeAddress returns the host:port of the running probe of an IOModule, or "".
	ProbeAddress func(namespace, module string) string
	// UrgentWaits reports whether a Unit waits for a hold or a command.
	UrgentWaits func() bool
	Clock       clock.WithTicker
}

// Controller keeps a session to each runtime. A Unit has several while a runtime replaces another one.
type Controller struct {
	Options
	sources    []work.Source
	queue      work.Queue
	podsByUnit func(types.NamespacedName) []*corev1.Pod
	progresses *progresses
	listening  *listeningClock

	mu            sync.Mutex
	desiredStates map[types.NamespacedName]runtimeapi.DesiredState
	sessions      map[types.NamespacedName]map[types.UID]*session
	// gone has the stopped sessions of runtimes that may still have a lease.
	gone map[types.NamespacedName][]*session
	// coverages has an entry for each Unit that has had a session.
	coverages map[types.UID]*coverage
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options:       o,
		podsByUnit:    hostpods.PodsByUnit(o.Pods),
		queue:         work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
		progresses:    &progresses{clock: o.Clock, byUnit: map[types.UID]reportedProgress{}},
		listening:     &listeningClock{clock: o.Clock},
		desiredStates: map[types.NamespacedName]runtimeapi.DesiredState{},
		sessions:      map[types.NamespacedName]map[types.UID]*session{},
		gone:          map[types.NamespacedName][]*session{},
		coverages:     map[types.UID]*coverage{},
	}
	// The handler for Units is empty. It only makes the controller wait for that cache, in which the sessions look Units up.
	c.sources = []work.Source{work.OnChange(o.Pods, c.podChanged), work.OnChange(o.Units, func(_, _ *v1alpha1.Unit) {})}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	defer c.stop()
	// One worker: only one goroutine may start and stop the sessions.
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.Unit.Named, Count: 1, Timeout: reconcileTimeout, Reconcile: c.reconcile}, c.checkContacts)
}

// unitOf returns a Unit, or nil if it was deleted.
func (c *Controller) unitOf(name types.NamespacedName, uid types.UID) *v1alpha1.Unit {
	if unit := c.Units.ByKey(name); unit != nil && unit.UID == uid {
		return unit
	}
	return nil
}

func (c *Controller) podChanged(before, after *corev1.Pod) {
	pod := cmp.Or(after, before)
	if unit, ours := podspec.UnitOf(pod); ours {
		c.queue.Add(types.NamespacedName{Namespace: pod.Namespace, Name: unit})
	}
}
