package machines

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: L-09
func TestDriftIsShownBeforeItIsAccepted(t *testing.T) {
	const difference = "-  vip: 192.0.2.100\n"
	for _, tc := range []struct {
		name, drift, accepted, input string
		unresponsive, writes         bool
	}{
		{name: "yes", drift: "d2", accepted: "d1", input: "yes\n", writes: true},
		{name: "no", drift: "d2", input: "no\n"},
		{name: "machine does not answer", drift: "d2", input: "yes\n", unresponsive: true},
		{name: "no drift", input: "yes\n"},
		{name: "already accepted", drift: "d2", accepted: "d2", input: "yes\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(plugintest.WaitingForReboot, func(m *v1alpha1.TalosMachine) {
				m.Status.Drift = tc.drift
				m.Spec.AcceptedDrift = tc.accepted
			}))
			s.Configuration = difference
			s.Input = tc.input
			if tc.unresponsive {
				s.ConfigurationErr = unresponsiveMachine()
			}
			s.Run(t, "machine", "revert", plugintest.UUID)
			if !tc.writes {
				assert.Empty(t, s.Writes())
				return
			}
			require.Len(t, s.Writes(), 1)
			write := s.Writes()[0].(clienttesting.UpdateActionImpl)
			assert.Equal(t, "approval", write.Subresource)
			assert.Equal(t, tc.drift, write.Object.(*v1alpha1.TalosMachine).Spec.AcceptedDrift)
		})
	}
}

// Req: L-09
func TestOnlyAnotherDriftRefusesRevert(t *testing.T) {
	attempts := map[string]int{"d1": 2, "d2": 1}
	for _, drift := range []string{"d1", "d2"} { // The golden file has this order.
		machine := plugintest.PendingMachine(plugintest.WaitingForReboot, func(m *v1alpha1.TalosMachine) { m.Status.Drift = "d1" })
		s := newSession(machine.DeepCopy())
		s.Client.PrependReactor("update", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if action.(clienttesting.UpdateAction).GetObject().(*v1alpha1.TalosMachine).ResourceVersion == "9000" {
				return true, machine, nil
			}
			machine.ResourceVersion = "9000"
			machine.Status.Drift = drift
			require.NoError(t, s.Client.Tracker().Update(action.GetResource(), machine, machine.Namespace))
			return true, nil, apierrors.NewConflict(action.GetResource().GroupResource(), machine.Name, errors.New("modified"))
		})
		s.Run(t, "machine", "revert", plugintest.UUID, "--yes")
		assert.Len(t, s.Writes(), attempts[drift], drift)
	}
}
