package devicescan

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// A scan runs in a pod, which the controller polls for its progress. The scan is Pending until the pod first responds, and then Running
// until the pod reports that it is done. The functions in this file change only the status that they are given, and the caller stores it.

// advance creates the pod of a scan, or asks it for its progress. It returns the time until the next step, or 0 to wait for an event.
func (c *Controller) advance(
	ctx context.Context, scan *v1alpha1.DeviceScan, status *v1alpha1.DeviceScanStatus, pod *corev1.Pod, configMap *corev1.ConfigMap,
) (time.Duration, error) {
	endpointsInUse, err := inUse(&scan.Spec, c.Modules.All(), c.Clock.Now())
	if err != nil {
		return 0, err
	}
	config, err := json.Marshal(probeapi.ScanConfig{DeviceScanSpec: scan.Spec, InUse: endpointsInUse})
	if err != nil {
		return 0, err
	}
	want := podspec.Build(podspec.Pod{
		Namespace:    scan.Namespace,
		Name:         PodName,
		Kind:         podspec.Scan,
		Image:        c.Image,
		Template:     c.Template,
		ConfigHash:   podspec.ConfigHash(config),
		NodeSelector: scan.Spec.NodeSelector,
		Owner:        hostpods.Owner("DeviceScan", scan),
	})

	// The config lists the devices that the scan must skip because IOModules use them. A pod with an older config could disturb such a
	// device, so it is treated like a pod that does not respond.
	upToDate := pod != nil && pod.Annotations[podspec.ConfigHashAnnotation] == want.Annotations[podspec.ConfigHashAnnotation]
	if upToDate && canRespond(pod) {
		result, err := c.Query(ctx, scan.Namespace, net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(podspec.APIPort)))
		if err == nil {
			c.record(status, result, len(endpointsInUse))
			return pollPeriod, nil
		}
		status.Message = notice.Bounded(fmt.Sprintf("Pod %s does not respond yet: %v", PodName, err))
	}

	return c.handleNoResponse(ctx, scan, status, pod, want, configMap, config)
}

// handleNoResponse handles a scan whose pod is missing (nil), outdated or unresponsive. It waits for a pod that may still respond.
// Otherwise a scan that has not begun gets a new pod, and a running scan fails. It returns the time until the next step.
func (c *Controller) handleNoResponse(
	ctx context.Context, scan *v1alpha1.DeviceScan, status *v1alpha1.DeviceScanStatus,
	pod, want *corev1.Pod, configMap *corev1.ConfigMap, config []byte,
) (time.Duration, error) {
	decision, err := c.decidePod(ctx, pod, want)
	if err != nil {
		return 0, err
	}
	if decision.Action == hostpods.Keep {
		// A missing response is normal while the pod starts, so replace the error message that advance may have set.
		starting := pod.Status.Phase == corev1.PodPending || c.Clock.Since(pod.CreationTimestamp.Time) < startGrace
		if starting && scan.Status.Phase == v1alpha1.ScanPending {
			status.Message = "The pod starts"
			if hostpods.Unschedulable(pod) {
				const notPinned = ""
				status.Message = "The pod " + hostpods.WhyNoNode(c.Nodes, want.Spec.NodeSelector, notPinned)
			}
		}
		return hostpods.Earliest(decision.After, pollPeriod), nil
	}
	if scan.Status.Phase == v1alpha1.ScanRunning {
		// The pod is gone or must be replaced. The scan is not repeated automatically, because a scanned device may have made the pod fail.
		status.Phase = v1alpha1.ScanFailed
		status.CompletedAt = new(metav1.NewTime(c.Clock.Now()))
		status.Message = fmt.Sprintf("The scan was interrupted: %s. Create another DeviceScan", decision.Reason)
		return 0, nil
	}
	switch decision.Action {
	case hostpods.Create:
		status.Message = "The pod starts"
		return c.start(ctx, scan, status, configMap, string(config), want)
	case hostpods.Recreate, hostpods.ForceRecreate, hostpods.Patch:
		status.Message = notice.Sentence(decision.Reason) + ". Another pod starts"
		if decision.Action == hostpods.ForceRecreate {
			return decision.After, c.objects.ForceDeletePod(ctx, pod, decision.Reason)
		}
		return decision.After, c.objects.DeletePod(ctx, pod, decision.Reason)
	}
	// The action is Wait: the previous pod is still being deleted.
	return decision.After, nil
}

// decidePod returns what to do with the pod of a scan, which may be nil. It copies the spec hash of an existing pod into want.
func (c *Controller) decidePod(ctx context.Context, pod, want *corev1.Pod) (hostpods.Decision, error) {
	node := hostpods.NodeHealth{}
	if pod != nil {
		// Accept the spec of the existing pod, so that an upgrade of the server does not interrupt a scan. The pod is short-lived.
		hostpods.KeepSpec(pod, want)
		var err error
		if node, err = hostpods.NodeOf(ctx, c.Host, c.Nodes, pod); err != nil {
			return hostpods.Decision{}, err
		}
	}
	// Decide gives up a pod only if its node is lost and the pod has been unresponsive for NodeLostAfter. This controller does not measure
	// that time, so it passes that limit, and only the state of the node counts.
	const unresponsive = hostpods.NodeLostAfter
	decision := hostpods.Decide(pod, want, node, unresponsive, c.Clock.Now())
	// Patch means that only the configuration differs. The pod of a scan is then replaced, not patched.
	if decision.Action == hostpods.Patch {
		decision.Reason = "the IOModules at its addresses changed"
	}
	return decision, nil
}

// canRespond reports whether a pod runs, has an address, and is not being deleted.
func canRespond(pod *corev1.Pod) bool {
	return hostpods.Running(pod) && pod.Status.PodIP != ""
}

// start creates the ConfigMap and the pod of a scan.
func (c *Controller) start(
	ctx context.Context,
	scan *v1alpha1.DeviceScan,
	status *v1alpha1.DeviceScanStatus,
	configMap *corev1.ConfigMap,
	config string,
	want *corev1.Pod,
) (time.Duration, error) {
	if err := c.EnsureCertificate(ctx, scan.Namespace); err != nil {
		return 0, err
	}
	_, unownedConfig, err := c.objects.EnsureConfigMap(ctx, scan.Namespace, PodName, configMap, func(configMap *corev1.ConfigMap) {
		configMap.Data = map[string]string{podspec.ConfigKey: config}
		configMap.Labels = labels.Merge(configMap.Labels, podspec.Labels(podspec.Scan))
		configMap.OwnerReferences = want.OwnerReferences
	})
	if err != nil {
		return 0, err
	}
	if unownedConfig != nil {
		return reportNameConflict(status), nil
	}
	unownedPod, err := c.objects.CreatePod(ctx, want)
	if err != nil {
		return 0, err
	}
	if unownedPod != nil {
		return reportNameConflict(status), nil
	}
	return 0, nil
}

// reportNameConflict shows in the status that an unowned object has the name PodName. It returns the time until the next attempt.
func reportNameConflict(status *v1alpha1.DeviceScanStatus) time.Duration {
	status.Message = fmt.Sprintf(
		"A Pod or ConfigMap %s does not belong to fieldplane, but the scan needs its name. Rename or delete it", PodName)
	return hostpods.NameConflictRetry
}
