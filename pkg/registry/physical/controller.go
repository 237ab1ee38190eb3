package physical

import (
	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// InstallControllers adds the resource controllers and its subresources to a group.
func InstallControllers(group object.Group) error {
	return object.Install(group, object.Kind{
		Resource:   physical.Resource("controllers"),
		ShortNames: []string{"ctlr"},
		Empty:      &physical.Controller{},
		EmptyList:  &physical.ControllerList{},
		Attributes: object.Attributes(controllerFields),
		Table:      newControllerTable(group.Clock),
	}, controllerParts())
}
