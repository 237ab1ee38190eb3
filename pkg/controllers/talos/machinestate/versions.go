package machinestate

import (
	"cmp"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// current sets UpToDate for a machine that runs the rendered configuration. The condition is True, with the message, only if the machine
// also runs the software that the configuration names.
func (d *decision) current(message string) {
	switch difference := d.talosDifference(); {
	case d.awaitsAPIServer():
		d.set(v1alpha1.ReasonUpdating, fmt.Sprintf("the machine has the configuration, but its API server still runs Kubernetes %s",
			d.runningKubernetes()))
	case d.desired.kubeletWaitsFor != "":
		d.set(v1alpha1.ReasonWaitingForTurn, fmt.Sprintf("kubelets get Kubernetes %s after all API servers: TalosMachine %s comes first",
			d.cluster.Spec.KubernetesVersion, d.desired.kubeletWaitsFor))
	case difference != "":
		d.set(v1alpha1.ReasonTalosDiffers, difference)
	default:
		d.set(v1alpha1.ReasonUpToDate, message)
	}
}

// notObserved withdraws the results of earlier observations, because the server does not ask the machine.
func (d *decision) notObserved(why string) {
	if meta.IsStatusConditionTrue(d.status.Conditions, v1alpha1.ConditionUpToDate) {
		d.set(v1alpha1.ReasonNotObserved, why)
	}
	if reasonOf(d.status, v1alpha1.ConditionDrifted) != "" {
		d.unknownDrift(why)
	}
}

// runningKubernetes returns the version of the API server on a control plane, and of the kubelet on a worker. It is "" if it is unknown.
func (in input) runningKubernetes() string {
	switch {
	case in.machine.Spec.Role == v1alpha1.RoleControlPlane && in.observed.status.APIServerImage == "":
		return ""
	case in.machine.Spec.Role == v1alpha1.RoleControlPlane:
		// The name of a running image has no version if the configuration also has its digest.
		return cmp.Or(render.ImageVersion(in.observed.status.APIServerImage), in.observed.summary.KubernetesVersion)
	case in.observed.healthy():
		// Talos does not report the version of the kubelet, but the machine is ready only if the kubelet runs.
		return in.observed.summary.KubernetesVersion
	}
	return ""
}

// awaitsAPIServer reports whether the API server of the former configuration still runs.
func (in input) awaitsAPIServer() bool {
	running := in.runningKubernetes()
	configured := in.observed.summary.KubernetesVersion
	return running != "" && configured != "" && running != configured
}

// talosDifference returns how the running Talos differs from the one that a user has chosen, and what to do, or "". A new installer image
// has no effect on an installed machine.
func (in input) talosDifference() string {
	differ := func(running, wanted string) bool { return running != "" && wanted != "" && running != wanted }
	image := in.desired.summary.InstallImage
	status := in.observed.status
	target := in.cluster.Spec.Upgrade.TalosVersion
	switch {
	case differ(status.TalosVersion, target):
		return fmt.Sprintf("the machine runs Talos %s, not %s yet. See status.operation", status.TalosVersion, target)
	case target != "", in.cluster.Spec.InstallImage == "" && image == render.DefaultInstaller(in.cluster.Spec.TalosVersion):
		return ""
	case differ(status.TalosVersion, render.ImageVersion(image)):
		return fmt.Sprintf("the machine runs Talos %s, but its installer image has %s. Set spec.upgrade.talosVersion, or correct the image",
			status.TalosVersion, render.ImageVersion(image))
	case differ(status.Schematic, render.ImageSchematic(image)):
		return "the machine runs another schematic of Talos than its installer image has. Use talosctl upgrade, or correct the image"
	}
	return ""
}
