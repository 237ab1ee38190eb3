package devices

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: F-12
func TestDoctorShowsWhatOnlyRuntimesSee(t *testing.T) {
	const message = "plc: the subscription missed a change"
	unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "mixing"}}
	unit.Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionEquipmentHealthy, Reason: v1alpha1.ReasonSubscriptionUnreliable, Message: message},
	}
	tank := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "tank"}}
	tank.Spec.UnitRef.Name = unit.Name
	tank.Spec.Tags = make([]v1alpha1.Tag, 1)
	tank.Spec.Tags[0].IOModuleRef.Name = "plc"
	target := frontend.Target{Client: fake.NewSimpleClientset(unit, tank), Namespace: "site-a"}
	module := &v1alpha1.IOModule{Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolOPCUA, OPCUA: &v1alpha1.OPCUAConnection{}}}

	module.Name = "other"
	assert.Empty(t, runtimeHints(t.Context(), target, module))
	module.Name = "plc"
	want := v1alpha1.DeviceQuirk{Evidence: "the runtime of Unit mixing no longer trusts a subscription", Remedy: message}
	assert.Equal(t, []v1alpha1.DeviceQuirk{want}, runtimeHints(t.Context(), target, module))
	module.Spec.OPCUA.Subscriptions = v1alpha1.OPCUASubscriptionsDisabled
	assert.Empty(t, runtimeHints(t.Context(), target, module))
}
