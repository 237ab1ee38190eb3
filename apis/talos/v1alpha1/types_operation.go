package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// OperationType is the kind of an operation.
// +enum
// +k8s:enum
type OperationType string

const (
	// OperationConfigure sends a changed configuration that needs no reboot.
	OperationConfigure OperationType = "Configure"
	// OperationUpgrade installs another version of Talos and reboots.
	OperationUpgrade OperationType = "Upgrade"
	// OperationReboot reboots the machine, into its pending configuration if it has one.
	OperationReboot OperationType = "Reboot"
	// OperationReset removes the machine from its cluster and erases its configuration and data.
	OperationReset OperationType = "Reset"
	// OperationReplace removes a dead machine from its cluster.
	OperationReplace OperationType = "Replace"
)

// OperationStep is the progress of an operation.
// +enum
// +k8s:enum
type OperationStep string

const (
	// StepWaiting: the operation has not begun. The message shows what it waits for.
	StepWaiting OperationStep = "Waiting"
	// StepChecking: the server checks the Units for the last time before it sends a configuration.
	StepChecking OperationStep = "Checking"
	// StepApplying: the machine is receiving its configuration, or has it and is not healthy with it yet.
	StepApplying OperationStep = "Applying"
	// StepInstalling: the machine pulls and installs Talos. Its pods keep running.
	StepInstalling OperationStep = "Installing"
	// StepDraining: the Node is being drained.
	StepDraining OperationStep = "Draining"
	// StepRebooting: the machine reboots, or has rebooted and is not ready yet.
	StepRebooting OperationStep = "Rebooting"
	// StepRemoving: the machine leaves etcd and Kubernetes.
	StepRemoving OperationStep = "Removing"
	// StepErasing: the machine erases its data for a reset, and reboots into maintenance mode.
	StepErasing OperationStep = "Erasing"
	// StepFailed: the operation has stopped. The message shows what to do.
	StepFailed OperationStep = "Failed"
)

// MachineOperation is work that can disrupt a running machine.
type MachineOperation struct {
	// Unique operation ID. A ConsentRequest refers to it.
	// +required
	ID string `json:"id" protobuf:"bytes,12,opt,name=id"`
	// Configure, Upgrade, Reboot, Reset or Replace.
	// +required
	// +k8s:required
	Type OperationType `json:"type" protobuf:"bytes,1,opt,name=type,casttype=OperationType"`
	// Waiting, Checking, Applying, Installing, Draining, Rebooting, Removing, Erasing or
	// Failed. The server stores a step before it begins.
	// +required
	// +k8s:required
	Step OperationStep `json:"step" protobuf:"bytes,2,opt,name=step,casttype=OperationStep"`
	// Human-readable progress message. After a failure, it explains how to recover.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,3,opt,name=message"`
	// When the operation was requested or planned.
	// +required
	CreatedAt metav1.Time `json:"createdAt" protobuf:"bytes,4,opt,name=createdAt"`
	// When the current step began.
	// +optional
	// +k8s:optional
	StepStartedAt *metav1.Time `json:"stepStartedAt,omitempty" protobuf:"bytes,5,opt,name=stepStartedAt"`
	// User who requested a reboot, reset or replacement.
	// +optional
	// +k8s:optional
	RequestedBy string `json:"requestedBy,omitempty" protobuf:"bytes,6,opt,name=requestedBy"`
	// Details of an upgrade.
	// +optional
	// +k8s:optional
	Upgrade *MachineUpgrade `json:"upgrade,omitempty" protobuf:"bytes,7,opt,name=upgrade"`
	// Configuration to apply. For a reboot, it is set only if a configuration is pending.
	// +optional
	// +k8s:optional
	Change *MachineChange `json:"change,omitempty" protobuf:"bytes,13,opt,name=change"`
	// Kernel boot ID before the reboot.
	// +optional
	// +k8s:optional
	BootID string `json:"bootID,omitempty" protobuf:"bytes,8,opt,name=bootID"`
	// Effects that a user has accepted.
	// +optional
	// +k8s:optional
	Consent *Consent `json:"consent,omitempty" protobuf:"bytes,10,opt,name=consent"`
	// What the operation waits for, and its effects.
	Assessment `json:",inline" protobuf:"bytes,11,opt,name=assessment"`
}

// MachineChange is a change of a running machine's configuration.
type MachineChange struct {
	// SHA-256 of the new configuration.
	// +required
	ConfigHash string `json:"configHash" protobuf:"bytes,1,opt,name=configHash"`
	// Whether control plane static pods restart. The change is then done only when the Kubernetes API shows the new pods.
	// +optional
	// +k8s:optional
	RestartsControlPlane bool `json:"restartsControlPlane,omitempty" protobuf:"varint,2,opt,name=restartsControlPlane"`
	// Whether the change counts as a repair, because the machine was already unhealthy before it. A repair that fails does not stop the
	// repair of other machines.
	// +optional
	// +k8s:optional
	Repair bool `json:"repair,omitempty" protobuf:"varint,3,opt,name=repair"`
	// When the machine became healthy with the new configuration.
	// +optional
	// +k8s:optional
	HealthyAt *metav1.Time `json:"healthyAt,omitempty" protobuf:"bytes,4,opt,name=healthyAt"`
}

// UnverifiedChange is a change that may have broken its machine. It ends when that machine is healthy with it, when the cluster's
// configuration changes, or when a user resumes paused upgrades.
type UnverifiedChange struct {
	// Name of the TalosMachine that received the change.
	// +required
	MachineName string `json:"machineName" protobuf:"bytes,1,opt,name=machineName"`
	// Keyed hash of the cluster's configuration inputs at that time.
	// +required
	SourceHash string `json:"sourceHash" protobuf:"bytes,2,opt,name=sourceHash"`
	// When the server sent the change.
	// +required
	SentAt metav1.Time `json:"sentAt" protobuf:"bytes,3,opt,name=sentAt"`
	// Whether a machine has rolled the change back. See its status.rollback.
	// +optional
	// +k8s:optional
	RolledBack bool `json:"rolledBack,omitempty" protobuf:"varint,4,opt,name=rolledBack"`
}

// ClusterLock names the only operation of a cluster that may disrupt a machine.
type ClusterLock struct {
	// Name of the TalosMachine.
	// +required
	MachineName string `json:"machineName" protobuf:"bytes,1,opt,name=machineName"`
	// Value of status.operation.id of the machine.
	// +required
	OperationID string `json:"operationID" protobuf:"bytes,2,opt,name=operationID"`
	// When the operation acquired the lock.
	// +required
	AcquiredAt metav1.Time `json:"acquiredAt" protobuf:"bytes,3,opt,name=acquiredAt"`
	// What the operation makes unavailable. It is set from the last check of the Units until the operation
	// ends or fails. Meanwhile the Units that depend on that part cannot start.
	// +optional
	// +k8s:optional
	Outage *Outage `json:"outage,omitempty" protobuf:"bytes,4,opt,name=outage"`
}

// Outage is the part of the host cluster that an operation stops.
type Outage struct {
	// Node that stops. Absent if all pods keep running.
	// +optional
	// +k8s:optional
	NodeName string `json:"nodeName,omitempty" protobuf:"bytes,1,opt,name=nodeName"`
	// Whether fieldplane's server or the Kubernetes API stops, so that no Unit can receive a HOLD.
	// +optional
	// +k8s:optional
	HoldUnavailable bool `json:"holdUnavailable,omitempty" protobuf:"varint,2,opt,name=holdUnavailable"`
}

// MachineUpgrade is a Talos upgrade on one machine.
type MachineUpgrade struct {
	// Target version.
	// +optional
	// +k8s:optional
	TalosVersion string `json:"talosVersion,omitempty" protobuf:"bytes,1,opt,name=talosVersion"`
	// Version before the upgrade.
	// +optional
	// +k8s:optional
	PreviousVersion string `json:"previousVersion,omitempty" protobuf:"bytes,2,opt,name=previousVersion"`
	// Installer image.
	// +optional
	// +k8s:optional
	Image string `json:"image,omitempty" protobuf:"bytes,3,opt,name=image"`
	// Schematic that the machine ran before the upgrade, and must run after it.
	// +optional
	// +k8s:optional
	Schematic string `json:"schematic,omitempty" protobuf:"bytes,4,opt,name=schematic"`
}

// Consent lists the effects that a user accepts for one operation.
type Consent struct {
	// Namespaces whose active Units may be held, or may run while no HOLD can be sent. The user needs the override verb on units/command in
	// each. At most 256.
	// +optional
	// +k8s:optional
	// +listType=atomic
	// +k8s:maxItems=256
	Namespaces []string `json:"namespaces,omitempty" protobuf:"bytes,1,rep,name=namespaces"`
	// Accepts that etcd loses its quorum, so that the Kubernetes API is down.
	// +optional
	// +k8s:optional
	AcceptQuorumLoss bool `json:"acceptQuorumLoss,omitempty" protobuf:"varint,2,opt,name=acceptQuorumLoss"`
	// Accepts a reboot without a drain if the Kubernetes API does not respond, and an operation while the cluster health is unknown.
	// +optional
	// +k8s:optional
	SkipDrain bool `json:"skipDrain,omitempty" protobuf:"varint,3,opt,name=skipDrain"`
	// Why the user gives consent. It is recorded in an Event.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Reason string `json:"reason,omitempty" protobuf:"bytes,4,opt,name=reason"`
	// Authenticated user who gave consent. The server sets it.
	// +optional
	// +k8s:optional
	User string `json:"user,omitempty" protobuf:"bytes,5,opt,name=user"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ConsentRequest accepts the effects of a machine's operation. POST it to
// talosmachines/consent. It replaces status.operation.consent, so an empty consent
// withdraws an earlier one.
type ConsentRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the machine.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The request.
	// +required
	Spec ConsentRequestSpec `json:"spec,omitempty" protobuf:"bytes,2,opt,name=spec"`
}

// ConsentRequestSpec names an operation and the accepted effects.
type ConsentRequestSpec struct {
	// Value of status.operation.id. The request is refused if the machine has another operation.
	// +required
	OperationID string `json:"operationID" protobuf:"bytes,1,opt,name=operationID"`
	// Accepted effects.
	// +optional
	Consent Consent `json:"consent,omitempty" protobuf:"bytes,2,opt,name=consent"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// RemovalRequest removes a machine from its cluster. POST it to talosmachines/reset to erase a running machine, or to talosmachines/replace
// to remove a dead one. With dryRun, the response only shows the effects. status.operation of the machine shows the progress.
type RemovalRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the machine.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The request.
	// +optional
	Spec RemovalRequestSpec `json:"spec,omitempty" protobuf:"bytes,2,opt,name=spec"`
	// The response.
	// +optional
	Status RemovalRequestStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// RemovalRequestSpec confirms the removal.
type RemovalRequestSpec struct {
	// Name of the machine, as a confirmation. A dry run does not need it.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=253
	Confirm string `json:"confirm,omitempty" protobuf:"bytes,1,opt,name=confirm"`
}

// RemovalRequestStatus shows the effects of a removal.
type RemovalRequestStatus struct {
	// What is erased or deleted.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Erased []string `json:"erased,omitempty" protobuf:"bytes,1,rep,name=erased"`
	// What stays on the machine.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Kept []string `json:"kept,omitempty" protobuf:"bytes,2,rep,name=kept"`
	// What the removal would wait for, and its effects. The server refuses a request if a blocker is not overridable.
	Assessment `json:",inline" protobuf:"bytes,5,opt,name=assessment"`
}
