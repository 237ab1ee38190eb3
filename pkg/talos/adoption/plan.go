// Package adoption reads a running Talos cluster, and plans the objects with which the server renders exactly the configurations that the
// machines have (L-05).
package adoption

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Plan has the objects that describe a running cluster. Each has its namespace.
type Plan struct {
	Cluster  *v1alpha1.TalosCluster
	Machines []*v1alpha1.TalosMachine
	Secrets  []*corev1.Secret
}
