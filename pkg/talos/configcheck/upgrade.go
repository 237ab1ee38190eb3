package configcheck

import (
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// validateTalosTarget checks a new spec.upgrade.talosVersion against the machines, and a new Kubernetes version against that target.
func validateTalosTarget(before, spec *v1alpha1.TalosClusterSpec, machines []*v1alpha1.TalosMachine) *field.Error {
	target := spec.Upgrade.TalosVersion
	if target == "" {
		return nil
	}
	// Pass an empty machine, to check only that this Talos version supports this Kubernetes version.
	compatibilityErr := render.ValidateTalosUpgrade(target, spec.KubernetesVersion, &v1alpha1.TalosMachine{})
	// If the Talos version is unchanged, only a new Kubernetes version can be at fault, so report the error for that field.
	if target == before.Upgrade.TalosVersion {
		if compatibilityErr != nil && spec.KubernetesVersion != before.KubernetesVersion {
			return field.Invalid(field.NewPath("spec", "kubernetesVersion"), spec.KubernetesVersion,
				"Talos "+target+" does not support it: change spec.upgrade.talosVersion first")
		}
		return nil
	}
	err := compatibilityErr
	for _, machine := range machines {
		if err == nil {
			err = render.ValidateTalosUpgrade(target, spec.KubernetesVersion, machine)
		}
	}
	if err != nil {
		return field.Invalid(field.NewPath("spec", "upgrade", "talosVersion"), target, err.Error())
	}
	return nil
}
