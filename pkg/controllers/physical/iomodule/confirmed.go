package iomodule

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Confirmed reports whether an IOModule is Online according to its probe or heartbeat since this controller started. The state that a
// previous leader stored does not count.
func (c *Controller) Confirmed(key types.NamespacedName, uid types.UID) bool {
	module := c.Modules.ByKey(key)
	if module == nil || module.UID != uid {
		return false
	}
	result, awaitsProbe, _ := c.assess(module)
	if awaitsProbe {
		return false
	}
	return result.confirmed && result.state == v1alpha1.ModuleOnline
}
