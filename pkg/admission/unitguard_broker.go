package admission

import (
	"fmt"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// validateBroker refuses an edit that gives the MQTT broker of a Unit and a device the same host and port, because the Unit's runtime would
// use up the device's connections. The caches miss simultaneous edits; then the controller unitruntime gives the runtime no broker.
//
// It also refuses a client ID that another Unit has, because the broker would disconnect the two in turn.
func (g *UnitGuard) validateBroker(e *edit) error {
	const rule = "a broker and a device cannot have the same host and port; correct one of them"
	switch after := e.after.(type) {
	case *v1alpha1.Unit:
		before, exists := e.before.(*v1alpha1.Unit)
		module := g.index.ModuleAtBroker(after)
		unchanged := exists && g.index.ModuleAtBroker(before) == module
		if module != "" && !unchanged {
			return fmt.Errorf("spec.publish.broker is the address of IOModule %q: %s", module, rule)
		}
		units, _ := g.cachedUnits.Units(e.key.Namespace).List(labels.Everything()) // A cache does not fail.
		for _, u := range units {
			if u.Name == after.Name {
				continue
			}
			if plantconfig.SameClientID(after, u) && !plantconfig.SameClientID(before, u) {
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
