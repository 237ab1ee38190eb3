package unitguard

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// edit is a write of an object on which Units depend.
type edit struct {
	kind string
	key  types.NamespacedName
	user string
	// before is nil for a creation, after for a deletion.
	before, after metav1.Object
	// warnings are for the user, if the edit is admitted.
	warnings []string
}

func (e *edit) warn(format string, args ...any) {
	e.warnings = append(e.warnings, fmt.Sprintf(format, args...))
}

// kinds are the guarded kinds by resource.
var kinds = map[string]string{
	"units":          "Unit",
	"controlmodules": "ControlModule",
	"iomodules":      "IOModule",
	"controllers":    "Controller",
	"deviceprofiles": "DeviceProfile",
}

// editOf converts a request to an edit. It returns nil if the kind is not guarded.
func editOf(a admission.Attributes) (*edit, error) {
	kind := kinds[a.GetResource().Resource]
	switch {
	case a.GetResource().GroupResource() == talos.Resource("talosmachines") && a.GetOperation() == admission.Delete:
		// For a machine, only the deletion is guarded, because the Controllers on it lose their Node.
		kind = "TalosMachine"
	case kind == "" || a.GetResource().Group != v1alpha1.GroupName:
		return nil, nil
	}
	e := &edit{kind: kind, user: a.GetUserInfo().GetName()}
	var err error
	if a.GetOperation() != admission.Create {
		if e.before, err = objectOfKind(kind, a.GetOldObject()); err != nil {
			return nil, err
		}
		e.key = types.NamespacedName{Namespace: a.GetNamespace(), Name: e.before.GetName()}
	}
	if a.GetOperation() != admission.Delete {
		if e.after, err = objectOfKind(kind, a.GetObject()); err != nil {
			return nil, err
		}
		e.key = types.NamespacedName{Namespace: a.GetNamespace(), Name: e.after.GetName()}
	}
	if a.GetOperation() == admission.Update && completesDeletion(e.before, e.after) {
		// The object disappears with this update, so check the update as a deletion.
		e.after = nil
	}
	return e, nil
}

// completesDeletion reports whether an update removes the last finalizer of an object that is being deleted.
func completesDeletion(before, after metav1.Object) bool {
	removesLastFinalizer := len(before.GetFinalizers()) > 0 && len(after.GetFinalizers()) == 0
	return removesLastFinalizer && before.GetDeletionTimestamp() != nil
}

// objectOfKind returns an error unless the object has the given kind.
func objectOfKind(kind string, object runtime.Object) (metav1.Object, error) {
	typed, ok := object.(metav1.Object)
	if !ok || reflect.TypeOf(object).Elem().Name() != kind {
		return nil, apierrors.NewInternalError(fmt.Errorf("%s: expected a %s, have %T", PluginName, kind, object))
	}
	return typed, nil
}

// conflicts returns the conflicts that the edit would add. In a conflict, two tags write the same output of a device.
func (e *edit) conflicts(index *plantconfig.Index) []plantconfig.Conflict {
	if e.after == nil {
		return nil
	}
	// Skip the search if the spec of an IOModule does not change, because a device may have thousands of tags.
	before, _ := e.before.(*v1alpha1.IOModule)
	after, _ := e.after.(*v1alpha1.IOModule)
	updatesModule := before != nil && after != nil
	if updatesModule && equality.Semantic.DeepEqual(before.Spec, after.Spec) {
		return nil
	}
	conflicts := index.Conflicts(e.after)
	if len(conflicts) == 0 || e.before == nil {
		return conflicts
	}
	// Return only new conflicts: drop those that the stored object already has.
	type identity struct {
		newer, older plantconfig.Writer
		watchdog     bool
	}
	known := map[identity]bool{}
	for _, c := range index.Conflicts(e.before) {
		known[identity{c.Newer, c.Older, c.Watchdog}] = true
	}
	return slices.DeleteFunc(conflicts, func(c plantconfig.Conflict) bool { return known[identity{c.Newer, c.Older, c.Watchdog}] })
}

func (e *edit) deletesUnit() bool { return e.kind == "Unit" && e.after == nil }

// isGarbageCollectionOfUnit reports whether the garbage collector deletes a Unit. The collector runs with its own account, or with that of
// the controller manager.
func (e *edit) isGarbageCollectionOfUnit() bool {
	collectors := []string{"system:serviceaccount:kube-system:generic-garbage-collector", user.KubeControllerManager}
	return e.deletesUnit() && slices.Contains(collectors, e.user)
}

// String returns the verb and the object.
func (e *edit) String() string {
	verb := "change"
	switch {
	case e.before == nil:
		verb = "create"
	case e.after == nil:
		verb = "delete"
	}
	return fmt.Sprintf("%s %s %q", verb, e.kind, e.key.Name)
}

// action describes the edit for an error message, as the end of a sentence such as "the user needs an unlock to …". It names the states of
// the Units, and the effects on the first Unit. units must not be empty.
func (e *edit) action(units []affectedUnit) string {
	const maxListed = 3
	states := xslices.Map(units, affectedUnit.String)
	return fmt.Sprintf("%s while %s: %s",
		e, shortlist.JoinWith(states, maxListed, ", "), shortlist.JoinWith(units[0].effects, maxListed, "; "))
}

// forbidden returns a 403. It avoids 409 and 422, because GitOps tools may react to those by deleting the object and creating it again.
func (e *edit) forbidden(a admission.Attributes, err error) *apierrors.StatusError {
	return apierrors.NewForbidden(a.GetResource().GroupResource(), e.key.Name, err)
}

// refuseLocked returns the refusal for Units that need an unlock, or nil if there are none.
func (e *edit) refuseLocked(a admission.Attributes, units []affectedUnit) error {
	if len(units) == 0 {
		return nil
	}
	shellEscapedUser := strings.ReplaceAll(e.user, "'", `'\''`)
	way := "Bring the Unit to Idle"
	if units[0].losesStop {
		way = "Let the device take its stop"
	}
	problem := fmt.Errorf("the user needs an unlock to %s\n"+
		"%s, or run: kubectl fieldplane unlock %s -n %s --editor '%s' --for 15m --reason TEXT",
		e.action(units), way, units[0].name, e.key.Namespace, shellEscapedUser)
	refusal := e.forbidden(a, problem)
	// Drop the library's prefix "<resource> <name> is forbidden", because the problem already names the object.
	refusal.ErrStatus.Message = problem.Error()
	for _, u := range units {
		cause := metav1.StatusCause{Type: plantconfig.CauseUnitLocked, Message: u.name}
		refusal.ErrStatus.Details.Causes = append(refusal.ErrStatus.Details.Causes, cause)
	}
	return refusal
}

// unitNamesInConflicts returns the names of all Units of conflicts, sorted.
func unitNamesInConflicts(conflicts []plantconfig.Conflict) []string {
	names := sets.New[string]()
	for _, c := range conflicts {
		names.Insert(c.Newer.Unit, c.Older.Unit)
	}
	return sets.List(names)
}
