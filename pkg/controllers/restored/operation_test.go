package restored

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: A-02, L-03, L-06
func TestRestoreEndsOperationsAndConsent(t *testing.T) {
	for step, message := range map[talos.OperationStep]string{
		talos.StepWaiting: "", talos.StepInstalling: "was in step Installing", talos.StepDraining: "was in step Draining",
		talos.StepRebooting: "was in step Rebooting", talos.StepRemoving: "was in step Removing", talos.StepFailed: "previous message",
	} {
		t.Run(string(step), func(t *testing.T) {
			w := restoredStore(approved("m", configured, func(m *talos.TalosMachine) {
				m.Status.Operation = &talos.MachineOperation{
					Type: talos.OperationReset, Step: step, Message: "previous message", Consent: &talos.Consent{SkipDrain: true},
				}
			}))
			// The second run is that of the next process, after a crash.
			for range 2 {
				w.marks.mark = new(mark)
				require.NoError(t, w.Process(t.Context()))
			}
			assert.Equal(t, []string{"update talosmachines/status"}, w.writes())
			assert.Len(t, w.events.Take(), 1)
			operation := w.machine(t, "m").Status.Operation
			if step == talos.StepWaiting {
				assert.Nil(t, operation)
				return
			}
			assert.Equal(t, talos.StepFailed, operation.Step)
			assert.Contains(t, operation.Message, message)
			assert.Nil(t, operation.Consent)
		})
	}
}

// Req: A-02, L-01, L-02
func TestRestorePausesUpgrades(t *testing.T) {
	type status = talos.ClusterUpgradeStatus
	complete := &talos.UpgradeProgress{Version: "v1.13.9", Phase: talos.UpgradeComplete}
	for name, tc := range map[string]struct {
		upgrade talos.ClusterUpgrade
		status  *status
		pauses  bool
	}{
		"no upgrade":          {},
		"Talos, not begun":    {upgrade: talos.ClusterUpgrade{TalosVersion: "v1.13.9"}, pauses: true},
		"Talos, complete":     {upgrade: talos.ClusterUpgrade{TalosVersion: "v1.13.9"}, status: &status{Talos: complete}, pauses: true},
		"Kubernetes, running": {status: &status{Kubernetes: &talos.UpgradeProgress{Phase: talos.UpgradeRunning}}, pauses: true},
		"Kubernetes, done":    {status: &status{Kubernetes: &talos.UpgradeProgress{Phase: talos.UpgradeComplete}}},
		"paused":              {upgrade: talos.ClusterUpgrade{TalosVersion: "v1.13.9", PauseBeforeNextMachine: true}},
	} {
		w := restoredStore(&talos.TalosCluster{
			ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "c"},
			Spec:       talos.TalosClusterSpec{Upgrade: tc.upgrade},
			Status:     talos.TalosClusterStatus{Upgrade: tc.status},
		})
		require.NoError(t, w.Process(t.Context()), name)
		cluster, err := w.api.Fake.TalosV1alpha1().TalosClusters("site-a").Get(t.Context(), "c", metav1.GetOptions{})
		require.NoError(t, err, name)
		assert.Equal(t, tc.pauses || tc.upgrade.PauseBeforeNextMachine, cluster.Spec.Upgrade.PauseBeforeNextMachine, name)
		assert.Equal(t, tc.pauses, len(w.events.Take()) == 1, name)
	}
}
