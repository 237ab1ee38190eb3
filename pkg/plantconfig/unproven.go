package plantconfig

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// SetConnectionUnproven records that a device has not responded with the connection settings of a generation. A device that is off looks
// like one that ignores wrong settings, and only this history distinguishes them.
func SetConnectionUnproven(status *v1alpha1.IOModuleStatus, generation int64, now metav1.Time) {
	meta.SetStatusCondition(&status.Conditions, metav1.Condition{
		Type: v1alpha1.ConditionConnectionUnproven, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonNeverSeen,
		Message: "the device has not responded since its connection settings were set", ObservedGeneration: generation,
		LastTransitionTime: now,
	})
}
