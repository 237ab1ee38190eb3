package unitguard

import (
	"fmt"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

const brokerRule = "a broker and a device cannot have the same host and port; correct one of them"

// validateBroker refuses an edit after which the MQTT broker of a Unit has the same host and port as a device. The Unit's runtime would try
// to publish to that device, and exhaust its connections.
//
// The check reads caches, so it can miss a conflict between two simultaneous edits. The controller unitruntime covers that case: it leaves
// the broker out of the runtime's configuration.
func (g *Plugin) validateBroker(e *edit) error {
	switch after := e.after.(type) {
	case *v1alpha1.Unit:
		return g.validateBrokerOfUnit(e, after)
	case *v1alpha1.IOModule:
		return g.validateDeviceIsNoBroker(e, after)
	}
	return nil
}

// validateBrokerOfUnit refuses a broker at the address of a device. It also refuses the MQTT client ID of another Unit, because the broker
// would disconnect the two Units in turn. It tolerates a conflict that the stored Unit already has.
func (g *Plugin) validateBrokerOfUnit(e *edit, after *v1alpha1.Unit) error {
	before, exists := e.before.(*v1alpha1.Unit)
	module := g.index.ModuleAtBroker(after)
	unchanged := exists && g.index.ModuleAtBroker(before) == module
	if module != "" && !unchanged {
		return fmt.Errorf("spec.publish.broker is the address of IOModule %q: %s", module, brokerRule)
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
	return nil
}

// validateDeviceIsNoBroker refuses an IOModule at the address of a Unit's broker, unless the stored IOModule already has that address.
func (g *Plugin) validateDeviceIsNoBroker(e *edit, after *v1alpha1.IOModule) error {
	before, _ := e.before.(*v1alpha1.IOModule)
	units, _ := g.cachedUnits.Units(e.key.Namespace).List(labels.Everything()) // A cache does not fail.
	for _, u := range units {
		if plantconfig.PublishesTo(u, after) && !plantconfig.PublishesTo(u, before) {
			return fmt.Errorf("the endpoint is spec.publish.broker of Unit %q: %s", u.Name, brokerRule)
		}
	}
	return nil
}
