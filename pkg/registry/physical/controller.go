package physical

import (
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// InstallControllers adds the resource controllers and its subresources to a group.
func InstallControllers(group object.Group) error {
	return object.Install(group, object.Kind{
		Resource:   physical.Resource("controllers"),
		Singular:   physical.Resource("controller"),
		ShortNames: []string{"ctlr"},
		New:        func() runtime.Object { return &physical.Controller{} },
		NewList:    func() runtime.Object { return &physical.ControllerList{} },
		Attributes: object.Attributes(controllerFields),
		Table:      newControllerTable(group.Clock),
	}, controllerParts())
}
