package kubernetesupgrade

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Req: L-01
func TestRolloutCountsOnlyNewReadyPods(t *testing.T) {
	for _, tc := range []struct{ kind, rest, want string }{
		{"Deployment", `"status":{"observedGeneration":1}`, "its rollout has not begun"},
		{"Deployment", `"status":{"observedGeneration":2,"replicas":1,"updatedReplicas":1,"availableReplicas":1}`, ""},
		{
			"Deployment", `"spec":{"replicas":2},"status":{"observedGeneration":2,"replicas":3,"updatedReplicas":2,"availableReplicas":2}`,
			"1 of 2 pods are new and ready",
		},
		{
			"DaemonSet", `"status":{"observedGeneration":2,"desiredNumberScheduled":3,"updatedNumberScheduled":3,"numberAvailable":2}`,
			"2 of 3 pods are new and ready",
		},
		{
			"DaemonSet", `"spec":{"updateStrategy":{"type":"OnDelete"}},` +
				`"status":{"observedGeneration":2,"desiredNumberScheduled":3,"numberAvailable":3}`, "",
		},
	} {
		workload := &unstructured.Unstructured{}
		require.NoError(t, workload.UnmarshalJSON([]byte(`{"kind":"`+tc.kind+`","metadata":{"generation":2},`+tc.rest+`}`)))
		_, pending, err := progressOf(workload)
		require.NoError(t, err)
		assert.Equal(t, tc.want, pending, tc.rest)
	}
}
