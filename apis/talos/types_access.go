package talos

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AccessRequest requests a short-lived client certificate for a TalosCluster, in the name
// of the caller. POST it to talosclusters/kubeconfig for the cluster's Kubernetes API, or
// to talosclusters/talosconfig for the Talos API of its machines. It is not stored.
type AccessRequest struct {
	metav1.TypeMeta
	// Object metadata. If you set a name, it must be the name of the cluster.
	metav1.ObjectMeta

	// The requested certificate.
	Spec AccessRequestSpec
	// The certificate, and how to reach the cluster.
	Status AccessRequestStatus
}

// AccessRequestSpec defines the requested certificate.
type AccessRequestSpec struct {
	// Public key in PEM. The private key stays with the caller.
	PublicKey string
	// Lifetime of the certificate, 60 to 28800 (8 hours). Default 3600.
	ExpirationSeconds *int32
	// Groups in Kubernetes, or roles in Talos, at most 16. By default a certificate has no
	// group, or the role os:reader. For more you need the verb escalate on the subresource.
	Groups []string
}

// AccessRequestStatus has the certificate, and shows how to reach the cluster.
type AccessRequestStatus struct {
	// Client certificate in PEM. It cannot be revoked.
	Certificate string
	// Certificate of the cluster's CA in PEM.
	CertificateAuthority string
	// URL of the Kubernetes API, or the addresses of the control plane machines.
	Endpoints []string
}
