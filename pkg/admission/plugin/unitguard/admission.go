// Package unitguard refuses edits that endanger running equipment. It guards Units and the objects on which they depend, because an edit
// can be as dangerous as a command: another address changes what HOLD writes.
//
//   - While a Unit is active or not safe, each edit that is not known to be harmless needs an unlock: a timed override that names the user.
//     A permission would not show an intent, because GitOps tools have all permissions.
//   - While a Unit is at rest, some edits need an unlock or the verb override on units/command. Dropping a pending stop needs an unlock.
//   - No user may add a second writer to an output of a Unit in use, exceed a Unit's limit of tags, or give a device the address of an MQTT
//     broker.
//   - Commands and timed overrides need the verbs start, manual and override.
package unitguard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	listers "github.com/fieldplane/fieldplane/generated/listers/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

const (
	// PluginName appears in errors and metrics.
	PluginName = "UnitGuard"

	// unitsResource and commandSubresource are the resource of the verbs start, manual and override.
	unitsResource      = "units"
	commandSubresource = "command"
)

// Plugin is the admission plugin UnitGuard.
type Plugin struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
	client     versioned.Interface
	server     request.ServerIdentity
	// index contains IOModules, DeviceProfiles and ControlModules from informers. Units are read live.
	index *sharedindex.Index
	// cachedUnits is used only to find the MQTT brokers of Units.
	cachedUnits    listers.UnitLister
	reservations   reservations
	pendingRestore func(context.Context) (string, error)
	lookup.Namespaces
}

// Dependencies are what the plugin uses. The Dependencies of pkg/admission describe the fields.
type Dependencies struct {
	Client         versioned.Interface
	Informers      informers.SharedInformerFactory
	Index          *sharedindex.Index
	Authorizer     authorizer.UnconditionalAuthorizer
	Server         request.ServerIdentity
	Namespaces     lookup.Namespaces
	PendingRestore func(context.Context) (string, error)
}

// New returns the plugin.
func New(d Dependencies) *Plugin {
	guard := &Plugin{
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
	d.Index.Subscribe(func(change *plantconfig.Change) { guard.reservations.release(change.Object) })
	return guard
}

// Validate implements admission.ValidationInterface. It compares the stored object with the new one after mutation. For a
// deletecollection, it is called for each object, and the request has no name.
func (g *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if override, ok := a.GetObject().(*v1alpha1.OverrideRequest); ok {
		return g.validateOverride(ctx, a, &override.Spec)
	}
	if a.GetSubresource() != "" {
		isCommand := request.IsAction(a) && a.GetSubresource() == commandSubresource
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
func (g *Plugin) validateEdit(ctx context.Context, a admission.Attributes, e *edit) error {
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
	if deletedWithNamespace || e.isGarbageCollectionOfUnit() {
		return nil
	}
	effects, err := g.effectsOf(ctx, e)
	if err != nil {
		return err
	}
	plantconfig.AddConflicts(effects, conflicts)
	// A Unit has a maximum number of tags, which two simultaneous edits could exceed together. So reserve the tags that this edit adds,
	// and count those that other edits have reserved (pending). Cancel the reservation if this edit will not be stored.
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

// validateOutputs refuses an edit after which two tags write the same output of a device, if the Unit of either tag is in use. No
// permission allows that, because each tag can have its own safe value, and chance would decide which one the output gets in a hold.
//
// The runtime writes watchdogs continuously, so a conflict with a watchdog is refused in every state.
func (g *Plugin) validateOutputs(ctx context.Context, a admission.Attributes, e *edit, conflicts []plantconfig.Conflict) error {
	if len(conflicts) == 0 {
		return nil
	}
	if i := slices.IndexFunc(conflicts, func(c plantconfig.Conflict) bool { return c.Watchdog }); i >= 0 {
		return e.forbidden(a, fmt.Errorf("%s. A watchdog is written in every state: give it an address of its own", conflicts[i]))
	}
	units, err := g.readUnits(ctx, a.GetNamespace(), unitNamesInConflicts(conflicts))
	if err != nil {
		return readError(e, err)
	}
	for _, conflict := range conflicts {
		for _, u := range units {
			writesOutput := u.Name == conflict.Newer.Unit || u.Name == conflict.Older.Unit
			if writesOutput && inUse(u) {
				return e.forbidden(a,
					fmt.Errorf("%s, and %s: an output has one writer; use another address or stop the Unit first",
						conflict, newAffectedUnit(u)))
			}
		}
	}
	return nil
}

func notReady() error {
	return apierrors.NewServiceUnavailable("the server is still reading ControlModules and IOModules, try again")
}

func readError(e *edit, err error) error {
	return apierrors.NewServiceUnavailable(fmt.Sprintf("could not read the Units that depend on %s %s, try again: %v", e.kind, e.key, err))
}
