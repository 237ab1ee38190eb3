package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ClusterBackup defines scheduled, encrypted snapshots of a cluster's etcd.
type ClusterBackup struct {
	// Secret with the target and the age recipients. Like the secrets bundle, it is in the
	// namespace of the fieldplane server and has the label talos.fieldplane.dev/cluster.
	// +required
	SecretRef SecretReference `json:"secretRef" protobuf:"bytes,1,opt,name=secretRef"`
	// Backup schedule in cron format, in UTC, for example "17 * * * *".
	// +required
	// +k8s:required
	// +k8s:maxLength=128
	Schedule string `json:"schedule" protobuf:"bytes,2,opt,name=schedule"`
	// Number of backups to keep, from 1 to 1000.
	// +required
	// +k8s:required
	// +k8s:minimum=1
	// +k8s:maximum=1000
	Keep int32 `json:"keep" protobuf:"varint,3,opt,name=keep"`
}

// BackupStatus shows the backups of a cluster's etcd.
type BackupStatus struct {
	// When the last attempt began.
	// +optional
	// +k8s:optional
	AttemptedAt *metav1.Time `json:"attemptedAt,omitempty" protobuf:"bytes,1,opt,name=attemptedAt"`
	// When the newest complete backup was taken.
	// +optional
	// +k8s:optional
	SucceededAt *metav1.Time `json:"succeededAt,omitempty" protobuf:"bytes,2,opt,name=succeededAt"`
	// Name of that backup in the target.
	// +optional
	// +k8s:optional
	Name string `json:"name,omitempty" protobuf:"bytes,3,opt,name=name"`
	// Size of its encrypted file in bytes.
	// +optional
	// +k8s:optional
	SizeBytes int64 `json:"sizeBytes,omitempty" protobuf:"varint,4,opt,name=sizeBytes"`
	// SHA-256 of its encrypted file.
	// +optional
	// +k8s:optional
	Checksum string `json:"checksum,omitempty" protobuf:"bytes,5,opt,name=checksum"`
	// When the last failed attempt began. A successful attempt removes it.
	// +optional
	// +k8s:optional
	FailedAt *metav1.Time `json:"failedAt,omitempty" protobuf:"bytes,6,opt,name=failedAt"`
	// When a user last requested a backup. The request is pending while succeededAt is earlier.
	// +optional
	// +k8s:optional
	RequestedAt *metav1.Time `json:"requestedAt,omitempty" protobuf:"bytes,7,opt,name=requestedAt"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// BackupRequest requests a backup of a TalosCluster's etcd now. POST it to
// talosclusters/backup. It is not stored; the cluster's status.backup.requestedAt
// records it.
type BackupRequest struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the cluster.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Result of the request.
	// +optional
	Status BackupRequestStatus `json:"status,omitempty" protobuf:"bytes,2,opt,name=status"`
}

// BackupRequestStatus is the result of a backup request.
type BackupRequestStatus struct {
	// When the backup was requested. It begins at this time or later.
	// +optional
	// +k8s:optional
	RequestedAt *metav1.Time `json:"requestedAt,omitempty" protobuf:"bytes,1,opt,name=requestedAt"`
}
