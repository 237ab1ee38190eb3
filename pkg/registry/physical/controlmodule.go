package physical

import (
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// InstallControlModules adds the resource controlmodules and its subresources to a group.
func InstallControlModules(group object.Group) error {
	return object.Install(group, object.Kind{
		Resource:   physical.Resource("controlmodules"),
		Singular:   physical.Resource("controlmodule"),
		ShortNames: []string{"cmod"},
		New:        func() runtime.Object { return &physical.ControlModule{} },
		NewList:    func() runtime.Object { return &physical.ControlModuleList{} },
		Attributes: object.Attributes(controlModuleFields),
		Table:      newControlModuleTable(group.Clock),
	}, controlModuleParts())
}
