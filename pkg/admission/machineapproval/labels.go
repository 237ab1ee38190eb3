package machineapproval

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// selectsOtherPatches reports whether new labels change which patches of its cluster an approved machine gets.
func (p *Approval) selectsOtherPatches(ctx context.Context, stored, machine *talos.TalosMachine) (bool, error) {
	if stored == nil || !talos.IsApproved(stored) || maps.Equal(stored.Labels, machine.Labels) {
		return false, nil
	}
	cluster, err := p.client.TalosV1alpha1().TalosClusters(machine.Namespace).Get(ctx, machine.Spec.ClusterRef.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return false, nil // Creating the cluster needs the verb.
	case err != nil:
		return false, apierrors.NewServiceUnavailable(
			fmt.Sprintf("could not read TalosCluster %s to check the labels, try again: %v", machine.Spec.ClusterRef.Name, err))
	}
	before := render.PatchesOf(cluster, stored)
	after := render.PatchesOf(cluster, machine)
	return !slices.EqualFunc(before, after, func(a, b render.Patch) bool { return a.Field == b.Field }), nil
}

// guardedNodeChanges returns the changes of a Node's labels and taints that need the verb. The server and control planes apply them as
// administrators, so Kubernetes does not limit them.
func guardedNodeChanges(stored, spec *talos.TalosMachineSpec) []string {
	var fields []string
	all := maps.Collect(maps.All(stored.NodeLabels))
	maps.Copy(all, spec.NodeLabels)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		before, had := stored.NodeLabels[key]
		after, has := spec.NodeLabels[key]
		if isReserved(key) && (had != has || before != after) {
			fields = append(fields, fmt.Sprintf("spec.nodeLabels (%s)", key))
		}
	}
	for _, taint := range slices.Concat(spec.NodeTaints, stored.NodeTaints) {
		added := !slices.Contains(stored.NodeTaints, taint)
		removed := !slices.Contains(spec.NodeTaints, taint)
		// NoExecute immediately ends the runtimes and probes on the node.
		if added && taint.Effect == talos.TaintNoExecute || (added || removed) && isReserved(taint.Key) {
			fields = append(fields, fmt.Sprintf("spec.nodeTaints (%s:%s)", taint.Key, taint.Effect))
		}
	}
	return fields
}

// isReserved reports whether Kubernetes gives the key of a label or taint a meaning, other than the location of the Node. Such keys make a
// Node a control plane, admit sensitive pods to it, or declare that its pods have ended.
func isReserved(key string) bool {
	domain, _, hasDomain := strings.Cut("."+key, "/")
	return hasDomain && (strings.HasSuffix(domain, ".kubernetes.io") || strings.HasSuffix(domain, ".k8s.io")) &&
		key != corev1.LabelTopologyZone && key != corev1.LabelTopologyRegion
}
