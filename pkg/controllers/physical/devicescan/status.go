package devicescan

import (
	"cmp"
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// record writes the progress of a scan into its status. used is the number of endpoints that it does not ask.
func (c *Controller) record(status *v1alpha1.DeviceScanStatus, result *probeapi.Scan, used int) {
	now := new(metav1.NewTime(c.Clock.Now()))
	status.StartedAt = cmp.Or(status.StartedAt, now)
	status.Phase = v1alpha1.ScanRunning
	status.Message = notice.Bounded(result.Message)
	status.Tried = result.Tried
	status.Devices = reported(result)
	if !result.Done {
		return
	}
	status.Phase = v1alpha1.ScanComplete
	status.CompletedAt = now
	status.Message = fmt.Sprintf("Devices that responded: %d", len(status.Devices))
	if len(status.Devices) == probeapi.MaxFound {
		status.Message = fmt.Sprintf("Only the first %d devices are listed. Scan fewer addresses or unit ids", probeapi.MaxFound)
	}
	if used > 0 {
		status.Message += fmt.Sprintf(". Endpoints in use by IOModules: %d. To scan them, take their devices out of service first", used)
	}
}

// write stores a changed status.
func (c *Controller) write(ctx context.Context, scan *v1alpha1.DeviceScan, status *v1alpha1.DeviceScanStatus, inventory inventory) error {
	status.Devices = inventory.describe(status.Devices)
	ready := metav1.Condition{
		Type:               v1alpha1.ConditionReady,
		Status:             metav1.ConditionFalse,
		Reason:             string(cmp.Or(status.Phase, v1alpha1.ScanPending)),
		Message:            status.Message,
		ObservedGeneration: scan.Generation,
		LastTransitionTime: metav1.NewTime(c.Clock.Now()),
	}
	if status.Phase == v1alpha1.ScanComplete {
		ready.Status = metav1.ConditionTrue
	}
	meta.SetStatusCondition(&status.Conditions, ready)
	if equality.Semantic.DeepEqual(status, &scan.Status) {
		return nil
	}
	updated := scan.DeepCopy()
	updated.Status = *status
	_, err := c.Client.DeviceScans(scan.Namespace).UpdateStatus(ctx, updated, metav1.UpdateOptions{})
	return work.IgnoreNotFound(err)
}
