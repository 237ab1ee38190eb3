package review

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func warning(reason, format string, args ...any) v1alpha1.ReviewWarning {
	return v1alpha1.ReviewWarning{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// machineWarnings returns the problems that a machine's status shows.
func machineWarnings(machine *v1alpha1.TalosMachine) []v1alpha1.ReviewWarning {
	var warnings []v1alpha1.ReviewWarning
	if observed := machine.Status.ObservedEndpoint; observed != "" && observed != machine.Spec.Endpoint {
		warnings = append(warnings, warning(v1alpha1.WarningOtherAddress,
			"the machine last responded at %s. Its configuration is sent only to spec.endpoint, %s", observed, machine.Spec.Endpoint))
	}
	if getsFirstConfiguration(machine) {
		warnings = append(warnings, installWarnings(machine)...)
	}
	getsKeys := getsFirstConfiguration(machine) && machine.Spec.Role == v1alpha1.RoleControlPlane
	if getsKeys && machine.Spec.Trust.HasMode(v1alpha1.TrustUnverified) {
		warnings = append(warnings, warning(v1alpha1.WarningUnverified,
			"the machine is unverified, so any machine at its address can get the cluster's keys. "+
				"To prevent that, set spec.trust to the mode Fingerprint, with the fingerprint from its console"))
	}
	if v1alpha1.IsWiped(machine) {
		// Do not quote the condition's message: it asks for an approval, which the reader is already giving.
		warnings = append(warnings, warning(v1alpha1.ReasonBackInMaintenance,
			"the machine is back in maintenance mode: it was wiped, or its installation failed"))
	}
	shared := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionSharesHardware)
	if shared != nil && shared.Status == metav1.ConditionTrue {
		warnings = append(warnings, warning(v1alpha1.ReasonSharesHardware, "hardware is shared: %s", shared.Message))
	}
	return warnings
}

// clusterWarnings returns why a cluster does not configure a machine, and its conflicts of identity. cluster is nil if it is missing.
func clusterWarnings(cluster *v1alpha1.TalosCluster, machine *v1alpha1.TalosMachine) []v1alpha1.ReviewWarning {
	if cluster == nil {
		return []v1alpha1.ReviewWarning{warning(v1alpha1.ReasonClusterNotFound,
			"TalosCluster %s does not exist in namespace %s. The machine is configured when it exists",
			machine.Spec.ClusterRef.Name, machine.Namespace)}
	}
	var warnings []v1alpha1.ReviewWarning
	if cluster.Spec.Paused {
		warnings = append(warnings, warning(v1alpha1.ReasonPaused,
			"TalosCluster %s is paused. The machine is configured when spec.paused is removed", cluster.Name))
	}
	if cluster.Status.Discovery == nil {
		return warnings
	}
	for _, collision := range cluster.Status.Discovery.Collisions {
		if collision.MachineName == machine.Name || collision.Identity.UUID == machine.Spec.Identity.UUID {
			warnings = append(warnings, warning(v1alpha1.ReasonIdentityCollision, "uncertain identity: %s", collision.Message))
		}
	}
	return warnings
}
