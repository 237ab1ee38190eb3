package v1alpha1

import "slices"

// MaintenanceLabel marks a Node that the server drains for an operation. Runtimes and probes leave such a Node and avoid it, even when it
// is not cordoned. It is also the key of the taint that closes the Node of fieldplane's server, which tolerates it.
const MaintenanceLabel = "fieldplane.dev/maintenance"

// Underway reports whether an operation has begun and has not failed. Only one machine of a cluster has such an operation.
func (o *MachineOperation) Underway() bool {
	return o != nil && !o.In(StepWaiting, StepFailed)
}

// Removes reports whether the operation takes the machine out of its cluster.
func (o *MachineOperation) Removes() bool {
	return o.Is(OperationReset) || o.Is(OperationReplace)
}

// Requested reports whether a user has requested the operation. The server plans all others by itself.
func (o *MachineOperation) Requested() bool {
	return o.Removes() || o.Is(OperationReboot)
}

// Is reports whether there is an operation, and it has the given type.
func (o *MachineOperation) Is(kind OperationType) bool { return o != nil && o.Type == kind }

// In reports whether there is an operation, and it is in one of the steps.
func (o *MachineOperation) In(steps ...OperationStep) bool {
	return o != nil && slices.Contains(steps, o.Step)
}

// ConfigHash returns the hash of the configuration that the operation gives its machine, or "".
func (o *MachineOperation) ConfigHash() string {
	if o == nil || o.Change == nil {
		return ""
	}
	return o.Change.ConfigHash
}

// Outage returns what the operation of a cluster makes unavailable now, or nil.
func (c *TalosCluster) Outage() *Outage {
	if c == nil || c.Status.Lock == nil {
		return nil
	}
	return c.Status.Lock.Outage
}
