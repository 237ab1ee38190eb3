// Package nodeusage finds out what the Nodes of the host cluster do for the Units, and what keeps runtimes and probes from leaving one
// without a hold (requirement L-03). Except for the last check of the Units, it reads only caches.
package nodeusage

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Index has the IOModules of the Units. *sharedindex.Index implements it.
type Index interface {
	HasSynced() bool
	RequiredBy(unit *v1alpha1.Unit) []string
	SharesConnection(module types.NamespacedName, unitExists func(name string) bool, oneMore bool) bool
}

// Plant implements evacuation.Plant. Every field is required. The caller starts the informers.
type Plant struct {
	Client           physicalclient.UnitsGetter
	Units            caches.Units
	Index            Index
	Modules          caches.IOModules
	Profiles         caches.DeviceProfiles
	Controllers      caches.Controllers
	Nodes            caches.Nodes
	Probes, Runtimes caches.Pods
	Clock            clock.PassiveClock
}

var _ evacuation.Plant = &Plant{}

// Synced reports whether all caches are filled. Until then, the other methods may miss Units.
func (p *Plant) Synced() bool {
	all := []interface{ HasSynced() bool }{p.Units, p.Index, p.Modules, p.Profiles, p.Controllers, p.Nodes, p.Probes, p.Runtimes}
	for _, cache := range all {
		if !cache.HasSynced() {
			return false
		}
	}
	return true
}

// Active implements evacuation.Plant. It returns all Units that are not at rest, sorted.
func (p *Plant) Active() []types.NamespacedName {
	var active []types.NamespacedName
	for _, unit := range p.Units.All() {
		if isActive(unit) {
			active = append(active, work.Key(unit))
		}
	}
	slices.SortFunc(active, byName)
	return active
}

// On implements evacuation.Plant. It returns the active Units that depend on a node, and the pods that a drain must not evict.
func (p *Plant) On(node string) evacuation.Usage {
	var usage evacuation.Usage
	if node == "" {
		return usage
	}
	namespaces := map[string]bool{}
	for _, unit := range p.Active() {
		namespaces[unit.Namespace] = true
	}
	kept := map[types.NamespacedName]bool{}
	for _, namespace := range slices.Sorted(maps.Keys(namespaces)) {
		active := p.activeIn(namespace)
		for _, u := range active {
			d := p.dependence(u, active, node)
			if d.exists {
				usage.Units = append(usage.Units, evacuation.Unit{NamespacedName: work.Key(u), Blocker: d.blocker, Safe: isSafe(u.Unit)})
			}
			for _, pod := range d.pods {
				kept[work.Key(pod)] = true
			}
		}
	}
	for _, pod := range slices.Concat(p.Probes.All(), p.Runtimes.All()) {
		// Also keep pods that no other node takes, because after an eviction they would start on the same node again.
		staysAnyway := pod.Spec.NodeName == node && !hostpods.HasDestination(p.Nodes, pod)
		ours := podspec.IsProbe(pod) || podspec.IsOurs(pod, podspec.Unit)
		if staysAnyway && ours {
			kept[work.Key(pod)] = true
		}
	}
	usage.Pods = slices.SortedFunc(maps.Keys(kept), byName)
	return usage
}

func isActive(unit *v1alpha1.Unit) bool {
	return unit.Status.State != "" && isa88.Active(isa88.State(unit.Status.State))
}

func byName(a, b types.NamespacedName) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
}
