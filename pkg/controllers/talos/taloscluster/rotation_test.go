package taloscluster

import (
	"bytes"
	"encoding/base64"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// rotateCAs replaces the CAs of Talos and Kubernetes on all machines, like talosctl. It returns their new bundle.
func (s *site) rotateCAs() *secrets.Bundle {
	data, err := bundleYAML()
	require.NoError(s.t, err)
	rotated, err := render.ParseBundle(data)
	require.NoError(s.t, err)
	encode := func(value []byte) []byte { return base64.StdEncoding.AppendEncode(nil, value) }
	for _, previous := range []*x509.PEMEncodedCertificateAndKey{rotated.Certs.OS, rotated.Certs.K8s} {
		next, err := secrets.NewTalosCA(time.Now(), talosconfig.TalosVersion1_14)
		require.NoError(s.t, err)
		for n := 1; n <= s.machines; n++ {
			config, _ := s.node(n).Configuration()
			config = bytes.ReplaceAll(config, encode(previous.Crt), encode(next.CrtPEM))
			s.node(n).SetConfiguration(bytes.ReplaceAll(config, encode(previous.Key), encode(next.KeyPEM)))
		}
		*previous = *x509.NewCertificateAndKeyFromCertificateAuthority(next)
	}
	return rotated
}

func (s *site) storeBundle(content *secrets.Bundle) {
	data, err := yaml.Marshal(content)
	require.NoError(s.t, err)
	secret := bundle.NewSecret(s.cluster(), serverNamespace, "b", map[string][]byte{bundle.Key: data})
	_, err = s.kube.CoreV1().Secrets(serverNamespace).Update(s.t.Context(), secret, metav1.UpdateOptions{})
	require.NoError(s.t, err)
	s.bundle = content
	s.pass(2 * time.Minute)
}

func (s *site) acceptDrift(n int) {
	drift := s.machine(n).Status.Drift
	require.NotEmpty(s.t, drift)
	s.editSpec(n, func(spec *v1alpha1.TalosMachineSpec) { spec.AcceptedDrift = drift })
}

// Req: T-16, T-18a
func TestRotatedBundleIsAcceptedWithoutAChange(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		rotated := s.rotateCAs()
		s.pass(2 * time.Minute)
		s.acceptDrift(1)
		s.pass(2 * time.Minute)
		assert.Contains(t, s.clusterCondition(v1alpha1.ConditionBundleReady), "True BundleRotated: 2 of 2")
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False BundleRotated")

		s.storeBundle(rotated)
		assert.Contains(t, s.clusterCondition(v1alpha1.ConditionBundleReady), "True AsExpected")
		for n := 1; n <= 2; n++ {
			assert.Contains(t, s.condition(n, v1alpha1.ConditionDrifted), "False AsExpected")
			assert.Contains(t, s.condition(n, v1alpha1.ConditionUpToDate), "True UpToDate")
			assert.Equal(t, s.cluster().Status.BundleHash, s.machine(n).Status.Configuration.BundleHash)
			assert.Empty(t, s.node(n).Calls(machine.OpTry, machine.OpApply))
		}

		s.patch(harmless("10"))
		s.untilUpToDate()
		assert.Equal(t, []int{2, 1}, s.changes())
	})
}

// Req: T-18a
func TestRotationHidesNoOtherDrift(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		s.changeByHand(1, "wipe: false", "wipe: true")
		s.storeBundle(s.rotateCAs())
		assert.Contains(t, s.clusterCondition(v1alpha1.ConditionBundleReady), "True AsExpected")
		assert.Contains(t, s.condition(1, v1alpha1.ConditionDrifted), "machine.install.wipe")
		assert.Equal(t, []string{v1alpha1.ReasonDriftNotAccepted}, reasonsOf(s.machine(1).Status.Blockers))
		assert.Empty(t, s.changes())
	})
}

// The machines trust this bundle. But with it, the API server could not read its Secrets.
//
// Req: T-15, T-18a
func TestBundleWithOneWrongSecretIsRefused(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.pass(time.Minute)
		accepted := s.cluster().Status.BundleHash
		wrong := s.rotateCAs()
		wrong.Secrets.SecretboxEncryptionSecret = wrong.Cluster.Secret
		s.storeBundle(wrong)
		s.acceptDrift(1)
		s.pass(2 * time.Minute)
		assert.Contains(t, s.clusterCondition(v1alpha1.ConditionBundleReady), "True BundleRotated: 1 of 2")
		assert.Equal(t, accepted, s.machine(2).Status.Configuration.BundleHash)
		assert.Equal(t, []string{v1alpha1.ReasonBundleRotated}, reasonsOf(s.machine(1).Status.Blockers))
		assert.Empty(t, s.node(1).Calls(machine.OpTry, machine.OpApply))
	})
}
