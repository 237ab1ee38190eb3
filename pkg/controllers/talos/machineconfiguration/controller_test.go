package machineconfiguration

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// Req: I-13
func TestHarmlessEditsCauseNoAttempt(t *testing.T) {
	values := map[string]string{"rack": "2"}
	for name, tc := range map[string]struct {
		edit     func(*v1alpha1.TalosMachine)
		attempts int
	}{
		"label":      {func(m *v1alpha1.TalosMachine) { m.Labels = values }, 0},
		"annotation": {func(m *v1alpha1.TalosMachine) { m.Annotations = values }, 0},
		"node label": {func(m *v1alpha1.TalosMachine) { m.Spec.NodeLabels = values }, 1},
	} {
		c := &Controller{queue: work.NewQueue(Name, firstRetry, lastRetry, clock.RealClock{})}
		c.machineChanged(machine(), machine(tc.edit))
		assert.Equal(t, tc.attempts, c.queue.Len(), name)
		c.queue.ShutDown()
	}
}
