package runtimeapi

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// SafeState reports whether the equipment of a Unit that holds shows its safe state. The Unit's condition and MQTT both use it.
func (r *ReportedState) SafeState() metav1.ConditionStatus {
	equipment := r.equipmentState()
	// An outstanding output does not show its safe value. With one of these reasons, the result is Unknown instead of
	// False. The reason is empty during the first attempts to write.
	inconclusive := []string{"", ReasonOutOfService, ReasonUnobserved}
	outputFailed := slices.ContainsFunc(r.Outstanding, func(w HoldWrite) bool { return !slices.Contains(inconclusive, w.Reason) })
	switch {
	case outputFailed, equipment == EquipmentNotSafe:
		return metav1.ConditionFalse
	case len(r.Outstanding) > 0, equipment != EquipmentSafe, r.BeforeSafeValues:
		return metav1.ConditionUnknown
	default:
		return metav1.ConditionTrue
	}
}

// AtGoal reports whether the runtime of a Unit that holds has nothing left to do: all equipment that it supervises is safe.
func (r *ReportedState) AtGoal() bool {
	equipment := r.equipmentState()
	stopped := equipment == EquipmentSafe || equipment == EquipmentUnsupervised
	outputsDone := !r.BeforeSafeValues && !slices.ContainsFunc(r.Outstanding, HoldWrite.Supervised)
	return stopped && outputsDone
}

// Supervised reports whether the output is in service, and belongs to the Unit.
func (w HoldWrite) Supervised() bool {
	return w.Reason != ReasonOutOfService && w.Reason != ReasonSkipped
}

// equipmentState returns whether the equipment has stopped. A Unit without safeWhen and stop commands has nothing to wait for.
func (r *ReportedState) equipmentState() EquipmentState {
	if r.Equipment == nil {
		return EquipmentSafe
	}
	return r.Equipment.State
}
