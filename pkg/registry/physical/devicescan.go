package physical

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// InstallDeviceScans adds the resource devicescans and its subresources to a group.
func InstallDeviceScans(group object.Group) error {
	return object.Install(group, object.Kind{
		Resource:   physical.Resource("devicescans"),
		ShortNames: []string{"scan"},
		Empty:      &physical.DeviceScan{},
		EmptyList:  &physical.DeviceScanList{},
		Attributes: object.Attributes(object.NoFields[*physical.DeviceScan]),
		Table: object.Table[*physical.DeviceScan]{Clock: group.Clock, Columns: []object.Column[*physical.DeviceScan]{
			{
				Name:        "State",
				Description: "Pending, Running, Complete or Failed.",
				Cell:        func(s *physical.DeviceScan) any { return string(s.Status.Phase) },
			},
			{
				Name:        "Devices",
				Description: "Number of devices that responded.",
				Type:        "integer",
				Cell:        func(s *physical.DeviceScan) any { return int64(len(s.Status.Devices)) },
			},
			{
				Name:        "Tried",
				Description: "Number of scanned addresses.",
				Type:        "integer",
				Wide:        true,
				Cell:        func(s *physical.DeviceScan) any { return int64(s.Status.Tried) },
			},
		}},
	}, object.SpecStatus[*physical.DeviceScan, physical.DeviceScanSpec, physical.DeviceScanStatus]{
		Spec:       func(scan *physical.DeviceScan) *physical.DeviceScanSpec { return &scan.Spec },
		Status:     func(scan *physical.DeviceScan) *physical.DeviceScanStatus { return &scan.Status },
		Conditions: func(status *physical.DeviceScanStatus) *[]metav1.Condition { return &status.Conditions },
		InitialStatus: func(*physical.DeviceScan) physical.DeviceScanStatus {
			return physical.DeviceScanStatus{Phase: physical.ScanPending}
		},
		// Exclude scans from Velero backups, because a restored scan would connect to all its addresses again. Alarms stay out of backups
		// by hiding their write verbs in API discovery. For scans, that would break quotas and Argo CD.
		Record: func(_ context.Context, scan, _ *physical.DeviceScan) {
			metav1.SetMetaDataLabel(&scan.ObjectMeta, "velero.io/exclude-from-backup", "true")
		},
		ValidateUpdate: physicalrules.ValidateDeviceScanUpdate,
		ValidateStatus: physicalrules.ValidateDeviceScanStatusUpdate,
	})
}
