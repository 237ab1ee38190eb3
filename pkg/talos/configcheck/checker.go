// Package configcheck renders the configurations that a TalosCluster or a TalosMachine results in, and checks them (requirement L-09).
package configcheck

import (
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Checker checks the objects of one namespace. Its functions read the other objects, from the server or from files.
type Checker struct {
	// Cluster returns nil if the cluster does not exist.
	Cluster          func(name string) (*v1alpha1.TalosCluster, error)
	ApprovedMachines func(*v1alpha1.TalosCluster) ([]*v1alpha1.TalosMachine, error)
	// AllMachines is called only for a stored cluster.
	AllMachines func(*v1alpha1.TalosCluster) ([]*v1alpha1.TalosMachine, error)
	// Secrets returns nil if the caller has no access to Secrets.
	Secrets func(*v1alpha1.TalosCluster, ...*v1alpha1.TalosMachine) (render.SecretPatches, error)
	Warn    func(text string)
}
