package physical

import (
	"k8s.io/apiserver/pkg/registry/rest"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/registry/physical/tagwatch"
)

// Plant reads the objects that define a Unit's tags.
type Plant struct{ ControlModules, IOModules, DeviceProfiles rest.Getter }

// PlantOf returns the Plant of a group in which these kinds are installed.
func PlantOf(group object.Group) Plant {
	return Plant{
		ControlModules: group.Served["controlmodules"].(rest.Getter),
		IOModules:      group.Served["iomodules"].(rest.Getter),
		DeviceProfiles: group.Served["deviceprofiles"].(rest.Getter),
	}
}

// InstallUnits adds the resource units and its subresources to a group. It does not call plant or runtimes before the server handles
// requests.
func InstallUnits(group object.Group, plant Plant, runtimes Runtimes, recorder journal.Recorder) error {
	err := object.Install(group, object.Kind{
		Resource:   physical.Resource("units"),
		ShortNames: []string{"un"},
		Empty:      &physical.Unit{},
		EmptyList:  &physical.UnitList{},
		Attributes: object.Attributes(unitFields),
		Table:      newUnitTable(group.Clock),
	}, unitParts())
	if err != nil {
		return err
	}
	units := group.Served["units"].(rest.Getter)
	status := group.Served["units/status"].(*object.Subresource)
	group.Served["units/command"] = &Command{units: units, status: status, journal: recorder, clock: group.Clock}
	group.Served["units/override"] = &Override{
		status: status, types: []physical.OverrideType{physical.OverrideBypass, physical.OverrideUnlock}, clock: group.Clock,
	}
	watches := tagwatch.NewServer(runtimes, tagwatch.DefaultLimits(), group.Clock)
	group.Served["units/tags"] = &Tags{
		units: units, plant: plant, status: status, runtimes: runtimes, watches: watches, writing: newWriteLimiter(),
		journal: recorder, clock: group.Clock,
	}
	return nil
}
