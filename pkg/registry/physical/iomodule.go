package physical

import (
	"k8s.io/apiserver/pkg/registry/rest"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// InstallIOModules adds the resource iomodules and its subresources to a group. It does not call the catalogue before the
// server handles requests.
func InstallIOModules(group object.Group, catalogue Catalogue) error {
	err := object.Install(group, object.Kind{
		Resource:   physical.Resource("iomodules"),
		ShortNames: []string{"iom"},
		Empty:      &physical.IOModule{},
		EmptyList:  &physical.IOModuleList{},
		Attributes: object.Attributes(ioModuleFields),
		Table:      newIOModuleTable(group.Clock),
	}, ioModuleParts())
	if err != nil {
		return err
	}
	group.Served["iomodules/channels"] = &Channels{modules: group.Served["iomodules"].(rest.Getter), catalogue: catalogue}
	status := group.Served["iomodules/status"].(*object.Subresource)
	group.Served["iomodules/override"] = &Override{
		status: status, types: []physical.OverrideType{physical.OverrideOutOfService}, clock: group.Clock,
	}
	return nil
}
