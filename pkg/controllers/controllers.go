// Package controllers lists all controllers of the server and connects them.
package controllers

import (
	"context"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/controllers/alarm"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/failurestatus"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/activeunits"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/controlmodule"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/devicescan"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/heartbeat"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/iomodule"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unitruntime"
	"github.com/fieldplane/fieldplane/pkg/controllers/storebackup"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/discovery"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/etcdbackup"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/machineconfiguration"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/nodebinding"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/taloscluster"
)

// Controller runs until its context ends. Run returns after all goroutines that it started have stopped.
type Controller interface{ Run(context.Context) error }

// Role defines what happens if an administrator disables a controller.
type Role int

const (
	// Optional controllers can be disabled without an effect on Units.
	Optional Role = iota
	// Supervisor controllers notice faults and hold Units. While one is disabled, running Units get no desired state.
	Supervisor
	// Mandatory controllers cannot be disabled.
	Mandatory
)

type entry struct {
	name  string
	role  Role
	build func(*wiring) Controller
}

// list returns all controllers, sorted by name.
func list() []entry {
	return []entry{
		{activeunits.Name, Mandatory, newActiveUnits},
		{alarm.Name, Optional, newAlarm},
		{controlmodule.Name, Supervisor, newControlModule},
		{devicescan.Name, Optional, newDeviceScan},
		{discovery.Name, Optional, newDiscovery},
		{etcdbackup.Name, Optional, newEtcdBackup},
		{failurestatus.Name, Mandatory, newFailureStatus},
		{heartbeat.Name, Optional, newHeartbeat},
		{iomodule.Name, Supervisor, func(w *wiring) Controller { return w.ioModule }},
		{machineconfiguration.Name, Optional, newMachineConfiguration},
		{networkprobe.Name, Supervisor, newNetworkProbe},
		{nodebinding.Name, Optional, newNodeBinding},
		{runtimelink.Name, Supervisor, func(w *wiring) Controller { return w.runtimeLink }},
		{storebackup.Name, Optional, newStoreBackup},
		{taloscluster.Name, Optional, newTalosCluster},
		{unit.Name, Supervisor, func(w *wiring) Controller { return w.unit }},
		{unitruntime.Name, Supervisor, newUnitRuntime},
	}
}

// Names returns the sorted names of the controllers with these roles.
func Names(roles ...Role) []string {
	var names []string
	for _, e := range list() {
		if slices.Contains(roles, e.role) {
			names = append(names, e.name)
		}
	}
	return names
}

// New returns the supervisors and the controllers with the other roles, by name. They share data in memory, so they must start and stop
// together.
func New(d Dependencies, tracker *failure.Tracker, others ...Role) map[string]Controller {
	return NewNamed(d, tracker, Names(others...)...)
}

// NewNamed is like New, but selects the other controllers by name.
func NewNamed(d Dependencies, tracker *failure.Tracker, others ...string) map[string]Controller {
	w := newWiring(d, tracker)
	set := map[string]Controller{}
	for _, e := range list() {
		if e.role == Supervisor || slices.Contains(others, e.name) {
			set[e.name] = e.build(w)
		}
	}
	return set
}
