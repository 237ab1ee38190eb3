package unit

import (
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file collects the facts for decision.Decide. Most decisions use the caches. A decision that can move equipment reads live facts from
// the store.

// fewModules is the number of IOModules up to which each one is read with its own request. For more, one list of the namespace is faster.
const fewModules = 64

// blockerPause is the least time between two writes that change only the blockers or the advice. Flapping must not flood the store.
const blockerPause = time.Second

// cachedFacts returns the facts of a Unit from the caches.
func (c *Controller) cachedFacts(unit *v1alpha1.Unit) decision.Facts {
	names := c.Index.RequiredBy(unit)
	modules := make([]decision.Module, 0, len(names))
	for _, name := range names {
		stored := c.Modules.Get(unit.Namespace, name)
		if stored == nil {
			modules = append(modules, decision.Module{Name: name})
			continue
		}
		// An earlier read of the store may have found a newer version than the informer's.
		modules = append(modules, decision.ModuleOf(c.cache.newestModules.latest(stored)))
	}
	f := c.factsOf(unit, modules)
	if f.NeedsConfigErrors() {
		f.Invalid = c.cache.invalid.get(unit, func() []v1alpha1.UnitBlocker {
			return decision.ConfigErrors(unit, c.cachedMembers(unit), c.cachedSpecs(unit.Namespace), c.Index.Conflicts)
		})
	}
	return f
}

// readUnit returns a Unit from the store.
func (c *Controller) readUnit(ctx context.Context, key types.NamespacedName) (*v1alpha1.Unit, error) {
	unit, err := c.Client.Units(key.Namespace).Get(ctx, key.Name, metav1.GetOptions{})
	if err == nil {
		c.cache.newestUnits.remember(unit)
	}
	return unit, err
}

// liveFacts returns the facts of a Unit from the store. It reads the Unit first, so that all other facts are newer than the Unit's last
// command.
func (c *Controller) liveFacts(ctx context.Context, key types.NamespacedName) (decision.Facts, error) {
	unit, err := c.readUnit(ctx, key)
	if err != nil {
		return decision.Facts{}, err
	}
	members, err := c.readMembers(ctx, key)
	if err != nil {
		return decision.Facts{}, err
	}
	names := plantconfig.RequiredBy(unit, members)
	stored, err := c.readModules(ctx, key.Namespace, names)
	if err != nil {
		return decision.Facts{}, fmt.Errorf("IOModules of Unit %s: %w", key, err)
	}
	var modules []decision.Module
	for _, name := range names {
		if stored[name] == nil {
			modules = append(modules, decision.Module{Name: name})
			continue
		}
		c.cache.newestModules.remember(stored[name])
		m := decision.ModuleOf(stored[name])
		moduleKey := types.NamespacedName{Namespace: key.Namespace, Name: name}
		// A stored state Online is confirmed only if the device was measured since this server became the leader.
		m.Confirmed = stored[name].Status.State == v1alpha1.ModuleOnline && c.Evidence.Confirmed(moduleKey, m.UID)
		modules = append(modules, m)
	}
	f := c.factsOf(unit, modules)
	f.Live = true
	config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: members})
	specOf := plantconfig.NewSpecLookup(func(name string) *v1alpha1.IOModule { return stored[name] }, c.Profiles.Get)
	// Only a command that moves equipment needs these two facts: it warns of outputs that another namespace writes too, and is refused
	// during an outage, such as the upgrade of a machine.
	if command := decision.PendingCommand(&unit.Status); command != nil && decision.SetsInMotion(unit, command) {
		f.WrittenElsewhere = c.Index.WrittenElsewhere(key)
		if f.Outages, err = c.Outages.LiveBlockers(ctx, key); err != nil {
			return decision.Facts{}, fmt.Errorf("start of Unit %s: %w", key, err)
		}
	}
	if f.NeedsConfigErrors() {
		f.Invalid = decision.ConfigErrors(unit, members, specOf, c.Index.Conflicts)
	}
	f.HoldPlan = config.HoldPlan(specOf).Digest
	return f, nil
}

// readMembers returns the ControlModules of a Unit from the store.
func (c *Controller) readMembers(ctx context.Context, key types.NamespacedName) ([]*v1alpha1.ControlModule, error) {
	controlModules, err := c.Client.ControlModules(key.Namespace).List(ctx, metav1.ListOptions{
		FieldSelector: fields.OneTermEqualSelector(v1alpha1.ControlModuleUnitRef, key.Name).String(),
	})
	if err != nil {
		return nil, fmt.Errorf("ControlModules of Unit %s: %w", key, err)
	}
	var members []*v1alpha1.ControlModule
	for i := range controlModules.Items {
		controlModule := &controlModules.Items[i]
		if controlModule.Spec.UnitRef.Name != key.Name {
			continue
		}
		members = append(members, controlModule)
	}
	return members, nil
}

// readModules reads the named IOModules that exist. The names are sorted.
func (c *Controller) readModules(ctx context.Context, namespace string, names []string) (map[string]*v1alpha1.IOModule, error) {
	modules := make(map[string]*v1alpha1.IOModule, len(names))
	if len(names) > fewModules {
		list, err := c.Client.IOModules(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for i := range list.Items {
			m := &list.Items[i]
			if _, named := slices.BinarySearch(names, m.Name); named {
				modules[m.Name] = m
			}
		}
		return modules, nil
	}
	for _, name := range names {
		m, err := c.Client.IOModules(namespace).Get(ctx, name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			// Leave out the missing IOModule.
		case err != nil:
			return nil, err
		default:
			modules[name] = m
		}
	}
	return modules, nil
}

// factsOf adds to a Unit and its IOModules the facts that are only in memory: those of the runtime, the timers and the index.
func (c *Controller) factsOf(unit *v1alpha1.Unit, modules []decision.Module) decision.Facts {
	f := decision.Facts{
		Unit: unit, Modules: modules, Now: metav1.NewTime(c.timers.wall()), NewEpisode: c.NewEpisode,
		TagOf: func(path string) v1alpha1.Tag { return c.cachedTag(unit, path) },
		InState: c.timers.unitAges.age(work.Key(unit), observedState{
			unit.UID, string(unit.Status.State), ptr.Deref(unit.Status.LastTransitionTime, metav1.Time{}).Unix(),
		}),
	}
	c.observeRuntime(&f)
	c.timers.unknownAges.update(work.Key(unit), f.Modules)
	// Compute the following facts only in the states that need them. The hold plan matters while the equipment must be stopped. Outages and
	// the pause between two writes of the blockers matter while the status has blockers or advice.
	if isa88.Holds(decision.StateOf(unit)) {
		f.HoldPlan = c.cachedHoldPlan(unit)
	}
	hasNextCommand := decision.NextCommand(decision.StateOf(unit)) != ""
	if hasNextCommand {
		f.Outages = c.Outages.Blockers(work.Key(unit))
	}
	if hasNextCommand || unit.Status.Advice != nil {
		f.BlockersPausedFor = blockerPause - c.observeBlockerAge(unit)
	}
	f.MonitorOnly = plantconfig.AllMonitorOnly(unit, c.Index.ControlModulesOf(work.Key(unit)))
	f.ModuleAtBroker = c.Index.ModuleAtBroker(unit)
	f.Unsupervised = c.checkSupervision(unit, modules)
	return f
}

// observeBlockerAge returns how long the stored blockers and advice have been unchanged, which limits how often they are written. It
// restarts the timer if they have changed.
func (c *Controller) observeBlockerAge(unit *v1alpha1.Unit) time.Duration {
	advice := ptr.Deref(unit.Status.Advice, v1alpha1.UnitAdvice{})
	fingerprint := fmt.Sprint(unit.Status.Blockers, unit.Status.BlockerCount, advice.Describe(), advice.Commands)
	return c.timers.blockerAges.age(work.Key(unit), observedState{uid: unit.UID, state: fingerprint})
}

// observeRuntime chooses the active runtime of a Unit and adds its facts. It also starts or stops the timer for a lost runtime.
func (c *Controller) observeRuntime(f *decision.Facts) {
	unit := f.Unit
	plan := c.Failover.Choose(unit)
	serverJustStarted := c.timers.uptime() < failover.StartGrace
	f.SetRuntime(plan, serverJustStarted)
	r := &f.Runtime
	r.Skipped = c.updateSkipped(unit)
	if isa88.Transient(decision.StateOf(unit)) {
		// A transient state ends when the runtime has applied this revision of the desired state.
		r.Revision = c.cache.desired.next(work.Key(unit), decision.DesiredStateOf(unit, *r), r.Reported.Desired).Revision
	}
	if r.InContact {
		c.timers.runtimesLost.forget(work.Key(unit))
	} else {
		r.LostFor = c.timers.runtimesLost.age(work.Key(unit), observedState{uid: unit.UID})
	}
}

// cachedHoldPlan returns the digest of a Unit's hold plan from the caches.
func (c *Controller) cachedHoldPlan(unit *v1alpha1.Unit) string {
	config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: c.cachedMembers(unit)})
	return config.HoldPlan(c.cachedSpecs(unit.Namespace)).Digest
}

// cachedMembers returns the ControlModules of a Unit from the informer, which also has their latest status.
func (c *Controller) cachedMembers(unit *v1alpha1.Unit) []*v1alpha1.ControlModule {
	var members []*v1alpha1.ControlModule
	for _, indexed := range c.Index.ControlModulesOf(work.Key(unit)) {
		if controlModule := c.ControlModules.ByKey(work.Key(indexed)); controlModule != nil {
			members = append(members, controlModule)
		}
	}
	return members
}

func (c *Controller) cachedSpecs(namespace string) plantconfig.SpecLookup {
	return plantconfig.NewSpecLookup(func(name string) *v1alpha1.IOModule { return c.Modules.Get(namespace, name) }, c.Profiles.Get)
}

// cachedTag returns a tag from spec.tags of one of the Unit's ControlModules, or the zero value. path is CONTROLMODULE/TAG.
func (c *Controller) cachedTag(unit *v1alpha1.Unit, path string) v1alpha1.Tag {
	key := runtimeapi.ParseTagKey(path)
	controlModule := c.ControlModules.Get(unit.Namespace, key.ControlModule)
	if controlModule == nil || controlModule.Spec.UnitRef.Name != unit.Name {
		return v1alpha1.Tag{}
	}
	for i := range controlModule.Spec.Tags {
		if tag := &controlModule.Spec.Tags[i]; tag.Name == key.Name {
			return *tag
		}
	}
	return v1alpha1.Tag{}
}
