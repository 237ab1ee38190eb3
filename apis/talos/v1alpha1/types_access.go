package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AccessRequest requests a short-lived client certificate for a TalosCluster, in the name
// of the caller. POST it to talosclusters/kubeconfig for the cluster's Kubernetes API, or
// to talosclusters/talosconfig for the Talos API of its machines. It is not stored.
type AccessRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the cluster.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The requested certificate.
	// +required
	Spec AccessRequestSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// The certificate, and how to reach the cluster.
	// +optional
	Status AccessRequestStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// AccessRequestSpec defines the requested certificate.
type AccessRequestSpec struct {
	// Public key in PEM. The private key stays with the caller.
	// +required
	// +k8s:required
	// +k8s:maxLength=4096
	PublicKey string `json:"publicKey" protobuf:"bytes,1,opt,name=publicKey"`
	// Certificate lifetime in seconds, 60 to 28800 (8 hours). Default 3600.
	// +optional
	// +k8s:optional
	// +k8s:minimum=60
	// +k8s:maximum=28800
	ExpirationSeconds *int32 `json:"expirationSeconds,omitempty" protobuf:"varint,2,opt,name=expirationSeconds"`
	// Kubernetes groups or Talos roles, at most 16. By default a certificate has no group, or the role os:reader. Anything more requires
	// the escalate verb on the subresource.
	// +optional
	// +k8s:optional
	// +listType=atomic
	// +k8s:maxItems=16
	Groups []string `json:"groups,omitempty" protobuf:"bytes,3,rep,name=groups"`
}

// AccessRequestStatus has the certificate, and shows how to reach the cluster.
type AccessRequestStatus struct {
	// Client certificate in PEM. It cannot be revoked.
	// +optional
	// +k8s:optional
	Certificate string `json:"certificate,omitempty" protobuf:"bytes,1,opt,name=certificate"`
	// Cluster CA certificate in PEM.
	// +optional
	// +k8s:optional
	CertificateAuthority string `json:"certificateAuthority,omitempty" protobuf:"bytes,2,opt,name=certificateAuthority"`
	// URL of the Kubernetes API, or the addresses of the control plane machines.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Endpoints []string `json:"endpoints,omitempty" protobuf:"bytes,3,rep,name=endpoints"`
}
