package controllers

import (
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/nodeusage"
)

// newPlant returns the dependencies of Units on nodes. It needs no controller, so it works on every replica.
func newPlant(d Dependencies) *nodeusage.Plant {
	plant := d.Informers.Physical().V1alpha1()
	return &nodeusage.Plant{
		Client:      d.Client.PhysicalV1alpha1(),
		Units:       caches.Of(plant.Units()),
		Index:       d.Index,
		Modules:     caches.Of(plant.IOModules()),
		Profiles:    caches.Of(plant.DeviceProfiles()),
		Controllers: caches.Of(plant.Controllers()),
		Nodes:       caches.Of(d.HostInformers.Core().V1().Nodes()),
		Probes:      caches.Of(d.ProbeInformers.Core().V1().Pods()),
		Runtimes:    caches.Of(d.RuntimeInformers.Core().V1().Pods()),
		Clock:       d.Clock,
	}
}
