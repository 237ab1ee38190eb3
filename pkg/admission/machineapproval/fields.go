package machineapproval

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/difference"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// These lists name what an editor may change. A change of any other field needs the verb approve.
var (
	// After the approval, on the machine and on its cluster. selectingLabels guards the labels that have an effect.
	harmless = []string{"metadata.annotations", "metadata.labels"}

	// Finalizers and owners are not listed: they would stay after the approval, and decide when the object is deleted.
	openMetadata = slices.Concat(harmless, []string{
		"metadata.name", "metadata.generateName", "metadata.namespace", "metadata.uid", "metadata.creationTimestamp",
	})

	// Before the approval, an editor may prepare what the review shows, but no patch, no installer, and no decision of an approver.
	openInPendingMachine = slices.Concat(openMetadata, []string{
		"spec.clusterRef", "spec.identity", "spec.endpoint", "spec.role", "spec.nodeLabels", "spec.nodeTaints", "spec.install",
		"spec.diskRoles", "spec.network",
		"spec.approved", // classify guards the value true.
	})
	openInEmptyCluster = slices.Concat(openMetadata, []string{
		"spec.controlPlaneEndpoint", "spec.secretsRef", "spec.versionContract", "spec.kubernetesVersion", "spec.discovery",
		"spec.paused", "spec.backup", "spec.upgrade.pauseBeforeNextMachine", "spec.upgrade.windows",
	})

	// The server sets these fields. newClaims guards managedFields, and RBAC guards the status.
	notEdited = []string{"apiVersion", "kind", "metadata.resourceVersion", "metadata.generation", "metadata.managedFields", "status"}
)

// guardedChanges returns the changed fields of an object that are not in a list, and its new claims to such fields.
func guardedChanges(stored, object metav1.Object, allowed []string) []string {
	ignored := slices.Concat(allowed, notEdited)
	if stored.GetDeletionTimestamp() != nil {
		// Other controllers remove them to complete the deletion.
		ignored = append(ignored, "metadata.finalizers", "metadata.ownerReferences")
	}
	if !addsOwner(stored, object) {
		// The garbage collector removes an owner that is deleted without its dependents.
		ignored = append(ignored, "metadata.ownerReferences")
	}
	fields := difference.Fields(stored, object, ignored...)
	return append(fields, newClaims(stored, object, slices.Concat(allowed, fields))...)
}

// addsOwner reports whether an object has a new or changed owner reference.
func addsOwner(stored, object metav1.Object) bool {
	return slices.ContainsFunc(object.GetOwnerReferences(), func(owner metav1.OwnerReference) bool {
		return !slices.ContainsFunc(stored.GetOwnerReferences(), func(former metav1.OwnerReference) bool {
			return reflect.DeepEqual(former, owner)
		})
	})
}

// selectingLabels returns the changed labels of a machine by which its cluster selects patches, for any role.
func (p *Approval) selectingLabels(ctx context.Context, stored, machine *talos.TalosMachine) ([]string, error) {
	if maps.Equal(stored.Labels, machine.Labels) {
		return nil, nil
	}
	cluster, err := p.client.TalosV1alpha1().TalosClusters(machine.Namespace).Get(ctx, machine.Spec.ClusterRef.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil // Creating a cluster with patches needs the verb.
	case err != nil:
		return nil, apierrors.NewServiceUnavailable(
			fmt.Sprintf("could not read TalosCluster %s to check the labels, try again: %v", machine.Spec.ClusterRef.Name, err))
	}
	var fields []string
	for _, key := range render.SelectorKeys(cluster) {
		before, had := stored.Labels[key]
		after, has := machine.Labels[key]
		if had != has || before != after {
			fields = append(fields, fmt.Sprintf("metadata.labels[%s] (it selects patches)", key))
		}
	}
	return fields, nil
}
