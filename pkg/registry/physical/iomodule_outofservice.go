package physical

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// recordOutOfService writes the condition OutOfService with the user who set or changed spec.outOfService. The IOModule's controller
// removes the condition when the time is over.
func recordOutOfService(ctx context.Context, now time.Time, module, stored *v1alpha1.IOModule) {
	spec := module.Spec.OutOfService
	switch {
	case spec == nil:
		meta.RemoveStatusCondition(&module.Status.Conditions, v1alpha1.ConditionOutOfService)
		return
	case stored != nil && equality.Semantic.DeepEqual(stored.Spec.OutOfService, spec):
		return
	}
	by := "unknown"
	if user, ok := genericapirequest.UserFrom(ctx); ok {
		by = user.GetName()
	}
	// SetStatusCondition updates the time only if the condition is new.
	meta.RemoveStatusCondition(&module.Status.Conditions, v1alpha1.ConditionOutOfService)
	meta.SetStatusCondition(&module.Status.Conditions, metav1.Condition{
		Type:               v1alpha1.ConditionOutOfService,
		Status:             metav1.ConditionTrue,
		Reason:             v1alpha1.ReasonMaintenance,
		LastTransitionTime: metav1.NewTime(now),
		Message:            fmt.Sprintf("out of service until %s by %s: %s", spec.Until.UTC().Format(time.RFC3339), by, spec.Reason),
	})
}

// outOfService returns the condition OutOfService, or nil if the device is in service.
func outOfService(module *v1alpha1.IOModule) *metav1.Condition {
	return meta.FindStatusCondition(module.Status.Conditions, v1alpha1.ConditionOutOfService)
}
