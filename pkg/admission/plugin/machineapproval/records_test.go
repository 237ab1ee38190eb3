package machineapproval

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

// Req: I-13, T-13
func TestRecordsAreGuardedLikeTheirFields(t *testing.T) {
	const sentRecord = `{"spec":{"configPatches":[],"install":{"wipe":true},"paused":true}}`
	cluster := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "c1"}}
	for name, tc := range map[string]struct {
		stored, sent, machine runtime.Object
		ofEditor              string
	}{
		"new machine":      {nil, pending(), pending(), `{"spec":{"install":{"wipe":true}}}`},
		"pending machine":  {pending(), pending(), pending(), `{"spec":{"install":{"wipe":true}}}`},
		"approved machine": {approved(), approved(), approved(), `{}`},
		"empty cluster":    {cluster, cluster, pending(), `{"spec":{"paused":true}}`},
		"cluster in use":   {cluster, cluster, approved(), `{}`},
	} {
		admit := func(authz *admissiontest.Authorizer, who string) (string, error) {
			sent := tc.sent.DeepCopyObject()
			sent.(metav1.Object).SetAnnotations(map[string]string{corev1.LastAppliedConfigAnnotation: sentRecord})
			attributes := admission.NewAttributesRecord(sent, tc.stored, schema.GroupVersionKind{}, "site-a", "",
				talos.Resource(machinesResource).WithVersion("v1alpha1"), "", admission.Update, nil, false, &user.DefaultInfo{Name: who})
			err := approvalWith(authz, tc.machine).Admit(t.Context(), attributes, nil)
			return sent.(metav1.Object).GetAnnotations()[corev1.LastAppliedConfigAnnotation], err
		}
		record, err := admit(&admissiontest.Authorizer{}, "editor")
		require.NoError(t, err, name)
		assert.JSONEq(t, tc.ofEditor, record, name)

		allowed := &admissiontest.Authorizer{Decision: authorizer.DecisionAllow}
		record, err = admit(allowed, "approver")
		require.NoError(t, err, name)
		assert.JSONEq(t, sentRecord, record, name)
		// A role may name single machines. The records of a cluster need the verb for all of them.
		asked := "approver approve talosmachines.talos.fieldplane.dev/approval site-a/"
		if tc.sent != cluster {
			asked += machineName
		}
		assert.Equal(t, []string{asked}, allowed.Asked, name)

		_, err = admit(&admissiontest.Authorizer{Err: assert.AnError}, "editor")
		assert.ErrorContains(t, err, "try again", name)
	}
}
