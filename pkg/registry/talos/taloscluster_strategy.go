package talos

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

// clusterParts describes the kind TalosCluster to the generic strategies, which prepare and validate each write.
func clusterParts() object.SpecStatus[*talos.TalosCluster, talos.TalosClusterSpec, talos.TalosClusterStatus] {
	return object.SpecStatus[*talos.TalosCluster, talos.TalosClusterSpec, talos.TalosClusterStatus]{
		Spec:       func(cluster *talos.TalosCluster) *talos.TalosClusterSpec { return &cluster.Spec },
		Status:     func(cluster *talos.TalosCluster) *talos.TalosClusterStatus { return &cluster.Status },
		Conditions: func(status *talos.TalosClusterStatus) *[]metav1.Condition { return &status.Conditions },
		Record:     recordUpgrade,

		ValidateUpdate: talosrules.ValidateTalosClusterUpdate,
		ValidateStatus: talosrules.ValidateTalosClusterStatusUpdate,
	}
}
