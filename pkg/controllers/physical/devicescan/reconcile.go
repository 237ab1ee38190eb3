package devicescan

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// PodName is the name of the pod and the ConfigMap of the scan that runs in a namespace.
const PodName = "device-scan"

// reconcile runs the scans of a namespace one after the other, and updates the status of all.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	namespace := key.Name
	if !hostpods.TerminatingSince(c.Namespaces, namespace).IsZero() {
		// Do nothing: the host cluster deletes all objects of the namespace and refuses new ones.
		return work.Again{}, nil
	}
	scans := c.Scans.In(namespace)
	current := next(scans)
	pod, configMap := c.deployed(namespace)
	// Another scan may begin when the pod of the last one has ended.
	hasLeftovers, err := c.deleteExcept(ctx, current, pod, configMap)
	if err != nil {
		return work.Again{}, err
	}
	after := time.Duration(0)
	if hasLeftovers {
		// Check again later: if the node is lost before the pod has ended, the pod must be deleted by force.
		after = hostpods.NodeLostAfter
	}
	if len(scans) == 0 {
		return work.After(after), nil
	}
	inventory := newInventory(c.Profiles.In(namespace), c.Modules.In(namespace))

	var errs []error
	for _, scan := range scans {
		errs = append(errs, failure.Guard(ctx, "scan", failure.Of(scan), func() (err error) {
			status := scan.Status.DeepCopy()
			switch {
			case scan == current && hasLeftovers:
				status.Message = "The pod of the last scan is being deleted"
			case scan == current:
				after, err = c.advance(ctx, scan, status, pod, configMap)
			case !ended(scan):
				status.Message = fmt.Sprintf("DeviceScan %s runs first", current.Name)
			}
			return errors.Join(err, c.write(ctx, scan, status, inventory))
		}))
	}
	return work.After(after), errors.Join(errs...)
}

// ended reports whether a scan needs no pod.
func ended(scan *v1alpha1.DeviceScan) bool {
	finished := scan.Status.Phase == v1alpha1.ScanComplete || scan.Status.Phase == v1alpha1.ScanFailed
	return finished || scan.DeletionTimestamp != nil
}

// next returns the scan that runs, or the oldest one that waits, or nil.
func next(scans []*v1alpha1.DeviceScan) *v1alpha1.DeviceScan {
	waiting := slices.DeleteFunc(slices.Clone(scans), ended)
	if len(waiting) == 0 {
		return nil
	}
	rank := func(scan *v1alpha1.DeviceScan) int {
		if scan.Status.Phase == v1alpha1.ScanRunning {
			return 0
		}
		return 1
	}
	return slices.MinFunc(waiting, func(a, b *v1alpha1.DeviceScan) int {
		return cmp.Or(rank(a)-rank(b), a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
}

// deployed returns the pod and the ConfigMap of the last scan, or nil.
func (c *Controller) deployed(namespace string) (*corev1.Pod, *corev1.ConfigMap) {
	pod := c.Pods.Get(namespace, PodName)
	if pod != nil && !isOurs(pod) {
		pod = nil
	}
	configMap := c.ConfigMaps.Get(namespace, PodName)
	if configMap != nil && !isOurs(configMap) {
		configMap = nil
	}
	return pod, configMap
}

// deleteExcept deletes the pod and the ConfigMap unless they belong to scan, which may be nil. It reports whether there were such
// leftovers of another scan.
func (c *Controller) deleteExcept(
	ctx context.Context, scan *v1alpha1.DeviceScan, pod *corev1.Pod, configMap *corev1.ConfigMap,
) (hasLeftovers bool, err error) {
	belongs := func(object metav1.Object) bool { return scan != nil && metav1.IsControlledBy(object, scan) }
	if pod != nil && !belongs(pod) {
		hasLeftovers = true
		err = c.objects.RetirePod(ctx, c.Nodes, pod, "its scan has ended")
	}
	if configMap != nil && !belongs(configMap) {
		hasLeftovers = true
		err = errors.Join(err, c.objects.DeleteConfigMap(ctx, configMap))
	}
	return hasLeftovers, err
}

// advance creates the pod of a scan, or asks it for its progress. It returns the time until the next step.
func (c *Controller) advance(
	ctx context.Context, scan *v1alpha1.DeviceScan, status *v1alpha1.DeviceScanStatus, pod *corev1.Pod, configMap *corev1.ConfigMap,
) (time.Duration, error) {
	used, err := inUse(&scan.Spec, c.Modules.All(), c.Clock.Now())
	if err != nil {
		return 0, err
	}
	config, err := json.Marshal(probeapi.ScanConfig{DeviceScanSpec: scan.Spec, InUse: used})
	if err != nil {
		return 0, err
	}
	sum := sha256.Sum256(config)
	want := podspec.Build(podspec.Pod{
		Namespace:    scan.Namespace,
		Name:         PodName,
		Kind:         podspec.Scan,
		Image:        c.Image,
		Template:     c.Template,
		ConfigHash:   hex.EncodeToString(sum[:]),
		NodeSelector: scan.Spec.NodeSelector,
		Owner:        hostpods.Owner("DeviceScan", scan),
	})

	// Do not continue with a pod that has another configuration, because it may contact devices that are in use now.
	upToDate := pod != nil && pod.Annotations[podspec.ConfigHashAnnotation] == want.Annotations[podspec.ConfigHashAnnotation]
	if upToDate && canAnswer(pod) {
		result, err := c.Ask(ctx, scan.Namespace, net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(podspec.APIPort)))
		if err == nil {
			c.record(status, result, len(used))
			return pollPeriod, nil
		}
		status.Message = notice.Bounded(fmt.Sprintf("Pod %s does not answer yet: %v", PodName, err))
	}

	return c.handleMissingAnswer(ctx, scan, status, pod, want, configMap, config)
}

// handleMissingAnswer handles a scan whose pod is missing (nil), outdated or silent. It waits for a pod that may still answer. Otherwise a
// scan that has not begun gets a new pod, and a running scan fails. It returns the time until the next step.
func (c *Controller) handleMissingAnswer(
	ctx context.Context, scan *v1alpha1.DeviceScan, status *v1alpha1.DeviceScanStatus,
	pod, want *corev1.Pod, configMap *corev1.ConfigMap, config []byte,
) (time.Duration, error) {
	node := hostpods.NodeHealth{}
	if pod != nil {
		// Accept the spec of the existing pod, so that an upgrade of the server does not interrupt a scan. It ends soon anyway.
		hostpods.KeepSpec(pod, want)
		var err error
		if node, err = hostpods.NodeOf(ctx, c.Host, c.Nodes, pod); err != nil {
			return 0, err
		}
	}
	// The pod has not answered, so only the state of its node decides whether it is lost.
	const silent = hostpods.NodeLostAfter
	d := hostpods.Decide(pod, want, node, silent, c.Clock.Now())
	// Patch means that only the configuration differs. The pod of a scan is then replaced, not patched.
	if d.Action == hostpods.Patch {
		d.Reason = "the IOModules at its addresses changed"
	}
	if d.Action == hostpods.Keep {
		starting := pod.Status.Phase == corev1.PodPending || c.Clock.Since(pod.CreationTimestamp.Time) < startTime
		if starting && scan.Status.Phase == v1alpha1.ScanPending {
			status.Message = "The pod starts"
			if hostpods.Unschedulable(pod) {
				status.Message = "The pod " + hostpods.WhyNoNode(c.Nodes, want.Spec.NodeSelector, "")
			}
		}
		return hostpods.Earliest(d.After, pollPeriod), nil
	}
	if scan.Status.Phase == v1alpha1.ScanRunning {
		// A device may have caused the loss of the pod, so the scan is not repeated automatically.
		status.Phase = v1alpha1.ScanFailed
		status.CompletedAt = ptr.To(metav1.NewTime(c.Clock.Now()))
		status.Message = fmt.Sprintf("The scan was interrupted: %s. Create another DeviceScan", d.Reason)
		return 0, nil
	}
	switch d.Action {
	case hostpods.Create:
		status.Message = "The pod starts"
		return c.start(ctx, scan, status, configMap, string(config), want)
	case hostpods.Recreate, hostpods.ForceRecreate, hostpods.Patch:
		status.Message = notice.Sentence(d.Reason) + ". Another pod starts"
		if d.Action == hostpods.ForceRecreate {
			return d.After, c.objects.ForceDeletePod(ctx, pod, d.Reason)
		}
		return d.After, c.objects.DeletePod(ctx, pod, d.Reason)
	}
	return d.After, nil
}

// canAnswer reports whether a pod runs, has an address, and is not being deleted.
func canAnswer(pod *corev1.Pod) bool {
	return hostpods.Running(pod) && pod.Status.PodIP != ""
}

// record writes the progress of a scan into its status. used is the number of endpoints that it does not ask.
func (c *Controller) record(status *v1alpha1.DeviceScanStatus, result *probeapi.Scan, used int) {
	now := ptr.To(metav1.NewTime(c.Clock.Now()))
	if status.StartedAt == nil {
		status.StartedAt = now
	}
	status.Phase = v1alpha1.ScanRunning
	status.Message = notice.Bounded(result.Message)
	status.Tried = result.Tried
	status.Devices = reported(result)
	if !result.Done {
		return
	}
	status.Phase = v1alpha1.ScanComplete
	status.CompletedAt = now
	status.Message = fmt.Sprintf("Devices that answered: %d", len(status.Devices))
	if len(status.Devices) == probeapi.MaxFound {
		status.Message = fmt.Sprintf("Only the first %d devices are listed. Scan fewer addresses or unit ids", probeapi.MaxFound)
	}
	if used > 0 {
		status.Message += fmt.Sprintf(". Endpoints in use by IOModules: %d. To scan them, take their devices out of service first", used)
	}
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
	_, foreignConfig, err := c.objects.EnsureConfigMap(ctx, scan.Namespace, PodName, configMap, func(configMap *corev1.ConfigMap) {
		configMap.Data = map[string]string{podspec.ConfigKey: config}
		if configMap.Labels == nil {
			configMap.Labels = map[string]string{}
		}
		maps.Copy(configMap.Labels, podspec.Labels(podspec.Scan))
		configMap.OwnerReferences = want.OwnerReferences
	})
	if err != nil {
		return 0, err
	}
	var foreignPod *corev1.Pod
	if foreignConfig == nil {
		if foreignPod, err = c.objects.CreatePod(ctx, want); err != nil {
			return 0, err
		}
	}
	if foreignConfig != nil || foreignPod != nil {
		status.Message = fmt.Sprintf(
			"A Pod or ConfigMap %s does not belong to fieldplane, but the scan needs its name. Rename or delete it", PodName)
		return hostpods.NameConflictRetry, nil
	}
	return 0, nil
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
