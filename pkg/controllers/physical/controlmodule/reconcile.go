package controlmodule

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// reconcile updates the conditions of a ControlModule.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	controlModule := c.ControlModules.ByKey(key)
	if controlModule == nil {
		return work.Again{}, nil
	}
	unitExists := c.Units.Get(key.Namespace, controlModule.Spec.UnitRef.Name) != nil
	reason, message, tags := resolve(controlModule, unitExists, func(name string) *v1alpha1.IOModule {
		return c.Index.Module(types.NamespacedName{Namespace: key.Namespace, Name: name})
	})
	var again work.Again
	unit := types.NamespacedName{Namespace: key.Namespace, Name: controlModule.Spec.UnitRef.Name}
	if unitExists && c.Index.TagCount(unit) > plantconfig.MaxUnitTags {
		reason = v1alpha1.ReasonTagInvalid
		message = fmt.Sprintf("Unit %s has more than %d tags, so its runtime omits tags of tagsFrom: move ControlModules to another Unit",
			unit.Name, plantconfig.MaxUnitTags)
		again = work.After(recountDelay)
	}
	references := metav1.Condition{
		Type: v1alpha1.ConditionReferencesResolved, Status: metav1.ConditionFalse, Reason: reason, Message: notice.Bounded(message),
		ObservedGeneration: controlModule.Generation, LastTransitionTime: metav1.NewTime(c.Clock.Now()),
	}
	if reason == v1alpha1.ReasonResolved {
		references.Status = metav1.ConditionTrue
	}
	updated := controlModule.DeepCopy()
	updated.Status.ObservedGeneration = controlModule.Generation
	updated.Status.TagCount = new(int32(tags))
	conflicts := outputConflicts(controlModule.Name, c.Index.Conflicts(controlModule))
	setConditions(&updated.Status.Conditions, references, conflicts)
	if equality.Semantic.DeepEqual(updated.Status, controlModule.Status) {
		return again, nil
	}
	_, err := c.Client.ControlModules(key.Namespace).UpdateStatus(ctx, updated, metav1.UpdateOptions{})
	return again, work.IgnoreNotFound(err)
}

// setConditions sets ReferencesResolved, OutputConflict and Ready. conflicts describes the outputs that another tag already writes, or is
// empty. The other two conditions begin as copies of references, so that all have the same generation and time.
func setConditions(conditions *[]metav1.Condition, references metav1.Condition, conflicts string) {
	meta.SetStatusCondition(conditions, references)
	// Ready repeats the first problem: that of the references, or else a conflict about an output.
	ready := references
	if conflicts != "" {
		conflict := references
		conflict.Type = v1alpha1.ConditionOutputConflict
		conflict.Status = metav1.ConditionTrue
		conflict.Reason = v1alpha1.ReasonWrittenByOtherTag
		conflict.Message = notice.Bounded(conflicts)
		meta.SetStatusCondition(conditions, conflict)
		if ready.Status == metav1.ConditionTrue {
			ready = conflict
			ready.Status = metav1.ConditionFalse
		}
	} else {
		meta.RemoveStatusCondition(conditions, v1alpha1.ConditionOutputConflict)
	}
	ready.Type = v1alpha1.ConditionReady
	meta.SetStatusCondition(conditions, ready)
}
