package machineapproval

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: L-09, I-13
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
	plugin := pluginWith(&recorder{}, cluster)
	for key, want := range map[string]int32{
		"gpu": http.StatusForbidden, "open": http.StatusForbidden, "etcd": http.StatusForbidden, "other": http.StatusOK,
	} {
		for _, plain := range []*talos.TalosMachine{approved(), pending()} {
			labelled := plain.DeepCopy()
			labelled.Labels = map[string]string{key: ""}
			for _, subresource := range []string{"", "status", "endpoint"} {
				assert.Equal(t, want, code(validate(plugin, plain, labelled, subresource, false, "mallory")), "add %s", key)
				assert.Equal(t, want, code(validate(plugin, labelled, plain, subresource, false, "mallory")), "remove %s", key)
			}
			if !talos.IsApproved(plain) {
				assert.Equal(t, want, code(validate(plugin, nil, labelled, "", false, "mallory")), "create with %s", key)
			}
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
