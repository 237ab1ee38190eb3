package admission

import (
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/util/difference"
)

// These lists name what an editor may change. A change of any other field needs the verb approve.
var (
	// harmless fields may also change after the approval, on the machine and on its cluster. The server gives them no meaning.
	harmless = []string{"metadata.annotations", "metadata.labels"}

	// Finalizers and owners are not listed: they would stay after the approval, and decide when the object is deleted.
	openMetadata = slices.Concat(harmless, []string{
		"metadata.name", "metadata.generateName", "metadata.namespace", "metadata.uid", "metadata.creationTimestamp",
	})

	// Before the approval, an editor may prepare what the review shows, but no patch, no installer, and no decision of an approver.
	// spec.nodeLabels are not listed, because they select patches.
	openInPendingMachine = slices.Concat(openMetadata, []string{
		"spec.clusterRef", "spec.identity", "spec.endpoint", "spec.role", "spec.nodeTaints", "spec.install", "spec.diskRoles",
		"spec.network",
		"spec.approved", // classify guards the value true.
	})
	openInEmptyCluster = slices.Concat(openMetadata, []string{
		"spec.controlPlaneEndpoint", "spec.secretsRef", "spec.versionContract", "spec.kubernetesVersion", "spec.discovery",
		"spec.paused", "spec.backup", "spec.upgrade.pauseBeforeNextMachine", "spec.upgrade.windows",
	})

	// The server sets these fields. Admit guards managedFields, and RBAC guards the status.
	notEdited = []string{"apiVersion", "kind", "metadata.resourceVersion", "metadata.generation", "metadata.managedFields", "status"}
)

// guardedChanges returns the changed fields of an object that are not in a list.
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
	return difference.Fields(stored, object, ignored...)
}

// addsOwner reports whether an object has a new or changed owner reference.
func addsOwner(stored, object metav1.Object) bool {
	return slices.ContainsFunc(object.GetOwnerReferences(), func(owner metav1.OwnerReference) bool {
		return !slices.ContainsFunc(stored.GetOwnerReferences(), func(previous metav1.OwnerReference) bool {
			return reflect.DeepEqual(previous, owner)
		})
	})
}
