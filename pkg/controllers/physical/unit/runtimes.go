package unit

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Runtimes connects the controller to the runtimes of all Units. Its methods do not wait for the network.
type Runtimes interface {
	// SendDesired sends a desired state to the Unit's runtime, and repeats it every runtimeapi.KeepAlive until the next one.
	// It drops a desired state with a lower revision than the last one.
	SendDesired(unit types.NamespacedName, desired runtimeapi.DesiredState)
	// Forget stops repeating the desired state, because the Unit is deleted or the store may lack a fault.
	// After runtimeapi.ContactTimeout the runtime treats the server as unavailable.
	Forget(unit types.NamespacedName)
	// Contacts returns the contacts of the Unit's runtimes, oldest pod first. There are several while one replaces another.
	Contacts(unit types.NamespacedName) []runtimelink.Contact
}
