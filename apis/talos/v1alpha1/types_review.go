package v1alpha1

// MachineReview shows everything that is applied to a machine if it is approved. It contains no values from Secrets.
type MachineReview struct {
	// Identifies this review. An approval with this hash accepts the install disk and the boot medium of the review. It fails with 409
	// after a change of the machine, its cluster or their Secrets.
	// +optional
	// +k8s:optional
	Hash string `json:"hash,omitempty" protobuf:"bytes,1,opt,name=hash"`
	// Identity that the machine must report.
	// +optional
	Identity MachineIdentity `json:"identity,omitempty" protobuf:"bytes,2,opt,name=identity"`
	// Address to which the configuration is sent.
	// +optional
	// +k8s:optional
	Endpoint string `json:"endpoint,omitempty" protobuf:"bytes,3,opt,name=endpoint"`
	// Disk that spec.install selects. Absent if the machine has not reported exactly one such disk, or keeps its configuration.
	// +optional
	// +k8s:optional
	InstallDisk *MachineDisk `json:"installDisk,omitempty" protobuf:"bytes,4,opt,name=installDisk"`
	// Whether Talos will be installed, which erases the install disk. The warnings with the reason RoleMayErase name the other disks that
	// may be erased.
	// +optional
	// +k8s:optional
	ErasesDisk bool `json:"erasesDisk,omitempty" protobuf:"varint,5,opt,name=erasesDisk"`
	// Installer image after all patches. It is *** if it comes from a Secret, and absent
	// if it is unknown or the configuration cannot be rendered.
	// +optional
	// +k8s:optional
	Installer string `json:"installer,omitempty" protobuf:"bytes,6,opt,name=installer"`
	// URL of the Kubernetes API that the machine joins.
	// +optional
	// +k8s:optional
	ControlPlaneEndpoint string `json:"controlPlaneEndpoint,omitempty" protobuf:"bytes,7,opt,name=controlPlaneEndpoint"`
	// Kubernetes version of the cluster.
	// +optional
	// +k8s:optional
	KubernetesVersion string `json:"kubernetesVersion,omitempty" protobuf:"bytes,8,opt,name=kubernetesVersion"`
	// The other values of the machine's spec, including those that other users have set.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Settings []ReviewedSetting `json:"settings,omitempty" protobuf:"bytes,9,rep,name=settings"`
	// Patches of the cluster and of the machine that apply, in order.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Patches []ReviewedPatch `json:"patches,omitempty" protobuf:"bytes,10,rep,name=patches"`
	// Warnings about the machine, and reasons why it would not be configured.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Warnings []ReviewWarning `json:"warnings,omitempty" protobuf:"bytes,11,rep,name=warnings"`
	// Why the machine that last responded would not receive its first configuration with this approval. The plugin and the console do not
	// send such an approval.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Blockers []ReviewWarning `json:"blockers,omitempty" protobuf:"bytes,12,rep,name=blockers"`
	// Why the machine needs a renewed approval. Only an approval with the hash renews it. Absent if it needs none, or only has the
	// condition ApprovalLapsed.
	// +optional
	// +k8s:optional
	Renewal *ReviewWarning `json:"renewal,omitempty" protobuf:"bytes,13,opt,name=renewal"`
	// Talos image that the machine runs in maintenance mode. The default installer is derived from it. Absent if the machine has not
	// reported it.
	// +optional
	// +k8s:optional
	BootMedium *BootMedium `json:"bootMedium,omitempty" protobuf:"bytes,14,opt,name=bootMedium"`
}

// ReviewedPatch shows what a patch changes in the configuration of one machine.
type ReviewedPatch struct {
	// Where the patch is declared, for example "cluster spec.configPatches[0]".
	// +required
	Source string `json:"source" protobuf:"bytes,1,opt,name=source"`
	// Secret that contains the patch.
	// +optional
	// +k8s:optional
	SecretRef *SecretKeyReference `json:"secretRef,omitempty" protobuf:"bytes,2,opt,name=secretRef"`
	// Settings that the patch adds, changes or removes.
	// +optional
	// +k8s:optional
	// +listType=atomic
	Settings []ReviewedSetting `json:"settings,omitempty" protobuf:"bytes,3,rep,name=settings"`
}

// ReviewedSetting is one value of a machine's spec or configuration.
type ReviewedSetting struct {
	// Path of the value, for example machine.files[0].content.
	// +required
	Path string `json:"path" protobuf:"bytes,1,opt,name=path"`
	// The complete value, or *** if it comes from a Secret. Invisible characters other than
	// line feeds are written as escape sequences.
	// +optional
	// +k8s:optional
	Value string `json:"value,omitempty" protobuf:"bytes,2,opt,name=value"`
	// Whether the patch removes the setting.
	// +optional
	// +k8s:optional
	Removed bool `json:"removed,omitempty" protobuf:"varint,3,opt,name=removed"`
	// How the setting can run code, grant access or erase data, if it can.
	// +optional
	// +k8s:optional
	Mark ReviewMark `json:"mark,omitempty" protobuf:"bytes,4,opt,name=mark,casttype=ReviewMark"`
}

// ReviewMark is the way in which a setting decides which code runs, who has access, or which data is lost.
// +enum
// +k8s:enum
type ReviewMark string

const (
	// MarkManifest marks objects that Talos creates in Kubernetes as an administrator.
	MarkManifest ReviewMark = "Manifest"
	// MarkPod marks static pods.
	MarkPod ReviewMark = "Pod"
	// MarkFile marks files that Talos writes on the machine.
	MarkFile ReviewMark = "File"
	// MarkImage marks images, and the registries from which they come.
	MarkImage ReviewMark = "Image"
	// MarkAccess marks settings that decide who may use the machine or Kubernetes.
	MarkAccess ReviewMark = "Access"
	// MarkDisk marks settings with which Talos can write to disks.
	MarkDisk ReviewMark = "Disk"
)

// ReviewWarning is a problem that an approver should know about.
type ReviewWarning struct {
	// Machine-readable reason.
	// +required
	Reason string `json:"reason" protobuf:"bytes,1,opt,name=reason"`
	// Human-readable description of the problem.
	// +required
	Message string `json:"message" protobuf:"bytes,2,opt,name=message"`
	// Name of the disk role or volume that does not name its disk, or the device of its entry in machine.disks.
	// +optional
	// +k8s:optional
	Volume string `json:"volume,omitempty" protobuf:"bytes,3,opt,name=volume"`
}

// Reasons of a ReviewWarning, besides those of conditions.
const (
	// WarningMarkedSettings: the patches have settings with a mark.
	WarningMarkedSettings = "MarkedSettings"
	// WarningOtherAddress: the machine last responded at an address other than spec.endpoint.
	WarningOtherAddress = "OtherAddress"
	// WarningAlreadyInstalled: the machine has Talos on a disk, and installs nothing.
	WarningAlreadyInstalled = "AlreadyInstalled"
	// WarningRoleMayErase: a new disk role or volume may erase a disk.
	WarningRoleMayErase = "RoleMayErase"
	// WarningDisksAlike: the install disk and another disk differ only in their paths.
	WarningDisksAlike = "DisksAlike"
	// WarningUnverified: a control plane gets the cluster's keys without a check of its certificate.
	WarningUnverified = "Unverified"
	// WarningOtherInstaller: the declared installer differs from the Talos image that the machine booted.
	WarningOtherInstaller = "OtherInstaller"
	// WarningTalosChanges: a new Talos version changes something that the cluster uses.
	WarningTalosChanges = "TalosChanges"
	// WarningNewerTalos: the Talos version is newer than this release of fieldplane knows.
	WarningNewerTalos = "NewerTalos"
)
