package decision

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// This file keeps a Unit from being Ready while an interlock, completeWhen, safeWhen or a step has no good value. That only informs users:
// no hold and no command depends on Ready.

// missingValue returns the condition Ready for a Unit that lacks such a value, and otherwise nil.
func (b *statusBuilder) missingValue() *metav1.Condition {
	if !b.runtimeReports() {
		// The server has just started. That does not repair a sensor.
		stored := meta.FindStatusCondition(b.status.Conditions, v1alpha1.ConditionReady)
		if stored != nil && stored.Reason == v1alpha1.ReasonBadMeasurement {
			return stored
		}
		return nil
	}
	missing := b.Runtime.Reported.MissingValues
	overdue := slices.Clone(missing.Overdue)
	for _, trip := range b.tripped() {
		if trip.BadQualityTag != "" {
			overdue = append(overdue, trip.BadQualityTag)
		}
	}
	if use := b.firstUse(overdue); use != "" {
		return &metav1.Condition{
			Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonBadMeasurement,
			Message: use + " has no good value; check its address and its sensor",
		}
	}
	// A Unit stays Ready in a tolerated gap. But it does not become Ready, because the address of a new tag may be wrong.
	if meta.IsStatusConditionTrue(b.status.Conditions, v1alpha1.ConditionReady) {
		return nil
	}
	if use := b.firstUse(missing.Awaited); use != "" {
		return &metav1.Condition{
			Status: metav1.ConditionUnknown, Reason: v1alpha1.ReasonModuleNotMeasured, Message: use + " has no good value yet",
		}
	}
	return nil
}

// firstUse returns where the Unit relies on one of the tags, such as "interlock overfill: tank/level", or "".
func (b *statusBuilder) firstUse(tags []string) string {
	if len(tags) == 0 {
		return ""
	}
	for _, interlock := range b.Unit.Spec.Interlocks {
		if tag := firstTagIn(&interlock.TagCondition, tags); tag != "" && b.inEffect(interlock.Name) {
			return "interlock " + interlock.Name + ": " + tag
		}
	}
	if when := b.Unit.Spec.CompleteWhen; when != nil {
		if tag := firstTagIn(&when.TagCondition, tags); tag != "" {
			return "completeWhen: " + tag
		}
	}
	if tag := b.supervisedTag(tags); tag != "" {
		return "safeWhen: " + tag
	}
	for _, name := range v1alpha1.SequenceNames() {
		for _, step := range b.Unit.Spec.Sequences.Declared(name) {
			if step.Until == nil {
				continue
			}
			if tag := firstTagIn(&step.Until.TagCondition, tags); tag != "" && !b.tagOutOfService(tag) {
				return string(name) + " sequence: " + tag
			}
		}
	}
	return ""
}
