package physical

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/registry/precedence"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	// maxSubjectLength is in characters. maxUnlocks limits the users for whom one Unit is unlocked.
	maxSubjectLength = 512
	maxUnlocks       = 16
	// maxNamed limits the overrides that a warning names.
	maxNamed = 8
)

// errNothingToEnd aborts the update of the status if the override to end is not active. The client still gets a success. Without the abort,
// this needless update would count as an urgent write (see Create), and would pause the writes of other users.
var errNothingToEnd = errors.New("no override to end")

// Override serves units/override and iomodules/override.
type Override struct {
	object.NoDestroy
	status statusChanger
	// types are the types of overrides that the kind supports.
	types []physical.OverrideType
	clock clock.PassiveClock
}

var _ rest.NamedCreater = &Override{}

// New returns an empty request.
func (*Override) New() runtime.Object { return &physical.OverrideRequest{} }

// Create begins, replaces or ends a timed override.
func (o *Override) Create(
	ctx context.Context, name string, obj runtime.Object, admit rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	request, err := object.Request[*physical.OverrideRequest]("OverrideRequest", name, obj)
	if err != nil {
		return nil, err
	}
	spec := &request.Spec
	// The subject of an unlock is the user who may edit. The default is the caller.
	beginsUnlock := spec.Type == physical.OverrideUnlock && !spec.End
	if beginsUnlock && spec.Subject == "" {
		spec.Subject = object.UserName(ctx)
	}
	if errs := o.validate(spec); len(errs) > 0 {
		return nil, apierrors.NewInvalid(physical.Kind("OverrideRequest"), name, errs)
	}
	if err := admit(ctx, request.DeepCopy()); err != nil {
		return nil, err
	}
	if spec.End {
		// Give this request priority over other writes. Otherwise a user could postpone the end of their unlock by writing continuously.
		ctx = precedence.Urgent(ctx)
	}
	var remaining []string
	_, err = o.status.ChangeStatus(ctx, name, options.DryRun, func(stored runtime.Object) (err error) {
		if spec.End {
			request.Status.TimedOverrides, err = endOverrides(stored, spec, o.clock.Now())
			remaining = describeActive(*overridesOf(stored), o.clock.Now())
		} else {
			request.Status.TimedOverrides, err = beginOverride(stored, spec, actorOf(ctx), o.clock.Now())
		}
		return err
	})
	if err != nil && !errors.Is(err, errNothingToEnd) {
		return nil, err
	}
	if err != nil && len(remaining) > 0 {
		// The type or the subject may be mistyped.
		warning.AddWarning(ctx, "", "no such override is active, so nothing has ended. Still active: "+shortlist.Join(remaining, maxNamed))
	}
	return request, nil
}

// describeActive returns the type and the subject of each override that is in effect.
func describeActive(overrides []physical.TimedOverride, now time.Time) []string {
	var all []string
	for _, o := range overrides {
		if o.ActiveAt(now) {
			all = append(all, strings.TrimSpace(string(o.Type)+" "+o.Subject))
		}
	}
	return all
}

func (o *Override) validate(spec *physical.OverrideRequestSpec) field.ErrorList {
	subject := field.NewPath("spec", "subject")
	const endField = "end"
	errs := append(physicalrules.ValidateText(subject, spec.Subject, maxSubjectLength),
		validatePeriod(spec.Duration, spec.Reason, endField, spec.End)...)
	switch {
	case !slices.Contains(o.types, spec.Type):
		errs = append(errs, field.NotSupported(field.NewPath("spec", "type"), spec.Type, o.types))
	case spec.Type == physical.OverrideBypass && spec.Subject == "":
		errs = append(errs, field.Required(subject, "set it to an interlock, or to a tag of safeWhen"))
	case spec.Type == physical.OverrideOutOfService && spec.Subject != "":
		errs = append(errs, field.Forbidden(subject, "must be absent for OutOfService"))
	}
	return errs
}

func overridesOf(stored runtime.Object) *[]physical.TimedOverride {
	if unit, ok := stored.(*physical.Unit); ok {
		return &unit.Status.TimedOverrides
	}
	return &stored.(*physical.IOModule).Status.TimedOverrides
}

// beginOverride adds an override to a Unit or an IOModule, and returns it. It removes the one that it replaces, and expired ones.
func beginOverride(
	stored runtime.Object, spec *physical.OverrideRequestSpec, actor string, now time.Time,
) ([]physical.TimedOverride, error) {
	overrides := overridesOf(stored)
	began := physical.TimedOverride{
		Type: spec.Type, Subject: spec.Subject, Actor: actor, Reason: spec.Reason,
		StartedAt: metav1.NewTime(now.Truncate(time.Second)), Until: metav1.NewTime(now.Add(spec.Duration.Duration).Round(time.Second)),
	}
	kept := slices.DeleteFunc(*overrides, func(o physical.TimedOverride) bool {
		replaced := o.Type == spec.Type && o.Subject == spec.Subject
		return replaced || !o.ActiveAt(now)
	})
	*overrides = append(kept, began)
	if unit, ok := stored.(*physical.Unit); ok {
		if err := checkSubject(unit, spec); err != nil {
			return nil, apierrors.NewInvalid(physical.Kind("OverrideRequest"), unit.Name, field.ErrorList{err})
		}
	}
	return []physical.TimedOverride{began}, nil
}

// checkSubject refuses too many unlocks, and the bypass of a condition that the Unit lacks. The Unit already has the new override.
func checkSubject(unit *physical.Unit, spec *physical.OverrideRequestSpec) *field.Error {
	path := field.NewPath("spec", "subject")
	subjects := unit.BypassSubjects()
	unlocks := slices.DeleteFunc(slices.Clone(unit.Status.TimedOverrides), func(o physical.TimedOverride) bool {
		return o.Type != physical.OverrideUnlock
	})
	switch {
	case len(unlocks) > maxUnlocks:
		return field.Forbidden(path, fmt.Sprintf("the Unit is already unlocked for %d users: end an unlock first", maxUnlocks))
	case spec.Type != physical.OverrideBypass, slices.Contains(subjects, spec.Subject):
		return nil
	case len(subjects) == 0:
		return field.Invalid(path, spec.Subject, "the Unit has no interlocks and no safeWhen")
	}
	return field.NotSupported(path, spec.Subject, subjects)
}

// endOverrides removes the overrides that a request ends, and returns them.
func endOverrides(stored runtime.Object, spec *physical.OverrideRequestSpec, now time.Time) ([]physical.TimedOverride, error) {
	overrides := overridesOf(stored)
	var ended, kept []physical.TimedOverride
	for _, o := range *overrides {
		// A request without a subject ends all overrides of its type.
		subjectMatches := spec.Subject == "" || o.Subject == spec.Subject
		named := o.Type == spec.Type && subjectMatches
		if named && o.ActiveAt(now) {
			ended = append(ended, o)
		} else {
			kept = append(kept, o)
		}
	}
	if len(ended) == 0 {
		return nil, errNothingToEnd
	}
	*overrides = kept
	return ended, nil
}

// endChangedBypasses runs in each write of a Unit's spec. It ends a bypass if the write changes or removes the bypassed condition, because
// the user has decided only about the previous condition. The subject of a bypass is the name of an interlock, or a tag in spec.safeWhen.
//
// stored is nil for a new Unit. It is not used then, because a new Unit has no overrides.
func endChangedBypasses(_ context.Context, unit, stored *physical.Unit) {
	unit.Status.TimedOverrides = slices.DeleteFunc(unit.Status.TimedOverrides, func(o physical.TimedOverride) bool {
		same := equality.Semantic.DeepEqual(interlockOf(unit, o.Subject), interlockOf(stored, o.Subject))
		same = same && equality.Semantic.DeepEqual(safeWhenOf(unit, o.Subject), safeWhenOf(stored, o.Subject))
		return o.Type == physical.OverrideBypass && !same
	})
}

func safeWhenOf(unit *physical.Unit, tag string) []physical.TagCondition {
	return slices.DeleteFunc(slices.Clone(unit.Spec.SafeWhen), func(c physical.TagCondition) bool { return c.Tag != tag })
}

func interlockOf(unit *physical.Unit, name string) *physical.Interlock {
	if i := slices.IndexFunc(unit.Spec.Interlocks, func(i physical.Interlock) bool { return i.Name == name }); i >= 0 {
		return &unit.Spec.Interlocks[i]
	}
	return nil
}
