package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ConfigTrial is a configuration change that the machine applies for a limited time. Unless the server confirms the change in that time,
// the machine rolls it back automatically. So a change that makes the machine unreachable does not persist. The trial ends with the
// confirmation, or when the machine has recovered from the rollback.
type ConfigTrial struct {
	// SHA-256 of the new configuration.
	// +required
	ConfigHash string `json:"configHash" protobuf:"bytes,1,opt,name=configHash"`
	// Identifies the objects and Secrets from which it was rendered.
	// +required
	SourceHash string `json:"sourceHash" protobuf:"bytes,2,opt,name=sourceHash"`
	// SHA-256 of the configuration to which the machine rolls back.
	// +required
	PreviousHash string `json:"previousHash" protobuf:"bytes,3,opt,name=previousHash"`
	// SHA-256 of the configuration that the machine had for its next boot.
	// +required
	NextBootHash string `json:"nextBootHash" protobuf:"bytes,4,opt,name=nextBootHash"`
	// Kernel boot ID. A reboot also rolls the change back.
	// +optional
	// +k8s:optional
	BootID string `json:"bootID,omitempty" protobuf:"bytes,5,opt,name=bootID"`
	// When the server stored the trial, before it sent the change.
	// +required
	StartedAt metav1.Time `json:"startedAt" protobuf:"bytes,6,opt,name=startedAt"`
	// When the machine rolls back. It may do so some seconds later.
	// +required
	ExpiresAt metav1.Time `json:"expiresAt" protobuf:"bytes,7,opt,name=expiresAt"`
	// Whether the server has seen the machine run the new configuration.
	// +optional
	// +k8s:optional
	Applied bool `json:"applied,omitempty" protobuf:"varint,8,opt,name=applied"`
	// Why the machine was not healthy when the server last checked the change.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,9,opt,name=message"`
	// When the machine became healthy with its running configuration.
	// +optional
	// +k8s:optional
	HealthyAt *metav1.Time `json:"healthyAt,omitempty" protobuf:"bytes,10,opt,name=healthyAt"`
	// When the server saw that the machine had rolled back.
	// +optional
	// +k8s:optional
	RolledBackAt *metav1.Time `json:"rolledBackAt,omitempty" protobuf:"bytes,11,opt,name=rolledBackAt"`
}

// ConfigRollback is a change that a machine has rolled back. It ends when a user changes
// the configuration of that machine, or resumes its cluster.
type ConfigRollback struct {
	// SHA-256 of the configuration that was rolled back.
	// +required
	ConfigHash string `json:"configHash" protobuf:"bytes,1,opt,name=configHash"`
	// Identifies the objects and Secrets from which it was rendered.
	// +required
	SourceHash string `json:"sourceHash" protobuf:"bytes,2,opt,name=sourceHash"`
	// Human-readable explanation of the rollback.
	// +required
	Message string `json:"message" protobuf:"bytes,3,opt,name=message"`
	// Value of status.resumeCount of the cluster at the rollback.
	// +optional
	// +k8s:optional
	ResumeCount int64 `json:"resumeCount,omitempty" protobuf:"varint,4,opt,name=resumeCount"`
}
