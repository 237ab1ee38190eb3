package admission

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

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: S-16
func TestRecordsOfActiveUnitsNeedOverride(t *testing.T) {
	const forged = `{"spec":{"interlocks":[]}}`
	for _, tc := range []struct {
		state physical.UnitState
		may   []string
		want  string
	}{
		{physical.UnitRunning, nil, `{}`},
		{physical.UnitHeld, []string{"other"}, `{}`},
		{physical.UnitRunning, []string{"mixer"}, forged},
		{physical.UnitIdle, nil, forged},
	} {
		p := &unitPlant{objects: []runtime.Object{storedUnit(tc.state), storedControlModule(), storedIOModule()}}
		p.may = tc.may
		for i, resource := range []string{"units", "controlmodules", "iomodules"} {
			sent := p.objects[i].DeepCopyObject()
			sent.(metav1.Object).SetAnnotations(map[string]string{corev1.LastAppliedConfigAnnotation: forged})
			attributes := admission.NewAttributesRecord(sent, p.objects[i], schema.GroupVersionKind{}, namespace, "",
				physical.Resource(resource).WithVersion("v1alpha1"), "", admission.Update, nil, false, &user.DefaultInfo{Name: "eve"})
			require.NoError(t, p.plugin(t).Admit(t.Context(), attributes, nil))
			assert.JSONEq(t, tc.want, sent.(metav1.Object).GetAnnotations()[corev1.LastAppliedConfigAnnotation], "%s: %+v", resource, tc)
		}
	}
}
