//go:build extended

package chain

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// Req: T-15, T-16
func TestBundleSecretsAppearNowhere(t *testing.T) {
	t.Parallel()
	material, err := render.ParseBundle(secretsBundle())
	require.NoError(t, err)
	secrets := render.BundleMaterial(material)
	require.GreaterOrEqual(t, len(secrets), 100)

	// One machine accepts its configuration and one refuses it. Some bundles are broken, and their errors could quote the text around the
	// error.
	p := startNodes(t, 76, 20, "taking", "refusing")
	taking := p.Node("taking")
	refusing := p.Node("refusing")
	broken := startNodes(t, 76, 22, "broken").Node("broken")
	// Its error message quotes the whole configuration.
	require.NoError(t, p.Fault("refusing", string(talosnode.FaultRefuse)))

	well := newCell(t, addresses(host(taking), host(refusing))).withBundle(t, secretsBundle())
	well.waitForPending(t, taking)
	well.approve(t, taking, v1alpha1.RoleControlPlane, "--fingerprint", taking.Fingerprint())
	well.waitForApplied(t, taking.Hardware().UUID)
	well.approveDirectly(t, well.waitForPending(t, refusing), func(*v1alpha1.TalosMachineSpec) {})
	well.waitForConfigured(t, refusing.Hardware().UUID, "False Refused")
	// The running machine refuses a change. Then it is changed manually, including a secret, and its readiness message contains a secret.
	f := fleet{cell: well, plant: p, names: []string{"taking", "refusing"}}
	f.waitForRunning(t, "taking")
	f.fault(t, "taking", talosnode.FaultRefuse)
	f.edit(t, "taking", `{"nodeLabels":{"line":"mixing"}}`)
	f.waitForCondition(t, changeLimit, "taking", "UpToDate", "False Refused")
	f.heal(t, "taking")
	require.NoError(t, p.Patch("taking", changedByHand))
	require.NoError(t, taking.SetReadiness(&talosnode.Readiness{
		Unmet: []talosnode.Unmet{{Name: "services", Reason: "etcd says " + material.Cluster.Secret}},
	}))
	f.wake(t)
	f.waitForCondition(t, changeLimit, "taking", "Drifted", "True ChangedOnTheMachine")
	f.waitForCondition(t, changeLimit, "taking", "Ready", "False NotReady")
	require.NoError(t, taking.SetReadiness(nil))

	texts := map[string]string{}
	for name, spoil := range map[string]func([]byte) []byte{
		"a tab in the middle": func(data []byte) []byte { return bytes.Replace(data, []byte("\n    token:"), []byte("\n\ttoken:"), 1) },
		"a wrong type": func(data []byte) []byte {
			return bytes.Replace(data, []byte("trustdinfo:"), []byte("trustdinfo: &x"), 1)
		},
		"a field too many": func(data []byte) []byte { return append(bytes.Clone(data), "extra: "+material.Cluster.Secret+"\n"...) },
		"half of it":       func(data []byte) []byte { return data[:len(data)/2] },
		"a key missing": func(data []byte) []byte {
			return bytes.Replace(data, []byte("bootstraptoken:"), []byte("bootstraptokens:"), 1)
		},
	} {
		if _, err := render.ParseBundle(spoil(bytes.Clone(secretsBundle()))); err != nil {
			texts["the error about "+name] = err.Error()
		}
	}
	assert.GreaterOrEqual(t, len(texts), 4, "only these bundles are broken")
	bad := newCell(t, addresses(host(broken))).withBundle(t,
		append(bytes.Clone(secretsBundle()), "extra: "+material.Cluster.Secret+"\n"...))
	bad.waitForPending(t, broken)
	bad.approve(t, broken, v1alpha1.RoleWorker)
	bad.waitForConfigured(t, broken.Hardware().UUID, "False BundleInvalid")

	// Collect everything that users see, including errors.
	for _, args := range [][]string{
		{"get", "events", "-A", "-o", "yaml"},
		{"get", "talosclusters,talosmachines,iomodules,controllers,controlmodules,units", "-A", "-o", "yaml"},
		{"get", "talosclusters,talosmachines", "-A", "-o", "wide"},
		{"get", "configmaps,pods", "-A", "-o", "yaml"},
		{"describe", "talosclusters,talosmachines", "-n", well.namespace},
		{"describe", "talosclusters,talosmachines", "-n", bad.namespace},
	} {
		texts["kubectl "+strings.Join(args, " ")] = env.MustKubectl(t, "", args...)
	}
	for _, args := range [][]string{
		{"get", "--raw",
			"/apis/talos.fieldplane.dev/v1alpha1/namespaces/" + bad.namespace + "/talosmachines/" + broken.Hardware().UUID + "/config"},
		{
			"get", "--raw",
			"/apis/talos.fieldplane.dev/v1alpha1/namespaces/" + well.namespace + "/talosmachines/" + refusing.Hardware().UUID +
				"/config?diff=running",
		},
		{
			"create", "--raw",
			"/apis/talos.fieldplane.dev/v1alpha1/namespaces/" + well.namespace + "/talosmachines/" + taking.Hardware().UUID + "/reboot",
			"-f", "-",
		},
	} {
		output, _ := env.Kubectl(t, `{"apiVersion":"talos.fieldplane.dev/v1alpha1","kind":"RebootRequest"}`, args...)
		texts["kubectl "+strings.Join(args, " ")] = output
	}
	for _, args := range [][]string{
		{"machine", "list", "--pending", "-A", "-o", "wide"},
		{"machine", "list", "-A"},
		{"cluster", "discover", clusterName, "-n", well.namespace},
		{"cluster", "gen-secrets", clusterName, "-n", well.namespace},
		{"machine", "reboot", taking.Hardware().UUID, "-n", well.namespace, "--yes"},
		{"machine", "approve", refusing.Hardware().UUID, "-n", well.namespace, "--yes", "--role", "worker", "--install-disk", "/dev/none",
			"--dry-run"},
		{"machine", "approve", broken.Hardware().UUID, "-n", bad.namespace, "--yes", "--role", "worker", "--install-disk", talosDisk,
			"--dry-run"},
	} {
		output, _ := kubectlPlugin(t, args...)
		texts["kubectl fieldplane "+strings.Join(args, " ")] = output
	}
	for _, machine := range []struct{ namespace, name string }{
		{well.namespace, taking.Hardware().UUID}, {well.namespace, refusing.Hardware().UUID}, {bad.namespace, broken.Hardware().UUID},
	} {
		output, err := env.Kubectl(t, "", "patch", "talosmachine", machine.name, "-n", machine.namespace, "--type=merge", "-p",
			`{"spec":{"configPatches":[{"inline":"machine: {token: x}"}]}}`)
		assert.Error(t, err, "a patch of the machine's token was accepted: %s", output)
		texts["the refusal of a patch of "+machine.name] = output
	}
	// Collect the logs of the server, the probes and the host cluster.
	logs := 0
	require.NoError(t, filepath.WalkDir(filepath.Join(env.Dir, "log"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		texts[path] = string(text)
		logs++
		return err
	}))
	assert.GreaterOrEqual(t, logs, 5, "the logs are not where this test looks")
	assert.Contains(t, texts[env.Installation.Log()], taking.Hardware().UUID, "the logs are not where this test looks")

	for where, text := range texts {
		for _, secret := range secrets {
			if i := strings.Index(text, secret); i >= 0 {
				t.Errorf("%s holds %d bytes of the bundle: %q…", where, len(secret), text[max(0, i-100):i])
				break
			}
		}
	}
	// Configurations are shown without their secrets.
	for _, args := range [][]string{
		{"machine", "config", taking.Hardware().UUID, "-n", well.namespace},
		{"machine", "config", taking.Hardware().UUID, "-n", well.namespace, "--diff"},
		{"machine", "config", refusing.Hardware().UUID, "-n", well.namespace},
	} {
		output := mustPlugin(t, args...)
		assert.NotContains(t, output, "0123456789abcdef", "%q", args)
		assert.False(t, !containsAll(output, "line") && !containsAll(output, "type: worker"), "%q, %s", args, output)
	}
	// The test must find the secrets in the running configuration and in the bundle.
	for _, where := range [][]byte{taking.Configuration(), secretsBundle()} {
		found := 0
		for _, secret := range secrets {
			if bytes.Contains(where, []byte(secret)) {
				found++
			}
		}
		assert.GreaterOrEqual(t, found, 10)
	}
	sentOnce(t, taking, v1alpha1.RoleControlPlane)
	got := refusing.Configurations()
	require.Len(t, got, 1)
	assert.False(t, got[0].Accepted)
	expectNoConfiguration(t, broken)
}
