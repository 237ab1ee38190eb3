package v1alpha1

// MaintenanceLabel marks a Node that the server empties for an operation. Runtimes and probes leave such a Node and avoid it, also when
// it is not cordoned.
const MaintenanceLabel = "fieldplane.dev/maintenance"

// Underway reports whether an operation has begun and has not failed. Only one machine of a cluster has such an operation.
func (o *MachineOperation) Underway() bool {
	return o != nil && o.Step != StepWaiting && o.Step != StepFailed
}

// Removes reports whether the operation takes the machine out of its cluster.
func (o *MachineOperation) Removes() bool {
	return o != nil && (o.Type == OperationReset || o.Type == OperationReplace)
}
