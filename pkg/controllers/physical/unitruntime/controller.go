// Package unitruntime keeps the runtime of each Unit: a pod, and a ConfigMap with the Unit's tags and IOModules (requirements P-14, P-15).
// Both are deleted with the Unit.
//
// RBAC in the host cluster: pods and configmaps get, list, watch, create, update, patch, delete; poddisruptionbudgets list, watch, create,
// delete; nodes get, list, watch; namespaces get, list, watch; events create, patch; and what the namespace's certificate needs.
package unitruntime

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "unitruntime"

const (
	// workers is the number of Units that are reconciled concurrently.
	workers = 4
	// reconcileTimeout bounds one reconcile.
	reconcileTimeout = 30 * time.Second
	// batchWindow delays a reconcile, so that many edits, as when a user applies a whole plant, cause only one new configuration.
	batchWindow = 100 * time.Millisecond
	// maxBrokerWait is how long an upgrade waits for an MQTT broker. replayTime is enough to send a full queue of the default size.
	maxBrokerWait = time.Hour
	replayTime    = 3 * time.Minute

	// The delay after a failed reconcile grows from firstRetry to lastRetry.
	firstRetry = 100 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// Options configure the controller. Every field is required.
type Options struct {
	hostpods.Dependencies
	// Client writes the Units' status.
	Client  physicalclient.UnitsGetter
	Budgets caches.Budgets
	// ProbePods is the informer for the pods of probes. It may select by the label podspec.KindLabel.
	ProbePods caches.Pods
	Units     caches.Units
	Index     *sharedindex.Index
	// End makes the runtime of a deleted Unit write its safe values. It reports whether the pod may be deleted.
	End func(unit types.NamespacedName, pod types.UID) bool
	// Failover decides when a standby runtime starts, and which pods end.
	Failover *failover.Owner
	// CertificateErrors has the namespaces in which a peer refused a certificate. Each triggers a check of the Secrets, which no informer
	// watches.
	CertificateErrors *work.Topic[string]
	// Rollout limits how many probes and runtimes are replaced at the same time.
	Rollout  *hostpods.Rollout
	Recorder record.EventRecorder
}

// Controller keeps the runtime of each Unit.
type Controller struct {
	Options
	objects hostpods.Objects
	// sizer creates pods, and falls back to a smaller size if the wanted one does not fit.
	sizer        *hostpods.Sizer
	events       *hostpods.Events
	certificates *certificates
	podsByUnit   func(types.NamespacedName) []*corev1.Pod
	startedAt    time.Time

	// quota limits how often a standby runtime starts after only a few seconds without a response.
	quota   quota
	sources []work.Source
	queue   work.Queue
	// wake enqueues Units. Tests replace it.
	wake func(units ...types.NamespacedName)
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options: o,
		objects: hostpods.Objects{
			Host: o.Host, Installation: o.Installation, Program: "runtime", PriorityClass: o.PriorityClass,
			Ours: func(object metav1.Object) bool { return podspec.IsOurs(object, podspec.Unit) },
		},
		events:       hostpods.NewEvents(o.Recorder, o.Clock),
		certificates: &certificates{renew: o.EnsureCertificate, clock: o.Clock, checkedAt: map[string]time.Time{}},
		podsByUnit:   hostpods.PodsByUnit(o.Pods),
		startedAt:    o.Clock.Now(),
		queue:        work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
	}
	c.sizer = hostpods.NewSizer(c.objects, o.Template, o.Clock)
	c.wake = c.enqueue
	c.sources = []work.Source{
		work.OnChange(o.Units, c.unitChanged),
		work.OnIndex(o.Index, c.indexChanged),
		work.OnChange(o.Modules, c.moduleChanged),
		work.OnChange(o.Pods, c.deployedChanged),
		work.OnChange(o.ConfigMaps, c.deployedChanged),
		work.OnChange(o.ProbePods, c.probeChanged),
		work.OnChange(o.Nodes, c.nodeChanged),
		work.OnChange(o.Namespaces, c.namespaceChanged),
		work.OnChange(o.Budgets, c.deployedChanged),
	}
	o.Failover.Changes.Subscribe(c.queue.AddUrgent)
	o.CertificateErrors.Subscribe(c.certificateRefused)
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.queue, c.sources,
		work.Workers{Object: failure.Unit.Named, Count: workers, Timeout: reconcileTimeout, Reconcile: c.reconcile})
}

// certificateRefused checks the certificate and the Units of a namespace soon.
func (c *Controller) certificateRefused(namespace string) {
	c.certificates.forget(namespace)
	c.enqueueAll(namespace)
}

func (c *Controller) enqueueAll(namespace string) {
	for _, unit := range c.Units.In(namespace) {
		c.wake(work.Key(unit))
	}
}

func (c *Controller) enqueue(units ...types.NamespacedName) {
	for _, unit := range units {
		c.queue.AddAfter(unit, batchWindow)
	}
}

// relevantStatus is the part of a Unit's status on which its pods and its config depend.
type relevantStatus struct {
	runtimePod   types.UID
	runtimeReady bool
	publishing   *metav1.Condition
	active       bool
	// planNeeds decides whether an edit of the outputs must be postponed. See holdplan.go.
	planNeeds planNeeds
	// resolved is the condition ReferencesResolved. This controller writes it, and watches it to repair it if another write undoes it.
	resolved *metav1.Condition
}

func relevantStatusOf(unit *v1alpha1.Unit) relevantStatus {
	return relevantStatus{
		runtimePod:   unit.Status.RuntimePodUID,
		runtimeReady: meta.IsStatusConditionTrue(unit.Status.Conditions, v1alpha1.ConditionRuntimeReady),
		publishing:   meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionPublishing),
		active:       isActive(unit),
		planNeeds:    planNeedsOf(unit),
		resolved:     meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionReferencesResolved),
	}
}

func (c *Controller) unitChanged(before, after *v1alpha1.Unit) {
	if work.SameSpec(before, after) && reflect.DeepEqual(relevantStatusOf(before), relevantStatusOf(after)) {
		return
	}
	unit := work.Key(cmp.Or(after, before))
	c.wake(unit)
	if before == nil || after == nil {
		// The number of clients of the Unit's devices has changed. That decides whether other Units must connect through a probe.
		c.wake(c.Index.SharersOf(unit)...)
	}
}

// indexChanged enqueues the Units whose config an edit may change: those that it concerns directly, those that may now have to share a
// connection to a device (Sharers), and those whose watchdog tags may have gained or lost a conflict (WatchdogOwners).
func (c *Controller) indexChanged(change *plantconfig.Change) {
	c.wake(change.Units...)
	c.wake(change.Sharers...)
	c.wake(change.WatchdogOwners...)
}

// moduleChanged enqueues the Units of an IOModule if a part of its status changes that goes into their config: the probe, the recorded
// identity of the device (Baseline), or a period out of service (TimedOverrides). indexChanged handles all other changes.
func (c *Controller) moduleChanged(before, after *v1alpha1.IOModule) {
	if before == nil || after == nil {
		return
	}
	inConfig := func(status *v1alpha1.IOModuleStatus) v1alpha1.IOModuleStatus {
		return v1alpha1.IOModuleStatus{ProbePodName: status.ProbePodName, Baseline: status.Baseline, TimedOverrides: status.TimedOverrides}
	}
	if !reflect.DeepEqual(inConfig(&before.Status), inConfig(&after.Status)) {
		c.wake(c.Index.UnitsOf(work.Key(after))...)
	}
}

// deployedChanged handles the pods, ConfigMaps and PodDisruptionBudgets of runtimes.
// It also checks the previous version, because a user may have removed the metadata that names the Unit.
func (c *Controller) deployedChanged(before, after metav1.Object) {
	for _, object := range []metav1.Object{before, after} {
		if object == nil {
			continue
		}
		if unit := object.GetAnnotations()[podspec.UnitAnnotation]; unit != "" && podspec.IsOurs(object, podspec.Unit) {
			c.wake(types.NamespacedName{Namespace: object.GetNamespace(), Name: unit})
		}
	}
}

// probeChanged enqueues the Units that read through a probe whose address changed.
func (c *Controller) probeChanged(before, after *corev1.Pod) {
	updated := before != nil && after != nil
	if updated && podspec.ProbeAddress(before) == podspec.ProbeAddress(after) {
		return
	}
	probe := cmp.Or(after, before)
	onProbe := func(name string) bool {
		module := c.Modules.Get(probe.Namespace, name)
		return module != nil && module.Status.ProbePodName == probe.Name
	}
	for _, unit := range c.Units.In(probe.Namespace) {
		if slices.ContainsFunc(c.Index.ModulesOf(work.Key(unit)), onProbe) {
			c.wake(work.Key(unit))
		}
	}
}

// nodeChanged enqueues the Units whose runtimes run on a node that changed, or wait for a node.
func (c *Controller) nodeChanged(before, after *corev1.Node) {
	if !hostpods.NodeChanged(before, after) {
		return
	}
	for _, pod := range hostpods.AffectedPods(c.Pods, cmp.Or(after, before)) {
		if unit, ours := podspec.UnitOf(pod); ours {
			c.wake(types.NamespacedName{Namespace: pod.Namespace, Name: unit})
		}
	}
}

// namespaceChanged enqueues the Units of a namespace that is being deleted.
func (c *Controller) namespaceChanged(before, after *corev1.Namespace) {
	terminating := func(namespace *corev1.Namespace) bool { return namespace != nil && namespace.DeletionTimestamp != nil }
	if terminating(after) && !terminating(before) {
		c.enqueueAll(after.Name)
	}
}
