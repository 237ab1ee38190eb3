package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestKubectlFlagsSelectClusterNamespaceAndUser(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config")
	err := os.WriteFile(path, []byte(`apiVersion: v1
kind: Config
current-context: here
clusters:
- {name: here, cluster: {server: "https://192.0.2.1:6443"}}
- {name: there, cluster: {server: "https://192.0.2.2:6443"}}
contexts:
- {name: here, context: {cluster: here, namespace: site-a}}
- {name: there, context: {cluster: there, namespace: site-b}}
`), 0o600)
	require.NoError(t, err)
	for _, test := range []struct {
		name            string
		args            []string
		host, namespace string
	}{
		{"none", nil, "https://192.0.2.1:6443", "site-a"},
		{"context", []string{"--context=there"}, "https://192.0.2.2:6443", "site-b"},
		{"namespace", []string{"-n", "site-c"}, "https://192.0.2.1:6443", "site-c"},
		{"user", []string{"--as=alice"}, "https://192.0.2.1:6443", "site-a"},
	} {
		t.Run(test.name, func(t *testing.T) {
			flags := &connection.Flags{}
			var have frontend.Target
			var out bytes.Buffer
			cmd := newCommand(connection.Environment{
				Terminal: terminal.Terminal{IOStreams: genericiooptions.IOStreams{Out: &out, ErrOut: &out}},
				Connect: func() (frontend.Target, error) {
					var err error
					have, err = connection.Open(flags, terminal.Terminal{}.Silent())
					require.NoError(t, err)
					return frontend.Target{}, frontend.NewError("far enough", "")
				},
			})
			flags.Add(cmd.PersistentFlags())
			cmd.SetArgs(append([]string{"machine", "list", "--pending", "--kubeconfig", path}, test.args...))
			require.NotZero(t, terminal.Report(&out, cmd.Execute()), out.String())
			rest, err := flags.Config().ClientConfig()
			require.NoError(t, err)
			assert.Equal(t, test.namespace, have.Namespace)
			assert.Equal(t, test.host, rest.Host)
			assert.Equal(t, test.name == "user", rest.Impersonate.UserName == "alice")
		})
	}
}

func TestUnreadableKubeconfigIsReported(t *testing.T) {
	var out, errOut bytes.Buffer
	path := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(path, []byte("{"), 0o600))
	code := Run(genericiooptions.IOStreams{In: strings.NewReader(""), Out: &out, ErrOut: &errOut},
		[]string{"machine", "list", "--pending", "--kubeconfig", path})
	assert.NotZero(t, code, "exit code 0")
	golden.Record(t, strings.ReplaceAll(errOut.String(), path, "FILE"))
}
