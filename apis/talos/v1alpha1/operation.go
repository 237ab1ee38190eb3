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

// RebootRequested reports whether a requested reboot waits or is in progress. A request that has failed, or that is older than the
// approval or the change, does not count.
func (m *TalosMachine) RebootRequested() bool {
	update := m.Status.Update
	request := m.Status.Reboot
	approval := m.Status.Approval
	switch {
	case update == nil || request == nil || request.Hash != update.Hash || request.RequestedAt == nil || request.CompletedAt != nil:
		return false
	case update.IntendedAt != nil:
		return true
	case request.IntendedAt != nil:
		return false
	}
	return !request.RequestedAt.Before(update.DetectedAt) && (approval == nil || !request.RequestedAt.Before(&approval.ApprovedAt))
}
