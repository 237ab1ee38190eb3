package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// +genclient
// +genclient:onlyVerbs=get,list,watch
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// JournalRecord is one journal entry: what happened, when, who did it, and why. Only the server adds records, and records are immutable. A
// record outlives its object.
type JournalRecord struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. Name and resourceVersion are the record's sequence number. A later record has a higher number.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// When the event occurred. For equipment events, the runtime's clock is used.
	// +required
	OccurredAt metav1.MicroTime `json:"occurredAt" protobuf:"bytes,2,opt,name=occurredAt"`
	// When the journal stored the record.
	// +required
	RecordedAt metav1.MicroTime `json:"recordedAt" protobuf:"bytes,3,opt,name=recordedAt"`
	// Record type.
	// +required
	// +k8s:required
	Type RecordType `json:"type" protobuf:"bytes,4,opt,name=type,casttype=RecordType"`
	// Machine-readable action: the command, the new state, or a verb such as Updated or Acknowledged. docs/reference/journal.md lists the
	// actions of each type.
	// +optional
	// +k8s:optional
	Action string `json:"action,omitempty" protobuf:"bytes,5,opt,name=action"`
	// Affected object. Absent if the record is about the journal or the store.
	// +optional
	// +k8s:optional
	Object *RecordObject `json:"object,omitempty" protobuf:"bytes,6,opt,name=object"`
	// Part of the object: a tag as CONTROLMODULE/TAG, an interlock, or the cause of a hold.
	// +optional
	// +k8s:optional
	Subject string `json:"subject,omitempty" protobuf:"bytes,7,opt,name=subject"`
	// Unit that the object is, or belongs to.
	// +optional
	// +k8s:optional
	Unit string `json:"unit,omitempty" protobuf:"bytes,8,opt,name=unit"`
	// ID of the Unit's run at that time.
	// +optional
	// +k8s:optional
	RunID string `json:"runID,omitempty" protobuf:"bytes,9,opt,name=runID"`
	// Authenticated user who performed the action. Absent if no user was involved.
	// +optional
	// +k8s:optional
	Actor string `json:"actor,omitempty" protobuf:"bytes,10,opt,name=actor"`
	// Reason that the user gave.
	// +optional
	// +k8s:optional
	Reason string `json:"reason,omitempty" protobuf:"bytes,11,opt,name=reason"`
	// Whether the user acted with override.
	// +optional
	// +k8s:optional
	Override bool `json:"override,omitempty" protobuf:"varint,12,opt,name=override"`
	// Result of a request, for example Done, Refused or Uncertain.
	// +optional
	// +k8s:optional
	Outcome string `json:"outcome,omitempty" protobuf:"bytes,13,opt,name=outcome"`
	// Human-readable details.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,14,opt,name=message"`
	// Previous and new values.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Changes []RecordChange `json:"changes,omitempty" protobuf:"bytes,15,rep,name=changes"`
	// Correlation ID shared by the records of one command, hold, operation or alarm occurrence.
	// +optional
	// +k8s:optional
	CorrelationID string `json:"correlationID,omitempty" protobuf:"bytes,16,opt,name=correlationID"`
	// Priority of an alarm.
	// +optional
	// +k8s:optional
	Priority AlarmPriority `json:"priority,omitempty" protobuf:"bytes,17,opt,name=priority,casttype=AlarmPriority"`
	// End of the period that began at occurredAt. Only records about a period have it: a gap in the journal, an override, a shelved alarm,
	// a series of repeated events, or the lifetime of a credential.
	// +optional
	// +k8s:optional
	Until *metav1.MicroTime `json:"until,omitempty" protobuf:"bytes,18,opt,name=until"`
	// Number of repeats that the record represents, from occurredAt to until. Absent for a single event.
	// +optional
	// +k8s:optional
	Count int32 `json:"count,omitempty" protobuf:"varint,19,opt,name=count"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// JournalRecordList is a page of the journal.
type JournalRecordList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata. A watch from its resourceVersion gets all later records.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The records, ordered by sequence number.
	Items []JournalRecord `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// RecordType is the category of a journal record.
// +enum
// +k8s:enum
type RecordType string

const (
	// RecordCommand: a command to a Unit, and its outcome.
	RecordCommand RecordType = "Command"
	// RecordState: a Unit has a new state.
	RecordState RecordType = "State"
	// RecordHold: a hold has a new cause, or a failed stop has begun or ended.
	RecordHold RecordType = "Hold"
	// RecordRun: a run has begun or ended, or its parameters, rules or result were recorded.
	RecordRun RecordType = "Run"
	// RecordInterlock: an interlock has tripped or cleared, or a tripped interlock was disarmed.
	RecordInterlock RecordType = "Interlock"
	// RecordStep: the runtime has executed a sequence step.
	RecordStep RecordType = "Step"
	// RecordStop: the runtime has written safe values, repeated a stop command or delivered a pending stop, or a device has refused that.
	RecordStop RecordType = "Stop"
	// RecordWrite: a user wrote a value to a tag.
	RecordWrite RecordType = "Write"
	// RecordEdit: an object was created, changed or deleted.
	RecordEdit RecordType = "Edit"
	// RecordOverride: a timed override has begun or ended.
	RecordOverride RecordType = "Override"
	// RecordDevice: an IOModule has a new state.
	RecordDevice RecordType = "Device"
	// RecordAlarm: an alarm has begun or ended, or a user has acknowledged or shelved it.
	RecordAlarm RecordType = "Alarm"
	// RecordApproval: a machine was approved or rejected, or its approval was withdrawn.
	RecordApproval RecordType = "Approval"
	// RecordCredential: a cluster certificate was issued to a user.
	RecordCredential RecordType = "Credential"
	// RecordMachine: a machine has a new phase, or its operation a new step.
	RecordMachine RecordType = "Machine"
	// RecordBackup: a backup was taken or has failed, or the store was restored.
	RecordBackup RecordType = "Backup"
	// RecordExport: a user read the journal.
	RecordExport RecordType = "Export"
	// RecordGap: records between occurredAt and until may be missing.
	RecordGap RecordType = "Gap"
)

// RecordObject names the object of a record. It is in the namespace of the record.
type RecordObject struct {
	// Kind of the object, for example Unit or TalosMachine.
	// +required
	// +k8s:required
	Kind string `json:"kind" protobuf:"bytes,1,opt,name=kind"`
	// Name of the object.
	// +required
	// +k8s:required
	Name string `json:"name" protobuf:"bytes,2,opt,name=name"`
	// UID of the object. A later object with the same name has a different UID.
	// +optional
	// +k8s:optional
	UID types.UID `json:"uid,omitempty" protobuf:"bytes,3,opt,name=uid,casttype=k8s.io/apimachinery/pkg/types.UID"`
}

// RecordChange is a value before and after a change.
type RecordChange struct {
	// Path of a field, such as spec.tags[level].alarm.high, or a tag as CONTROLMODULE/TAG.
	// +required
	// +k8s:required
	Field string `json:"field" protobuf:"bytes,1,opt,name=field"`
	// Previous value as a string. Absent if there was none, or if it is not known.
	// +optional
	// +k8s:optional
	From string `json:"from,omitempty" protobuf:"bytes,2,opt,name=from"`
	// New value as a string. Absent if there is none.
	// +optional
	// +k8s:optional
	To string `json:"to,omitempty" protobuf:"bytes,3,opt,name=to"`
}
