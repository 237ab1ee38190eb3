//go:build extended

package chain

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// joinNode creates a Node in the host cluster, like a kubelet. Pods of other tests cannot run there.
func joinNode(t *testing.T, name, systemUUID string) {
	t.Helper()
	nodes := env.Host().CoreV1().Nodes()
	_, err := nodes.Create(t.Context(), &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.NodeSpec{
			Unschedulable: true, Taints: []corev1.Taint{{Key: "example.com/test", Effect: corev1.TaintEffectNoSchedule}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = nodes.Delete(context.Background(), name, metav1.DeleteOptions{}) })
	_, err = nodes.PatchStatus(t.Context(), name, fmt.Appendf(nil, `{"status":{"nodeInfo":{"systemUUID":%q}}}`, systemUUID))
	require.NoError(t, err)
	setNodeReady(t, name, corev1.ConditionTrue)
}

// setNodeReady sets the Ready condition of a Node.
func setNodeReady(t *testing.T, name string, status corev1.ConditionStatus) {
	t.Helper()
	patch := fmt.Appendf(nil,
		`{"status":{"conditions":[{"type":"Ready","status":%q,"reason":"Test","lastHeartbeatTime":%q,"lastTransitionTime":%q}]}}`,
		status, metav1.Now().UTC().Format("2006-01-02T15:04:05Z"), metav1.Now().UTC().Format("2006-01-02T15:04:05Z"))
	_, err := env.Host().CoreV1().Nodes().PatchStatus(t.Context(), name, patch)
	require.NoError(t, err)
}
