package machines

import (
	"bytes"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// anotherBundle returns the test bundle with another cluster ID.
func anotherBundle(t *testing.T) []byte {
	t.Helper()
	parsed, err := render.ParseBundle(plugintest.BundleForTests(t))
	require.NoError(t, err)
	return bytes.Replace(plugintest.BundleForTests(t), []byte(parsed.Cluster.ID),
		[]byte("VGhpcyBpcyBub3QgdGhlIGlkIG9mIHRoYXQgY2x1c3RlcnM="), 1)
}

func hashOf(t *testing.T, content []byte) string {
	t.Helper()
	parsed, err := render.ParseBundle(content)
	require.NoError(t, err)
	hash, err := bundle.HashOf(parsed)
	require.NoError(t, err)
	return hash
}

// wantSecretKept asserts that the output contains no value of the bundle.
func wantSecretKept(t *testing.T, s *plugintest.Session, content []byte) {
	t.Helper()
	parsed, err := render.ParseBundle(content)
	require.NoError(t, err)
	for _, value := range render.BundleMaterial(parsed) {
		require.NotContains(t, s.Out+s.ErrOut, value)
	}
}

// secretWrite returns the only Secret in the write requests and reports whether the request was a dry run.
func secretWrite(t *testing.T, s *plugintest.Session) (secret *corev1.Secret, dryRun bool) {
	t.Helper()
	writes := s.Writes()
	require.Len(t, writes, 1, "%s, %s", s.Out, s.ErrOut)
	require.True(t, writes[0].Matches("create", "secrets"), writes)
	create := writes[0].(clienttesting.CreateActionImpl)
	return create.Object.(*corev1.Secret), len(create.CreateOptions.DryRun) > 0
}

// Req: T-15, T-16
func TestGenSecretsCreatesSecretOfCluster(t *testing.T) {
	imported := plugintest.BundleForTests(t)
	for _, test := range []struct {
		name, input string
		args        []string
		namespace   string
		// content is the expected bundle. It is nil for a generated one.
		content []byte
	}{
		{name: "new secrets", namespace: "fieldplane-system"},
		{name: "another server namespace", args: []string{"--server-namespace", "plant-system"}, namespace: "plant-system"},
		{
			name:      "unchanged file",
			args:      []string{"--from-file", plugintest.BundleFile(t, append([]byte("# ours\n"), imported...))},
			namespace: "fieldplane-system",
			content:   append([]byte("# ours\n"), imported...),
		},
		{
			name:      "from standard input",
			args:      []string{"--from-file", "-"},
			input:     string(imported),
			namespace: "fieldplane-system",
			content:   imported,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PlantCluster(), plugintest.PendingMachine())
			s.Input = test.input
			s.NoTerminal = true
			s.GenerateSecrets = func(string) ([]byte, error) { return rendertest.GenerateBundle() }
			s.Run(t, append([]string{"cluster", "gen-secrets", "plant"}, test.args...)...).WantOK(t)
			secret, dryRun := secretWrite(t, s)
			assert.False(t, dryRun)
			assert.Equal(t, test.namespace, secret.Namespace)
			assert.Equal(t, "plant-secrets", secret.Name)
			assert.Equal(t, "site-a.plant", secret.Labels["talos.fieldplane.dev/cluster"])
			assert.Equal(t, corev1.SecretTypeOpaque, secret.Type)
			assert.Len(t, secret.Data, 1)
			content := secret.Data["bundle"]
			_, err := render.ParseBundle(content)
			require.NoError(t, err, "no bundle")
			if test.content != nil {
				assert.Equal(t, string(test.content), string(content), "stored bundle differs from the file")
			}
			wantSecretKept(t, s, content)
		})
	}
}

// Req: T-15, T-16
func TestGenSecretsPrintsSecretsOnlyOnRequest(t *testing.T) {
	content := plugintest.BundleForTests(t)
	path := plugintest.BundleFile(t, content)
	t.Run("dry run prints and sends no secrets", func(t *testing.T) {
		s := newSession(plugintest.PlantCluster()).Run(t, "cluster", "gen-secrets", "plant", "--from-file", path, "--dry-run").WantOK(t)
		secret, dryRun := secretWrite(t, s)
		assert.True(t, dryRun, len(secret.Data["bundle"]))
		assert.Equal(t, "dry run", string(secret.Data["bundle"]))
		wantSecretKept(t, s, content)
	})
	for name, answer := range map[string]error{
		"user may create Secrets":     nil,
		"user may not create Secrets": apierrors.NewForbidden(corev1.Resource("secrets"), "plant-secrets", errors.New("no")),
		"missing namespace":           apierrors.NewNotFound(corev1.Resource("namespaces"), "fieldplane-system"),
	} {
		t.Run("manifest: "+name, func(t *testing.T) {
			s := newSession(plugintest.PlantCluster())
			s.Core.PrependReactor("create", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
				return answer != nil, nil, answer
			})
			s.RunUnrecorded("cluster", "gen-secrets", "plant", "--from-file", path, "--dry-run", "-o", "yaml").WantOK(t)
			_, dryRun := secretWrite(t, s)
			assert.True(t, dryRun, "the Secret was created, want only a manifest")
			var printed corev1.Secret
			require.NoError(t, yaml.Unmarshal([]byte(s.Out), &printed))
			assert.Equal(t, "Secret", printed.Kind, printed.Name)
			assert.Equal(t, "v1", printed.APIVersion)
			assert.Equal(t, string(content), string(printed.Data["bundle"]))
			assert.Equal(t, "site-a.plant", printed.Labels["talos.fieldplane.dev/cluster"])
			golden.Record(t, s.ErrOut)
		})
	}
}

// Req: T-15, T-16
func TestGenSecretsRefuses(t *testing.T) {
	content := plugintest.BundleForTests(t)
	unrelated := anotherBundle(t)
	truncated := content[:bytes.Index(content, []byte("key: "))+45]
	had := func(hash string) func(*v1alpha1.TalosMachine) {
		return func(m *v1alpha1.TalosMachine) {
			m.Status.Configuration = &v1alpha1.MachineConfiguration{IntendedAt: new(metav1.NewTime(plugintest.Now())), BundleHash: hash}
		}
	}
	for _, test := range []struct {
		name    string
		machine func(*v1alpha1.TalosMachine)
		cluster func(*v1alpha1.TalosCluster)
		args    []string
	}{
		{name: "no cluster", args: []string{"cluster", "gen-secrets"}},
		{name: "unknown cluster", args: []string{"cluster", "gen-secrets", "filling"}},
		{name: "output without a dry run", args: []string{"cluster", "gen-secrets", "plant", "-o", "yaml"}},
		{name: "another output", args: []string{"cluster", "gen-secrets", "plant", "--dry-run", "-o", "csv"}},
		{name: "client-side dry run", args: []string{"cluster", "gen-secrets", "plant", "--dry-run=client"}},
		{name: "empty namespace", args: []string{"cluster", "gen-secrets", "plant", "--server-namespace", ""}},
		{name: "cluster being deleted", cluster: func(c *v1alpha1.TalosCluster) {
			c.DeletionTimestamp = new(metav1.NewTime(plugintest.Now()))
			c.Finalizers = []string{"example.com/hold"}
		}},
		{name: "unsupported Talos version", cluster: func(c *v1alpha1.TalosCluster) { c.Spec.VersionContract = "v9.9" }},
		{name: "missing file", args: []string{"cluster", "gen-secrets", "plant", "--from-file", "/nonexistent"}},
		{name: "empty file", args: []string{"cluster", "gen-secrets", "plant", "--from-file", plugintest.BundleFile(t, []byte("\n"))}},
		{
			name: "file too large",
			args: []string{"cluster", "gen-secrets", "plant", "--from-file", plugintest.BundleFile(t, make([]byte, maxSecretMiB<<20+1))},
		},
		{
			name: "truncated file",
			args: []string{"cluster", "gen-secrets", "plant", "--from-file", plugintest.BundleFile(t, truncated)},
		},
		{name: "another kind of file", args: []string{"cluster", "gen-secrets", "plant", "--from-file",
			plugintest.BundleFile(t, []byte("apiVersion: v1\nkind: Secret\n"))}},
		{name: "new secrets, machine has old ones", machine: had("abc")},
		{
			name: "file with other secrets than the machine's", machine: had("abc"),
			args: []string{"cluster", "gen-secrets", "plant", "--from-file", plugintest.BundleFile(t, unrelated)},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			cluster := plugintest.PlantCluster()
			if test.machine != nil {
				test.machine(machine)
			}
			if test.cluster != nil {
				test.cluster(cluster)
			}
			args := test.args
			if args == nil {
				args = []string{"cluster", "gen-secrets", "plant"}
			}
			s := newSession(machine, cluster)
			s.GenerateSecrets = render.GenerateBundle
			s.Run(t, args...).WantRefused(t)
			wantSecretKept(t, s, content)
			wantSecretKept(t, s, unrelated)
		})
	}
	for name, hash := range map[string]string{
		"secrets of the machine": hashOf(t, content), "secrets of a machine without a stored hash": "",
	} {
		t.Run("accepted: "+name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(had(hash)), plugintest.PlantCluster()).
				Run(t, "cluster", "gen-secrets", "plant", "--from-file",
					plugintest.BundleFile(t, content)).WantOK(t)
			secretWrite(t, s)
		})
	}
}

// Req: T-16
func TestGenSecretsNeverReplacesSecret(t *testing.T) {
	kept := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "fieldplane-system", Name: "plant-secrets"},
		Data:       map[string][]byte{"bundle": []byte("old")},
	}
	secrets := corev1.SchemeGroupVersion.WithResource("secrets")
	s := newSession(plugintest.PlantCluster())
	require.NoError(t, s.Core.Tracker().Add(kept))
	s.Run(t, "cluster", "gen-secrets", "plant")
	secretWrite(t, s)
	s.Core.ClearActions()
	s.WantRefused(t)
	stored, err := s.Core.Tracker().Get(secrets, "fieldplane-system", "plant-secrets")
	require.NoError(t, err, "want the existing Secret unchanged")
	assert.Equal(t, "old", string(stored.(*corev1.Secret).Data["bundle"]))
	for _, test := range []struct {
		name   string
		answer error
		args   []string
	}{
		{
			"manifest of an existing Secret", apierrors.NewAlreadyExists(corev1.Resource("secrets"), "plant-secrets"),
			[]string{"--dry-run", "-o", "yaml"},
		},
		{"missing permission", apierrors.NewForbidden(corev1.Resource("secrets"), "plant-secrets", errors.New("no")), nil},
		{"missing namespace", apierrors.NewNotFound(corev1.Resource("namespaces"), "fieldplane-system"), nil},
		{"no response", errors.New("i/o timeout"), nil},
		{"refusal by a webhook", apierrors.NewBadRequest("policy"), nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PlantCluster())
			s.Core.PrependReactor("create", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, nil, test.answer
			})
			s.Run(t, append([]string{"cluster", "gen-secrets", "plant"}, test.args...)...)
			s.Core.ClearActions()
			s.WantRefused(t)
			assert.Empty(t, s.Out)
		})
	}
}
