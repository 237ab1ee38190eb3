package unitruntime

import (
	"maps"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
)

// facts records the ControlModules of each Unit, the modules that they read, and the other clients of their devices. Events of the
// informers update it. So a change enqueues only the affected Units.
type facts struct {
	mu sync.Mutex
	// units has the existing Units.
	units          map[types.NamespacedName]bool
	controlModules map[types.NamespacedName]membership
	modules        map[types.NamespacedName]place
	// ofUnit has the ControlModules of each Unit. users counts, for each module and Unit, the ControlModules that refer to it.
	ofUnit map[types.NamespacedName]map[string]bool
	users  map[types.NamespacedName]map[types.NamespacedName]int
	// at has the modules of each device. Most devices have one module, for which a map would take 400 bytes.
	at map[device][]types.NamespacedName
}

// membership has the Unit and the modules of a ControlModule.
type membership struct {
	unit    types.NamespacedName
	modules []string
}

// device is an address in a namespace. Devices of other namespaces do not count.
type device struct{ namespace, hostPort string }

// place has the device and the probe of a module.
type place struct {
	device device
	// limit is the maximum number of connections of the device, or 0 if unknown.
	limit int
	// unit is the Modbus unit id. Other protocols have none.
	unit int32
	// prober is equal for modules with the same probe.
	prober string
	// probePod is the name of the probe's pod.
	probePod string
}

func newFacts() *facts {
	return &facts{
		units:          map[types.NamespacedName]bool{},
		controlModules: map[types.NamespacedName]membership{},
		modules:        map[types.NamespacedName]place{},
		ofUnit:         map[types.NamespacedName]map[string]bool{},
		users:          map[types.NamespacedName]map[types.NamespacedName]int{},
		at:             map[device][]types.NamespacedName{},
	}
}

// setUnit records a new or deleted Unit. It returns the affected Units.
func (f *facts) setUnit(unit types.NamespacedName, exists bool) []types.NamespacedName {
	f.mu.Lock()
	defer f.mu.Unlock()
	concerned := map[types.NamespacedName]bool{unit: true}
	if f.units[unit] != exists {
		if exists {
			f.units[unit] = true
		} else {
			delete(f.units, unit)
		}
		for name := range f.ofUnit[unit] {
			for _, module := range f.controlModules[types.NamespacedName{Namespace: unit.Namespace, Name: name}].modules {
				f.addSharers(concerned, types.NamespacedName{Namespace: unit.Namespace, Name: module})
			}
		}
	}
	return slices.Collect(maps.Keys(concerned))
}

// setControlModule records a ControlModule, or its deletion if it is nil. It returns the affected Units.
func (f *facts) setControlModule(key types.NamespacedName, controlModule *v1alpha1.ControlModule) []types.NamespacedName {
	f.mu.Lock()
	defer f.mu.Unlock()
	concerned := map[types.NamespacedName]bool{}
	before, known := f.controlModules[key]
	if known {
		concerned[before.unit] = true
		delete(f.ofUnit[before.unit], key.Name)
		if len(f.ofUnit[before.unit]) == 0 {
			delete(f.ofUnit, before.unit)
		}
		f.count(before, -1)
		delete(f.controlModules, key)
	}
	after := membership{}
	if controlModule != nil {
		after = belongingOf(controlModule)
		concerned[after.unit] = true
		if f.ofUnit[after.unit] == nil {
			f.ofUnit[after.unit] = map[string]bool{}
		}
		f.ofUnit[after.unit][key.Name] = true
		f.count(after, 1)
		f.controlModules[key] = after
	}
	if before.unit != after.unit || !slices.Equal(before.modules, after.modules) {
		for _, name := range slices.Concat(before.modules, after.modules) {
			f.addSharers(concerned, types.NamespacedName{Namespace: key.Namespace, Name: name})
		}
	}
	return slices.Collect(maps.Keys(concerned))
}

func belongingOf(controlModule *v1alpha1.ControlModule) membership {
	return membership{
		unit:    types.NamespacedName{Namespace: controlModule.Namespace, Name: controlModule.Spec.UnitRef.Name},
		modules: effective.Requires(controlModule),
	}
}

func (f *facts) count(b membership, by int) {
	for _, name := range b.modules {
		module := types.NamespacedName{Namespace: b.unit.Namespace, Name: name}
		users := f.users[module]
		if users == nil {
			users = map[types.NamespacedName]int{}
			f.users[module] = users
		}
		if users[b.unit] += by; users[b.unit] == 0 {
			delete(users, b.unit)
		}
		if len(users) == 0 {
			delete(f.users, module)
		}
	}
}

// setModule records a module, or its deletion if it is nil. It returns the affected Units.
func (f *facts) setModule(key types.NamespacedName, module *v1alpha1.IOModule) []types.NamespacedName {
	f.mu.Lock()
	defer f.mu.Unlock()
	concerned := map[types.NamespacedName]bool{}
	for unit := range f.users[key] {
		concerned[unit] = true
	}
	before, known := f.modules[key]
	if known {
		f.addSharers(concerned, key)
		f.at[before.device] = slices.DeleteFunc(f.at[before.device], func(other types.NamespacedName) bool { return other == key })
		if len(f.at[before.device]) == 0 {
			delete(f.at, before.device)
		}
		delete(f.modules, key)
	}
	if module != nil {
		after := placeOf(module)
		f.modules[key] = after
		if after.device.hostPort != "" {
			f.at[after.device] = append(f.at[after.device], key)
		}
		f.addSharers(concerned, key)
	}
	return slices.Collect(maps.Keys(concerned))
}

// addSharers adds the Units that read the module's device if it limits its connections.
func (f *facts) addSharers(units map[types.NamespacedName]bool, module types.NamespacedName) {
	limit, _ := f.limitOf(f.modules[module].device)
	if limit == 0 {
		return
	}
	for _, neighbour := range f.at[f.modules[module].device] {
		for unit := range f.users[neighbour] {
			units[unit] = true
		}
	}
}

// limitOf returns the connection limit of a device and the number of its probes. 0 means no limit. Several Modbus units at one host:port
// are a serial line behind a gateway. Then the limit is 1, because two clients cannot share the line.
func (f *facts) limitOf(d device) (limit, probers int) {
	distinct := map[string]bool{}
	units := map[int32]bool{}
	for _, module := range f.at[d] {
		p := f.modules[module]
		distinct[p.prober] = true
		units[p.unit] = true
		if p.limit > 0 && (limit == 0 || p.limit < limit) {
			limit = p.limit
		}
	}
	if limit == 0 && len(units) > 1 {
		limit = 1
	}
	return limit, len(distinct)
}

// shared reports whether a device has more clients than connections. Clients are its probes, the Units that read it, and a second runtime
// of the Unit.
func (f *facts) shared(module types.NamespacedName, second bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := f.modules[module].device
	limit, clients := f.limitOf(d)
	if limit == 0 {
		return false
	}
	units := map[types.NamespacedName]bool{}
	for _, neighbour := range f.at[d] {
		for unit := range f.users[neighbour] {
			if f.units[unit] {
				units[unit] = true
			}
		}
	}
	clients += len(units)
	if second {
		clients++
	}
	return clients > limit
}

// SharedConnections returns a function that reports whether the device of a module has more clients than connections, optionally with
// one more client. The arguments are all objects of a namespace. The modules include their profiles.
func SharedConnections(
	namespace string, units []*v1alpha1.Unit, controlModules []*v1alpha1.ControlModule, modules map[string]*v1alpha1.IOModule,
) func(module string, oneMore bool) bool {
	f := newFacts()
	for _, unit := range units {
		f.setUnit(work.Key(unit), true)
	}
	for _, controlModule := range controlModules {
		f.setControlModule(work.Key(controlModule), controlModule)
	}
	for _, module := range modules {
		f.setModule(work.Key(module), module)
	}
	return func(module string, oneMore bool) bool {
		return f.shared(types.NamespacedName{Namespace: namespace, Name: module}, oneMore)
	}
}

// controlModulesOf returns the names of a Unit's ControlModules, sorted.
func (f *facts) controlModulesOf(unit types.NamespacedName) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.ofUnit[unit]))
}

// readThrough returns the Units that use a device of a probe. They may read or write it through the probe.
func (f *facts) readThrough(pod types.NamespacedName) []types.NamespacedName {
	f.mu.Lock()
	defer f.mu.Unlock()
	units := map[types.NamespacedName]bool{}
	for module, users := range f.users {
		if module.Namespace == pod.Namespace && f.modules[module].probePod == pod.Name {
			for unit := range users {
				units[unit] = true
			}
		}
	}
	return slices.Collect(maps.Keys(units))
}
