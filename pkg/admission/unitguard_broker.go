package admission

import (
	"fmt"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// validateBroker refuses a broker and a device at one host and port, whichever comes second: a runtime would take the device's connections.
// The caches miss simultaneous edits. Then the controller unitruntime gives the runtime no broker. It also refuses the second Unit with
// one client ID: the broker would disconnect each for the other.
func (g *UnitGuard) validateBroker(e *edit) error {
	const rule = "a broker and a device cannot have the same host and port; correct one of them"
	switch after := e.after.(type) {
	case *v1alpha1.Unit:
		before, exists := e.before.(*v1alpha1.Unit)
		if module := g.index.ModuleAtBroker(after); module != "" && (!exists || g.index.ModuleAtBroker(before) != module) {
			return fmt.Errorf("spec.publish.broker is the address of IOModule %q: %s", module, rule)
		}
		units, _ := g.cachedUnits.Units(e.key.Namespace).List(labels.Everything()) // A cache does not fail.
		for _, u := range units {
			if u.Name != after.Name && plantconfig.SameClientID(after, u) && !plantconfig.SameClientID(before, u) {
				return fmt.Errorf("spec.publish.clientID is that of Unit %q: a broker accepts each ID only once; choose another", u.Name)
			}
		}
	case *v1alpha1.IOModule:
		before, _ := e.before.(*v1alpha1.IOModule)
		units, _ := g.cachedUnits.Units(e.key.Namespace).List(labels.Everything()) // A cache does not fail.
		for _, u := range units {
			if plantconfig.PublishesTo(u, after) && !plantconfig.PublishesTo(u, before) {
				return fmt.Errorf("the endpoint is spec.publish.broker of Unit %q: %s", u.Name, rule)
			}
		}
	}
	return nil
}
