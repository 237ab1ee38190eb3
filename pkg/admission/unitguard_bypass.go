package admission

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// validateBypasses requires the verb to bypass an interlock or to extend the time.
// A bypass also applies to later runs. Therefore the verb is required in every state, and for a new Unit.
func (g *UnitGuard) validateBypasses(ctx context.Context, a admission.Attributes, e *edit, now time.Time) error {
	unit, ok := e.after.(*v1alpha1.Unit)
	if !ok {
		return nil
	}
	var previous []v1alpha1.Interlock
	if stored, ok := e.before.(*v1alpha1.Unit); ok {
		previous = stored.Spec.Interlocks
	}
	var names []string
	for _, interlock := range unit.Spec.Interlocks {
		covers := func(stored v1alpha1.Interlock) bool { return coversBypass(stored, interlock) }
		if interlock.BypassedAt(now) && !slices.ContainsFunc(previous, covers) {
			names = append(names, interlock.Name)
			e.warn("interlock %q is bypassed until %s: it does not hold Unit %q",
				interlock.Name, interlock.Bypass.Until.UTC().Format(time.RFC3339), unit.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return requirePermission(ctx, g.authorizer, a, permission{
		Verb: overrideVerb, Resource: unitsResource, Subresource: commandSubresource, Name: unit.Name,
		To: fmt.Sprintf("bypass interlock %s of Unit %q, or change it while it is bypassed",
			shortlist.JoinWith(names, 3, ", "), unit.Name),
	})
}

// coversBypass reports whether a stored interlock is the same as a bypassed one, and is bypassed at least as long.
func coversBypass(stored, updated v1alpha1.Interlock) bool {
	if extends((*suspension)(stored.Bypass), (*suspension)(updated.Bypass)) {
		return false
	}
	updated.Bypass = stored.Bypass
	return equality.Semantic.DeepEqual(stored, updated)
}
