package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +k8s:supportsSubresource="/status"

// Controller is a compute node that runs control and I/O programs close to the
// process. It has no tags. A remote field device is an IOModule, not a Controller.
type Controller struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Node that this Controller represents.
	// +optional
	Spec ControllerSpec `json:"spec,omitempty" protobuf:"bytes,2,opt,name=spec"`
	// State of the node.
	// +optional
	Status ControllerStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ControllerList is a list of Controllers.
type ControllerList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The Controllers.
	Items []Controller `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// HeartbeatMode selects the source of a simulation Controller's heartbeat.
// +enum
// +k8s:enum
type HeartbeatMode string

const (
	// HeartbeatManaged: the server sends the heartbeat.
	HeartbeatManaged HeartbeatMode = "Managed"
	// HeartbeatExternal: a simulator sends the heartbeat by patching status.lastAlive.
	HeartbeatExternal HeartbeatMode = "External"
	// HeartbeatSuspended: there is no heartbeat. Use it for drills.
	HeartbeatSuspended HeartbeatMode = "Suspended"
)

// ControllerSpec selects the node of the Controller. Set at most one of nodeName,
// machineRef and simulation.
type ControllerSpec struct {
	// Name of the Node. Mutually exclusive with machineRef and simulation.
	// +optional
	// +k8s:optional
	// +k8s:format=k8s-long-name
	NodeName string `json:"nodeName,omitempty" protobuf:"bytes,1,opt,name=nodeName"`
	// TalosMachine whose Node this Controller represents. The server finds the Node by the machine's SMBIOS UUID. Mutually exclusive with
	// nodeName and simulation.
	// +optional
	// +k8s:optional
	MachineRef *MachineReference `json:"machineRef,omitempty" protobuf:"bytes,2,opt,name=machineRef"`
	// Marks a Controller without a node. Its heartbeat shows whether it is alive. Mutually exclusive with nodeName and machineRef.
	// +optional
	// +k8s:optional
	Simulation bool `json:"simulation" protobuf:"varint,3,opt,name=simulation"`
	// Source of a simulation Controller's heartbeat: Managed (default; the server),
	// External (a simulator patches status.lastAlive) or Suspended (none, for drills).
	// +optional
	// +k8s:optional
	Heartbeat HeartbeatMode `json:"heartbeat,omitempty" protobuf:"bytes,4,opt,name=heartbeat,casttype=HeartbeatMode"`
}

// MachineReference names a TalosMachine in the same namespace.
type MachineReference struct {
	// Name of the TalosMachine, its UUID.
	// +required
	// +k8s:required
	// +k8s:format=k8s-long-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
}

// ControllerPhase is the phase of a Controller.
// +enum
// +k8s:enum
type ControllerPhase string

const (
	// ControllerAwaitingNode: the Controller does not have a Node yet.
	ControllerAwaitingNode ControllerPhase = "AwaitingNode"
	// ControllerReady: the Node is Ready.
	ControllerReady ControllerPhase = "Ready"
	// ControllerNotReady: the Node is not Ready.
	ControllerNotReady ControllerPhase = "NotReady"
	// ControllerSimulated: the Controller is a simulation and has no Node.
	ControllerSimulated ControllerPhase = "Simulated"
)

// ControllerStatus is the observed state of the node.
type ControllerStatus struct {
	// Generation of the spec that this status describes.
	// +optional
	// +k8s:optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty" protobuf:"varint,1,opt,name=observedGeneration"`
	// AwaitingNode, Ready, NotReady or Simulated.
	// +optional
	// +k8s:optional
	Phase ControllerPhase `json:"phase,omitempty" protobuf:"bytes,2,opt,name=phase,casttype=ControllerPhase"`
	// Time of a simulation Controller's last heartbeat. It is written at most every
	// 10 seconds.
	// +optional
	// +k8s:optional
	LastAlive *metav1.Time `json:"lastAlive,omitempty" protobuf:"bytes,3,opt,name=lastAlive"`
	// Name of the Controller's Node.
	// +optional
	// +k8s:optional
	NodeName string `json:"nodeName,omitempty" protobuf:"bytes,4,opt,name=nodeName"`
	// Ready and the other conditions. docs/reference/conditions.md lists their types and reasons.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type" protobuf:"bytes,5,rep,name=conditions"`
}
