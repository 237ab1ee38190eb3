//go:build extended

package chain

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: P-02, P-04, P-06
func TestModuleBoundToMissingControllerIsUnknown(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.waitForOnline(t, firstLimit, "pump")

	s.change(t, "pump", func(spec *v1alpha1.IOModuleSpec) {
		spec.ControllerRef = &v1alpha1.ControllerReference{Name: "cell-1"}
	})
	bound := s.waitForState(t, onlineLimit, "pump", v1alpha1.ModuleUnknown, "ControllerNotFound").Status
	assert.Equal(t, "False ControllerNotFound", condition(bound.Conditions, "ControllerFound"))
	assert.Equal(t, "Unknown ControllerNotFound", condition(bound.Conditions, "Ready"), "a module without a probe")
	assert.Empty(t, bound.ProbePodName, "a module without a probe")
	assert.Empty(t, bound.Health, "a module without a probe")
	// This was the last device of the shared probe.
	untilGone(t, onlineLimit, "the shared probe", func() error {
		_, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), probeName, metav1.GetOptions{})
		return err
	})

	_, err := s.client.PhysicalV1alpha1().Controllers(s.name).Create(t.Context(),
		&v1alpha1.Controller{ObjectMeta: metav1.ObjectMeta{Name: "cell-1"}}, metav1.CreateOptions{})
	require.NoError(t, err)
	waiting := s.waitForState(t, onlineLimit, "pump", v1alpha1.ModuleUnknown, "AwaitingNode").Status
	assert.Equal(t, "True AsExpected", condition(waiting.Conditions, "ControllerFound"))

	s.change(t, "pump", func(spec *v1alpha1.IOModuleSpec) { spec.ControllerRef = nil })
	free := s.waitForOnline(t, firstLimit, "pump").Status
	assert.Empty(t, condition(free.Conditions, "ControllerFound"), "a stale ControllerFound is left")
}
