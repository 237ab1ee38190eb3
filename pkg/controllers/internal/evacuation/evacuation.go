// Package evacuation is the contract between the controllers of machines, which take Nodes out of service, and those of Units.
package evacuation

import (
	"context"

	"k8s.io/apimachinery/pkg/types"
)

// Plant is the process that runs on the Nodes of the host cluster. Runtimes and probes leave a Node by themselves when it is cordoned or
// has the label v1alpha1.MaintenanceLabel of the group talos.
type Plant interface {
	// Synced reports whether all caches are filled. Until then, On and Active may miss Units.
	Synced() bool
	// On returns what a Node does for the plant now. It reads only caches, and works on every replica of the server.
	On(node string) Usage
	// Active returns all Units that are not at rest, sorted.
	Active() []types.NamespacedName
	// Settled reads the store, and reports whether no START waits, and On and Active show each Unit that has started.
	Settled(ctx context.Context) (bool, error)
	// Hold brings an active Unit to a state in which its outputs have their safe values. Call it until Unit.Safe is true.
	// The reason is for operators.
	Hold(ctx context.Context, unit types.NamespacedName, reason string) error
}

// Usage is what a Node does for the plant.
type Usage struct {
	// Units are the active Units that depend on the Node, sorted. A Unit stays in the list until its move is complete: the new
	// runtime is the active runtime, and the new probe reports.
	Units []Unit
	// Pods are the runtimes and probes that a drain must not evict, because active Units need them.
	Pods []types.NamespacedName
}

// Unit is an active Unit that depends on a Node.
type Unit struct {
	types.NamespacedName
	// Blocker is why the Unit cannot become independent of the Node without a hold, or "".
	Blocker string
	// Safe is true if the Unit runs no sequence, and its devices are confirmed to have their safe values.
	Safe bool
}
