package apiserver

import (
	"fmt"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/registry/generic"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	physicalregistry "github.com/fieldplane/fieldplane/pkg/registry/physical"
	talosregistry "github.com/fieldplane/fieldplane/pkg/registry/talos"
)

// installKind adds the resources of a kind to its group.
type installKind func(object.Group) error

// Subresources has the dependencies of the subresources that do more than read and write the store.
type Subresources struct {
	// Recorder gets the records of requests that the store does not show.
	Recorder journal.Recorder
	// Journal provides the data of journalrecords.
	Journal physicalregistry.Journal
	// Catalogue provides the data of iomodules/channels, and Runtimes that of units/tags.
	Catalogue physicalregistry.Catalogue
	Runtimes  physicalregistry.Runtimes
	// Issuer signs the certificates of users.
	Issuer   talosregistry.Issuer
	Planner  talosregistry.Planner
	Machines talosregistry.MachineDependencies
}

// InstallGroups opens the stores and serves both API groups. It returns the stores by the name of their group.
func InstallGroups(server *genericapiserver.GenericAPIServer, scheme *runtime.Scheme, codecs serializer.CodecFactory,
	options generic.RESTOptionsGetter, clock clock.WithTicker, subresources Subresources,
) (map[string]object.Group, error) {
	parameters := runtime.NewParameterCodec(scheme)
	groups := []struct {
		name, version string
		kinds         []installKind
	}{
		{physical.GroupName, physical.SchemeGroupVersion.Version, []installKind{
			physicalregistry.InstallAlarms, physicalregistry.InstallControllers, physicalregistry.InstallDeviceScans,
			physicalregistry.InstallControlModules, physicalregistry.InstallDeviceProfiles,
			func(g object.Group) error { return physicalregistry.InstallIOModules(g, subresources.Catalogue) },
			func(g object.Group) error { return physicalregistry.InstallJournalRecords(g, subresources.Journal) },
			// Units are last, because units/tags needs the kinds that define tags to check writes.
			func(g object.Group) error {
				return physicalregistry.InstallUnits(g, physicalregistry.PlantOf(g), subresources.Runtimes, subresources.Recorder)
			},
		}},
		{talos.GroupName, talos.SchemeGroupVersion.Version, []installKind{
			func(g object.Group) error {
				return talosregistry.InstallClusters(g, subresources.Issuer, subresources.Planner, subresources.Recorder)
			},
			func(g object.Group) error { return talosregistry.InstallMachines(g, subresources.Machines) },
		}},
	}
	installed := map[string]object.Group{}
	for _, group := range groups {
		stores := object.NewGroup(scheme, options, clock)
		for _, install := range group.kinds {
			if err := install(stores); err != nil {
				return nil, err
			}
		}
		info := genericapiserver.NewDefaultAPIGroupInfo(group.name, scheme, parameters, codecs)
		info.VersionedResourcesStorageMap[group.version] = stores.Served
		if err := server.InstallAPIGroup(&info); err != nil {
			return nil, fmt.Errorf("install API group %s: %w", group.name, err)
		}
		if err := hideVerbs(server, info.PrioritizedVersions[0]); err != nil {
			return nil, fmt.Errorf("discovery of API group %s: %w", group.name, err)
		}
		installed[group.name] = stores
	}
	return installed, nil
}
