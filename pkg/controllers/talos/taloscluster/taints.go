package taloscluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// A kubelet may set taints only when it creates its Node. So if a user later edits spec.nodeTaints of a worker, the server must change the
// Node. Control planes apply their taints themselves.
//
// Administrators and other controllers set taints too, and the server must not remove those. So status.managedTaints lists the keys that
// the server owns:
//
//   - A key is added before the request that sets the taint, so that a crash leaves no taint without an owner.
//   - The key is taken out again if Kubernetes has certainly not stored that request.
//   - Otherwise the key stays until its taint is gone from both the spec and the Node.

// keepTaints keeps spec.nodeTaints of a worker on its Node. The condition TaintsApplied exists only while taints are wanted or owned.
func (d *decision) keepTaints(m *member) {
	hasTaints := func() bool { return !m.controlPlane() && len(m.Spec.NodeTaints)+len(m.Status.ManagedTaints) > 0 }
	if hasTaints() {
		status, reason, message := d.changeTaints(m)
		d.setCondition(m, v1alpha1.ConditionTaintsApplied, status, reason, message)
	}
	// Check again, because changeTaints may have removed the last key.
	if !hasTaints() {
		meta.RemoveStatusCondition(&m.Status.Conditions, v1alpha1.ConditionTaintsApplied)
	}
}

// changeTaints plans the request that changes a Node's taints, updates the owned keys, and returns the condition TaintsApplied.
func (d *decision) changeTaints(m *member) (status metav1.ConditionStatus, reason, message string) {
	switch {
	case d.nodesProblem != "":
		return unknown, v1alpha1.ReasonUnreachable, d.nodesProblem
	case len(m.nodeNames) > 1:
		return unknown, v1alpha1.ReasonSeveralNodes, m.nodeProblem
	case m.node == nil:
		m.Status.ManagedTaints = machines.TaintsOfNewNode(m.TalosMachine)
		return unknown, v1alpha1.ReasonNodeNotFound,
			"the cluster has no Node with this machine's UUID yet. The kubelet creates it with the taints"
	}
	planned := call{callKey: callKey{kind: callTaint, machine: m.Name}, target: m, fingerprint: fmt.Sprint(m.Generation)}
	// last is the result of the request of an earlier reconcile. Requests run in the background.
	last := d.results[planned.callKey]
	if last.unchanged && !last.running {
		// The Node did not get the new keys. Give them up, because an administrator may use them meanwhile.
		m.Status.ManagedTaints = last.previousKeys
	}
	wanted := planTaints(m.Spec.NodeTaints, m.Status.ManagedTaints, m.node.Spec.Taints)
	// The work is done if the Node has the right taints, and no running request can still change them.
	if !last.running && equality.Semantic.DeepEqual(wanted.taints, m.node.Spec.Taints) {
		m.Status.ManagedTaints = wanted.owned
		return wanted.describe(m.node.Name)
	}

	planned.taints = wanted.taints
	planned.previousKeys = m.Status.ManagedTaints
	started := d.startIfDue(planned)
	if started {
		// Claim the new keys in the status, which is stored before the request is sent.
		m.Status.ManagedTaints = union(m.Status.ManagedTaints, wanted.owned)
	}
	if last.refused {
		return no, v1alpha1.ReasonRefused, "Kubernetes refuses the taints of Node " + m.node.Name + ": " + last.failure
	}
	return unknown, v1alpha1.ReasonUpdating, withDetail("the server changes the taints of Node "+m.node.Name, last.failure)
}

// startIfDue asks for a call like repeat, and reports whether this reconcile starts it.
func (d *decision) startIfDue(planned call) bool {
	before := len(d.calls)
	d.repeat(planned)
	return len(d.calls) > before
}

// patchTaints replaces the taints of a Node, unless the Node has changed.
func (s *observedState) patchTaints(ctx context.Context, planned call) result {
	node := planned.target.node
	err := s.patchNode(ctx, node, map[string]any{"resourceVersion": node.ResourceVersion}, map[string]any{"taints": planned.taints})
	r := s.kubernetesResult(err)
	r.previousKeys = planned.previousKeys
	var answer apierrors.APIStatus
	if errors.As(err, &answer) {
		// Only a 4xx response proves that the taints were not stored.
		r.unchanged = answer.Status().Code >= http.StatusBadRequest && answer.Status().Code < http.StatusInternalServerError
		nodeChanged := apierrors.IsConflict(err) || apierrors.IsNotFound(err)
		r.refused = r.unchanged && !nodeChanged
	}
	if r.refused {
		r.pause = refusalPause
	}
	return r
}

// taintPlan is the change of one existing Node.
type taintPlan struct {
	// taints are all taints of the Node after the change.
	taints []corev1.Taint
	// owned are the keys of the spec that the server owns after the change.
	owned []string
	// borrowed are the keys of the spec for which another client has set the same taint.
	borrowed []string
	// conflicts are the keys of the spec for which another client has set a different taint.
	conflicts []string
}

// planTaints returns the change of a Node. The server takes a key only if the Node has no taint with it, and changes only its own keys.
func planTaints(wanted []v1alpha1.NodeTaint, owned []string, actual []corev1.Taint) taintPlan {
	isWanted := func(taint corev1.Taint) bool { return slices.Contains(wanted, specOf(taint)) }
	p := taintPlan{taints: slices.DeleteFunc(slices.Clone(actual), func(taint corev1.Taint) bool {
		return slices.Contains(owned, taint.Key) && !isWanted(taint)
	})}
	for _, want := range wanted {
		exists := slices.ContainsFunc(actual, func(taint corev1.Taint) bool { return specOf(taint) == want })
		keyInUse := slices.ContainsFunc(actual, func(taint corev1.Taint) bool { return taint.Key == want.Key })
		switch {
		case slices.Contains(owned, want.Key) || !keyInUse:
			p.owned = append(p.owned, want.Key)
			if !exists {
				p.taints = append(p.taints, corev1.Taint{Key: want.Key, Value: want.Value, Effect: corev1.TaintEffect(want.Effect)})
			}
		case exists:
			p.borrowed = append(p.borrowed, want.Key)
		default:
			p.conflicts = append(p.conflicts, want.Key)
		}
	}
	return p
}

// describe returns the condition for a Node that has the taints of the plan.
func (p taintPlan) describe(node string) (status metav1.ConditionStatus, reason, message string) {
	if len(p.conflicts) > 0 {
		return no, v1alpha1.ReasonTaintConflict, fmt.Sprintf(
			"Node %s has other taints with the keys %s. The server did not set them. Remove them with kubectl taint",
			node, shortlist.Join(p.conflicts, maxNamed))
	}
	message = fmt.Sprintf("Node %s has the taints", node)
	if len(p.borrowed) > 0 {
		message += ". The server did not set these, and will not remove them: " + shortlist.Join(p.borrowed, maxNamed)
	}
	return yes, v1alpha1.ReasonApplied, message
}

func specOf(taint corev1.Taint) v1alpha1.NodeTaint {
	return v1alpha1.NodeTaint{Key: taint.Key, Value: taint.Value, Effect: v1alpha1.TaintEffect(taint.Effect)}
}

// union returns the keys of both lists, each once.
func union(first, second []string) []string {
	keys := slices.Concat(first, second)
	slices.Sort(keys)
	return slices.Compact(keys)
}
