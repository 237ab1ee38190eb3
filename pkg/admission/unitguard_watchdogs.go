package admission

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// validateWatchdogs requires the verb for a watchdog at a new address.
// The runtime writes a watchdog in every state of the Unit, without a command.
// Therefore the verb is required in every state, even if the Unit does not exist yet.
func (g *UnitGuard) validateWatchdogs(ctx context.Context, a admission.Attributes, e *edit, effects map[string]*effective.Effects) error {
	for _, name := range slices.Sorted(maps.Keys(effects)) {
		watched := effects[name].Watchdogs
		if len(watched) == 0 {
			continue
		}
		effect := "its runtime writes watchdog " + shortlist.JoinWith(watched, 3, ", ")
		if err := requirePermission(ctx, g.authorizer, a, permission{
			Verb: overrideVerb, Resource: unitsResource, Subresource: commandSubresource, Name: name, Object: e.key.Name,
			To: fmt.Sprintf("%s, which affects Unit %q in every state: %s", e, name, effect),
		}); err != nil {
			return err
		}
	}
	return nil
}
