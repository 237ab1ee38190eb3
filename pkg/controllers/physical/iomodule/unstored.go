package iomodule

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"
)

// unstored lists the IOModules whose device has failed, but whose new status could not be written.
//
// When a device fails, the Units that need it must be held. The Unit controller decides on a hold from the stored status of the IOModule,
// so it cannot hold them if that write fails.
//
// The fallback is the runtime. A runtime that no longer gets a desired state from the server holds its Unit by itself when it loses a
// device. To trigger this fallback, the Unit controller stops sending the desired state of a running Unit while one of the Unit's IOModules
// is in this list.
type unstored struct {
	mu      sync.Mutex
	modules map[types.NamespacedName]bool
	changed func(module types.NamespacedName)
}

// set adds or removes an IOModule and calls u.changed if that changes the list.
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
