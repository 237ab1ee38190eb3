package unitruntime

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
)

// excludedNodeAnnotation marks a pod that must not run on the node of a slow standby runtime. Its value is that node.
const excludedNodeAnnotation = "fieldplane.dev/excluded-node"

// avoidSilentNodes keeps a standby runtime away from the nodes of silent pods. The scheduler notices a lost node only after about a minute.
//
// It is a preference, because there may be no other node. Only a second standby runtime must use another node than the first one.
func (s observedState) avoidSilentNodes(pod *corev1.Pod) {
	if len(s.Silent) == 0 {
		return
	}
	var nodes []string
	for _, uid := range s.Silent {
		nodes = append(nodes, s.pod(uid).Spec.NodeName)
	}
	hostpods.Prefer(pod, hostpods.NotOn(nodes...))
	if slow := s.pod(s.Slow); slow != nil {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, excludedNodeAnnotation, slow.Spec.NodeName)
		hostpods.Exclude(pod, slow.Spec.NodeName)
	}
}
