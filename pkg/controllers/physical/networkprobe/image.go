package networkprobe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Many devices accept only one connection, so the old probe pod must end before the new pod starts, and no device is checked in between. To
// keep that gap short, a replacement has these steps, spread over several reconciles:
//
//	1. A short-lived image pod makes the probe's next node pull the image. That node is then prepared.
//	2. The probe waits for a slot. The Rollout never replaces a probe and a runtime of one namespace together.
//	3. The old pod is deleted, and the new pod is created for the prepared node.
//	4. When the new pod is ready, the slot is freed and the image pod is deleted.
//
// In this file, have is the probe's existing pod, want is the pod that it should have, and imagePod is the existing image pod. have and
// imagePod are nil if these pods do not exist.

const (
	// imageKind is the kind of image pods.
	imageKind = podspec.Kind("image")
	// growthCheck is the time until the next check of a probe that needs a larger pod, while Units cannot do without the probe.
	growthCheck = 10 * time.Second
)

// ImagePodName returns the name of the pod that brings the image of a probe to its next node.
func ImagePodName(probe string) string { return probe + "-image" }

// replace does the next step of the replacement of a probe that has an old spec or image, needs more resources, or is on a drained node. It
// returns the time until the next attempt, or 0 if none is needed.
//
// replace controls its caller by changing want. The caller deletes the running pod if the spec hashes of have and want differ. So while the
// replacement must wait, replace copies the hash of have into want (hostpods.KeepSpec).
func (c *Controller) replace(ctx context.Context, configMap *corev1.ConfigMap, have, want *corev1.Pod) (time.Duration, error) {
	imagePod := c.Pods.Get(want.Namespace, ImagePodName(want.Name))
	if have == nil || !hostpods.Running(have) {
		return c.usePreparedNode(ctx, imagePod, have, want)
	}
	// Only a shared probe can leave a drained node. The probe of a Controller must stay on that Controller's node.
	if podspec.IsOurs(have, podspec.Network) && hostpods.Draining(c.Nodes, have) {
		return c.leave(ctx, configMap, imagePod, have, want)
	}
	// The probe does not have to move, so clear the annotations that an earlier drain may have left.
	if err := c.forgetAttempts(ctx, have); err != nil {
		return 0, err
	}
	grows, after := c.checkSize(have, want)
	switch {
	case grows:
		return c.replaceOnSameNode(ctx, configMap, imagePod, have, want)
	case hostpods.Updated(have, want):
		// The pod is ready and has the wanted spec, so any replacement is complete.
		return after, c.endReplacement(ctx, imagePod, have)
	case hostpods.Outdated(have, want):
		return c.replaceOnSameNode(ctx, configMap, imagePod, have, want)
	default:
		// There is nothing to prepare: the pod has the wanted spec and is not ready yet, or it belongs to another owner.
		return after, nil
	}
}

// replaceOnSameNode does steps 1 to 3 for a probe that stays on its node. Until the node has the image and a slot is free, it changes want
// so that the running pod is kept.
func (c *Controller) replaceOnSameNode(
	ctx context.Context, configMap *corev1.ConfigMap, imagePod, have, want *corev1.Pod,
) (time.Duration, error) {
	wantedImagePod := newImagePod(configMap, want)
	wantedImagePod.Spec.NodeName = have.Spec.NodeName
	// The image pod needs nearly nothing, and must also fit on a full node.
	wantedImagePod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("1m"), corev1.ResourceMemory: resource.MustParse("1Mi"),
	}
	misplaced := imagePod != nil && imagePod.Spec.NodeName != have.Spec.NodeName
	prepared, err := c.ensureImagePod(ctx, have, imagePod, wantedImagePod, misplaced)
	hasSlot := false
	if prepared {
		hasSlot = c.Rollout.Begin(c.objects.Program, work.Key(want))
	}
	if !hasSlot {
		hostpods.KeepSpec(have, want)
		return hostpods.SlotCheck, err
	}
	// The caller replaces a pod whose spec differs. If only the size differs, it would keep the pod, so delete it here.
	if hostpods.SameSpec(have, want) {
		return 0, c.objects.DeletePod(ctx, have, "its devices need a larger size")
	}
	return 0, nil
}

// checkSize reports whether a probe must be replaced now because its IOModules need more resources than its pod has. If the replacement
// must wait, it returns the time until the next attempt. It sends an Event for a pod that stays too small.
//
// Any editor can add IOModules, and that must not interrupt production. So a probe grows only while the Units can do without it for a
// moment. That is the same condition as for a move to another node, so PlanMove decides.
func (c *Controller) checkSize(have, want *corev1.Pod) (grows bool, after time.Duration) {
	if c.sizer.Outgrown(have, want) {
		if _, allowed := c.PlanMove(have); allowed {
			return true, 0
		}
		after = growthCheck
	}
	if warning := c.sizer.TooSmall(have, want); warning != "" {
		c.events.Warn(notice.Reference("v1", "Pod", have), v1alpha1.ReasonPodTooSmall, warning)
	}
	return false, after
}

// usePreparedNode handles a probe that does not run, as in the middle of a replacement. If an image pod has prepared a node, it restricts
// want to that node, because other nodes may not reach the devices. It returns the time until the next check, or 0.
func (c *Controller) usePreparedNode(ctx context.Context, imagePod, have, want *corev1.Pod) (time.Duration, error) {
	prepared := imagePod != nil && isPrepared(imagePod)
	if !prepared || !slices.Contains(hostpods.Destinations(c.Nodes, want), imagePod.Spec.NodeName) {
		return 0, nil
	}
	hostpods.Restrict(want, imagePod.Spec.NodeName)
	switch {
	// If the new pod cannot be scheduled on the prepared node, it gets RecreateInterval before other nodes are allowed.
	case have == nil || !hostpods.Unschedulable(have):
		return 0, nil
	case c.Clock.Since(have.CreationTimestamp.Time) < hostpods.RecreateInterval:
		return hostpods.SlotCheck, nil
	default:
		// The prepared node has not taken the probe in time. Deleting the image pod lifts the restriction. An unchecked node may not reach
		// the devices, but that risk is better than having no probe.
		return hostpods.SlotCheck, c.objects.ForceDeletePod(ctx, imagePod, "its node does not take the probe")
	}
}

// endReplacement frees the slot of a probe, and deletes its image pod.
func (c *Controller) endReplacement(ctx context.Context, imagePod, have *corev1.Pod) error {
	c.Rollout.End(c.objects.Program, work.Key(have))
	if imagePod == nil || imagePod.DeletionTimestamp != nil {
		return nil
	}
	return c.objects.DeletePod(ctx, imagePod, "the probe no longer needs it")
}

// ensureImagePod keeps an image pod running, and reports whether that pod has prepared its node. The probe keeps running meanwhile, so an
// image that cannot be pulled causes no outage.
//
// imagePod is the existing image pod, or nil. misplaced is true if that pod prepares the wrong node or checks the wrong devices.
func (c *Controller) ensureImagePod(
	ctx context.Context, have, imagePod, wantedImagePod *corev1.Pod, misplaced bool,
) (prepared bool, err error) {
	switch {
	case imagePod == nil:
		return false, c.createImagePod(ctx, have, wantedImagePod)
	case misplaced || !hostpods.SameSpec(imagePod, wantedImagePod):
		return false, c.objects.ForceDeletePod(ctx, imagePod, "the probe needs another image or node")
	case HasImage(imagePod):
		return isPrepared(imagePod), nil
	}
	c.reportPull(have, imagePod)
	if imagePod.Status.Phase == corev1.PodFailed && c.Clock.Since(imagePod.CreationTimestamp.Time) >= hostpods.RecreateInterval {
		return false, c.objects.ForceDeletePod(ctx, imagePod, "the kubelet did not start it")
	}
	return false, nil
}

// createImagePod creates an image pod, and sends an Event if that fails. If a pod that does not belong to fieldplane has the same name, it
// returns the error Forbidden.
func (c *Controller) createImagePod(ctx context.Context, have, wantedImagePod *corev1.Pod) error {
	unowned, err := c.objects.CreatePod(ctx, wantedImagePod)
	if unowned != nil {
		err = apierrors.NewForbidden(corev1.Resource("pods"), wantedImagePod.Name, errors.New(nameConflict("Pod", wantedImagePod.Name)))
	}
	if err != nil {
		c.events.Warn(notice.Reference("v1", "Pod", have), v1alpha1.ReasonProbeImageNotPulled,
			"The probe keeps its image. "+notice.Sentence(err.Error()))
	}
	return err
}

// HasImage reports whether the container of an image pod has started. Then the node has the image.
// The phase does not show this: the kubelet also sets Failed if the node has no capacity for the pod.
func HasImage(imagePod *corev1.Pod) bool {
	if len(imagePod.Status.ContainerStatuses) == 0 {
		return false
	}
	state := imagePod.Status.ContainerStatuses[0].State
	return state.Running != nil || state.Terminated != nil
}

// reportPull sends an Event if the kubelet cannot start the image pod.
func (c *Controller) reportPull(have, imagePod *corev1.Pod) {
	problem := imagePod.Status.Message
	for _, status := range imagePod.Status.ContainerStatuses {
		if status.State.Waiting != nil {
			problem = status.State.Waiting.Message
		}
	}
	if problem != "" {
		c.events.Warn(notice.Reference("v1", "Pod", have), v1alpha1.ReasonProbeImageNotPulled, fmt.Sprintf(
			"The probe keeps its image. Node %s cannot pull %s: %s", imagePod.Spec.NodeName, imagePod.Spec.Containers[0].Image, problem))
	}
}

// newImagePod returns a pod that starts the image of a probe once. It is deleted with the probe's ConfigMap.
func newImagePod(configMap *corev1.ConfigMap, want *corev1.Pod) *corev1.Pod {
	pod := want.DeepCopy()
	pod.ObjectMeta = metav1.ObjectMeta{
		Namespace:   want.Namespace,
		Name:        ImagePodName(want.Name),
		Labels:      podspec.Labels(imageKind),
		Annotations: map[string]string{podspec.SpecHashAnnotation: want.Annotations[podspec.SpecHashAnnotation]},
		OwnerReferences: []metav1.OwnerReference{{
			APIVersion: "v1", Kind: "ConfigMap", Name: configMap.Name, UID: configMap.UID,
		}},
	}
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	pod.Spec.Volumes = nil
	container := &pod.Spec.Containers[0]
	container.Args = []string{"--version"}
	container.Env = nil
	container.Ports = nil
	container.VolumeMounts = nil
	container.LivenessProbe = nil
	container.ReadinessProbe = nil
	return pod
}
