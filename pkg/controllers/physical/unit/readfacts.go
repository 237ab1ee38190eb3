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
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file collects the facts for decide. Most decisions use the caches. A decision that can move equipment reads live facts from the
// store.

// fewModules is the number of IOModules up to which each one is read with its own request. For more, one list of the namespace is faster.
const fewModules = 64

// cachedFacts returns the facts of a Unit from the caches.
func (c *Controller) cachedFacts(unit *v1alpha1.Unit) facts {
	names := c.Index.RequiredBy(unit)
	modules := make([]module, 0, len(names))
	for _, name := range names {
		stored := c.Modules.Get(unit.Namespace, name)
		if stored == nil {
			modules = append(modules, module{name: name, found: false})
			continue
		}
		// An earlier read of the store may have found a newer version than the informer's.
		modules = append(modules, moduleOf(c.cache.newestModules.latest(stored)))
	}
	f := c.factsOf(unit, modules)
	if f.needsConfigErrors() {
		f.invalid = c.cache.invalid.get(unit, func() []v1alpha1.UnitBlocker {
			return c.findConfigErrors(unit, c.cachedMembers(unit), c.cachedSpecs(unit.Namespace))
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
func (c *Controller) liveFacts(ctx context.Context, key types.NamespacedName) (facts, error) {
	unit, err := c.readUnit(ctx, key)
	if err != nil {
		return facts{}, err
	}
	members, err := c.readMembers(ctx, key)
	if err != nil {
		return facts{}, err
	}
	names := plantconfig.RequiredBy(unit, members)
	stored, err := c.readModules(ctx, key.Namespace, names)
	if err != nil {
		return facts{}, fmt.Errorf("IOModules of Unit %s: %w", key, err)
	}
	var modules []module
	for _, name := range names {
		if stored[name] == nil {
			modules = append(modules, module{name: name, found: false})
			continue
		}
		c.cache.newestModules.remember(stored[name])
		m := moduleOf(stored[name])
		moduleKey := types.NamespacedName{Namespace: key.Namespace, Name: name}
		// A stored state Online is confirmed only if the device was measured since this server became the leader.
		m.confirmed = m.state == v1alpha1.ModuleOnline && c.Evidence.Confirmed(moduleKey, m.uid)
		modules = append(modules, m)
	}
	f := c.factsOf(unit, modules)
	f.live = true
	config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: members})
	specOf := plantconfig.NewSpecLookup(func(name string) *v1alpha1.IOModule { return stored[name] }, c.Profiles.Get)
	// Only a command that moves equipment needs these two facts: it warns of outputs that another namespace writes too, and is refused
	// during an outage, such as the upgrade of a machine.
	if command := pendingCommand(&unit.Status); command != nil && setsInMotion(unit, command) {
		f.writtenElsewhere = c.Index.WrittenElsewhere(key)
		if f.outages, err = c.Outages.LiveBlockers(ctx, key); err != nil {
			return facts{}, fmt.Errorf("start of Unit %s: %w", key, err)
		}
	}
	if f.needsConfigErrors() {
		f.invalid = c.findConfigErrors(unit, members, specOf)
	}
	f.holdPlan = config.HoldPlan(specOf).Digest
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
func (c *Controller) factsOf(unit *v1alpha1.Unit, modules []module) facts {
	f := facts{
		unit: unit, modules: modules, now: metav1.NewTime(c.timers.wall()), newEpisode: c.NewEpisode,
		tagOf: func(path string) v1alpha1.Tag { return c.cachedTag(unit, path) },
		inState: c.timers.unitAges.age(work.Key(unit), observedState{
			unit.UID, string(unit.Status.State), seconds(unit.Status.LastTransitionTime),
		}),
	}
	f.runtime = c.observeRuntime(unit, f.inState, f.now.Time)
	f.addConnections()
	c.timers.unknownAges.update(work.Key(unit), f.modules)
	// Compute the following facts only in the states that need them. The hold plan matters while the equipment must be stopped. Outages and
	// the pause between two writes of the blockers matter while the status has blockers or advice.
	if isa88.Holds(stateOf(unit)) {
		f.holdPlan = c.cachedHoldPlan(unit)
	}
	hasNextCommand := nextCommand(stateOf(unit)) != ""
	if hasNextCommand {
		f.outages = c.Outages.Blockers(work.Key(unit))
	}
	if hasNextCommand || unit.Status.Advice != nil {
		f.blockersPausedFor = blockerPause - c.observeBlockerAge(unit)
	}
	f.monitorOnly = plantconfig.AllMonitorOnly(unit, c.Index.ControlModulesOf(work.Key(unit)))
	f.moduleAtBroker = c.Index.ModuleAtBroker(unit)
	f.unsupervised = c.checkSupervision(unit, modules)
	return f
}

// observeBlockerAge returns how long the stored blockers and advice have been unchanged, which limits how often they are written. It
// restarts the timer if they have changed.
func (c *Controller) observeBlockerAge(unit *v1alpha1.Unit) time.Duration {
	advice := ptr.Deref(unit.Status.Advice, v1alpha1.UnitAdvice{})
	fingerprint := fmt.Sprint(unit.Status.Blockers, unit.Status.BlockerCount, advice.Describe(), advice.Commands)
	return c.timers.blockerAges.age(work.Key(unit), observedState{uid: unit.UID, state: fingerprint})
}

// observeRuntime chooses the active runtime of a Unit and returns its facts. It also starts or stops the timer for a lost runtime. inState
// is how long this process has seen the Unit in its state.
func (c *Controller) observeRuntime(unit *v1alpha1.Unit, inState time.Duration, now time.Time) runtime {
	plan := c.Failover.Choose(unit)
	serverJustStarted := c.timers.uptime() < awaitLimit
	r := runtimeOf(plan, serverJustStarted)
	r.skipped = c.updateSkipped(unit)
	r.stepsExpired = stepsExpired(unit, inState, now)
	r.bypasses = bypassesOf(unit, now)
	if isa88.Transient(stateOf(unit)) {
		// A transient state ends when the runtime has applied this revision of the desired state.
		r.revision = c.cache.desired.next(work.Key(unit), desiredStateOf(unit, r), r.reported.Desired).Revision
	}
	if r.inContact {
		c.timers.runtimesLost.forget(work.Key(unit))
	} else {
		r.lostFor = c.timers.runtimesLost.age(work.Key(unit), observedState{uid: unit.UID})
	}
	return r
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

// seconds returns the Unix time, or 0 for nil.
func seconds(t *metav1.Time) int64 {
	if t == nil {
		return 0
	}
	return t.Unix()
}
