package iomodule

import (
	"cmp"
	"slices"
	"sync"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/types"
)

// assignments maps IOModules to the probes whose ConfigMaps list them.
type assignments struct {
	mu      sync.Mutex
	probes  map[types.NamespacedName]assignment
	modules map[types.NamespacedName][]types.NamespacedName
}

// assignment is the content of a probe's ConfigMap.
type assignment struct {
	// controller is the Controller of the probe, or "" for a shared probe.
	controller string
	modules    []string
}

func newAssignments() *assignments {
	return &assignments{
		probes:  map[types.NamespacedName]assignment{},
		modules: map[types.NamespacedName][]types.NamespacedName{},
	}
}

// set replaces the content of a probe's ConfigMap. It returns the affected IOModules: those that were added or removed, or all if the
// Controller changed. An empty list removes the probe.
func (a *assignments) set(probe types.NamespacedName, content assignment) []types.NamespacedName {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.probes[probe]
	listed := make(map[string]bool, len(content.modules))
	for _, name := range content.modules {
		listed[name] = true
	}
	var concerned []types.NamespacedName
	for _, name := range before.modules {
		key := types.NamespacedName{Namespace: probe.Namespace, Name: name}
		switch {
		case !listed[name]:
			a.modules[key] = slices.DeleteFunc(a.modules[key], func(p types.NamespacedName) bool { return p == probe })
			if len(a.modules[key]) == 0 {
				delete(a.modules, key)
			}
			concerned = append(concerned, key)
		case before.controller != content.controller:
			concerned = append(concerned, key)
		}
		delete(listed, name)
	}
	// The loop above has removed the previous names from listed, so the remaining ones are new.
	for name := range listed {
		key := types.NamespacedName{Namespace: probe.Namespace, Name: name}
		a.modules[key] = append(a.modules[key], probe)
		slices.SortFunc(a.modules[key], shortestFirst)
		concerned = append(concerned, key)
	}
	if len(content.modules) == 0 {
		delete(a.probes, probe)
	} else {
		a.probes[probe] = content
	}
	return concerned
}

// shortestFirst sorts the first shard of a probe before the others. Two shards may list the same IOModule for a moment.
func shortestFirst(x, y types.NamespacedName) int {
	return cmp.Or(cmp.Compare(len(x.Name), len(y.Name)), cmp.Compare(x.Name, y.Name))
}

// probeOf returns the probe of a Controller, or the shared probe for "", that lists an IOModule. While an IOModule moves, another probe may
// list it too.
func (a *assignments) probeOf(module types.NamespacedName, controller string) (types.NamespacedName, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, probe := range a.modules[module] {
		if a.probes[probe].controller == controller {
			return probe, true
		}
	}
	return types.NamespacedName{}, false
}

// modulesOf returns the IOModules of a probe.
func (a *assignments) modulesOf(probe types.NamespacedName) []types.NamespacedName {
	a.mu.Lock()
	defer a.mu.Unlock()
	names := a.probes[probe].modules
	return xslices.Map(names, func(name string) types.NamespacedName {
		return types.NamespacedName{Namespace: probe.Namespace, Name: name}
	})
}
