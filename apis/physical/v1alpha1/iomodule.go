package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Writable reports whether the access allows writes.
func (a Access) Writable() bool { return a == AccessWrite || a == AccessReadWrite }

// DeviceReplaced returns the condition of an Online IOModule at whose address another device responds, or nil.
func (m *IOModule) DeviceReplaced() *metav1.Condition {
	if m.Status.State != ModuleOnline {
		return nil
	}
	return meta.FindStatusCondition(m.Status.Conditions, ConditionDeviceReplaced)
}
