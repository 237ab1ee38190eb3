package apid

import (
	"encoding/base64"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: T-15
func TestScrubRemovesSecrets(t *testing.T) {
	contract, err := config.ParseContractFromVersion("v1.13")
	require.NoError(t, err)
	bundle, err := secrets.NewBundle(secrets.NewClock(), contract)
	require.NoError(t, err)

	in, err := generate.NewInput("plant", "https://192.0.2.1:6443", "1.36.0",
		generate.WithVersionContract(contract), generate.WithSecretsBundle(bundle), generate.WithInstallDisk("/dev/sda"))
	require.NoError(t, err)
	provider, err := in.Config(machine.TypeControlPlane)
	require.NoError(t, err)

	data, err := provider.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	require.NoError(t, err)
	material := map[string]string{
		"cluster id":     bundle.Cluster.ID,
		"cluster secret": bundle.Cluster.Secret,
		"bootstrap":      bundle.Secrets.BootstrapToken,
		"secretbox":      bundle.Secrets.SecretboxEncryptionSecret,
		"machine token":  bundle.TrustdInfo.Token,
		"OS key":         string(bundle.Certs.OS.Key),
		"OS key, base64": base64.StdEncoding.EncodeToString(bundle.Certs.OS.Key),
		"etcd key":       string(bundle.Certs.Etcd.Key),
		"k8s key":        string(bundle.Certs.K8s.Key),
		"SA key":         string(bundle.Certs.K8sServiceAccount.Key),
		"OS certificate": base64.StdEncoding.EncodeToString(bundle.Certs.OS.Crt),
	}

	for name, value := range material {
		for _, message := range []string{
			"unknown keys found: " + value + " in the document",
			"value " + value[:len(value)*3/4] + "… is too long",
		} {
			have := Scrub(message, data)
			assert.NotContains(t, have, value, name)
			assert.NotContains(t, have, value[:len(value)/2], name)
			assert.Contains(t, have, redacted, name)
		}
	}

	for _, message := range []string{
		"no disks matched the expression",
		"install disk /dev/sda is not a block device",
		"configuration validation failed: 1 error occurred",
	} {
		assert.Equal(t, message, Scrub(message, data))
	}
	assert.Empty(t, Scrub("line 3: cannot parse `abc`", []byte("machine: [")), "a message about an unreadable configuration is visible")
}
