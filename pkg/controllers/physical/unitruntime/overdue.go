package unitruntime

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// A pod is overdue if it is silent while its Unit needs hold values, or has conditions to watch. It gets an early standby runtime.

const (
	// overdueCheck is the interval of the search for overdue pods.
	overdueCheck = 250 * time.Millisecond
	// startGrace is the time in which a new leader connects to all runtimes.
	startGrace = runtimeapi.ContactTimeout
	// maxBlindTime is how long the runtime of an active Unit with interlocks or completeWhen may be silent.
	maxBlindTime = 5 * time.Second
	// stall is the gap between two searches that shows a pause of the server. It then gets this much time to read waiting reports.
	stall = 1500 * time.Millisecond
)

// overduePods is the result of the last search.
type overduePods struct {
	mu   sync.Mutex
	pods map[types.UID]watchedPod
}

// watchedPod is a pod that has a node and has not ended.
type watchedPod struct {
	// since is the time of the first search that found it. The times in the pod come from other clocks.
	since   time.Time
	overdue bool
}

func (o *overduePods) get(pod *corev1.Pod) watchedPod {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.pods[pod.UID]
}

func (o *overduePods) set(pods map[types.UID]watchedPod) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pods = pods
}

// watchOverdue searches for overdue pods until ctx ends. No event reports silence.
func (c *Controller) watchOverdue(ctx context.Context) {
	started := c.Clock.Now()
	last := started
	stalled := started
	work.Every(ctx, c.Clock, overdueCheck, func() {
		now := c.Clock.Now()
		if now.Sub(last) >= stall {
			stalled = now
		}
		last = now
		c.findOverdue(now.Sub(started) >= startGrace && now.Sub(stalled) >= stall)
	})
}

// findOverdue enqueues the Units whose pods became overdue, or no longer are. A pod becomes overdue only while the server is listening.
func (c *Controller) findOverdue(listening bool) {
	pods := c.Pods.All()
	watched := make(map[types.UID]watchedPod, len(pods))
	var changed []types.NamespacedName
	for _, pod := range pods {
		if pod.Spec.NodeName == "" || hasEnded(pod) {
			continue
		}
		name, ours := fieldpod.UnitOf(pod)
		if !ours {
			continue
		}
		unit := types.NamespacedName{Namespace: pod.Namespace, Name: name}
		w := c.overdue.get(pod)
		if w.since.IsZero() {
			w.since = c.Clock.Now()
		}
		silent := min(c.Silence(pod), c.Clock.Since(w.since))
		if overdue := (listening || w.overdue) && c.cannotWait(unit, silent); overdue != w.overdue {
			w.overdue = overdue
			changed = append(changed, unit)
		}
		watched[pod.UID] = w
	}
	c.overdue.set(watched)
	for _, unit := range changed {
		c.queue.AddUrgent(unit)
	}
}

// cannotWait reports whether a Unit needs another runtime after its own was silent for a time.
func (c *Controller) cannotWait(key types.NamespacedName, silent time.Duration) bool {
	if silent <= quiet {
		return false
	}
	unit := c.Units.ByKey(key)
	watches := unit != nil && isActive(unit) && (len(unit.Spec.Interlocks) > 0 || unit.Spec.CompleteWhen != nil)
	return c.needsHoldValues(key) || (watches && silent > maxBlindTime)
}

func (c *Controller) needsHoldValues(key types.NamespacedName) bool {
	unit := c.Units.ByKey(key)
	return unit != nil && isa88.Holds(isa88.State(unit.Status.State))
}

func hasEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}
