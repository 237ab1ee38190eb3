package talosrules

import (
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	kubevalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// validateClusterPatches checks the source and the selector of each patch. Admission checks the content.
func validateClusterPatches(patches []talos.ConfigPatch, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for i, patch := range patches {
		errs = append(errs, validatePatchSource(patch, path.Index(i))...)
		errs = append(errs, metavalidation.ValidateLabelSelector(
			patch.MachineSelector, metavalidation.LabelSelectorValidationOptions{}, path.Index(i).Child("machineSelector"))...)
	}
	return errs
}

// validateMachinePatches checks the source of each patch. Admission checks the content.
func validateMachinePatches(patches []talos.ConfigPatch, path *field.Path) field.ErrorList {
	const rule = "only a patch of a TalosCluster can have it; remove it"
	var errs field.ErrorList
	for i, patch := range patches {
		errs = append(errs, validatePatchSource(patch, path.Index(i))...)
		if patch.Role != "" {
			errs = append(errs, field.Forbidden(path.Index(i).Child("role"), rule))
		}
		if patch.MachineSelector != nil {
			errs = append(errs, field.Forbidden(path.Index(i).Child("machineSelector"), rule))
		}
	}
	return errs
}

func validatePatchSource(patch talos.ConfigPatch, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	switch ref := patch.SecretRef; {
	case ref == nil && patch.Inline == "":
		errs = append(errs, field.Required(path.Child("inline"), "set the text of the patch, or secretRef"))
	case ref != nil && patch.Inline != "":
		errs = append(errs, field.Forbidden(path.Child("secretRef"), "must be absent if inline is set; use two patches"))
	case ref != nil && ref.Key != "":
		for _, rule := range kubevalidation.IsConfigMapKey(ref.Key) {
			errs = append(errs, field.Invalid(path.Child("secretRef", "key"), ref.Key, rule))
		}
	}
	return errs
}
