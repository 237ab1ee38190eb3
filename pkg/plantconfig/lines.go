package plantconfig

import (
	"slices"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// Several IOModules can have the same host and port, such as the meters behind one Modbus gateway. They are then on one line. Two kinds
// of pods connect to a line: probes, which check the devices, and the runtimes of the Units that use the devices. Many devices accept only
// a few connections. This file finds the IOModules of a line, and decides whether these pods must share a connection.

// line is a host and port. Its IOModules share the connections and the time of one device or gateway.
type line struct{ namespace, hostPort string }

// lineOf returns the line of an IOModule, or the zero line.
func lineOf(module *v1alpha1.IOModule) line {
	if module == nil {
		return line{}
	}
	hostPort := canonicalHostPort(&module.Spec)
	if hostPort == "" {
		return line{}
	}
	return line{module.Namespace, hostPort}
}

// lineMember is an IOModule on a line.
type lineMember struct {
	name string
	// probe identifies the pod that checks the device: by its Controller, by its node selector, or "" if the IOModule sets neither.
	probe string
	// maxConnections is the limit of the device, or 0 if unknown.
	maxConnections int
	// unitID is the Modbus unit id. Other protocols have none.
	unitID int32
}

// lineMembership returns the line of an IOModule with its profile, and its entry in that line. The IOModule may be nil.
func lineMembership(module *v1alpha1.IOModule) (line, lineMember) {
	if module == nil {
		return line{}, lineMember{}
	}
	spec := &module.Spec
	m := lineMember{name: module.Name, unitID: protocol.SettingsOf(spec).UnitID}
	_, m.maxConnections = protocol.Connection(spec)
	switch {
	case spec.ControllerRef != nil:
		m.probe = "controller " + spec.ControllerRef.Name
	case spec.ProbePlacement != nil:
		m.probe = labels.Set(spec.ProbePlacement.NodeSelector).String()
	}
	return lineOf(module), m
}

// connectionLimit returns how many connections a line accepts, or 0 for no limit. The lowest declared limit applies. Without one,
// different Modbus unit ids at one host and port indicate a serial bus behind a gateway. The limit is then 1, because two clients cannot
// share that bus.
func connectionLimit(members []lineMember) int {
	var limits []int
	serial := false
	for _, m := range members {
		if m.maxConnections > 0 {
			limits = append(limits, m.maxConnections)
		}
		serial = serial || m.unitID != members[0].unitID
	}
	switch {
	case len(limits) > 0:
		return slices.Min(limits)
	case serial:
		return 1
	default:
		return 0
	}
}

// lineClients are the pods that connect to a line with a limit.
type lineClients struct {
	limit int
	// probes has the values of lineMember.probe. units has the Units that ControlModules name, which might not exist.
	probes, units sets.Set[string]
}

// clientsOf returns the clients of a line. A line without a limit has none.
func (x *Index) clientsOf(at line) lineClients {
	x.mu.RLock()
	defer x.mu.RUnlock()
	limit := connectionLimit(x.lines[at])
	if limit == 0 {
		return lineClients{}
	}
	clients := lineClients{limit: limit, probes: sets.New[string](), units: sets.New[string]()}
	for _, m := range x.lines[at] {
		clients.probes.Insert(m.probe)
		for _, user := range x.users[types.NamespacedName{Namespace: at.namespace, Name: m.name}] {
			clients.units.Insert(user.Spec.UnitRef.Name)
		}
	}
	return clients
}

// SharesConnection reports whether the device of an IOModule has more clients than it accepts connections. Runtimes then use the
// connection of the probe. The clients are the probes, and the runtime of each existing Unit on the line. extraRuntime counts one more,
// for a Unit that has two runtimes at once.
func (x *Index) SharesConnection(module types.NamespacedName, unitExists func(name string) bool, extraRuntime bool) bool {
	clients := x.clientsOf(line{module.Namespace, x.storedModule(module).hostPort})
	count := len(clients.probes)
	for unit := range clients.units {
		if unitExists(unit) {
			count++
		}
	}
	if extraRuntime {
		count++
	}
	return clients.limit > 0 && count > clients.limit
}

// SharersOf returns the Units for which SharesConnection may change if a Unit is created or deleted.
func (x *Index) SharersOf(unit types.NamespacedName) []types.NamespacedName {
	return keysIn(unit.Namespace, x.sharersOf(unit.Namespace, x.ModulesOf(unit)))
}

// sharersOf returns the names of the Units that use the line of one of the IOModules, if that line has a limit.
func (x *Index) sharersOf(namespace string, modules []string) []string {
	lines := sets.New[line]()
	for _, name := range modules {
		lines.Insert(line{namespace, x.storedModule(types.NamespacedName{Namespace: namespace, Name: name}).hostPort})
	}
	var units []string
	for at := range lines {
		units = append(units, x.clientsOf(at).units.UnsortedList()...)
	}
	return units
}

// onLinesOf returns the names of the given IOModules and of their neighbours: the IOModules with the same host and port. It leaves out
// neighbours that no ControlModule uses. Entries of modules may be nil.
func (x *Index) onLinesOf(modules []*v1alpha1.IOModule) map[string]bool {
	names := map[string]bool{}
	lines := sets.New[line]()
	for _, module := range modules {
		if module != nil {
			names[module.Name] = true
			lines.Insert(lineOf(module))
		}
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	for at := range lines {
		for _, m := range x.lines[at] {
			if len(x.users[types.NamespacedName{Namespace: at.namespace, Name: m.name}]) > 0 {
				names[m.name] = true
			}
		}
	}
	return names
}

// OnLineOf returns the specifications of an IOModule and of the used ones on its line, by name, and the sorted Units that use them.
func (x *Index) OnLineOf(module *v1alpha1.IOModule) (map[string]*v1alpha1.IOModuleSpec, []types.NamespacedName) {
	specs := map[string]*v1alpha1.IOModuleSpec{}
	var units []string
	for name := range x.onLinesOf([]*v1alpha1.IOModule{module}) {
		if other := x.modulesIn(module.Namespace)(name); other != nil {
			specs[name] = &other.Spec
		}
		for _, user := range x.UsersOf(module.Namespace, name) {
			units = append(units, user.Spec.UnitRef.Name)
		}
	}
	return specs, keysIn(module.Namespace, units)
}

// WithSameUnitID returns the IOModules on the line of an IOModule that have its unit id, without their profiles.
func (x *Index) WithSameUnitID(module *v1alpha1.IOModule) []*v1alpha1.IOModule {
	at := lineOf(module)
	unitID := protocol.SettingsOf(&module.Spec).UnitID
	x.mu.RLock()
	defer x.mu.RUnlock()
	var modules []*v1alpha1.IOModule
	for _, m := range x.lines[at] {
		if m.unitID == unitID {
			modules = append(modules, x.modules[at.namespace][m.name].object)
		}
	}
	return modules
}
