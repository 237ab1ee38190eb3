package unitruntime

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
)

// Every new pod gets the size that its config needs. While the Unit is Idle, a runtime of the wrong size also gets a successor: a resize.
// In the other states at rest a successor would write the hold values again, and late writes surprise people at the equipment.
//
// If the Unit leaves Idle during a resize, a successor without a node is deleted. One that has a node takes over as in any move, because
// it may become the writer at any moment.

// resizesAnnotation marks a successor that exists only because of its size. Its value is the UID of the runtime that it replaces.
const resizesAnnotation = "fieldplane.dev/resizes"

// loadOf returns the load of the config that a runtime gets. configMap is the one in use, or nil.
func loadOf(unit *v1alpha1.Unit, c config, configMap *corev1.ConfigMap) fieldpod.Load {
	if c.tooLarge() && configMap != nil {
		c = config{content: contentIn(configMap), text: len(textIn(configMap))}
	}
	configured := effective.Config{Unit: &unit.Spec, Tags: c.content.Tags, Sources: c.content.TagsFrom}
	return fieldpod.RuntimeLoad(configured, c.content.specs(), c.text)
}

// isResized reports whether one of the pods replaces a runtime because of its size.
func isResized(runtime *corev1.Pod, pods []*corev1.Pod) bool {
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		resized, marked := pod.Annotations[resizesAnnotation]
		return marked && resized == string(runtime.UID)
	})
}

// resize records that a runtime hands over because of its size.
func (s *survey) resize(runtime *corev1.Pod) {
	s.replace(runtime, fmt.Sprintf("pod %s has size %s, and the Unit needs another one", runtime.Name, fieldpod.SizeOf(runtime)))
	s.moves = true
	s.resized = runtime
}

// planResize begins or cancels a resize. want has the size of the load.
func (c *Controller) planResize(
	ctx context.Context, unit *v1alpha1.Unit, s survey, want *corev1.Pod, load fieldpod.Load,
) (survey, error) {
	if s.resized != nil {
		if s.have != nil && s.have.Spec.NodeName != "" {
			return s, nil
		}
		if isIdle(unit) && c.wrongSize(s.resized, want, load) && (s.have == nil || fieldpod.SizeOf(s.have) == load.Size()) {
			return s, nil
		}
		alone, err := c.survey(ctx, unit, []*corev1.Pod{s.resized}, want)
		alone.second = true
		return alone, err
	}
	if !s.settled(unit) || !c.wrongSize(s.have, want, load) {
		return s, nil
	}
	if !isIdle(unit) {
		if size := fieldpod.SizeOf(s.have); size < load.Size() {
			c.events.Warn(unitReference(unit), v1alpha1.ReasonRuntimeTooSmall, fmt.Sprintf(
				"The runtime has size %s. It gets %s when the Unit is Idle, or when it moves", size, fieldpod.DescribeSize(want)))
		}
		return s, nil
	}
	// The cache may not know yet that the Unit runs, or is about to leave Idle.
	stored, err := c.Client.Units(unit.Namespace).Get(ctx, unit.Name, metav1.GetOptions{})
	if err != nil {
		return s, fmt.Errorf("state of Unit %s/%s: %w", unit.Namespace, unit.Name, err)
	}
	if last := stored.Status.LastCommand; !isIdle(stored) || last != nil && last.Outcome == v1alpha1.CommandAccepted {
		// No event follows if the command is refused, or if the Unit is Idle again at once.
		s.after = silenceCheck
		return s, nil
	}
	var next survey
	next.resize(s.have)
	return next, nil
}

func isIdle(unit *v1alpha1.Unit) bool {
	return unit.Status.State == "" || unit.Status.State == v1alpha1.UnitIdle
}

// settled reports whether the Unit has only one runtime, which answers and does not wait for a replacement.
func (s survey) settled(unit *v1alpha1.Unit) bool {
	return !s.second && !s.waits && s.node.Drain == "" && s.have != nil && s.have.UID == unit.Status.RuntimePodUID &&
		s.have.Status.Phase == corev1.PodRunning && s.silent <= quiet
}

// wrongSize reports whether a pod needs other requests for a load.
func (c *Controller) wrongSize(pod, want *corev1.Pod, load fieldpod.Load) bool {
	size := fieldpod.SizeOf(pod)
	return !load.Suits(size) && !fieldpod.SameRequests(want, c.Template, size)
}

// fallbackSize returns the size of a new pod if there is no room for the wanted one.
func (c *Controller) fallbackSize(s survey, want *corev1.Pod) fieldpod.Size {
	switch {
	case s.resized != nil:
		return fieldpod.SizeOf(want)
	case s.moves && s.former.DeletionTimestamp == nil && c.Silence(s.former) <= quiet:
		// The move can wait, so it does not take requests away.
		return fieldpod.SizeOf(s.former)
	default:
		return fieldpod.Smallest
	}
}
