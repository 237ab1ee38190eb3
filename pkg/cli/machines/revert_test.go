package machines

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: L-09
func TestDriftIsShownBeforeItIsAccepted(t *testing.T) {
	const difference = "-  vip: 192.0.2.100\n"
	for _, tc := range []struct {
		name, drift, accepted, input string
		silent, writes               bool
	}{
		{name: "yes", drift: "d2", accepted: "d1", input: "yes\n", writes: true},
		{name: "no", drift: "d2", input: "no\n"},
		{name: "machine does not answer", drift: "d2", input: "yes\n", silent: true},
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
			if tc.silent {
				s.ConfigurationErr = silentMachine()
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
