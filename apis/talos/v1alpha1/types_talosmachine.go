package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +genclient
// +genclient:method=UpdateApproval,verb=update,subresource=approval,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.TalosMachine,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.TalosMachine
// +genclient:method=UpdateEndpoint,verb=update,subresource=endpoint,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.TalosMachine,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.TalosMachine
// +genclient:method=RequestReboot,verb=create,subresource=reboot,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.RebootRequest,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.RebootRequest
// +genclient:method=GiveConsent,verb=create,subresource=consent,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.ConsentRequest,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.ConsentRequest
// +genclient:method=RequestReset,verb=create,subresource=reset,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.RemovalRequest,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.RemovalRequest
// +genclient:method=RequestReplace,verb=create,subresource=replace,input=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.RemovalRequest,result=github.com/fieldplane/fieldplane/apis/talos/v1alpha1.RemovalRequest
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +k8s:supportsSubresource="/status"
// +k8s:supportsSubresource="/approval"
// +k8s:supportsSubresource="/endpoint"

// TalosMachine is one machine of a TalosCluster. Its name is its SMBIOS UUID. The
// server does not configure it before it is approved.
type TalosMachine struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata. The name is the machine's UUID.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Identity, approval and configuration of the machine.
	// +required
	Spec TalosMachineSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// Observed hardware and progress of the machine.
	// +optional
	Status TalosMachineStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TalosMachineList is a list of TalosMachines.
type TalosMachineList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The machines.
	Items []TalosMachine `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// MachineRole is the role of a machine in its cluster.
// +enum
// +k8s:enum
type MachineRole string

const (
	// RoleControlPlane runs etcd and the Kubernetes control plane.
	RoleControlPlane MachineRole = "controlplane"
	// RoleWorker runs workloads.
	RoleWorker MachineRole = "worker"
)

// TalosMachineSpec defines the identity, approval and configuration of the machine.
type TalosMachineSpec struct {
	// TalosCluster in the same namespace that the machine belongs to. Immutable.
	// +required
	// +k8s:immutable
	ClusterRef ClusterReference `json:"clusterRef" protobuf:"bytes,1,opt,name=clusterRef"`
	// Hardware identity. Its uuid is the object's name. Immutable.
	// +required
	// +k8s:immutable
	Identity MachineIdentity `json:"identity" protobuf:"bytes,2,opt,name=identity"`
	// controlplane or worker. There is no default: the approver sets it. To change it on an approved machine, you need the approve verb.
	// +optional
	// +k8s:optional
	Role MachineRole `json:"role,omitempty" protobuf:"bytes,3,opt,name=role,casttype=MachineRole"`
	// Whether the server may configure the machine. To set it, you need the approve verb on talosmachines/approval. A manifest without this
	// field keeps the stored value. It has no effect while the condition ApprovalLapsed is True.
	// +optional
	// +k8s:optional
	Approved *bool `json:"approved,omitempty" protobuf:"varint,4,opt,name=approved"`
	// Marks a machine that must not be approved. It stays visible. Clear this field
	// through the approval subresource.
	// +optional
	// +k8s:optional
	Rejected *MachineRejection `json:"rejected,omitempty" protobuf:"bytes,5,opt,name=rejected"`
	// IPv4 address of the machine. Configuration is sent only to this address. It must
	// be in the ranges that the cluster declares, unless you may update
	// talosmachines/endpoint.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=15
	Endpoint string `json:"endpoint,omitempty" protobuf:"bytes,6,opt,name=endpoint"`
	// Node labels. They also select cluster patches.
	// +optional
	// +k8s:optional
	NodeLabels map[string]string `json:"nodeLabels,omitempty" protobuf:"bytes,7,rep,name=nodeLabels"`
	// Node taints.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	NodeTaints []NodeTaint `json:"nodeTaints,omitempty" protobuf:"bytes,8,rep,name=nodeTaints"`
	// The disk on which Talos is installed. There is no default. It is required for an
	// approval, except with trust.mode Adopt.
	// +optional
	// +k8s:optional
	Install *MachineInstall `json:"install,omitempty" protobuf:"bytes,9,opt,name=install"`
	// Purposes of the machine's other disks, at most 32. A new role may erase its disk.
	// +optional
	// +listType=map
	// +listMapKey=role
	// +patchStrategy=merge
	// +patchMergeKey=role
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=role
	// +k8s:maxItems=32
	DiskRoles []DiskRole `json:"diskRoles,omitempty" patchStrategy:"merge" patchMergeKey:"role" protobuf:"bytes,10,rep,name=diskRoles"`
	// Host name and addresses.
	// +optional
	// +k8s:optional
	Network *MachineNetwork `json:"network,omitempty" protobuf:"bytes,11,opt,name=network"`
	// Talos configuration patches for this machine, at most 32. They apply after those of
	// the cluster.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	ConfigPatches []ConfigPatch `json:"configPatches,omitempty" protobuf:"bytes,12,rep,name=configPatches"`
	// How the server verifies that the right machine receives the configuration. Required to approve a control plane machine. Without it, a
	// worker's certificate is not checked.
	// +optional
	// +k8s:optional
	Trust *MachineTrust `json:"trust,omitempty" protobuf:"bytes,13,opt,name=trust"`
	// Accepts that this machine has the same serial number or MAC address as another TalosMachine.
	// +optional
	// +k8s:optional
	AcceptSharedHardware bool `json:"acceptSharedHardware" protobuf:"varint,15,opt,name=acceptSharedHardware"`
	// Allows the server to overwrite a configuration that it did not send. It is the value of status.drift, and is valid only until that
	// value changes.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=64
	AcceptedDrift string `json:"acceptedDrift,omitempty" protobuf:"bytes,16,opt,name=acceptedDrift"`
}

// TrustMode defines how an approver trusts a machine.
// +enum
// +k8s:enum
type TrustMode string

const (
	// TrustFingerprint sends the first configuration only to a machine whose certificate has the fingerprint.
	TrustFingerprint TrustMode = "Fingerprint"
	// TrustUnverified sends the first configuration without verifying the certificate.
	TrustUnverified TrustMode = "Unverified"
	// TrustAdopt accepts only a machine that already runs with the cluster's secrets. The server neither installs nor bootstraps it.
	TrustAdopt TrustMode = "Adopt"
)

// MachineTrust is the approver's decision about the certificate of a machine.
type MachineTrust struct {
	// Fingerprint: the certificate must have the fingerprint. Unverified: it is not checked.
	// Adopt: the machine must already run with the cluster's secrets, and is never installed.
	// +required
	// +k8s:required
	Mode TrustMode `json:"mode" protobuf:"bytes,1,opt,name=mode,casttype=TrustMode"`
	// Fingerprint of the maintenance-mode certificate, as shown on the machine's console. Required in Fingerprint mode, and forbidden in
	// other modes.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	Fingerprint string `json:"fingerprint,omitempty" protobuf:"bytes,2,opt,name=fingerprint"`
}

// ClusterReference names a TalosCluster in the same namespace.
type ClusterReference struct {
	// Name of the TalosCluster.
	// +required
	// +k8s:required
	// +k8s:format=k8s-long-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
}

// MachineIdentity is a machine's hardware identity, read from SMBIOS and the network cards.
type MachineIdentity struct {
	// SMBIOS UUID in lower case.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	UUID string `json:"uuid,omitempty" protobuf:"bytes,1,opt,name=uuid"`
	// SMBIOS serial number.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Serial string `json:"serial,omitempty" protobuf:"bytes,2,opt,name=serial"`
	// Permanent MAC addresses of the physical links, sorted.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	MACAddresses []string `json:"macAddresses,omitempty" protobuf:"bytes,3,rep,name=macAddresses"`
}

// MachineRejection shows why a machine must not be approved.
type MachineRejection struct {
	// Why the machine must not be approved.
	// +required
	// +k8s:required
	// +k8s:maxLength=1024
	Reason string `json:"reason" protobuf:"bytes,1,opt,name=reason"`
}

// TaintEffect is the effect of a taint.
// +enum
// +k8s:enum
type TaintEffect string

const (
	// TaintNoSchedule prevents scheduling of new pods.
	TaintNoSchedule TaintEffect = "NoSchedule"
	// TaintPreferNoSchedule avoids scheduling new pods where possible.
	TaintPreferNoSchedule TaintEffect = "PreferNoSchedule"
	// TaintNoExecute also evicts running pods.
	TaintNoExecute TaintEffect = "NoExecute"
)

// NodeTaint is a taint of the Node.
type NodeTaint struct {
	// Key of the taint.
	// +required
	// +k8s:required
	// +k8s:maxLength=317
	Key string `json:"key" protobuf:"bytes,1,opt,name=key"`
	// Value of the taint.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=63
	Value string `json:"value,omitempty" protobuf:"bytes,2,opt,name=value"`
	// NoSchedule, PreferNoSchedule or NoExecute.
	// +required
	// +k8s:required
	Effect TaintEffect `json:"effect" protobuf:"bytes,3,opt,name=effect,casttype=TaintEffect"`
}

// MachineInstall selects the disk on which Talos is installed. Set exactly one of disk and diskSelector.
// +structType=atomic
type MachineInstall struct {
	// Device path, for example /dev/sda.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Disk string `json:"disk,omitempty" protobuf:"bytes,1,opt,name=disk"`
	// Properties of the disk. Exactly one disk of the machine must match.
	// +optional
	// +k8s:optional
	DiskSelector *DiskSelector `json:"diskSelector,omitempty" protobuf:"bytes,2,opt,name=diskSelector"`
	// Wipe the disk before installing.
	// +optional
	// +k8s:optional
	Wipe bool `json:"wipe" protobuf:"varint,3,opt,name=wipe"`
}

// DiskType is the type of a disk.
// +enum
// +k8s:enum
type DiskType string

const (
	// DiskTypeHDD is a rotational disk.
	DiskTypeHDD DiskType = "hdd"
	// DiskTypeSSD is a solid-state disk, including NVMe disks.
	DiskTypeSSD DiskType = "ssd"
	// DiskTypeNVMe is an NVMe disk.
	DiskTypeNVMe DiskType = "nvme"
	// DiskTypeSD is an SD card.
	DiskTypeSD DiskType = "sd"
)

// DiskSelector selects a disk by its properties. All properties that are set must match.
type DiskSelector struct {
	// Capacity with an operator, for example ">= 100GB" or "4GB".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=64
	Capacity string `json:"capacity,omitempty" protobuf:"bytes,7,opt,name=capacity"`
	// Model; * matches any string.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Model string `json:"model,omitempty" protobuf:"bytes,2,opt,name=model"`
	// Serial number; * matches any string.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Serial string `json:"serial,omitempty" protobuf:"bytes,3,opt,name=serial"`
	// World Wide Identifier; * matches any string.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	WWID string `json:"wwid,omitempty" protobuf:"bytes,4,opt,name=wwid"`
	// Bus path; * matches any string.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	BusPath string `json:"busPath,omitempty" protobuf:"bytes,5,opt,name=busPath"`
	// hdd, ssd, nvme or sd.
	// +optional
	// +k8s:optional
	Type DiskType `json:"type,omitempty" protobuf:"bytes,6,opt,name=type,casttype=DiskType"`
}

// DiskRole gives a disk of the machine a purpose. The disk gets a user volume with that name, which may erase it.
type DiskRole struct {
	// Name of the purpose and of the user volume.
	// +required
	// +k8s:required
	// +k8s:format=k8s-short-name
	// +k8s:maxLength=34
	Role string `json:"role" protobuf:"bytes,1,opt,name=role"`
	// Properties of the disk. A new role must name its disk by the whole serial number or WWID. If the disk has none of its own, use the
	// bus path.
	// +required
	DiskSelector DiskSelector `json:"diskSelector" protobuf:"bytes,2,opt,name=diskSelector"`
	// Minimum volume size, for example "10GiB".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=32
	MinSize string `json:"minSize,omitempty" protobuf:"bytes,3,opt,name=minSize"`
	// Maximum volume size, for example "100GiB". Default: the whole disk.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=32
	MaxSize string `json:"maxSize,omitempty" protobuf:"bytes,4,opt,name=maxSize"`
}

// MachineNetwork defines the machine's host name and addresses.
type MachineNetwork struct {
	// Host name.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=253
	Hostname string `json:"hostname,omitempty" protobuf:"bytes,1,opt,name=hostname"`
	// Network links, selected by their permanent MAC address, at most 16.
	// +optional
	// +listType=map
	// +listMapKey=permanentMAC
	// +patchStrategy=merge
	// +patchMergeKey=permanentMAC
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=permanentMAC
	// +k8s:maxItems=16
	Links []MachineLinkConfig `json:"links,omitempty" patchStrategy:"merge" patchMergeKey:"permanentMAC" protobuf:"bytes,2,rep,name=links"`
	// Name servers, at most 8.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=8
	Nameservers []string `json:"nameservers,omitempty" protobuf:"bytes,3,rep,name=nameservers"`
	// Time servers, at most 8.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=8
	TimeServers []string `json:"timeServers,omitempty" protobuf:"bytes,4,rep,name=timeServers"`
}

// MachineLinkConfig configures one link of the machine.
type MachineLinkConfig struct {
	// Permanent MAC address of the link.
	// +required
	// +k8s:required
	// +k8s:maxLength=17
	PermanentMAC string `json:"permanentMAC" protobuf:"bytes,1,opt,name=permanentMAC"`
	// Addresses with prefix length, for example 10.1.2.3/24, at most 16. If empty, the link uses DHCP.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=16
	Addresses []string `json:"addresses,omitempty" protobuf:"bytes,2,rep,name=addresses"`
	// Default gateway.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=45
	Gateway string `json:"gateway,omitempty" protobuf:"bytes,3,opt,name=gateway"`
	// MTU in bytes, 576 to 9216.
	// +optional
	// +k8s:optional
	// +k8s:minimum=576
	// +k8s:maximum=9216
	MTU *int32 `json:"mtu,omitempty" protobuf:"varint,4,opt,name=mtu"`
}

// MachinePhase is the progress of a machine.
// +enum
// +k8s:enum
type MachinePhase string

const (
	// MachinePending: the machine waits for approval.
	MachinePending MachinePhase = "Pending"
	// MachineRejected: a user rejected the machine.
	MachineRejected MachinePhase = "Rejected"
	// MachineApproved: the machine is approved but not configured yet.
	MachineApproved MachinePhase = "Approved"
	// MachineConfiguring: the server sends the configuration.
	MachineConfiguring MachinePhase = "Configuring"
	// MachineInstalling: the machine has its configuration and has not come back yet.
	MachineInstalling MachinePhase = "Installing"
	// MachineRunning: the machine runs with its configuration.
	MachineRunning MachinePhase = "Running"
	// MachineFailed: the machine cannot continue. A condition shows why.
	MachineFailed MachinePhase = "Failed"
)

// TalosMachineStatus shows the observed hardware and progress of the machine.
type TalosMachineStatus struct {
	// Generation of the spec that this status describes.
	// +optional
	// +k8s:optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty" protobuf:"varint,1,opt,name=observedGeneration"`
	// Pending, Rejected, Approved, Configuring, Installing, Running or Failed.
	// +optional
	// +k8s:optional
	Phase MachinePhase `json:"phase,omitempty" protobuf:"bytes,2,opt,name=phase,casttype=MachinePhase"`
	// Address at which the machine last responded in maintenance mode. Configuration is
	// sent only to spec.endpoint.
	// +optional
	// +k8s:optional
	ObservedEndpoint string `json:"observedEndpoint,omitempty" protobuf:"bytes,3,opt,name=observedEndpoint"`
	// Hardware that an approver should verify.
	// +optional
	// +k8s:optional
	Hardware *MachineHardware `json:"hardware,omitempty" protobuf:"bytes,4,opt,name=hardware"`
	// Everything that is applied to the machine if it is approved. Only the response to a dry run of talosmachines/approval includes it. It
	// is never stored.
	// +optional
	// +k8s:optional
	Review *MachineReview `json:"review,omitempty" protobuf:"bytes,25,opt,name=review"`
	// Who approved the machine, when, and for which identity and fingerprint. The server
	// writes it at the approval.
	// +optional
	// +k8s:optional
	Approval *MachineApproval `json:"approval,omitempty" protobuf:"bytes,5,opt,name=approval"`
	// The approval before the last withdrawal, or before the last choice of another disk. An approval that returns to its spec.install
	// keeps its disk, unless it has the hash of a review.
	// +optional
	// +k8s:optional
	PreviousApproval *MachineApproval `json:"previousApproval,omitempty" protobuf:"bytes,29,opt,name=previousApproval"`
	// The configuration transfer. It is recorded before it begins.
	// +optional
	// +k8s:optional
	Configuration *MachineConfiguration `json:"configuration,omitempty" protobuf:"bytes,6,opt,name=configuration"`
	// SHA-256 of the last configuration from the server that the machine received.
	// +optional
	// +k8s:optional
	ConfigHash string `json:"configHash,omitempty" protobuf:"bytes,7,opt,name=configHash"`
	// Talos version that the machine runs.
	// +optional
	// +k8s:optional
	TalosVersion string `json:"talosVersion,omitempty" protobuf:"bytes,8,opt,name=talosVersion"`
	// Name of the machine's Node.
	// +optional
	// +k8s:optional
	NodeName string `json:"nodeName,omitempty" protobuf:"bytes,9,opt,name=nodeName"`
	// Ready and the other conditions. docs/reference/conditions.md lists their types and reasons.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type" protobuf:"bytes,10,rep,name=conditions"`
	// Why the machine does not receive its initial or updated configuration. An operation has its own blockers.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Blockers []Blocker `json:"blockers,omitempty" protobuf:"bytes,20,rep,name=blockers"`
	// Findings that do not block configuration, such as several Nodes with the machine's UUID.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Warnings []Blocker `json:"warnings,omitempty" protobuf:"bytes,21,rep,name=warnings"`
	// SHA-256 of a changed configuration that waits for a request to talosmachines/reboot.
	// +optional
	// +k8s:optional
	PendingConfigHash string `json:"pendingConfigHash,omitempty" protobuf:"bytes,22,opt,name=pendingConfigHash"`
	// Last observed Kubernetes version: the API server version on a control plane machine, or the kubelet version on a worker.
	// +optional
	// +k8s:optional
	KubernetesVersion string `json:"kubernetesVersion,omitempty" protobuf:"bytes,13,opt,name=kubernetesVersion"`
	// Identifies the difference between the running configuration and that of the server,
	// while the condition Drifted is True. Copy it to spec.acceptedDrift to overwrite it.
	// +optional
	// +k8s:optional
	Drift string `json:"drift,omitempty" protobuf:"bytes,14,opt,name=drift"`
	// Kubernetes networks in the running configuration.
	// +optional
	// +k8s:optional
	ClusterNetwork *ClusterNetwork `json:"clusterNetwork,omitempty" protobuf:"bytes,15,opt,name=clusterNetwork"`
	// Keys of the taints that the server manages on the Node of a worker.
	// +optional
	// +k8s:optional
	// +listType=atomic
	ManagedTaints []string `json:"managedTaints,omitempty" protobuf:"bytes,16,rep,name=managedTaints"`
	// A change, upgrade, reboot, reset or replacement that is pending, running or failed.
	// +optional
	// +k8s:optional
	Operation *MachineOperation `json:"operation,omitempty" protobuf:"bytes,17,opt,name=operation"`
	// Last observed component versions.
	// +optional
	// +k8s:optional
	Components *KubernetesComponents `json:"components,omitempty" protobuf:"bytes,18,opt,name=components"`
	// Identifies the objects and Secrets from which configHash was rendered. While they are
	// unchanged, a new version of fieldplane sends nothing, even if it renders differently.
	// +optional
	// +k8s:optional
	SourceHash string `json:"sourceHash,omitempty" protobuf:"bytes,19,opt,name=sourceHash"`
	// Whether a change of this control plane has affected Talos's manifests, and the objects
	// in Kubernetes were not seen to match them since.
	// +optional
	// +k8s:optional
	ManifestsChanged bool `json:"manifestsChanged,omitempty" protobuf:"varint,26,opt,name=manifestsChanged"`
	// A change that the server has not confirmed. Meanwhile configHash keeps its value.
	// +optional
	// +k8s:optional
	Trial *ConfigTrial `json:"trial,omitempty" protobuf:"bytes,27,opt,name=trial"`
	// A change that the machine has rolled back. No machine of the cluster is reconfigured in the meantime.
	// +optional
	// +k8s:optional
	Rollback *ConfigRollback `json:"rollback,omitempty" protobuf:"bytes,28,opt,name=rollback"`
}

// ClusterNetwork has the settings that cannot change while a Kubernetes cluster exists.
type ClusterNetwork struct {
	// Pod CIDRs.
	// +optional
	// +k8s:optional
	// +listType=atomic
	PodSubnets []string `json:"podSubnets,omitempty" protobuf:"bytes,1,rep,name=podSubnets"`
	// Service CIDRs.
	// +optional
	// +k8s:optional
	// +listType=atomic
	ServiceSubnets []string `json:"serviceSubnets,omitempty" protobuf:"bytes,2,rep,name=serviceSubnets"`
	// Cluster DNS domain.
	// +optional
	// +k8s:optional
	DNSDomain string `json:"dnsDomain,omitempty" protobuf:"bytes,3,opt,name=dnsDomain"`
}

// BootMedium is the Talos image that a machine has booted, from an ISO, the network or its disk. Maintenance mode is not authenticated, so
// a machine can report false values.
type BootMedium struct {
	// Talos version, for example v1.14.1. Absent if the machine does not report it.
	// +optional
	// +k8s:optional
	TalosVersion string `json:"talosVersion,omitempty" protobuf:"bytes,1,opt,name=talosVersion"`
	// ID of the schematic, which names extensions, overlay and kernel arguments. Absent if
	// no image factory has built the medium.
	// +optional
	// +k8s:optional
	Schematic string `json:"schematic,omitempty" protobuf:"bytes,2,opt,name=schematic"`
	// URL of the image factory that has built the medium. Absent if the machine does not report it.
	// +optional
	// +k8s:optional
	ImageFactory string `json:"imageFactory,omitempty" protobuf:"bytes,3,opt,name=imageFactory"`
	// Names of the system extensions, sorted. At most 64 are listed.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Extensions []string `json:"extensions,omitempty" protobuf:"bytes,4,rep,name=extensions"`
	// Whether the machine has booted with Secure Boot. Absent if the machine does not report it.
	// +optional
	// +k8s:optional
	SecureBoot *bool `json:"secureBoot,omitempty" protobuf:"varint,5,opt,name=secureBoot"`
	// Talos platform, for example metal or nocloud. Absent if the machine does not report it.
	// +optional
	// +k8s:optional
	Platform string `json:"platform,omitempty" protobuf:"bytes,6,opt,name=platform"`
}

// MachineHardware is the hardware that an approver should verify.
type MachineHardware struct {
	// Manufacturer of the machine.
	// +optional
	// +k8s:optional
	Manufacturer string `json:"manufacturer,omitempty" protobuf:"bytes,1,opt,name=manufacturer"`
	// Product name of the machine.
	// +optional
	// +k8s:optional
	Product string `json:"product,omitempty" protobuf:"bytes,2,opt,name=product"`
	// Fingerprint of the maintenance-mode certificate, as shown on the machine's
	// console: base64 of the SHA-256 of its public key.
	// +optional
	// +k8s:optional
	Fingerprint string `json:"fingerprint,omitempty" protobuf:"bytes,3,opt,name=fingerprint"`
	// Disks on which Talos can be installed. At most 64 are listed.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Disks []MachineDisk `json:"disks,omitempty" protobuf:"bytes,4,rep,name=disks"`
	// Physical links. At most 64 are listed.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Links []MachineLink `json:"links,omitempty" protobuf:"bytes,5,rep,name=links"`
	// Talos image that the machine ran in maintenance mode.
	// +optional
	// +k8s:optional
	BootMedium *BootMedium `json:"bootMedium,omitempty" protobuf:"bytes,6,opt,name=bootMedium"`
}

// MachineDisk is a disk as the machine reports it.
type MachineDisk struct {
	// Device path.
	// +optional
	// +k8s:optional
	Path string `json:"path,omitempty" protobuf:"bytes,1,opt,name=path"`
	// Size in bytes.
	// +optional
	// +k8s:optional
	SizeBytes int64 `json:"sizeBytes,omitempty" protobuf:"varint,2,opt,name=sizeBytes"`
	// Model.
	// +optional
	// +k8s:optional
	Model string `json:"model,omitempty" protobuf:"bytes,3,opt,name=model"`
	// Serial number.
	// +optional
	// +k8s:optional
	Serial string `json:"serial,omitempty" protobuf:"bytes,4,opt,name=serial"`
	// World Wide Identifier.
	// +optional
	// +k8s:optional
	WWID string `json:"wwid,omitempty" protobuf:"bytes,5,opt,name=wwid"`
	// Transport, for example sata or nvme.
	// +optional
	// +k8s:optional
	Transport string `json:"transport,omitempty" protobuf:"bytes,6,opt,name=transport"`
	// Whether the disk is rotational.
	// +optional
	// +k8s:optional
	Rotational bool `json:"rotational,omitempty" protobuf:"varint,7,opt,name=rotational"`
	// Bus path.
	// +optional
	// +k8s:optional
	BusPath string `json:"busPath,omitempty" protobuf:"bytes,8,opt,name=busPath"`
	// Whether Talos is already installed on the disk. The machine then installs
	// nothing, and spec.install must select this disk.
	// +optional
	// +k8s:optional
	System bool `json:"system,omitempty" protobuf:"varint,9,opt,name=system"`
}

// MachineLink is a physical link as the machine reports it.
type MachineLink struct {
	// Name, for example eth0.
	// +optional
	// +k8s:optional
	Name string `json:"name,omitempty" protobuf:"bytes,1,opt,name=name"`
	// Permanent MAC address.
	// +optional
	// +k8s:optional
	PermanentMAC string `json:"permanentMAC,omitempty" protobuf:"bytes,2,opt,name=permanentMAC"`
	// Driver.
	// +optional
	// +k8s:optional
	Driver string `json:"driver,omitempty" protobuf:"bytes,3,opt,name=driver"`
	// Whether a cable is connected.
	// +optional
	// +k8s:optional
	Up bool `json:"up,omitempty" protobuf:"varint,4,opt,name=up"`
}

// MachineApproval shows who approved a machine, when, and for which identity.
type MachineApproval struct {
	// Authenticated user who approved the machine.
	// +required
	User string `json:"user" protobuf:"bytes,1,opt,name=user"`
	// When the machine was approved.
	// +required
	ApprovedAt metav1.Time `json:"approvedAt" protobuf:"bytes,2,opt,name=approvedAt"`
	// Identity that was approved.
	// +required
	Identity MachineIdentity `json:"identity" protobuf:"bytes,3,opt,name=identity"`
	// Value of spec.trust that was approved.
	// +optional
	// +k8s:optional
	Trust *MachineTrust `json:"trust,omitempty" protobuf:"bytes,4,opt,name=trust"`
	// Role that was approved.
	// +optional
	// +k8s:optional
	Role MachineRole `json:"role,omitempty" protobuf:"bytes,6,opt,name=role,casttype=MachineRole"`
	// Value of spec.install that was approved.
	// +optional
	// +k8s:optional
	Install *MachineInstall `json:"install,omitempty" protobuf:"bytes,10,opt,name=install"`
	// Disk that spec.install selected at the approval, or else the first one that it has selected since. Talos is installed only on this
	// disk.
	// +optional
	// +k8s:optional
	InstallDisk *MachineDisk `json:"installDisk,omitempty" protobuf:"bytes,7,opt,name=installDisk"`
	// Whether the user accepted that another machine has the same serial number or MAC
	// address.
	// +optional
	// +k8s:optional
	SharedHardware bool `json:"sharedHardware,omitempty" protobuf:"varint,8,opt,name=sharedHardware"`
	// Talos image that the machine ran at the approval. A machine that has booted a different image is not configured. Absent if the
	// machine had not reported it.
	// +optional
	// +k8s:optional
	BootMedium *BootMedium `json:"bootMedium,omitempty" protobuf:"bytes,9,opt,name=bootMedium"`
}

// MachineConfiguration is the transfer of a configuration to a machine.
type MachineConfiguration struct {
	// SHA-256 of the configuration.
	// +optional
	// +k8s:optional
	Hash string `json:"hash,omitempty" protobuf:"bytes,1,opt,name=hash"`
	// Address to which it is sent.
	// +optional
	// +k8s:optional
	Endpoint string `json:"endpoint,omitempty" protobuf:"bytes,2,opt,name=endpoint"`
	// When the transfer was recorded, before it began.
	// +optional
	// +k8s:optional
	IntendedAt *metav1.Time `json:"intendedAt,omitempty" protobuf:"bytes,3,opt,name=intendedAt"`
	// When the machine accepted the configuration.
	// +optional
	// +k8s:optional
	AppliedAt *metav1.Time `json:"appliedAt,omitempty" protobuf:"bytes,4,opt,name=appliedAt"`
	// When the machine refused the configuration. It is sent again only after a later approval.
	// +optional
	// +k8s:optional
	RefusedAt *metav1.Time `json:"refusedAt,omitempty" protobuf:"bytes,7,opt,name=refusedAt"`
	// SHA-256 of the last secrets bundle whose secrets the machine had.
	// +optional
	// +k8s:optional
	BundleHash string `json:"bundleHash,omitempty" protobuf:"bytes,5,opt,name=bundleHash"`
	// Fingerprint of the machine's maintenance-mode certificate at the transfer. The machine has a new certificate after each boot.
	// +optional
	// +k8s:optional
	Fingerprint string `json:"fingerprint,omitempty" protobuf:"bytes,6,opt,name=fingerprint"`
	// Boot medium from which the server derived the default installer image.
	// +optional
	// +k8s:optional
	BootMedium *BootMedium `json:"bootMedium,omitempty" protobuf:"bytes,8,opt,name=bootMedium"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// RebootRequest requests that a TalosMachine reboots, into its pending configuration if it has one. POST it to talosmachines/reboot. It is
// not stored; status.operation of the machine shows the progress.
type RebootRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the machine.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The requested reboot.
	// +optional
	Spec RebootRequestSpec `json:"spec,omitempty" protobuf:"bytes,2,opt,name=spec"`
	// Result of the request.
	// +optional
	Status RebootRequestStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// RebootRequestSpec defines the requested reboot.
type RebootRequestSpec struct {
	// SHA-256 of the configuration to reboot into: status.pendingConfigHash of the machine, or status.configHash to keep it. Default: the
	// pending one, if any.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=64
	Hash string `json:"hash,omitempty" protobuf:"bytes,1,opt,name=hash"`
	// Accepts that etcd loses its quorum during the reboot, so that the Kubernetes API
	// is down. A control plane machine needs it if etcd has fewer than three members.
	// +optional
	// +k8s:optional
	AcceptQuorumLoss bool `json:"acceptQuorumLoss,omitempty" protobuf:"varint,2,opt,name=acceptQuorumLoss"`
}

// RebootRequestStatus is the result of a reboot request.
type RebootRequestStatus struct {
	// Value of status.operation.id of the machine.
	// +optional
	// +k8s:optional
	OperationID string `json:"operationID,omitempty" protobuf:"bytes,1,opt,name=operationID"`
	// SHA-256 of the configuration that the machine will reboot into. Absent if it keeps its configuration.
	// +optional
	// +k8s:optional
	Hash string `json:"hash,omitempty" protobuf:"bytes,2,opt,name=hash"`
	// What the reboot would wait for, and its effects. Only a dry run returns it.
	Assessment `json:",inline" protobuf:"bytes,3,opt,name=assessment"`
}
