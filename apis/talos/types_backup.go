package talos

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ClusterBackup defines regular, encrypted snapshots of a cluster's etcd.
type ClusterBackup struct {
	// Secret with the target and the age recipients. Like the secrets bundle, it is in the
	// namespace of the fieldplane server and has the label talos.fieldplane.dev/cluster.
	SecretRef SecretReference
	// Times of backups in cron format, in UTC, for example "17 * * * *".
	Schedule string
	// Number of backups to keep, from 1 to 1000.
	Keep int32
}

// BackupStatus shows the backups of a cluster's etcd.
type BackupStatus struct {
	// When the last attempt began.
	AttemptedAt *metav1.Time
	// When the newest complete backup was taken.
	SucceededAt *metav1.Time
	// Name of that backup in the target.
	Name string
	// Size of its encrypted file in bytes.
	SizeBytes int64
	// SHA-256 of its encrypted file.
	Checksum string
}
