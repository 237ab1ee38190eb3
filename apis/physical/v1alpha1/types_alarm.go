package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +genclient
// +genclient:noStatus
// +genclient:method=Acknowledge,verb=create,subresource=acknowledge,input=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.AlarmAcknowledgeRequest,result=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.AlarmAcknowledgeRequest
// +genclient:method=Shelve,verb=create,subresource=shelve,input=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.AlarmShelveRequest,result=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.AlarmShelveRequest
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// Alarm is an ISA-18.2 alarm: a condition that requires an operator response. Only the server creates and deletes Alarms, one for each
// source. An Alarm stays until it has ended and a user has acknowledged it.
type Alarm struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata. One source always has the same name.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Source of the alarm.
	// +required
	Spec AlarmSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// State of the alarm.
	// +optional
	Status AlarmStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AlarmList is a list of Alarms.
type AlarmList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The Alarms.
	Items []Alarm `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// AlarmSpec is the source of an alarm. It is immutable.
type AlarmSpec struct {
	// Kind of the affected object: Unit, IOModule, Controller, TalosMachine or TalosCluster. Namespace for an exhausted budget, and Server
	// for fieldplane itself.
	// +required
	// +k8s:required
	Kind string `json:"kind" protobuf:"bytes,1,opt,name=kind"`
	// Name of that object.
	// +required
	// +k8s:required
	Name string `json:"name" protobuf:"bytes,2,opt,name=name"`
	// Machine-readable reason, for example OutsideLimits or Held. docs/reference/alarms.md lists them.
	// +required
	// +k8s:required
	Reason string `json:"reason" protobuf:"bytes,3,opt,name=reason"`
	// Affected tag of the Unit, as CONTROLMODULE/TAG.
	// +optional
	// +k8s:optional
	Tag string `json:"tag,omitempty" protobuf:"bytes,4,opt,name=tag"`
	// Limit that the tag value exceeds.
	// +optional
	// +k8s:optional
	Limit AlarmLimit `json:"limit,omitempty" protobuf:"bytes,5,opt,name=limit,casttype=AlarmLimit"`
	// Affected interlock of the Unit.
	// +optional
	// +k8s:optional
	Interlock string `json:"interlock,omitempty" protobuf:"bytes,6,opt,name=interlock"`
}

// AlarmState is an ISA-18.2 alarm state. A source in the Normal state has no Alarm.
// +enum
// +k8s:enum
type AlarmState string

const (
	// AlarmUnacknowledged: the alarm is active, and waits for an operator.
	AlarmUnacknowledged AlarmState = "Unacknowledged"
	// AlarmAcknowledged: the alarm is active, and an operator has acknowledged it. With returnedAt, it has ended, and the server deletes
	// it.
	AlarmAcknowledged AlarmState = "Acknowledged"
	// AlarmReturned: the alarm has ended, and no operator has acknowledged it.
	AlarmReturned AlarmState = "Returned"
	// AlarmShelved: an operator has shelved the alarm for a limited time. It may be active or inactive.
	AlarmShelved AlarmState = "Shelved"
)

// AlarmStatus is the state of an alarm.
type AlarmStatus struct {
	// Unacknowledged, Acknowledged, Returned or Shelved.
	// +optional
	// +k8s:optional
	State AlarmState `json:"state,omitempty" protobuf:"bytes,1,opt,name=state,casttype=AlarmState"`
	// ID of the last occurrence. An acknowledgement refers to it.
	// +optional
	// +k8s:optional
	OccurrenceID string `json:"occurrenceID,omitempty" protobuf:"bytes,2,opt,name=occurrenceID"`
	// Number of occurrences since the source was last Normal.
	// +optional
	// +k8s:optional
	Count int32 `json:"count,omitempty" protobuf:"varint,3,opt,name=count"`
	// High, Medium or Low. A root cause has at least the priority of the alarms that it suppresses.
	// +optional
	// +k8s:optional
	Priority AlarmPriority `json:"priority,omitempty" protobuf:"bytes,4,opt,name=priority,casttype=AlarmPriority"`
	// Alarm summary, at most 60 characters. For example: tank/level is above 80 %.
	// +optional
	// +k8s:optional
	Summary string `json:"summary,omitempty" protobuf:"bytes,5,opt,name=summary"`
	// Operator instruction.
	// +optional
	// +k8s:optional
	Instruction string `json:"instruction,omitempty" protobuf:"bytes,6,opt,name=instruction"`
	// Additional details, such as values and the device error.
	// +optional
	// +k8s:optional
	Details string `json:"details,omitempty" protobuf:"bytes,7,opt,name=details"`
	// When the last occurrence began.
	// +optional
	// +k8s:optional
	RaisedAt *metav1.Time `json:"raisedAt,omitempty" protobuf:"bytes,8,opt,name=raisedAt"`
	// When the last occurrence ended. Absent while the alarm is active.
	// +optional
	// +k8s:optional
	ReturnedAt *metav1.Time `json:"returnedAt,omitempty" protobuf:"bytes,9,opt,name=returnedAt"`
	// Acknowledgement of the last occurrence.
	// +optional
	// +k8s:optional
	Acknowledgement *AlarmAcknowledgement `json:"acknowledgement,omitempty" protobuf:"bytes,10,opt,name=acknowledgement"`
	// Who shelved the alarm, and until when. Set only in the Shelved state.
	// +optional
	// +k8s:optional
	Shelf *AlarmShelf `json:"shelf,omitempty" protobuf:"bytes,11,opt,name=shelf"`
	// The most urgent of the alarms that this one suppresses, at most 20. They have no Alarm of their own.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Consequences []AlarmConsequence `json:"consequences,omitempty" protobuf:"bytes,14,rep,name=consequences"`
	// Total number of alarms that this one suppresses.
	// +optional
	// +k8s:optional
	ConsequenceCount int32 `json:"consequenceCount,omitempty" protobuf:"varint,15,opt,name=consequenceCount"`
}

// AlarmConsequence is an alarm that its root cause suppresses.
type AlarmConsequence struct {
	// Source of the suppressed alarm.
	// +required
	Source AlarmSpec `json:"source" protobuf:"bytes,1,opt,name=source"`
	// Alarm summary, at most 60 characters.
	// +required
	Summary string `json:"summary" protobuf:"bytes,2,opt,name=summary"`
	// High, Medium or Low.
	// +optional
	// +k8s:optional
	Priority AlarmPriority `json:"priority,omitempty" protobuf:"bytes,3,opt,name=priority,casttype=AlarmPriority"`
}

// AlarmAcknowledgement records who acknowledged an alarm.
type AlarmAcknowledgement struct {
	// Authenticated user.
	// +required
	Actor string `json:"actor" protobuf:"bytes,1,opt,name=actor"`
	// When the user acknowledged the alarm.
	// +required
	AcknowledgedAt metav1.Time `json:"acknowledgedAt" protobuf:"bytes,2,opt,name=acknowledgedAt"`
	// The user's comment.
	// +optional
	// +k8s:optional
	Reason string `json:"reason,omitempty" protobuf:"bytes,3,opt,name=reason"`
}

// AlarmShelf records who shelved an alarm, why, and for how long.
type AlarmShelf struct {
	// Authenticated user.
	// +required
	Actor string `json:"actor" protobuf:"bytes,1,opt,name=actor"`
	// Reason that the user gave.
	// +required
	Reason string `json:"reason" protobuf:"bytes,2,opt,name=reason"`
	// When shelving expires. An active alarm then becomes Unacknowledged.
	// +required
	Until metav1.Time `json:"until" protobuf:"bytes,3,opt,name=until"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AlarmAcknowledgeRequest acknowledges an alarm. POST it to alarms/acknowledge. An acknowledgement does not end a hold or reset an
// interlock.
type AlarmAcknowledgeRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the Alarm.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The acknowledgement.
	// +required
	Spec AlarmAcknowledgeRequestSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
}

// AlarmAcknowledgeRequestSpec names the occurrence that a user has seen.
type AlarmAcknowledgeRequestSpec struct {
	// The status.occurrenceID that you have seen. If the alarm has recurred since then, the server refuses the request.
	// +required
	// +k8s:required
	// +k8s:maxLength=128
	OccurrenceID string `json:"occurrenceID" protobuf:"bytes,1,opt,name=occurrenceID"`
	// Note for the journal, at most 1024 characters.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Reason string `json:"reason,omitempty" protobuf:"bytes,2,opt,name=reason"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AlarmShelveRequest shelves or unshelves an alarm. POST it to alarms/shelve. A shelved alarm is muted and is not counted. It is still
// recorded, and its cause still holds a Unit. It suppresses no other alarm. NotSafe cannot be shelved.
type AlarmShelveRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the Alarm.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The shelving request.
	// +optional
	Spec AlarmShelveRequestSpec `json:"spec,omitempty" protobuf:"bytes,2,opt,name=spec"`
}

// AlarmShelveRequestSpec defines how to shelve an alarm. Set either duration and reason, or unshelve.
type AlarmShelveRequestSpec struct {
	// Shelving duration, from now, 1s to 168h.
	// +optional
	// +k8s:optional
	Duration *metav1.Duration `json:"duration,omitempty" protobuf:"bytes,1,opt,name=duration"`
	// Why you shelve the alarm, at most 1024 characters.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Reason string `json:"reason,omitempty" protobuf:"bytes,2,opt,name=reason"`
	// Unshelve the alarm now. An active alarm then becomes Acknowledged.
	// +optional
	// +k8s:optional
	Unshelve bool `json:"unshelve,omitempty" protobuf:"varint,3,opt,name=unshelve"`
}
