package machinestate

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// current sets UpToDate for a machine that runs the rendered configuration. The condition is True, with the message, only if the machine
// also runs the software that the configuration names.
func (d *decision) current(message string) {
	switch difference := d.talosDifference(); {
	case d.awaitedComponent() != "":
		d.set(v1alpha1.ReasonUpdating, d.awaitedComponent())
	case difference != "" && d.cluster.Spec.Upgrade.TalosVersion != "":
		d.set(v1alpha1.ReasonWaitingForUpgrade, difference)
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
	case target != "", in.cluster.Spec.InstallImage == "" && image == render.DefaultInstaller(in.cluster.Spec.VersionContract):
		return ""
	case differ(status.TalosVersion, render.ImageVersion(image)):
		return fmt.Sprintf("the machine runs Talos %s, but its installer image has %s. Set spec.upgrade.talosVersion, or correct the image",
			status.TalosVersion, render.ImageVersion(image))
	case differ(status.Schematic, render.ImageSchematic(image)):
		return "the machine runs another schematic of Talos than its installer image has. Use talosctl upgrade, or correct the image"
	}
	return ""
}
