package machineapproval

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
)

// Req: L-09
func TestLabelsThatSelectPatchesNeedVerbApprove(t *testing.T) {
	selector := func(key string, operator metav1.LabelSelectorOperator) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: key, Operator: operator}}}
	}
	cluster := &talos.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "c1"},
		Spec: talos.TalosClusterSpec{ConfigPatches: []talos.ConfigPatch{
			{Inline: "a", MachineSelector: selector("gpu", metav1.LabelSelectorOpExists)},
			{Inline: "b", MachineSelector: selector("open", metav1.LabelSelectorOpDoesNotExist)},
			{Inline: "c", MachineSelector: selector("etcd", metav1.LabelSelectorOpExists), Role: talos.RoleControlPlane},
		}},
	}
	plugin := newPlugin(&recorder{decision: authorizer.DecisionNoOpinion})
	plugin.client = fake.NewSimpleClientset(cluster)
	for key, want := range map[string]int32{
		"gpu": http.StatusForbidden, "open": http.StatusForbidden, "etcd": http.StatusOK, "other": http.StatusOK,
	} {
		labelled := approved()
		labelled.Labels = map[string]string{key: "x"}
		for _, subresource := range []string{"", "status", "endpoint"} {
			assert.Equal(t, want, code(validate(plugin, approved(), labelled, subresource, false, "mallory")), "add %s", key)
			assert.Equal(t, want, code(validate(plugin, labelled, approved(), subresource, false, "mallory")), "remove %s", key)
		}
		waiting := pending()
		waiting.Labels = labelled.Labels
		assert.NoError(t, validate(plugin, pending(), waiting, "", false, "mallory"))
	}
}

// Req: L-09
func TestReservedLabelsAndTaintsNeedVerbApprove(t *testing.T) {
	plugin := newPlugin(&recorder{decision: authorizer.DecisionNoOpinion})
	for key, want := range map[string]int32{
		"node-role.kubernetes.io/control-plane":       http.StatusForbidden,
		"node-restriction.kubernetes.io/trusted":      http.StatusForbidden,
		"plant.node-restriction.kubernetes.io/safety": http.StatusForbidden,
		"node.kubernetes.io/out-of-service":           http.StatusForbidden,
		"kubernetes.io/hostname":                      http.StatusForbidden,
		"a.k8s.io/b":                                  http.StatusForbidden,
		"topology.kubernetes.io/zone":                 http.StatusOK,
		"notkubernetes.io/a":                          http.StatusOK,
		"line":                                        http.StatusOK,
	} {
		for _, changed := range []*talos.TalosMachine{
			with(approved(), func(s *talos.TalosMachineSpec) { s.NodeLabels[key] = "" }),
			with(approved(), func(s *talos.TalosMachineSpec) {
				s.NodeTaints = []talos.NodeTaint{{Key: key, Effect: talos.TaintNoSchedule}}
			}),
		} {
			assert.Equal(t, want, code(validate(plugin, approved(), changed, "", false, "mallory")), "add %s", key)
			assert.Equal(t, want, code(validate(plugin, changed, approved(), "", false, "mallory")), "remove %s", key)
		}
	}
}

// Req: L-09
func TestAcceptingDriftNeedsVerbApprove(t *testing.T) {
	accepted := with(approved(), func(s *talos.TalosMachineSpec) { s.AcceptedDrift = "0123" })
	err := validate(newPlugin(&recorder{decision: authorizer.DecisionNoOpinion}), approved(), accepted, "", false, "mallory")
	assert.ErrorContains(t, err, "spec.acceptedDrift")
	assert.EqualValues(t, http.StatusForbidden, code(err))
}
