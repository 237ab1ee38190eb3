package iomodule

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: S-12
func TestOutOfServiceReportsFunctionCheck(t *testing.T) {
	module := &v1alpha1.IOModule{Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus}}
	until := metav1.NewTime(begin().Add(time.Hour))
	module.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideOutOfService, Until: until}}
	lost := assessment{state: v1alpha1.ModuleFault, reason: "Timeout", health: v1alpha1.HealthFailure}
	for after, want := range map[time.Duration]v1alpha1.ModuleHealth{0: v1alpha1.HealthFunctionCheck, time.Hour: v1alpha1.HealthFailure} {
		status := nextStatus(module, lost, metav1.NewTime(begin().Add(after)))
		out := len(status.TimedOverrides) > 0
		assert.Equal(t, want, status.Health, "after %s", after)
		assert.Equal(t, v1alpha1.ModuleFault, status.State, "after %s", after)
		assert.Equal(t, want == v1alpha1.HealthFunctionCheck, out, "after %s", after)
	}
}
