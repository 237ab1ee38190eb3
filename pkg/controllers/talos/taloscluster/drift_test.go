package taloscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Req: L-09, T-15
func TestPatchFromSecretEndsDrift(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		const byHand = "machine: {registries: {config: {registry.example: {auth: {username: ada, password: hunter2}}}}}"
		patched := s.cluster()
		patched.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: byHand}}
		before, err := s.render(render.Input{Cluster: patched, Machine: s.machine(1), Bundle: s.bundle})
		require.NoError(t, err)
		s.node(1).SetConfiguration(before)
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) {
			spec.ConfigPatches = []v1alpha1.ConfigPatch{{SecretRef: &v1alpha1.SecretKeyReference{Name: "patches", Key: "a"}}}
		})
		s.pass(time.Minute)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionDrifted), "True ChangedOnTheMachine")
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False RenderFailed")

		secrets := s.kube.CoreV1().Secrets(serverNamespace)
		secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "patches"}, Data: map[string][]byte{"a": []byte(byHand)}}
		_, err = secrets.Create(t.Context(), secret, metav1.CreateOptions{})
		require.NoError(t, err)
		s.pass(time.Minute)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "needs the label "+bundle.ClusterLabel)

		secret.Labels = map[string]string{bundle.ClusterLabel: namespace + ".c"}
		_, err = secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
		require.NoError(t, err)
		s.pass(time.Minute)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionDrifted), "False AsExpected")
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "True UpToDate")
		assert.Empty(t, s.changes())

		s.label(1, "a")
		s.pass(time.Minute)
		after, _ := s.node(1).Configuration()
		paths, err := setting.ChangedPaths(before, after)
		require.NoError(t, err)
		assert.Equal(t, []string{"machine.nodeLabels.line"}, paths)
		assert.NotContains(t, fmt.Sprint(s.machine(1).Status.String(), s.events.Lines()), "hunter2")
	})
}

// Req: L-09
func TestAcceptedDriftCannotMoveTheNetwork(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		s.changeByHand(1, "10.96.0.0/12", "10.200.0.0/16")
		s.pass(time.Minute)
		drift := s.machine(1).Status.Drift
		s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) { spec.AcceptedDrift = drift })
		s.pass(2 * time.Minute)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False ChangeRefused")
		assert.Equal(t, []string{"10.200.0.0/16"}, s.machine(1).Status.ClusterNetwork.ServiceSubnets)
		assert.Empty(t, s.changes())
	})
}
