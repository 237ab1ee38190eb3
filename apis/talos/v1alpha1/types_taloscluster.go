package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +genclient
// +genclient:method=RequestDiscovery,verb=create,subresource=discover,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.DiscoveryRequest,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.DiscoveryRequest
// +genclient:method=RequestBackup,verb=create,subresource=backup,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.BackupRequest,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.BackupRequest
// +genclient:method=RequestKubeconfig,verb=create,subresource=kubeconfig,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.AccessRequest,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.AccessRequest
// +genclient:method=RequestTalosconfig,verb=create,subresource=talosconfig,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.AccessRequest,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.AccessRequest
// +genclient:method=PlanUpgrade,verb=create,subresource=upgradeplan,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.UpgradePlan,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.UpgradePlan
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +k8s:supportsSubresource="/status"

// TalosCluster is a cluster of Talos Linux machines. It defines their configuration and the address ranges in which the server discovers
// new machines.
type TalosCluster struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Configuration of the machines and the address ranges for discovery.
	// +required
	Spec TalosClusterSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// Discovery results and machine states.
	// +optional
	Status TalosClusterStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TalosClusterList is a list of TalosClusters.
type TalosClusterList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The clusters.
	Items []TalosCluster `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// TalosClusterSpec defines the configuration of the machines and the address ranges for discovery.
type TalosClusterSpec struct {
	// Kubernetes API URL of the cluster, as https://HOST[:PORT].
	// +required
	// +k8s:required
	// +k8s:maxLength=512
	ControlPlaneEndpoint string `json:"controlPlaneEndpoint" protobuf:"bytes,1,opt,name=controlPlaneEndpoint"`
	// Secret that contains the cluster's secrets bundle under the key "bundle", in the
	// format of `talosctl gen secrets`. The Secret is in the namespace of the
	// fieldplane server, not in this object's namespace. It must have the label
	// talos.fieldplane.dev/cluster: <namespace>.<name> of this TalosCluster. Immutable.
	// +required
	// +k8s:immutable
	SecretsRef SecretReference `json:"secretsRef" protobuf:"bytes,2,opt,name=secretsRef"`
	// Talos version whose format and defaults the generated configuration uses, for example v1.14. It is not the version that machines run:
	// see upgrade.talosVersion. It can only be raised, and only after all machines run that version.
	// +required
	// +k8s:required
	// +k8s:maxLength=32
	VersionContract string `json:"versionContract" protobuf:"bytes,3,opt,name=versionContract"`
	// Kubernetes version of the cluster, for example v1.36.2.
	// +required
	// +k8s:required
	// +k8s:maxLength=32
	KubernetesVersion string `json:"kubernetesVersion" protobuf:"bytes,4,opt,name=kubernetesVersion"`
	// Installer image of all machines. Default: the image with the version, the schematic
	// and the Secure Boot state that each machine has booted.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=512
	InstallImage string `json:"installImage,omitempty" protobuf:"bytes,5,opt,name=installImage"`
	// Talos configuration patches, at most 32, in the order in which they apply. A patch without role and machineSelector applies to all
	// machines of the cluster.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	ConfigPatches []ConfigPatch `json:"configPatches,omitempty" protobuf:"bytes,6,rep,name=configPatches"`
	// Addresses that the server scans for machines in maintenance mode. Default none.
	// +optional
	Discovery TalosDiscovery `json:"discovery,omitempty" protobuf:"bytes,7,opt,name=discovery"`
	// Stops discovery, configuration and all other work on the machines.
	// +optional
	// +k8s:optional
	Paused bool `json:"paused" protobuf:"varint,8,opt,name=paused"`
	// Talos version of the machines, and the maintenance windows for upgrades.
	// +optional
	Upgrade ClusterUpgrade `json:"upgrade,omitempty" protobuf:"bytes,9,opt,name=upgrade"`
	// Backups of the cluster's etcd. Default none.
	// +optional
	// +k8s:optional
	Backup *ClusterBackup `json:"backup,omitempty" protobuf:"bytes,10,opt,name=backup"`
}

// ConfigPatch is a part of a Talos configuration: YAML documents for a strategic merge.
// JSON patches are not supported. Set exactly one of inline and secretRef.
type ConfigPatch struct {
	// Patch content. All users who may read this object see it, so it must not contain passwords or keys.
	// +optional
	// +k8s:optional
	Inline string `json:"inline,omitempty" protobuf:"bytes,1,opt,name=inline"`
	// Secret that contains the patch. Like the secrets bundle, it is in the namespace of
	// the fieldplane server and has the label talos.fieldplane.dev/cluster.
	// +optional
	// +k8s:optional
	SecretRef *SecretKeyReference `json:"secretRef,omitempty" protobuf:"bytes,2,opt,name=secretRef"`
	// Limits the patch to machines with this role. Only in a TalosCluster.
	// +optional
	// +k8s:optional
	Role MachineRole `json:"role,omitempty" protobuf:"bytes,3,opt,name=role,casttype=MachineRole"`
	// Limits the patch to TalosMachines with these spec.nodeLabels. Only in a TalosCluster.
	// +optional
	// +k8s:optional
	// +k8s:opaqueType
	MachineSelector *metav1.LabelSelector `json:"machineSelector,omitempty" protobuf:"bytes,4,opt,name=machineSelector"`
}

// SecretKeyReference names a key of a Secret in the namespace of the fieldplane server.
type SecretKeyReference struct {
	// Name of the Secret.
	// +required
	// +k8s:required
	// +k8s:format=k8s-long-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// Key in the Secret.
	// +required
	// +k8s:required
	// +k8s:maxLength=253
	Key string `json:"key" protobuf:"bytes,2,opt,name=key"`
}

// SecretReference names a Secret in the namespace of the fieldplane server.
type SecretReference struct {
	// Name of the Secret, in the namespace of the fieldplane server.
	// +required
	// +k8s:required
	// +k8s:format=k8s-long-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
}

// TalosDiscovery lists the addresses that the server scans for machines, on Talos's port 50000. Discovery contacts no other addresses.
type TalosDiscovery struct {
	// IPv4 addresses, at most 64.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Addresses []string `json:"addresses,omitempty" protobuf:"bytes,1,rep,name=addresses"`
	// IPv4 CIDRs with a prefix of /24 or longer, at most 4.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Cidrs []string `json:"cidrs,omitempty" protobuf:"bytes,2,rep,name=cidrs"`
}

// TalosClusterStatus shows discovery results and machine states.
type TalosClusterStatus struct {
	// Generation of the spec that this status describes.
	// +optional
	// +k8s:optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty" protobuf:"varint,1,opt,name=observedGeneration"`
	// The last sweep of the declared ranges and its results.
	// +optional
	// +k8s:optional
	Discovery *DiscoveryStatus `json:"discovery,omitempty" protobuf:"bytes,2,opt,name=discovery"`
	// Number of machines of the cluster, by phase.
	// +optional
	Machines MachineCounts `json:"machines,omitempty" protobuf:"bytes,3,opt,name=machines"`
	// Ready and the other conditions. docs/reference/conditions.md lists their types and reasons.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type" protobuf:"bytes,4,rep,name=conditions"`
	// The bootstrap of the cluster's etcd. It happens once and is recorded in advance.
	// +optional
	// +k8s:optional
	Bootstrap *ClusterBootstrap `json:"bootstrap,omitempty" protobuf:"bytes,5,opt,name=bootstrap"`
	// SHA-256 of the last complete secrets bundle that the server read. It changes when
	// the Secret is rotated.
	// +optional
	// +k8s:optional
	BundleHash string `json:"bundleHash,omitempty" protobuf:"bytes,6,opt,name=bundleHash"`
	// Upgrade progress.
	// +optional
	// +k8s:optional
	Upgrade *ClusterUpgradeStatus `json:"upgrade,omitempty" protobuf:"bytes,7,opt,name=upgrade"`
	// Backups of the cluster's etcd.
	// +optional
	// +k8s:optional
	Backup *BackupStatus `json:"backup,omitempty" protobuf:"bytes,8,opt,name=backup"`
	// The operation in progress. Absent if there is none.
	// +optional
	// +k8s:optional
	Lock *ClusterLock `json:"lock,omitempty" protobuf:"bytes,9,opt,name=lock"`
	// A configuration change after which its machine has not become healthy yet. No other machine is reconfigured in the meantime, even
	// after that machine is removed.
	// +optional
	// +k8s:optional
	UnverifiedChange *UnverifiedChange `json:"unverifiedChange,omitempty" protobuf:"bytes,10,opt,name=unverifiedChange"`
	// Number of times that users have cleared spec.upgrade.pauseBeforeNextMachine. Each time, the server retries a change that was rolled
	// back.
	// +optional
	// +k8s:optional
	ResumeCount int64 `json:"resumeCount,omitempty" protobuf:"varint,11,opt,name=resumeCount"`
}

// ClusterBootstrap is the bootstrap of a cluster's etcd. It happens once.
type ClusterBootstrap struct {
	// Control plane machine that is bootstrapped, or that already had etcd.
	// +optional
	// +k8s:optional
	MachineName string `json:"machineName,omitempty" protobuf:"bytes,1,opt,name=machineName"`
	// Address of the machine.
	// +optional
	// +k8s:optional
	Endpoint string `json:"endpoint,omitempty" protobuf:"bytes,2,opt,name=endpoint"`
	// When the bootstrap was recorded, before it began. Absent if etcd already ran.
	// +optional
	// +k8s:optional
	IntendedAt *metav1.Time `json:"intendedAt,omitempty" protobuf:"bytes,3,opt,name=intendedAt"`
	// When the server first saw that etcd is bootstrapped.
	// +optional
	// +k8s:optional
	CompletedAt *metav1.Time `json:"completedAt,omitempty" protobuf:"bytes,4,opt,name=completedAt"`
}

// DiscoveryStatus shows the last sweep of the declared ranges and its results.
type DiscoveryStatus struct {
	// When a user last requested a sweep.
	// +optional
	// +k8s:optional
	RequestedAt *metav1.Time `json:"requestedAt,omitempty" protobuf:"bytes,1,opt,name=requestedAt"`
	// When the last sweep began.
	// +optional
	// +k8s:optional
	StartedAt *metav1.Time `json:"startedAt,omitempty" protobuf:"bytes,2,opt,name=startedAt"`
	// When the last sweep ended. Absent during a sweep.
	// +optional
	// +k8s:optional
	CompletedAt *metav1.Time `json:"completedAt,omitempty" protobuf:"bytes,3,opt,name=completedAt"`
	// Number of addresses to scan.
	// +optional
	// +k8s:optional
	Candidates int32 `json:"candidates,omitempty" protobuf:"varint,4,opt,name=candidates"`
	// Number of machines that responded in maintenance mode.
	// +optional
	// +k8s:optional
	Answered int32 `json:"answered,omitempty" protobuf:"varint,5,opt,name=answered"`
	// Number of new machines that were registered.
	// +optional
	// +k8s:optional
	Registered int32 `json:"registered,omitempty" protobuf:"varint,6,opt,name=registered"`
	// Machines with an incomplete identity, newest first, at most 32. They are not registered.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Weak []WeakCandidate `json:"weak,omitempty" protobuf:"bytes,7,rep,name=weak"`
	// Machines whose identity conflicts with that of another machine, newest first, at
	// most 32. A machine that responds with the UUID of another is not registered.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Collisions []IdentityCollision `json:"collisions,omitempty" protobuf:"bytes,8,rep,name=collisions"`
	// Number of addresses scanned so far. Absent if no sweep is running.
	// +optional
	// +k8s:optional
	Asked int32 `json:"asked,omitempty" protobuf:"varint,9,opt,name=asked"`
}

// WeakCandidate is a machine whose identity is incomplete.
type WeakCandidate struct {
	// Address at which the machine responded.
	// +required
	Address string `json:"address" protobuf:"bytes,1,opt,name=address"`
	// Identity that the machine reported.
	// +optional
	Identity MachineIdentity `json:"identity,omitempty" protobuf:"bytes,2,opt,name=identity"`
	// Manufacturer that the machine reported.
	// +optional
	// +k8s:optional
	Manufacturer string `json:"manufacturer,omitempty" protobuf:"bytes,3,opt,name=manufacturer"`
	// Missing parts of the identity: uuid, serial, macAddresses.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Missing []string `json:"missing,omitempty" protobuf:"bytes,4,rep,name=missing"`
	// How to set the missing parts.
	// +optional
	// +k8s:optional
	Hint string `json:"hint,omitempty" protobuf:"bytes,5,opt,name=hint"`
	// When the server first saw the problem.
	// +optional
	// +k8s:optional
	SeenAt *metav1.Time `json:"seenAt,omitempty" protobuf:"bytes,6,opt,name=seenAt"`
}

// IdentityCollision is a machine whose identity conflicts with that of another machine.
type IdentityCollision struct {
	// Address at which the machine responded.
	// +required
	Address string `json:"address" protobuf:"bytes,1,opt,name=address"`
	// Identity that the machine reported.
	// +optional
	Identity MachineIdentity `json:"identity,omitempty" protobuf:"bytes,2,opt,name=identity"`
	// Name of the other machine.
	// +optional
	// +k8s:optional
	MachineName string `json:"machineName,omitempty" protobuf:"bytes,3,opt,name=machineName"`
	// The differences, and whether they look like changed hardware or like another machine.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,4,opt,name=message"`
	// When the server first saw the conflict.
	// +optional
	// +k8s:optional
	SeenAt *metav1.Time `json:"seenAt,omitempty" protobuf:"bytes,5,opt,name=seenAt"`
	// IdentityCollision: a machine of this cluster has the same UUID, but other hardware, or it runs elsewhere.
	// IdentityClaimed: a machine of another cluster has the same UUID.
	// SharesHardware: another machine has the same serial number or MAC address.
	// +optional
	// +k8s:optional
	Reason IdentityFinding `json:"reason,omitempty" protobuf:"bytes,6,opt,name=reason,casttype=IdentityFinding"`
}

// IdentityFinding is the kind of an identity conflict.
// +enum
// +k8s:enum
type IdentityFinding string

const (
	// FindingIdentityCollision: a machine of this cluster has the same UUID, but other hardware, or it runs elsewhere.
	FindingIdentityCollision IdentityFinding = "IdentityCollision"
	// FindingIdentityClaimed: a machine of another cluster has the same UUID.
	FindingIdentityClaimed IdentityFinding = "IdentityClaimed"
	// FindingSharesHardware: another machine has the same serial number or MAC address.
	FindingSharesHardware IdentityFinding = "SharesHardware"
)

// MachineCounts counts the machines of a cluster.
type MachineCounts struct {
	// Total number of machines.
	// +optional
	// +k8s:optional
	Total int32 `json:"total,omitempty" protobuf:"varint,1,opt,name=total"`
	// Number of machines awaiting approval.
	// +optional
	// +k8s:optional
	Pending int32 `json:"pending,omitempty" protobuf:"varint,2,opt,name=pending"`
	// Number of approved machines.
	// +optional
	// +k8s:optional
	Approved int32 `json:"approved,omitempty" protobuf:"varint,3,opt,name=approved"`
	// Number of running machines.
	// +optional
	// +k8s:optional
	Running int32 `json:"running,omitempty" protobuf:"varint,4,opt,name=running"`
	// Number of failed machines.
	// +optional
	// +k8s:optional
	Failed int32 `json:"failed,omitempty" protobuf:"varint,5,opt,name=failed"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// DiscoveryRequest requests a sweep of a TalosCluster's declared ranges now. POST it
// to talosclusters/discover. It is not stored; the cluster's
// status.discovery.requestedAt records it.
type DiscoveryRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the cluster.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Result of the request.
	// +optional
	Status DiscoveryRequestStatus `json:"status,omitempty" protobuf:"bytes,2,opt,name=status"`
}

// DiscoveryRequestStatus is the result of a sweep request.
type DiscoveryRequestStatus struct {
	// When the sweep was requested. It starts after this time.
	// +optional
	// +k8s:optional
	RequestedAt *metav1.Time `json:"requestedAt,omitempty" protobuf:"bytes,1,opt,name=requestedAt"`
}
