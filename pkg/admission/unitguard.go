package admission

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	listers "github.com/fieldplane/fieldplane/generated/listers/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	unitGuardName = "UnitGuard"

	// overrideVerb is the RBAC verb for actions that set a protection aside.
	overrideVerb = "override"
	// startVerb is the RBAC verb for commands that can start equipment.
	startVerb = "start"
	// manualVerb is the RBAC verb for manual runs, in addition to startVerb.
	manualVerb = "manual"
	// unitsResource and commandSubresource are the resource of these verbs.
	unitsResource      = "units"
	commandSubresource = "command"
)

// UnitGuard protects running equipment from edits of Units and of the objects on which they depend.
//
//   - While a Unit is active or not safe, each edit that is not known to be harmless needs an unlock: a timed override that names the
//     user. A permission would not show an intent, because GitOps tools have all permissions.
//   - While a Unit is at rest, some edits need an unlock or the verb override on units/command.
//   - No user may add a second writer to an output of a Unit in use, exceed a Unit's limit of tags, or give a device the address of an
//     MQTT broker.
//   - Commands and timed overrides need the verbs start, manual and override.
type UnitGuard struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
	client     versioned.Interface
	server     ServerIdentity
	// index contains IOModules, DeviceProfiles and ControlModules from informers. Units are read live.
	index *sharedindex.Index
	// cachedUnits is used only to find the MQTT brokers of Units.
	cachedUnits    listers.UnitLister
	reservations   reservations
	pendingRestore func(context.Context) (string, error)
	Namespaces
}

// NewUnitGuard returns the plugin UnitGuard.
func NewUnitGuard(d Dependencies) *UnitGuard {
	guard := &UnitGuard{
		Handler:        admission.NewHandler(admission.Create, admission.Update, admission.Delete),
		authorizer:     d.Authorizer,
		client:         d.Client,
		server:         d.Server,
		index:          d.Index,
		Namespaces:     d.Namespaces,
		pendingRestore: d.PendingRestore,

		cachedUnits: d.Informers.Physical().V1alpha1().Units().Lister(),
	}
	guard.SetReadyFunc(d.Index.HasSynced)
	d.Index.Subscribe(func(change *plantconfig.Change) { guard.reservations.stored(change.Object) })
	return guard
}

// Validate implements admission.ValidationInterface. It compares the stored object with the new one after mutation. For a
// deletecollection, it is called for each object, and the request has no name.
func (g *UnitGuard) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if request, ok := a.GetObject().(*v1alpha1.OverrideRequest); ok {
		return g.validateOverride(ctx, a, &request.Spec)
	}
	if a.GetSubresource() != "" {
		isCommand := isAction(a) && a.GetSubresource() == commandSubresource
		if isCommand && a.GetResource().GroupResource() == v1alpha1.Resource(unitsResource) {
			return g.validateCommand(ctx, a)
		}
		// The other subresources do not write the spec.
		return nil
	}
	if g.server.Is(a.GetUserInfo()) {
		return nil
	}
	e, err := editOf(a)
	// e is nil for a kind that this plugin does not guard.
	if e == nil || err != nil {
		return err
	}
	return g.validateEdit(ctx, a, e)
}

// validateEdit checks a user's creation, change or deletion of a guarded object.
func (g *UnitGuard) validateEdit(ctx context.Context, a admission.Attributes, e *edit) error {
	if !g.WaitForReady() {
		return notReady()
	}
	if err := g.validateBroker(e); err != nil {
		return e.forbidden(a, err)
	}
	conflicts := e.conflicts(g.index.Index)
	if err := g.validateOutputs(ctx, a, e, conflicts); err != nil {
		return err
	}
	// Allow the deletions that Kubernetes makes itself: those in a terminating namespace, and that of a Unit by the garbage collector.
	deletedWithNamespace := e.after == nil && g.IsTerminatingCached(a.GetNamespace())
	if deletedWithNamespace || e.collectsUnit() {
		return nil
	}
	effects, err := g.effectsOf(ctx, e)
	if err != nil {
		return err
	}
	plantconfig.AddConflicts(effects, conflicts)
	// Reserve the tags that the edit adds, so that simultaneous edits count them. Cancel that if the edit will not be stored.
	edited := cmp.Or(e.after, e.before) // after is nil for a deletion.
	pending, cancel := g.reservations.reserve(edited, effects, time.Now())
	err = g.validateTagCounts(a, e, effects, pending)
	if err == nil {
		err = g.validateEffects(ctx, a, e, effects)
	}
	if err != nil || a.IsDryRun() {
		cancel()
	}
	if err != nil {
		return err
	}
	for _, text := range e.warnings {
		warning.AddWarning(ctx, "", text)
	}
	return nil
}

// validateCommand requires the verbs for a start, a manual run and an override. It asks nothing for HOLD, STOP and ABORT.
func (g *UnitGuard) validateCommand(ctx context.Context, a admission.Attributes) error {
	command, ok := a.GetObject().(*v1alpha1.UnitCommand)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected a UnitCommand, have %T", unitGuardName, a.GetObject()))
	}
	if command.Spec.Command.Stops() {
		return nil
	}
	// Use the name in the path, because the body may have none.
	require := func(verb, with string) error {
		return requirePermission(ctx, g.authorizer, a, permission{
			Verb: verb, Resource: unitsResource, Subresource: commandSubresource, Name: a.GetName(),
			To: fmt.Sprintf("%s Unit %q%s", command.Spec.Command, a.GetName(), with),
		})
	}
	err := require(startVerb, "")
	if err == nil && command.Spec.Manual {
		err = require(manualVerb, " with spec.manual")
	}
	if err == nil && command.Spec.Override {
		err = require(overrideVerb, " with spec.override")
	}
	return err
}

// validateOutputs refuses an edit after which two tags write the same output of a Unit in use. No permission allows it, because the hold
// value of the output would be random. If one of the tags is a watchdog, the state does not matter.
func (g *UnitGuard) validateOutputs(ctx context.Context, a admission.Attributes, e *edit, conflicts []plantconfig.Conflict) error {
	if len(conflicts) == 0 {
		return nil
	}
	if i := slices.IndexFunc(conflicts, func(c plantconfig.Conflict) bool { return c.Watchdog }); i >= 0 {
		return e.forbidden(a, fmt.Errorf("%s. A watchdog is written in every state: give it an address of its own", conflicts[i]))
	}
	units, err := g.readUnits(ctx, a.GetNamespace(), unitsOf(conflicts))
	if err != nil {
		return readError(e, err)
	}
	for _, conflict := range conflicts {
		for _, u := range units {
			writesOutput := u.Name == conflict.Newer.Unit || u.Name == conflict.Older.Unit
			if writesOutput && inUse(u) {
				return e.forbidden(a,
					fmt.Errorf("%s, and %s: an output has one writer; use another address or stop the Unit first", conflict, unitOf(u)))
			}
		}
	}
	return nil
}

// effectsOf returns the effects of an edit by Unit. The deletion of a TalosMachine is like that of its Controllers, which lose their Node.
func (g *UnitGuard) effectsOf(ctx context.Context, e *edit) (map[string]*plantconfig.Effects, error) {
	machine, ok := e.before.(*talos.TalosMachine)
	if !ok {
		return g.index.EffectsOf(e.before, e.after), nil
	}
	controllers, err := g.client.PhysicalV1alpha1().Controllers(e.key.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, readError(e, err)
	}
	effects := map[string]*plantconfig.Effects{}
	for _, controller := range controllers.Items {
		if ref := controller.Spec.MachineRef; ref != nil && ref.Name == machine.Name {
			maps.Copy(effects, g.index.EffectsOf(&controller, nil))
		}
	}
	return effects, nil
}

// validateEffects requires an unlock or the verb override for each Unit that the edit affects in its current state.
func (g *UnitGuard) validateEffects(ctx context.Context, a admission.Attributes, e *edit, effects map[string]*plantconfig.Effects) error {
	// Skip the Units that the edit would not affect even while they are active.
	maps.DeleteFunc(effects, func(_ string, unitEffects *plantconfig.Effects) bool { return len(unitEffects.Active) == 0 })
	if len(effects) == 0 {
		return nil
	}
	// pendingRestoreID is not empty while the server cleans up after a restore of its store from a snapshot. The server first ends the
	// unlocks of all Units, and then clears this ID. So read the ID before the Units. In the other order, this request could read a Unit
	// with an old unlock, then find the ID cleared, and accept that unlock.
	pendingRestoreID, err := g.pendingRestore(ctx)
	if err != nil {
		return readError(e, err)
	}
	affected, err := g.affectedUnits(ctx, e, slices.Sorted(maps.Keys(effects)))
	if err != nil {
		return err
	}
	// Sort the Units by what the user still needs: an unlock (locked), or only the verb override (needVerb).
	var locked, needVerb []affectedUnit
	for _, u := range affected {
		current := unitOf(u)
		current.effects = guardedEffects(u, e, effects[u.Name])
		if len(current.effects) == 0 {
			// The edit needs no protection in this state. Only warn if the runtime stops writing the safe value of an output.
			if leaving := effects[u.Name].Leaving; len(leaving) > 0 && !plantconfig.SendsNoStop(u) {
				e.warn("%s: it loses the hold value of tag %s", current, shortlist.JoinWith(leaving, 3, ", "))
			}
			continue
		}
		// Do not warn about an Idle Unit. Otherwise even the first apply of a correct manifest with a watchdog would print a warning.
		if current.state != v1alpha1.UnitIdle {
			e.warn("%s: %s", current, shortlist.JoinWith(current.effects, 3, "; "))
		}
		// An unlock from a restored snapshot does not count, because a user may have ended it since.
		fromSnapshot := pendingRestoreID != "" && u.Status.RestoreID != pendingRestoreID
		switch {
		case u.UnlockAt(e.user, time.Now()) != nil && !fromSnapshot:
			// The user has an unlock.
		case needsUnlock(u, effects[u.Name]):
			locked = append(locked, current)
		default:
			needVerb = append(needVerb, current)
		}
	}
	refusal := e.refuseLocked(a, locked)
	if refusal == nil {
		refusal = g.require(ctx, a, e, needVerb)
	}
	isDeletion := e.after == nil
	if refusal != nil && isDeletion {
		return g.refuseUnlessTerminating(ctx, a, refusal)
	}
	return refusal
}

// refuseUnlessTerminating returns the refusal of a deletion, or nil if the namespace is terminating. Such a deletion must pass, because
// Kubernetes cannot remove a namespace that still has objects.
func (g *UnitGuard) refuseUnlessTerminating(ctx context.Context, a admission.Attributes, refusal error) error {
	terminating, err := g.IsTerminating(ctx, a.GetNamespace())
	switch {
	case terminating:
		return nil
	case err != nil:
		return apierrors.NewServiceUnavailable(
			fmt.Sprintf("%v; could not read whether namespace %q is terminating, try again: %v", refusal, a.GetNamespace(), err))
	}
	return refusal
}

// affectedUnits returns the Units with the sorted names. It does not read the edited Unit again.
func (g *UnitGuard) affectedUnits(ctx context.Context, e *edit, names []string) ([]*v1alpha1.Unit, error) {
	if stored, ok := e.before.(*v1alpha1.Unit); ok {
		return []*v1alpha1.Unit{stored}, nil
	}
	units, err := g.readUnits(ctx, e.key.Namespace, names)
	if err != nil {
		return nil, readError(e, err)
	}
	return units, nil
}

func notReady() error {
	return apierrors.NewServiceUnavailable("the server is still reading ControlModules and IOModules, try again")
}

func readError(e *edit, err error) error {
	return apierrors.NewServiceUnavailable(fmt.Sprintf("could not read the Units that depend on %s %s, try again: %v", e.kind, e.key, err))
}

// require checks the verb override on each Unit. It first asks for all Units of the namespace, because most users have it on all or none.
func (g *UnitGuard) require(ctx context.Context, a admission.Attributes, e *edit, units []affectedUnit) error {
	required := permission{Verb: overrideVerb, Resource: unitsResource, Subresource: commandSubresource, Object: e.key.Name}
	if len(units) > 1 {
		required.To = e.action(units)
		if err := requirePermission(ctx, g.authorizer, a, required); !apierrors.IsForbidden(err) {
			return err
		}
	}
	for _, u := range units {
		required.Name = u.name
		required.To = e.action([]affectedUnit{u})
		if err := requirePermission(ctx, g.authorizer, a, required); err != nil {
			return err
		}
	}
	return nil
}
