package iomodule

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"
)

// unstored lists the IOModules whose device has failed, but whose new status could not be written. The controller of Units normally sees a
// failure in the stored status, and holds the affected Units, which brings them to their safe state. It would miss these failures. So it
// also asks Unstored, and then leaves the hold to the runtimes, the pods that control the Units.
type unstored struct {
	mu      sync.Mutex
	modules map[types.NamespacedName]bool
	changed func(module types.NamespacedName)
}

// set adds or removes an IOModule and reports changes.
func (u *unstored) set(module types.NamespacedName, failed bool) {
	u.mu.Lock()
	differs := u.modules[module] != failed
	if failed {
		u.modules[module] = true
	} else {
		delete(u.modules, module)
	}
	u.mu.Unlock()
	if differs {
		u.changed(module)
	}
}

// Unstored reports whether an IOModule has a failure that is not stored yet.
func (c *Controller) Unstored(module types.NamespacedName) bool {
	c.unstored.mu.Lock()
	defer c.unstored.mu.Unlock()
	return c.unstored.modules[module]
}
