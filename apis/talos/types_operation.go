package talos

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// OperationType is the kind of an operation.
type OperationType string

const (
	// OperationUpgrade installs another version of Talos and reboots.
	OperationUpgrade OperationType = "Upgrade"
	// OperationReboot reboots into a waiting configuration.
	OperationReboot OperationType = "Reboot"
	// OperationRestart restarts the only Kubernetes API server of the host cluster, for another version or setting.
	OperationRestart OperationType = "Restart"
	// OperationReset removes the machine from its cluster and erases its configuration and data.
	OperationReset OperationType = "Reset"
	// OperationReplace removes a dead machine from its cluster.
	OperationReplace OperationType = "Replace"
)

// OperationStep is the progress of an operation.
type OperationStep string

const (
	// StepWaiting: the operation has not begun. The message shows what it waits for.
	StepWaiting OperationStep = "Waiting"
	// StepInstalling: the machine pulls and installs Talos. Its pods keep running.
	StepInstalling OperationStep = "Installing"
	// StepDraining: the pods leave the Node.
	StepDraining OperationStep = "Draining"
	// StepRebooting: the machine reboots, or has rebooted and is not ready yet.
	StepRebooting OperationStep = "Rebooting"
	// StepRemoving: the machine leaves etcd and Kubernetes. A reset also erases it.
	StepRemoving OperationStep = "Removing"
	// StepFailed: the operation has stopped. The message shows what to do.
	StepFailed OperationStep = "Failed"
)

// MachineOperation is work that takes a running machine out of service.
type MachineOperation struct {
	// Upgrade, Reboot, Restart, Reset or Replace.
	Type OperationType
	// Waiting, Installing, Draining, Rebooting, Removing or Failed. The server stores a step before it begins.
	Step OperationStep
	// What the operation does or waits for. After a failure: what to do.
	Message string
	// When the operation was requested or planned. It identifies the operation in a ConsentRequest.
	CreatedAt metav1.Time
	// When the current step began.
	StepStartedAt *metav1.Time
	// User who requested a reboot, reset or replacement.
	RequestedBy string
	// Details of an upgrade.
	Upgrade *MachineUpgrade
	// Boot id of the machine's kernel before the reboot.
	BootID string
	// Effects of the operation on Units and the cluster.
	Impact *RebootImpact
	// Effects that a user has accepted.
	Consent *Consent
}

// MachineUpgrade is an upgrade of Talos on one machine.
type MachineUpgrade struct {
	// Target version.
	TalosVersion string
	// Version before the upgrade.
	FormerVersion string
	// Installer image.
	Image string
	// Schematic that the machine ran before the upgrade, and must run after it.
	Schematic string
	// Value of the cluster's spec.upgrade.attempt at which the upgrade began.
	Attempt int32
}

// RebootImpact shows what happens while a machine is away.
type RebootImpact struct {
	// Name of the machine's Node.
	NodeName string
	// Active Units whose runtimes or probes move to other nodes without a hold, as
	// NAMESPACE/NAME. At most 64 are listed.
	MovingUnits []string
	// Active Units that need this machine, as NAMESPACE/NAME with the reason. At most 64
	// are listed. The operation waits until they are at rest. With consent, the server holds them.
	BlockingUnits []string
	// Why no HOLD can be sent meanwhile, if there are active Units. The operation waits until
	// all Units are at rest. With consent, they keep running under their runtimes only.
	Outage string
	// Namespaces of the Units that blockingUnits and outage concern. Consent must name them all.
	Namespaces []string
	// Whether etcd loses its quorum, so that the Kubernetes API is down.
	QuorumLoss bool
	// Why the server cannot drain the Node.
	DrainProblem string
}

// Consent has the effects that a user accepts for one operation.
type Consent struct {
	// Namespaces whose active Units may be held, or may run while no HOLD can be sent. The user
	// needs the verb override on units/command in each. At most 256.
	Namespaces []string
	// Accepts that etcd loses its quorum, so that the Kubernetes API is down.
	AcceptQuorumLoss bool
	// Accepts a reboot without a drain if the Kubernetes API does not answer.
	SkipDrain bool
	// Why the user gives consent. It is recorded in an Event.
	Reason string
	// Authenticated user who gave consent. The server sets it.
	User string
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ConsentRequest accepts the effects of a machine's operation. POST it to
// talosmachines/consent. It replaces status.operation.consent, so an empty consent
// withdraws an earlier one.
type ConsentRequest struct {
	metav1.TypeMeta
	// Object metadata. If you set a name, it must be the name of the machine.
	metav1.ObjectMeta

	// The request.
	Spec ConsentRequestSpec
}

// ConsentRequestSpec names an operation and the accepted effects.
type ConsentRequestSpec struct {
	// Value of status.operation.createdAt. The request is refused if the machine has another operation.
	OperationCreatedAt metav1.Time
	// Accepted effects.
	Consent Consent
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// RemovalRequest takes a machine out of its cluster. POST it to talosmachines/reset to erase
// a running machine, or to talosmachines/replace to remove a dead one. With dryRun, the
// response only shows the effects. status.operation of the machine shows the progress.
type RemovalRequest struct {
	metav1.TypeMeta
	// Object metadata. If you set a name, it must be the name of the machine.
	metav1.ObjectMeta

	// The request.
	Spec RemovalRequestSpec
	// The response.
	Status RemovalRequestStatus
}

// RemovalRequestSpec confirms the removal.
type RemovalRequestSpec struct {
	// Name of the machine, as a confirmation. A dry run does not need it.
	Confirm string
}

// RemovalRequestStatus shows the effects of a removal.
type RemovalRequestStatus struct {
	// What is erased or deleted.
	Erased []string
	// What stays on the machine.
	Kept []string
	// Why the removal is refused. Only a dry run returns refusals; a request gets an error.
	Refusals []string
	// Effects on Units.
	Impact RebootImpact
}
