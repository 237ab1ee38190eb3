package talos

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TalosMachine is one machine of a TalosCluster. Its name is its SMBIOS UUID. The
// server does not configure it before it is approved.
type TalosMachine struct {
	metav1.TypeMeta
	// Standard object metadata. The name is the machine's UUID.
	metav1.ObjectMeta

	// Identity, approval and configuration of the machine.
	Spec TalosMachineSpec
	// Observed hardware and progress of the machine.
	Status TalosMachineStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TalosMachineList is a list of TalosMachines.
type TalosMachineList struct {
	metav1.TypeMeta
	// Standard list metadata.
	metav1.ListMeta

	// The machines.
	Items []TalosMachine
}

// MachineRole is the role of a machine in its cluster.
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
	ClusterRef ClusterReference
	// Hardware identity. Its uuid is the object's name. Immutable.
	Identity MachineIdentity
	// controlplane or worker. There is no default: the approver sets it. To change it
	// on an approved machine, you need the verb approve.
	Role MachineRole
	// Whether the server may configure the machine. To set it, you need the verb approve
	// on talosmachines/approval. A manifest without this field keeps the stored value.
	Approved *bool
	// Marks a machine that must not be approved. It stays visible. Clear this field
	// through the approval subresource.
	Rejected *MachineRejection
	// IPv4 address of the machine. Configuration is sent only to this address. It must
	// be in the ranges that the cluster declares, unless you may update
	// talosmachines/endpoint.
	Endpoint string
	// Labels of the Node.
	NodeLabels map[string]string
	// Taints of the Node.
	NodeTaints []NodeTaint
	// The disk on which Talos is installed. There is no default.
	Install *MachineInstall
	// Purposes of the machine's other disks, at most 32.
	DiskRoles []DiskRole
	// Host name and addresses.
	Network *MachineNetwork
	// Talos configuration patches for this machine, at most 32. They apply after those of
	// the cluster.
	ConfigPatches []ConfigPatch
	// Fingerprint of the maintenance-mode certificate, as shown on the machine's console.
	// Configuration is sent only to a machine with this fingerprint.
	AcceptedFingerprint string
	// Accepts that a control plane machine is configured without comparing the
	// fingerprint on its console. Recorded in status.approval.
	AcceptUnverifiedFingerprint bool
	// Accepts that this machine has the same serial number or MAC address as another TalosMachine.
	AcceptSharedHardware bool
	// Accepts that the server overwrites a configuration that it did not send. It is the
	// value of status.drift, and is valid only until that value changes.
	AcceptedDrift string
}

// ClusterReference names a TalosCluster in the same namespace.
type ClusterReference struct {
	// Name of the TalosCluster.
	Name string
}

// MachineIdentity is a machine's hardware identity, read from SMBIOS and the network cards.
type MachineIdentity struct {
	// SMBIOS UUID in lower case.
	UUID string
	// SMBIOS serial number.
	Serial string
	// Permanent MAC addresses of the physical links, sorted.
	MACAddresses []string
}

// MachineRejection shows why a machine must not be approved.
type MachineRejection struct {
	// Why the machine must not be approved.
	Reason string
}

// TaintEffect is the effect of a taint.
type TaintEffect string

const (
	// TaintNoSchedule keeps new pods away.
	TaintNoSchedule TaintEffect = "NoSchedule"
	// TaintPreferNoSchedule keeps new pods away where possible.
	TaintPreferNoSchedule TaintEffect = "PreferNoSchedule"
	// TaintNoExecute also evicts running pods.
	TaintNoExecute TaintEffect = "NoExecute"
)

// NodeTaint is a taint of the Node.
type NodeTaint struct {
	// Key of the taint.
	Key string
	// Value of the taint.
	Value string
	// NoSchedule, PreferNoSchedule or NoExecute.
	Effect TaintEffect
}

// MachineInstall selects the disk on which Talos is installed. Set exactly one of disk and diskSelector.
type MachineInstall struct {
	// Device path, for example /dev/sda.
	Disk string
	// Properties of the disk. Exactly one disk of the machine must match.
	DiskSelector *DiskSelector
	// Wipe the disk before installing.
	Wipe bool
}

// DiskType is the type of a disk.
type DiskType string

const (
	// DiskTypeHDD is a rotating disk.
	DiskTypeHDD DiskType = "hdd"
	// DiskTypeSSD is a disk that does not rotate, including NVMe disks.
	DiskTypeSSD DiskType = "ssd"
	// DiskTypeNVMe is an NVMe disk.
	DiskTypeNVMe DiskType = "nvme"
	// DiskTypeSD is an SD card.
	DiskTypeSD DiskType = "sd"
)

// DiskSelector selects a disk by its properties. All properties that are set must match.
type DiskSelector struct {
	// Capacity with an operator, for example ">= 100GB" or "4GB".
	Capacity string
	// Model; * matches any text.
	Model string
	// Serial number; * matches any text.
	Serial string
	// World Wide Identifier; * matches any text.
	WWID string
	// Bus path; * matches any text.
	BusPath string
	// hdd, ssd, nvme or sd.
	Type DiskType
}

// DiskRole gives a disk of the machine a purpose. The disk becomes a user volume with that name.
type DiskRole struct {
	// Name of the purpose and of the user volume.
	Role string
	// Properties of the disk.
	DiskSelector DiskSelector
	// Smallest size of the volume, for example "10GiB".
	MinSize string
	// Largest size of the volume, for example "100GiB". Default: the whole disk.
	MaxSize string
}

// MachineNetwork defines the machine's host name and addresses.
type MachineNetwork struct {
	// Host name.
	Hostname string
	// Links, selected by their permanent MAC address, at most 16.
	Links []MachineLinkConfig
	// Name servers, at most 8.
	Nameservers []string
	// Time servers, at most 8.
	TimeServers []string
}

// MachineLinkConfig configures one link of the machine.
type MachineLinkConfig struct {
	// Permanent MAC address of the link.
	PermanentMAC string
	// Addresses with prefix length, for example 10.1.2.3/24, at most 16. If empty, the link uses DHCP.
	Addresses []string
	// Default gateway.
	Gateway string
	// MTU in bytes, 576 to 9216.
	MTU *int32
}

// MachinePhase is the progress of a machine.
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
	ObservedGeneration int64
	// Pending, Rejected, Approved, Configuring, Installing, Running or Failed.
	Phase MachinePhase
	// Address at which the machine last responded in maintenance mode. Configuration is
	// sent only to spec.endpoint.
	ObservedEndpoint string
	// Hardware that an approver should compare.
	Hardware *MachineHardware
	// Who approved the machine, when, and for which identity and fingerprint. The server
	// writes it at the approval.
	Approval *MachineApproval
	// The transfer of the configuration. It is recorded before it begins.
	Configuration *MachineConfiguration
	// SHA-256 of the last configuration from the server that the machine received.
	ConfigHash string
	// Talos version that the machine runs.
	TalosVersion string
	// Name of the machine's Node.
	NodeName string
	// Conditions: Rendered, Configured, Ready, UpToDate, Drifted, RebootRequired,
	// BackInMaintenance, Paused, SharesHardware, and one for each problem.
	Conditions []metav1.Condition
	// A change of the running machine's configuration that is in progress or waits.
	Update *MachineUpdate
	// The last reboot that a user requested.
	Reboot *MachineRebootStatus
	// Kubernetes version that the machine was last seen to run: that of the API server on
	// a control plane machine, that of the kubelet on a worker.
	KubernetesVersion string
	// Identifies the difference between the running configuration and that of the server,
	// while the condition Drifted is True. Copy it to spec.acceptedDrift to overwrite it.
	Drift string
	// Networks of Kubernetes in the running configuration.
	ClusterNetwork *ClusterNetwork
	// Keys of the taints that the server manages on the Node of a worker.
	ManagedTaints []string
	// An upgrade, reboot, reset or replacement that waits, runs or has failed.
	Operation *MachineOperation
	// Versions of the components that the machine was last seen to run.
	Components *KubernetesComponents
	// Identifies the objects and Secrets from which configHash was rendered. While they are
	// unchanged, a new version of fieldplane sends nothing, even if it renders differently.
	SourceHash string
}

// ClusterNetwork has the settings that cannot change while a Kubernetes cluster exists.
type ClusterNetwork struct {
	// CIDRs of pods.
	PodSubnets []string
	// CIDRs of Services.
	ServiceSubnets []string
	// DNS domain of the cluster.
	DNSDomain string
}

// MachineUpdate is a change of a running machine's configuration.
type MachineUpdate struct {
	// SHA-256 of the new configuration.
	Hash string
	// Since when the machine should have the new configuration.
	Since *metav1.Time
	// Whether the change needs a reboot, according to a dry run. It then waits for a
	// request to talosmachines/reboot.
	RebootRequired bool
	// When the transfer was recorded, before it began.
	IntendedAt *metav1.Time
	// When the machine accepted the configuration.
	AppliedAt *metav1.Time
}

// MachineRebootStatus is a reboot that a user requested.
type MachineRebootStatus struct {
	// When the reboot was requested.
	RequestedAt *metav1.Time
	// Authenticated user who requested the reboot.
	RequestedBy string
	// SHA-256 of the configuration for which the reboot was requested. Another
	// configuration needs a new request.
	Hash string
	// When the reboot was recorded, before it began.
	IntendedAt *metav1.Time
	// When the machine was back with the new configuration.
	CompletedAt *metav1.Time
}

// MachineHardware is the hardware that an approver should compare.
type MachineHardware struct {
	// Manufacturer of the machine.
	Manufacturer string
	// Product name of the machine.
	Product string
	// Fingerprint of the maintenance-mode certificate, as shown on the machine's
	// console: base64 of the SHA-256 of its public key.
	Fingerprint string
	// Disks. At most 64 are listed.
	Disks []MachineDisk
	// Physical links. At most 64 are listed.
	Links []MachineLink
}

// MachineDisk is a disk as the machine reports it.
type MachineDisk struct {
	// Device path.
	Path string
	// Size in bytes.
	SizeBytes int64
	// Model.
	Model string
	// Serial number.
	Serial string
	// World Wide Identifier.
	WWID string
	// Transport, for example sata or nvme.
	Transport string
	// Whether the disk rotates.
	Rotational bool
	// Bus path.
	BusPath string
}

// MachineLink is a physical link as the machine reports it.
type MachineLink struct {
	// Name, for example eth0.
	Name string
	// Permanent MAC address.
	PermanentMAC string
	// Driver.
	Driver string
	// Whether a cable is connected.
	Up bool
}

// MachineApproval shows who approved a machine, when, and for which identity.
type MachineApproval struct {
	// Authenticated user who approved the machine.
	User string
	// When the machine was approved.
	Time metav1.Time
	// Identity that was approved.
	Identity MachineIdentity
	// Fingerprint that was accepted, if any.
	Fingerprint string
	// Whether the user accepted a transfer without a verified fingerprint.
	UnverifiedFingerprint bool
	// Role that was approved.
	Role MachineRole
	// Disk that spec.install selected at the approval. Talos is installed only on this
	// disk. Absent if the machine had not reported a matching disk.
	InstallDisk *MachineDisk
	// Whether the user accepted that another machine has the same serial number or MAC
	// address.
	SharedHardware bool
}

// MachineConfiguration is the transfer of a configuration to a machine.
type MachineConfiguration struct {
	// SHA-256 of the configuration.
	Hash string
	// Address to which it is sent.
	Endpoint string
	// When the transfer was recorded, before it began.
	IntendedAt *metav1.Time
	// When the machine accepted the configuration.
	AppliedAt *metav1.Time
	// SHA-256 of the secrets bundle that the configuration contains.
	BundleHash string
	// Fingerprint of the maintenance-mode certificate at the transfer.
	Fingerprint string
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// RebootRequest requests that a TalosMachine reboots into its waiting configuration.
// POST it to talosmachines/reboot. It is not stored; the machine's status.reboot
// shows its progress.
type RebootRequest struct {
	metav1.TypeMeta
	// Object metadata. If you set a name, it must be the name of the machine.
	metav1.ObjectMeta

	// The requested reboot.
	Spec RebootRequestSpec
	// Result of the request.
	Status RebootRequestStatus
}

// RebootRequestSpec defines the requested reboot.
type RebootRequestSpec struct {
	// SHA-256 of the configuration to reboot into, from the machine's
	// status.update.hash. Default: the waiting configuration.
	Hash string
	// Accepts that etcd loses its quorum during the reboot, so that the Kubernetes API
	// is down. A control plane machine needs it if etcd has fewer than three members.
	AcceptQuorumLoss bool
}

// RebootRequestStatus is the result of a request for a reboot.
type RebootRequestStatus struct {
	// When the reboot was requested.
	RequestedAt *metav1.Time
	// SHA-256 of the configuration that the machine will reboot into.
	Hash string
}
