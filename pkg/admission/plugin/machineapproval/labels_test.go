package machineapproval

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

// Req: L-09, I-13
func TestLabelsThatSelectPatchesNeedVerbApprove(t *testing.T) {
	plugin := newApproval(&admissiontest.Authorizer{})
	for _, plain := range []*talos.TalosMachine{approved(), pending()} {
		labelled := admissiontest.With(plain.DeepCopy(), func(s *talos.TalosMachineSpec) { s.NodeLabels = map[string]string{"gpu": ""} })
		for _, subresource := range []string{"", "status", "endpoint"} {
			assert.ErrorContains(t, admissiontest.Write(plugin, plain, labelled, subresource, false, "mallory"), "spec.nodeLabels")
			assert.ErrorContains(t, admissiontest.Write(plugin, labelled, plain, subresource, false, "mallory"), "spec.nodeLabels")
		}
		assert.EqualValues(t, http.StatusForbidden, admissiontest.Code(admissiontest.Write(plugin, nil, labelled, "", false, "mallory")))
	}
}

// Req: L-09
func TestAcceptingDriftNeedsVerbApprove(t *testing.T) {
	accepted := admissiontest.With(approved(), func(s *talos.TalosMachineSpec) { s.AcceptedDrift = "0123" })
	plugin := newApproval(&admissiontest.Authorizer{Decision: authorizer.DecisionNoOpinion})
	err := admissiontest.Write(plugin, approved(), accepted, "", false, "mallory")
	assert.ErrorContains(t, err, "spec.acceptedDrift")
	assert.EqualValues(t, http.StatusForbidden, admissiontest.Code(err))
}
