package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// Subresources of a TalosCluster that take an AccessRequest.
const (
	SubresourceKubeconfig  = "kubeconfig"
	SubresourceTalosconfig = "talosconfig"
)

// Lifetimes of the certificate of an AccessRequest.
const (
	MinAccessSeconds     = 60
	DefaultAccessSeconds = 3600
	MaxAccessSeconds     = 8 * 3600
)

// DefaultTalosRole is the role of a talosconfig whose request names none.
const DefaultTalosRole = "os:reader"

// Causes in the details of the refusal of an AccessRequest.
const (
	// CauseUserRefused means that no permission helps, because no certificate may have the caller's name.
	CauseUserRefused metav1.CauseType = "UserRefused"
	// CauseEscalationRefused means that the caller lacks the escalate verb.
	CauseEscalationRefused metav1.CauseType = "EscalationRefused"
)
