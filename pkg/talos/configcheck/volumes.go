package configcheck

import (
	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// warnOfFormatting sends one warning for all approved machines on which an accepted write may format a disk. It compares their
// configurations, so it does not matter which object or field the write has changed.
func (c Checker) warnOfFormatting(changes ...configChange) {
	var machines []*v1alpha1.TalosMachine
	for _, change := range changes {
		before := formattingSettings(change.oldInput, change.before.Config)
		after := formattingSettings(change.newInput, change.after.Config)
		if !before.IsSuperset(after) {
			machines = append(machines, change.newInput.Machine)
		}
	}
	if len(machines) > 0 {
		c.Warn(machinerisk.OfVolume(machines...))
	}
}

// formattingSettings returns the settings of a machine's patches that can format a disk. config is rendered from in. If it is nil, the
// texts of the patches count, because the machine gets them as soon as someone repairs a Secret.
func formattingSettings(in render.Input, config []byte) sets.Set[setting.Setting] {
	if in.Cluster == nil {
		return nil
	}
	texts := [][]byte{config}
	if config == nil {
		for _, patch := range render.PatchesOf(in.Cluster, in.Machine) {
			texts = append(texts, patch.Text(in.Secrets))
		}
	}
	roles := sets.New(xslices.Map(in.Machine.Spec.DiskRoles, func(role v1alpha1.DiskRole) string { return role.Role })...)
	found := sets.New[setting.Setting]()
	for _, text := range texts {
		settings, _ := setting.List(text) // An unreadable patch reaches no machine.
		for _, s := range settings {
			field := s.Field()
			// Disk roles have their own warning, which names the disk.
			isRole := field.Kind == "UserVolumeConfig" && roles.Has(field.Name)
			if field.CanFormat() && !isRole {
				found.Insert(s)
			}
		}
	}
	return found
}
