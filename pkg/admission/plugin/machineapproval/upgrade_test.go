package machineapproval

import (
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

// Req: I-13, L-01
func TestServerCanPauseButNotResumeUpgrades(t *testing.T) {
	plugin := approvalWith(&admissiontest.Authorizer{Decision: authorizer.DecisionAllow}, approved())
	active := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "c1"}}
	paused := active.DeepCopy()
	paused.Spec.Upgrade.PauseBeforeNextMachine = true
	assert.NoError(t, admissiontest.Write(plugin, active, paused, "", false, admissiontest.Loopback))
	assert.True(t, apierrors.IsForbidden(admissiontest.Write(plugin, paused, active, "", false, admissiontest.Loopback)))
	paused.Spec.Paused = true
	assert.True(t, apierrors.IsForbidden(admissiontest.Write(plugin, active, paused, "", false, admissiontest.Loopback)))
}

// Req: L-03
func TestUnapprovingDuringOperationWarns(t *testing.T) {
	for step, want := range map[talos.OperationStep]int{talos.StepDraining: 1, talos.StepFailed: 0} {
		stored := approved()
		stored.Status.Operation = &talos.MachineOperation{Type: talos.OperationUpgrade, Step: step}
		machine := stored.DeepCopy()
		machine.Spec.Approved = new(false)
		var got admissiontest.Warnings
		plugin := newApproval(&admissiontest.Authorizer{Decision: authorizer.DecisionAllow})
		assert.NoError(t, plugin.Validate(warning.WithWarningRecorder(t.Context(), &got),
			admission.NewAttributesRecord(machine, stored, schema.GroupVersionKind{}, "site-a", machineName,
				talos.Resource(machinesResource).WithVersion("v1alpha1"), "", admission.Update, nil, false, &user.DefaultInfo{Name: "ada"}),
			nil))
		assert.Len(t, got, want, step)
	}
}
