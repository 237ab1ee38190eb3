package controlmodule

import (
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Install adds the resource controlmodules and its subresources to a group.
func Install(group object.Group) error {
	return object.Install(group, object.Kind{
		Resource:   physical.Resource("controlmodules"),
		Singular:   physical.Resource("controlmodule"),
		ShortNames: []string{"cmod"},
		New:        func() runtime.Object { return &physical.ControlModule{} },
		NewList:    func() runtime.Object { return &physical.ControlModuleList{} },
		Attributes: object.Attributes(selectableFields),
		Table:      newTable(group.Clock),
	}, parts())
}
