package render

import (
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// checkVolumes refuses volumes that would lose the server's objects, or show secret files to viewers.
func (r *rendering) checkVolumes() error {
	settings, err := setting.List(r.steps[len(r.patches)])
	if err != nil {
		return err
	}
	storeInMemory := func(s setting.Setting) bool {
		return s.Path == "UserVolumeConfig/"+kinds.StoreVolume+".volumeType" && s.Value == "tmpfs"
	}
	if slices.ContainsFunc(settings, storeInMemory) {
		return secretFreeError{fmt.Errorf("the user volume %s has the server's objects, and a tmpfs loses them at each reboot. "+
			"Use another volumeType, or another name", kinds.StoreVolume)}
	}
	return r.checkDeclaredSecrets(settings)
}

// checkDeclaredSecrets refuses an inline patch with values that another patch declares secret. merged is the result of all patches.
func (r *rendering) checkDeclaredSecrets(merged []setting.Setting) error {
	flagOf := func(s setting.Setting) string { return kinds.EntryOf(s.Field().Kind).SecretFlag }
	canBeDeclared := func(s setting.Setting) bool { return flagOf(s) != "" }
	if !slices.ContainsFunc(merged, canBeDeclared) {
		return nil
	}
	// Read each step, because the merge of a later patch without the flag clears it.
	var flags []setting.Setting
	for _, step := range r.steps {
		settings, err := setting.List(step)
		if err != nil {
			return err
		}
		isFlag := func(s setting.Setting) bool { return canBeDeclared(s) && s.Field().Path == flagOf(s) }
		flags = append(flags, xslices.Filter(settings, isFlag)...)
	}
	for _, patch := range r.patches {
		inline, err := setting.List([]byte(patch.Inline))
		if err != nil {
			return err
		}
		if secrets := setting.Secrets(slices.Concat(flags, xslices.Filter(inline, canBeDeclared))); len(secrets) > 0 {
			return secretFreeError{fmt.Errorf("%s: must not contain secrets, but %s is declared secret. "+
				"Put the patch into a Secret, and use secretRef", patch.Field, secrets[0].Shown())}
		}
	}
	return nil
}
