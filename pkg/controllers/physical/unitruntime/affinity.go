package unitruntime

import (
	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
)

// excludedNodeAnnotation marks a pod that must not run on the node of a slow standby runtime. Its value is that node.
const excludedNodeAnnotation = "fieldplane.dev/excluded-node"

// avoidUnresponsiveNodes keeps a new pod away from the nodes on which runtime pods have stopped responding. These nodes may be down, and
// the scheduler would notice that only after about a minute. This is only a preference, because there may be no other node.
func (s podPlan) avoidUnresponsiveNodes(pod *corev1.Pod) {
	if len(s.Unresponsive) == 0 {
		return
	}
	nodes := xslices.Map(s.Unresponsive, func(uid types.UID) string { return s.pod(uid).Spec.NodeName })
	hostpods.Prefer(pod, hostpods.NotOn(nodes...))
	// s.Slow is an earlier replacement pod that has not responded in time. It keeps trying on its node while the new pod starts, so the new
	// pod is useful only on a different node.
	if slow := s.pod(s.Slow); slow != nil {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, excludedNodeAnnotation, slow.Spec.NodeName)
		hostpods.Exclude(pod, slow.Spec.NodeName)
	}
}
