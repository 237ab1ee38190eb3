package clusterstatus

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
)

const (
	// readInterval is the interval of the reads. The server may get the Secrets of its namespace, but not list or watch them.
	readInterval = 30 * time.Second
	// readTimeout bounds one read.
	readTimeout = 10 * time.Second
	// readers is the number of Secrets that are read at the same time.
	readers = 4
	// failureThreshold is the number of failed reads in a row before the condition changes.
	failureThreshold = 2
)

// bundleState is the last result of reading a cluster's bundle.
type bundleState struct {
	// hash is the hash of a complete bundle. problem is nil if the bundle is complete.
	hash    string
	problem *bundle.Problem
	// lastError is the error after failureThreshold or more failed reads in a row.
	lastError string
	failures  int
}

// bundleStates has the bundle states of all clusters.
type bundleStates struct {
	mu        sync.Mutex
	byCluster map[types.UID]bundleState
}

func newBundleStates() *bundleStates {
	return &bundleStates{byCluster: make(map[types.UID]bundleState)}
}

func (r *bundleStates) get(cluster types.UID) (bundleState, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	state, ok := r.byCluster[cluster]
	return state, ok
}

// change updates the bundle state of a cluster and reports whether it changed.
func (r *bundleStates) change(cluster types.UID, change func(*bundleState)) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.byCluster[cluster]
	change(&state)
	previous := r.byCluster[cluster]
	r.byCluster[cluster] = state
	return previous.hash != state.hash || previous.lastError != state.lastError || !reflect.DeepEqual(previous.problem, state.problem)
}

func (r *bundleStates) forget(cluster types.UID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byCluster, cluster)
}

// readBundle reads the bundle of a cluster, and reconciles the cluster if something is new. It keeps only the hash of the bundle.
func (c *Controller) readBundle(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cluster := c.Clusters.ByKey(key)
	if cluster == nil {
		return work.Again{}, nil
	}
	secrets, problem, err := c.Bundles.Load(ctx, cluster)
	hash := ""
	changed := false
	if secrets != nil {
		hash, err = bundle.HashOf(secrets)
	}

	switch {
	case errors.Is(ctx.Err(), context.Canceled): // The controller stops.
	case err != nil:
		klog.FromContext(ctx).Error(err, "Cannot read the secrets bundle", "cluster", key)
		changed = c.bundleStates.change(cluster.UID, func(r *bundleState) {
			if r.failures++; r.failures >= failureThreshold {
				// The text of the error differs each time, so only its kind is stored.
				r.lastError = fmt.Sprintf("the server cannot read Secret %s in its namespace: %s",
					cluster.Spec.SecretsRef.Name, kindOf(err))
			}
		})
	default:
		changed = c.bundleStates.change(cluster.UID, func(r *bundleState) { *r = bundleState{hash: hash, problem: problem} })
	}

	// The cluster was deleted during the read.
	if latest := c.Clusters.ByKey(key); latest == nil || latest.UID != cluster.UID {
		c.bundleStates.forget(cluster.UID)
	}
	if changed {
		c.queue.Add(key)
	}
	return work.After(readInterval), nil
}

func kindOf(err error) string {
	if reason := apierrors.ReasonForError(err); reason != metav1.StatusReasonUnknown {
		return string(reason)
	}
	return "the host cluster does not answer"
}

// setBundleStatus updates the status from the last read. Before the first read it changes nothing.
func (c *Controller) setBundleStatus(cluster *v1alpha1.TalosCluster, machines []*v1alpha1.TalosMachine) {
	last, ok := c.bundleStates.get(cluster.UID)
	unknown := last.hash == "" && last.problem == nil && last.lastError == ""
	if !ok || unknown {
		return
	}
	condition := bundleCondition(last, cluster, machines)
	condition.Type = v1alpha1.ConditionBundleReady
	condition.Message = notice.Bounded(condition.Message)
	condition.ObservedGeneration = cluster.Generation
	condition.LastTransitionTime = metav1.NewTime(c.Clock.Now())
	meta.SetStatusCondition(&cluster.Status.Conditions, condition)
	if last.hash != "" {
		cluster.Status.BundleHash = last.hash
	}
}

// bundleCondition returns the condition BundleReady for a bundle state.
func bundleCondition(last bundleState, cluster *v1alpha1.TalosCluster, machines []*v1alpha1.TalosMachine) metav1.Condition {
	switch {
	case last.lastError != "":
		return metav1.Condition{Status: metav1.ConditionUnknown, Reason: v1alpha1.ReasonBundleUnreadable, Message: last.lastError}
	case last.problem != nil:
		return metav1.Condition{Status: metav1.ConditionFalse, Reason: last.problem.Reason, Message: last.problem.Message}
	}
	if former, configured := countRotated(machines, cluster.Name, last.hash); former > 0 {
		return metav1.Condition{Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonBundleRotated, Message: fmt.Sprintf(
			"the bundle in Secret %s changed. %d of %d machines have a former one and get no updates. "+
				"Restore the bundle, or configure them again",
			cluster.Spec.SecretsRef.Name, former, configured)}
	}
	return metav1.Condition{
		Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonBundleFound,
		Message: fmt.Sprintf("the bundle in Secret %s is complete", cluster.Spec.SecretsRef.Name),
	}
}

// countRotated returns the number of machines that were configured with another bundle, and of all configured machines.
func countRotated(machines []*v1alpha1.TalosMachine, cluster, hash string) (former, configured int) {
	for _, machine := range machines {
		configuration := machine.Status.Configuration
		if machine.Spec.ClusterRef.Name != cluster || configuration == nil || configuration.AppliedAt == nil {
			continue
		}
		configured++
		if configuration.BundleHash != "" && configuration.BundleHash != hash {
			former++
		}
	}
	return former, configured
}

// sendEvent sends an Event for a new rotation. The former status shows whether it is new, also after a restart.
func (c *Controller) sendEvent(before, after *v1alpha1.TalosCluster) {
	condition := meta.FindStatusCondition(after.Status.Conditions, v1alpha1.ConditionBundleReady)
	if condition == nil || condition.Reason != v1alpha1.ReasonBundleRotated {
		return
	}
	previous := meta.FindStatusCondition(before.Status.Conditions, v1alpha1.ConditionBundleReady)
	if previous != nil && previous.Reason == v1alpha1.ReasonBundleRotated && before.Status.BundleHash == after.Status.BundleHash {
		return
	}
	c.Recorder.Event(machines.Reference("TalosCluster", after), corev1.EventTypeWarning, v1alpha1.ReasonBundleRotated, condition.Message)
}
