package approvedmachines

import (
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/fieldplane/fieldplane/apis/talos"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// ServedMachine returns a machine in the served version, or nil for nil. The result shares memory with the argument.
func ServedMachine(machine *talos.TalosMachine) *v1alpha1.TalosMachine {
	if machine == nil {
		return nil
	}
	out := &v1alpha1.TalosMachine{}
	// The versions have the same fields, so the conversion cannot fail.
	utilruntime.Must(v1alpha1.Convert_talos_TalosMachine_To_v1alpha1_TalosMachine(machine, out, nil))
	return out
}

// ServedCluster is like ServedMachine, for a cluster.
func ServedCluster(cluster *talos.TalosCluster) *v1alpha1.TalosCluster {
	if cluster == nil {
		return nil
	}
	out := &v1alpha1.TalosCluster{}
	utilruntime.Must(v1alpha1.Convert_talos_TalosCluster_To_v1alpha1_TalosCluster(cluster, out, nil))
	return out
}
