package talos

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TalosCluster is a cluster of Talos Linux machines. It defines their configuration
// and the address ranges in which the server looks for new machines.
type TalosCluster struct {
	metav1.TypeMeta
	// Standard object metadata.
	metav1.ObjectMeta

	// Configuration of the machines and the address ranges for discovery.
	Spec TalosClusterSpec
	// Results of discovery and the state of the machines.
	Status TalosClusterStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TalosClusterList is a list of TalosClusters.
type TalosClusterList struct {
	metav1.TypeMeta
	// Standard list metadata.
	metav1.ListMeta

	// The clusters.
	Items []TalosCluster
}

// TalosClusterSpec defines the configuration of the machines and the address ranges for discovery.
type TalosClusterSpec struct {
	// URL of the Kubernetes API of the cluster, as https://HOST[:PORT].
	ControlPlaneEndpoint string
	// Secret that contains the cluster's secrets bundle under the key "bundle", in the
	// format of `talosctl gen secrets`. The Secret is in the namespace of the
	// fieldplane server, not in this object's namespace. It must have the label
	// talos.fieldplane.dev/cluster: <namespace>.<name> of this TalosCluster. Immutable.
	SecretsRef SecretReference
	// Talos version of the generated configuration, for example v1.13. It fixes the
	// configuration's defaults (the version contract). Therefore it does not change
	// when the machines are upgraded. Immutable.
	TalosVersion string
	// Kubernetes version of the cluster, for example v1.36.2.
	KubernetesVersion string
	// Installer image. Default: the image of the Talos version.
	InstallImage string
	// Talos configuration patches, at most 32, in the order in which they apply. A patch
	// without role and machineSelector is for all machines of the cluster.
	ConfigPatches []ConfigPatch
	// Addresses at which the server looks for machines in maintenance mode. Default none.
	Discovery TalosDiscovery
	// Stops discovery, configuration and all other work on the machines.
	Paused bool
	// Talos version of the machines, and the times at which upgrades may run.
	Upgrade ClusterUpgrade
	// Backups of the cluster's etcd. Default none.
	Backup *ClusterBackup
}

// ConfigPatch is a part of a Talos configuration: YAML documents for a strategic merge.
// JSON patches are not supported. Set exactly one of inline and secretRef.
type ConfigPatch struct {
	// Text of the patch. All users who may read this object see it, so it must not
	// contain passwords or keys.
	Inline string
	// Secret that contains the patch. Like the secrets bundle, it is in the namespace of
	// the fieldplane server and has the label talos.fieldplane.dev/cluster.
	SecretRef *SecretKeyReference
	// Limits the patch to machines with this role. Only in a TalosCluster.
	Role MachineRole
	// Limits the patch to TalosMachines with these labels. Only in a TalosCluster.
	MachineSelector *metav1.LabelSelector
}

// SecretKeyReference names a key of a Secret in the namespace of the fieldplane server.
type SecretKeyReference struct {
	// Name of the Secret.
	Name string
	// Key in the Secret.
	Key string
}

// SecretReference names a Secret in the namespace of the fieldplane server.
type SecretReference struct {
	// Name of the Secret, in the namespace of the fieldplane server.
	Name string
}

// TalosDiscovery lists the addresses at which the server looks for machines, on
// Talos's port 50000. Discovery contacts no other addresses.
type TalosDiscovery struct {
	// IPv4 addresses, at most 64.
	Addresses []string
	// IPv4 CIDRs with a prefix of /24 or longer, at most 4.
	Cidrs []string
}

// TalosClusterStatus shows the results of discovery and the state of the machines.
type TalosClusterStatus struct {
	// Generation of the spec that this status describes.
	ObservedGeneration int64
	// The last sweep of the declared ranges and its results.
	Discovery *DiscoveryStatus
	// Number of machines of the cluster, by phase.
	Machines MachineCounts
	// Conditions: Ready, BundleReady, DiscoveryReady, Bootstrapped.
	Conditions []metav1.Condition
	// The bootstrap of the cluster's etcd. It happens once and is recorded in advance.
	Bootstrap *ClusterBootstrap
	// SHA-256 of the last complete secrets bundle that the server read. It changes when
	// the Secret is rotated.
	BundleHash string
	// Progress of upgrades.
	Upgrade *ClusterUpgradeStatus
	// Backups of the cluster's etcd.
	Backup *BackupStatus
}

// ClusterBootstrap is the bootstrap of a cluster's etcd. It happens once.
type ClusterBootstrap struct {
	// Control plane machine that is bootstrapped, or that already had etcd.
	MachineName string
	// Address of the machine.
	Endpoint string
	// When the bootstrap was recorded, before it began. Absent if etcd already ran.
	IntendedAt *metav1.Time
	// When the server first saw that etcd is bootstrapped.
	CompletedAt *metav1.Time
}

// DiscoveryStatus shows the last sweep of the declared ranges and its results.
type DiscoveryStatus struct {
	// When a user last requested a sweep.
	RequestedAt *metav1.Time
	// When the last sweep began.
	StartedAt *metav1.Time
	// When the last sweep ended. Absent during a sweep.
	CompletedAt *metav1.Time
	// Number of addresses to ask.
	Candidates int32
	// Number of machines that responded in maintenance mode.
	Answered int32
	// Number of new machines that were registered.
	Registered int32
	// Machines with an incomplete identity, newest first, at most 32. They are not registered.
	Weak []WeakCandidate
	// Machines whose identity conflicts with that of another machine, newest first, at
	// most 32. A machine that responds with the UUID of another is not registered.
	Collisions []IdentityCollision
	// Number of addresses asked so far. Absent if no sweep is running.
	Asked int32
}

// WeakCandidate is a machine whose identity is incomplete.
type WeakCandidate struct {
	// Address at which the machine responded.
	Address string
	// Identity that the machine reported.
	Identity MachineIdentity
	// Manufacturer that the machine reported.
	Manufacturer string
	// Missing parts of the identity: uuid, serial, macAddresses.
	Missing []string
	// How to set the missing parts.
	Hint string
	// When the server first saw the problem.
	SeenAt *metav1.Time
}

// IdentityCollision is a machine whose identity conflicts with that of another machine.
type IdentityCollision struct {
	// Address at which the machine responded.
	Address string
	// Identity that the machine reported.
	Identity MachineIdentity
	// Name of the other machine.
	MachineName string
	// The differences, and whether they look like changed hardware or like another machine.
	Message string
	// When the server first saw the conflict.
	SeenAt *metav1.Time
	// IdentityCollision: a machine in this namespace has the same UUID.
	// IdentityClaimed: a machine in another namespace has the same UUID.
	// SharesHardware: another machine has the same serial number or MAC address.
	Reason IdentityFinding
}

// IdentityFinding is the kind of an identity conflict.
type IdentityFinding string

const (
	// FindingIdentityCollision: a machine in the same namespace has the same UUID.
	FindingIdentityCollision IdentityFinding = "IdentityCollision"
	// FindingIdentityClaimed: a machine in another namespace has the same UUID.
	FindingIdentityClaimed IdentityFinding = "IdentityClaimed"
	// FindingSharesHardware: another machine has the same serial number or MAC address.
	FindingSharesHardware IdentityFinding = "SharesHardware"
)

// MachineCounts counts the machines of a cluster.
type MachineCounts struct {
	// All machines.
	Total int32
	// Machines that wait for approval.
	Pending int32
	// Machines that are approved.
	Approved int32
	// Machines that run.
	Running int32
	// Machines that failed.
	Failed int32
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// DiscoveryRequest requests a sweep of a TalosCluster's declared ranges now. POST it
// to talosclusters/discover. It is not stored; the cluster's
// status.discovery.requestedAt records it.
type DiscoveryRequest struct {
	metav1.TypeMeta
	// Object metadata. If you set a name, it must be the name of the cluster.
	metav1.ObjectMeta

	// Result of the request.
	Status DiscoveryRequestStatus
}

// DiscoveryRequestStatus is the result of a request for a sweep.
type DiscoveryRequestStatus struct {
	// When the sweep was requested. It starts after this time.
	RequestedAt *metav1.Time
}
