package networkprobe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// When its node is drained, a shared probe (one that belongs to no Controller) must move. But on a node without a route to the devices, the
// probe would report healthy devices as Fault, which stops production. So the probe keeps running while an image pod tests another node.
// That pod pulls the probe's image and connects to the devices.
//
//   - If the image pod succeeds, its node is prepared. The probe's pod is deleted, and the new pod goes to that node (usePreparedNode).
//   - If the image pod fails, its node is noted in an annotation of the probe, and a new image pod tries the remaining nodes.
//   - If all nodes have failed, another annotation shows the problem, and the search begins again after retryNodesAfter.
//
// In this file, probe is the running pod of the probe, and want is the pod that it should have. imagePod is the existing image pod, or nil.

const (
	// MoveProblemAnnotation of a probe shows why it cannot leave its drained node. Every replica of the server can read it there.
	MoveProblemAnnotation = "fieldplane.dev/move-problem"
	// failedNodesAnnotation of a probe lists the nodes on which its image pod has failed.
	failedNodesAnnotation = "fieldplane.dev/failed-nodes"
	// devicesAnnotation of an image pod has the hash of the addresses to which it connects.
	devicesAnnotation = "fieldplane.dev/devices-hash"

	// retryNodesAfter is the age of the last failed image pod at which all nodes get another try.
	retryNodesAfter = time.Minute
)

// Move has the requirements for the next node of a probe. On a node that does not reach the devices, the IOModules would become Fault.
type Move struct {
	// Devices are the sorted host:port addresses to which the image pod must connect.
	Devices []string
	// Node is the only allowed destination, or "" if any node may be tried. The image pod cannot test a device that has no free
	// connection, so with such devices the probe must go to a node that is already known to reach them.
	Node string
}

// leave does the next step of a move, and returns the time until the next check. Until a node is prepared, the running pod stays even if
// its spec is out of date, because its replacement would start on a node that is not tested.
func (c *Controller) leave(ctx context.Context, configMap *corev1.ConfigMap, imagePod, probe, want *corev1.Pod) (time.Duration, error) {
	// KeepSpec copies the spec hash of the running pod into want, so that the caller keeps that pod. The call is deferred, because the
	// image pod must be built from the unchanged want.
	defer hostpods.KeepSpec(probe, want)
	move, allowed := c.PlanMove(probe)
	nodes := hostpods.Destinations(c.Nodes, probe)
	if move.Node != "" {
		nodes = slices.DeleteFunc(nodes, func(node string) bool { return node != move.Node })
	}
	// The Units cannot do without the probe now, or no node could take it. Abandon the search, and check again later.
	if !allowed || len(nodes) == 0 {
		return hostpods.DrainCheck, errors.Join(c.endReplacement(ctx, imagePod, probe), c.forgetAttempts(ctx, probe))
	}
	prepared, err := c.prepareNode(ctx, probe, imagePod, c.checkingImagePod(configMap, want, move.Devices), nodes)
	if err != nil || !prepared {
		return hostpods.SlotCheck, err
	}
	// The Rollout limits how many pods are replaced at the same time.
	hasSlot := c.Rollout.Begin(c.objects.Program, work.Key(probe))
	if !hasSlot {
		return hostpods.SlotCheck, nil
	}
	return hostpods.SlotCheck, c.objects.DeletePod(ctx, probe, "its node is drained")
}

// checkingImagePod returns an image pod that connects to the given devices. The pod requests the resources of the smallest probe, so that
// the scheduler chooses a node with capacity for a probe.
func (c *Controller) checkingImagePod(configMap *corev1.ConfigMap, want *corev1.Pod, devices []string) *corev1.Pod {
	pod := newImagePod(configMap, want)
	podspec.SetSize(pod, c.Template, podspec.Smallest)
	if len(devices) > 0 {
		pod.Spec.Containers[0].Args = append([]string{"reach"}, devices...)
		pod.Annotations[devicesAnnotation] = podspec.ConfigHash([]byte(strings.Join(devices, ",")))
	}
	return pod
}

// prepareNode runs the image pod on one node after the other. It reports whether a node has the image and reaches the devices.
func (c *Controller) prepareNode(
	ctx context.Context, probe, imagePod, wantedImagePod *corev1.Pod, nodes []string,
) (prepared bool, err error) {
	failed, untried := searchProgress(probe, nodes)
	hostpods.Restrict(wantedImagePod, untried...)
	misplaced := imagePod != nil && isMisplaced(imagePod, wantedImagePod, nodes)
	if !misplaced && hasFailed(imagePod) {
		return false, c.rejectNode(ctx, probe, imagePod, failed, untried)
	}
	prepared, err = c.ensureImagePod(ctx, probe, imagePod, wantedImagePod, misplaced)
	switch {
	case hostpods.IsRefusal(err):
		problem := notice.Printable("the host cluster refuses its image pod: "+err.Error(), notice.Max)
		return false, c.objects.Annotate(ctx, probe, MoveProblemAnnotation, problem)
	case err != nil:
		return false, err
	case prepared || probe.Annotations[failedNodesAnnotation] == "":
		// The search has succeeded, or no node has failed so far. Remove any earlier problem, such as a refused image pod.
		return prepared, c.forgetAttempts(ctx, probe)
	default:
		return false, nil
	}
}

// searchProgress returns the nodes that have failed in this round, and those that remain. After all have failed, a new round begins.
func searchProgress(probe *corev1.Pod, nodes []string) (failed, untried []string) {
	failed = strings.Fields(probe.Annotations[failedNodesAnnotation])
	untried = without(nodes, failed...)
	if len(untried) == 0 {
		return nil, nodes
	}
	return failed, untried
}

// isMisplaced reports whether an image pod checks other nodes or devices than the move needs now.
func isMisplaced(imagePod, wantedImagePod *corev1.Pod, nodes []string) bool {
	if imagePod.Annotations[devicesAnnotation] != wantedImagePod.Annotations[devicesAnnotation] {
		return true
	}
	onOtherNode := imagePod.Spec.NodeName != "" && !slices.Contains(nodes, imagePod.Spec.NodeName)
	return onOtherNode || hostpods.AvoidsOtherNodes(imagePod, wantedImagePod)
}

// hasFailed reports whether an image pod, which may be nil, has ended without preparing its node.
func hasFailed(imagePod *corev1.Pod) bool {
	if imagePod == nil {
		return false
	}
	return imagePod.Status.Phase == corev1.PodFailed && !isPrepared(imagePod)
}

// rejectNode records that an image pod has failed on its node, and deletes the pod. If no untried node is left, it keeps the pod for
// retryNodesAfter, so that users can read its log.
func (c *Controller) rejectNode(ctx context.Context, probe, imagePod *corev1.Pod, failed, untried []string) error {
	problem := probe.Annotations[MoveProblemAnnotation]
	wasLastNode := len(without(untried, imagePod.Spec.NodeName)) == 0
	if wasLastNode {
		problem = fmt.Sprintf("no other node starts its image and reaches its devices. See pod %s and its log", imagePod.Name)
		if c.Clock.Since(imagePod.CreationTimestamp.Time) < retryNodesAfter {
			// Do not list this last node as failed yet, because a complete list begins the next round.
			return c.recordAttempts(ctx, probe, failed, problem)
		}
	}
	// Add the node without listing it twice.
	failed = append(without(failed, imagePod.Spec.NodeName), imagePod.Spec.NodeName)
	if err := c.recordAttempts(ctx, probe, failed, problem); err != nil {
		return err
	}
	return c.objects.ForceDeletePod(ctx, imagePod, "it has failed on its node")
}

// recordAttempts stores the failed nodes and the problem of a move in the annotations of the probe's pod.
func (c *Controller) recordAttempts(ctx context.Context, probe *corev1.Pod, failed []string, problem string) error {
	return errors.Join(
		c.objects.Annotate(ctx, probe, failedNodesAnnotation, strings.Join(failed, " ")),
		c.objects.Annotate(ctx, probe, MoveProblemAnnotation, problem),
	)
}

// forgetAttempts clears what recordAttempts has stored.
func (c *Controller) forgetAttempts(ctx context.Context, probe *corev1.Pod) error {
	var noFailedNodes []string
	const noProblem = ""
	return c.recordAttempts(ctx, probe, noFailedNodes, noProblem)
}

// isPrepared reports whether the node of an image pod has the image, and has reached the devices if there are any.
func isPrepared(imagePod *corev1.Pod) bool {
	devicesReached := imagePod.Annotations[devicesAnnotation] == "" || imagePod.Status.Phase == corev1.PodSucceeded
	return HasImage(imagePod) && devicesReached
}

func without(nodes []string, others ...string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return slices.Contains(others, node) })
}
