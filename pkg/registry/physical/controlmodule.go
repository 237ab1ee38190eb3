package physical

import (
	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// InstallControlModules adds the resource controlmodules and its subresources to a group.
func InstallControlModules(group object.Group) error {
	return object.Install(group, object.Kind{
		Resource:   physical.Resource("controlmodules"),
		ShortNames: []string{"cmod"},
		Empty:      &physical.ControlModule{},
		EmptyList:  &physical.ControlModuleList{},
		Attributes: object.Attributes(controlModuleFields),
		Table:      newControlModuleTable(group.Clock),
	}, controlModuleParts())
}
