package v1alpha1

// Assessment reports whether an operation may proceed, and how it affects Units and the cluster.
type Assessment struct {
	// Why the operation waits or is refused, the most important first. At most 64 Units are listed.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Blockers []Blocker `json:"blockers,omitempty" protobuf:"bytes,1,rep,name=blockers"`
	// Effects that do not block the operation: Units that move, and blockers that a user has
	// accepted. At most 64 moving Units are listed.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Warnings []Blocker `json:"warnings,omitempty" protobuf:"bytes,2,rep,name=warnings"`
	// Consent that accepts all overridable blockers and warnings. Absent if there are none.
	// +optional
	// +k8s:optional
	RequiredConsent *Consent `json:"requiredConsent,omitempty" protobuf:"bytes,3,opt,name=requiredConsent"`
}

// Blocker is one reason why a configuration, an operation or an upgrade cannot proceed. In a list of warnings, it does not block.
type Blocker struct {
	// Machine-readable reason, for example UnitNeedsMachine or QuorumLoss.
	// +required
	// +k8s:required
	Reason string `json:"reason" protobuf:"bytes,1,opt,name=reason"`
	// Object that is the cause. Absent if there is no single one.
	// +optional
	// +k8s:optional
	Object *BlockerObject `json:"object,omitempty" protobuf:"bytes,2,opt,name=object"`
	// Whether a user's consent can override it.
	// +optional
	// +k8s:optional
	Overridable bool `json:"overridable,omitempty" protobuf:"varint,3,opt,name=overridable"`
	// Human-readable explanation. Its wording may change.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,4,opt,name=message"`
}

// BlockerObject names the object that causes a blocker.
type BlockerObject struct {
	// Unit, Node, TalosMachine or TalosCluster.
	// +required
	// +k8s:required
	Kind string `json:"kind" protobuf:"bytes,1,opt,name=kind"`
	// Namespace of the object. A Node has none.
	// +optional
	// +k8s:optional
	Namespace string `json:"namespace,omitempty" protobuf:"bytes,2,opt,name=namespace"`
	// Name of the object.
	// +required
	// +k8s:required
	Name string `json:"name" protobuf:"bytes,3,opt,name=name"`
}
