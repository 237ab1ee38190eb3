package machineapproval

import (
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/util/difference"
)

// These lists name what an editor, a user without the verb approve, may change. Such fields are called open. All other fields are
// guarded: a change needs the verb.
var (
	// harmless fields may also change after the approval, on the machine and on its cluster. The server gives them no meaning.
	harmless = []string{"metadata.annotations", "metadata.labels"}

	// openMetadata is the metadata that is open before the approval. It omits finalizers and owners, because they would stay after the
	// approval, and decide when the object is deleted.
	openMetadata = slices.Concat(harmless, []string{
		"metadata.name", "metadata.generateName", "metadata.namespace", "metadata.uid", "metadata.creationTimestamp",
	})

	// openInPendingMachine is open until the machine is approved. The approver sees these fields in the review. It omits patches, the
	// installer and the approver's decisions. It also omits spec.nodeLabels, because they select patches.
	openInPendingMachine = slices.Concat(openMetadata, []string{
		"spec.clusterRef", "spec.identity", "spec.endpoint", "spec.role", "spec.nodeTaints", "spec.install", "spec.diskRoles",
		"spec.network",
		"spec.approved", // classify guards the value true.
	})
	// openInEmptyCluster is open while the TalosCluster has no approved machine.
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
		// Allow changes of finalizers and owners, because other controllers must remove them to complete the deletion.
		ignored = append(ignored, "metadata.finalizers", "metadata.ownerReferences")
	}
	if !addsOwner(stored, object) {
		// Allow the removal of owners, because the garbage collector does that when an owner is deleted without its dependents.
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
