package configcheck

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// validatePatches checks that each new inline patch is a part of a configuration, and that viewers may read it.
func validatePatches(stored, wanted []v1alpha1.ConfigPatch) field.ErrorList {
	var errs field.ErrorList
	for i, patch := range wanted {
		if patch.Inline == "" || slices.ContainsFunc(stored, func(p v1alpha1.ConfigPatch) bool { return p.Inline == patch.Inline }) {
			continue
		}
		if err := validateInline([]byte(patch.Inline)); err != nil {
			path := field.NewPath("spec", "configPatches").Index(i).Child("inline")
			errs = append(errs, field.Invalid(path, field.OmitValueType{}, err.Error()))
		}
	}
	return errs
}

func validateInline(patch []byte) error {
	if err := render.ValidatePatch(patch); err != nil {
		return err
	}
	settings, err := setting.List(patch)
	for i := 1; i < len(settings); i++ {
		// Join the name and the value of a pod's variable, as in PASSWORD=text, because only the name shows that the value is secret.
		if name := settings[i-1]; strings.HasSuffix(name.Path, ".env[].name") && strings.HasSuffix(settings[i].Path, ".env[].value") {
			settings[i].Value = name.Value + "=" + settings[i].Value
		}
	}
	if secrets := setting.Secrets(settings); len(secrets) > 0 {
		return fmt.Errorf("must not contain secrets, but has one in %s. Put the patch into a Secret, and use secretRef",
			shortlist.Join(setting.Paths(secrets), 3))
	}
	return err
}

// warnIfSecretsMayHelp handles the error of a configuration that was rendered without its patches from Secrets. If the machine has such
// patches, they might make the configuration valid, so it warns and returns nil. Otherwise it returns the error.
//
// Edits that need no approver are checked without Secrets, because the response could show whether a guessed value is in a Secret.
func (c Checker) warnIfSecretsMayHelp(in render.Input, invalid *field.Error) *field.Error {
	fromSecret := func(patch render.Patch) bool { return patch.SecretRef != nil }
	if invalid == nil || !slices.ContainsFunc(render.PatchesOf(in.Cluster, in.Machine), fromSecret) {
		return invalid
	}
	c.Warn("an approval checks the patches from Secrets. The other patches have a problem: " + invalid.Detail)
	return nil
}

// readSecrets reads the patches of machines from Secrets. A missing Secret is only a warning, because it may be applied later. The
// machines get nothing until then.
func (c Checker) readSecrets(cluster *v1alpha1.TalosCluster, machines []*v1alpha1.TalosMachine) (render.SecretPatches, error) {
	patches, err := c.Secrets(cluster, machines...)
	for _, patch := range patches {
		if patch.Problem != "" {
			c.Warn(patch.Problem)
		}
	}
	return patches, err
}
