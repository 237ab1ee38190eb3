package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// OverrideType is the protection that a timed override suspends.
// +enum
// +k8s:enum
type OverrideType string

const (
	// OverrideBypass: a Unit ignores a broken sensor. The subject is an interlock, or a tag of safeWhen.
	// An edit of the subject ends the bypass.
	OverrideBypass OverrideType = "Bypass"
	// OverrideUnlock: a user may make guarded edits of a Unit and its parts in every state. The subject is that user.
	OverrideUnlock OverrideType = "Unlock"
	// OverrideOutOfService: Units start no equipment through the IOModule, and its failure does not hold them. It has no subject.
	OverrideOutOfService OverrideType = "OutOfService"
)

// TimedOverride suspends a protection for a limited time. It is not in the spec, so applying a manifest does not affect it. It also ends if
// the store is restored.
type TimedOverride struct {
	// Bypass, Unlock or OutOfService.
	// +required
	// +k8s:required
	Type OverrideType `json:"type" protobuf:"bytes,1,opt,name=type,casttype=OverrideType"`
	// Interlock or tag of safeWhen that is bypassed, or user who may edit.
	// +optional
	// +k8s:optional
	Subject string `json:"subject,omitempty" protobuf:"bytes,2,opt,name=subject"`
	// Authenticated user who requested it.
	// +required
	// +k8s:required
	Actor string `json:"actor" protobuf:"bytes,3,opt,name=actor"`
	// Reason that this user gave.
	// +required
	// +k8s:required
	Reason string `json:"reason" protobuf:"bytes,4,opt,name=reason"`
	// When the server stored it.
	// +required
	StartedAt metav1.Time `json:"startedAt" protobuf:"bytes,5,opt,name=startedAt"`
	// When it expires, unless a user ends it earlier.
	// +required
	Until metav1.Time `json:"until" protobuf:"bytes,6,opt,name=until"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// OverrideRequest begins, replaces or ends a timed override. POST it to units/override or iomodules/override. To begin or replace one, you
// also need the override verb on units/command.
type OverrideRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the Unit or IOModule.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The override.
	// +required
	Spec OverrideRequestSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// The result. The server sets it.
	// +optional
	Status OverrideRequestStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// OverrideRequestSpec defines a timed override. Set either duration and reason, or end.
type OverrideRequestSpec struct {
	// Bypass or Unlock for a Unit, OutOfService for an IOModule.
	// +required
	// +k8s:required
	Type OverrideType `json:"type" protobuf:"bytes,1,opt,name=type,casttype=OverrideType"`
	// For Bypass, an interlock, or a tag of safeWhen as CONTROLMODULE/TAG. For Unlock, the user who may edit, such as the account of a
	// GitOps tool. Defaults to the caller.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=512
	Subject string `json:"subject,omitempty" protobuf:"bytes,2,opt,name=subject"`
	// Override duration, from now, 1s to 168h.
	// +optional
	// +k8s:optional
	Duration *metav1.Duration `json:"duration,omitempty" protobuf:"bytes,3,opt,name=duration"`
	// Why the override is needed, at most 1024 characters. All users who can read the object see it.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Reason string `json:"reason,omitempty" protobuf:"bytes,4,opt,name=reason"`
	// End the override now. An Unlock without a subject ends all unlocks of the Unit.
	// +optional
	// +k8s:optional
	End bool `json:"end,omitempty" protobuf:"varint,5,opt,name=end"`
}

// OverrideRequestStatus is the result of an OverrideRequest.
type OverrideRequestStatus struct {
	// The override that has begun, or those that have ended. Empty if there was none to end.
	// +optional
	// +listType=atomic
	// +k8s:optional
	TimedOverrides []TimedOverride `json:"timedOverrides,omitempty" protobuf:"bytes,1,rep,name=timedOverrides"`
}
