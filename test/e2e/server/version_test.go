//go:build extended

package server

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/version"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// Req. Stamping a version into Kubernetes' libraries turns gates off and says nothing (docs: the version stamping trap).
func TestBinaryHasExpectedFeatureGates(t *testing.T) {
	ensureRunning(t)
	client := probeClient(t)
	status, metrics, err := client.get(t.Context(), env.Installation.Address(), "/metrics")
	require.NoError(t, isOK(status, "", err))
	enabled := map[string]string{}
	for line := range strings.Lines(metrics) {
		if rest, ok := strings.CutPrefix(line, `kubernetes_feature_enabled{name="`); ok {
			name, rest, _ := strings.Cut(rest, `"`)
			_, value, _ := strings.Cut(rest, "} ")
			enabled[name] = strings.TrimSpace(value)
		}
	}
	for name, want := range map[string]string{
		"WatchList": "1", "MutatingAdmissionPolicy": "1", "DeclarativeValidation": "1", "RemoteRequestHeaderUID": "1",
		"ListFromCacheSnapshot": "1", "OpenAPIEnums": "1", "UnauthenticatedHTTP2DOSMitigation": "0",
	} {
		assert.Equal(t, want, enabled[name], name)
	}

	assert.Contains(t, metrics, `version="`+version.Version+`"} 1`, "the metrics have no fieldplane_build_info with the version")
	for _, program := range []string{"fieldplane-apiserver", "io-probe", "unit-runtime", "kubectl-fieldplane", "fieldplane-console"} {
		out, err := exec.CommandContext(t.Context(), filepath.Join(env.BinDir, program), "--version").CombinedOutput()
		require.NoError(t, err, "%s --version prints %q", program, out)
		assert.True(t, strings.HasSuffix(string(out), " version "+version.Version+"\n"), "%s --version prints %q", program, out)
	}

	for path, want := range map[string]string{
		"/version": `"gitVersion"`,
		// The separator changes at each start, so that clients do not parse the page.
		"/flagz":   `data-dir\W+` + regexp.QuoteMeta(env.Installation.DataDir()[1:]) + `\n`,
		"/statusz": "Binary version",
	} {
		status, text, err := client.get(t.Context(), env.Installation.Address(), path)
		require.NoError(t, isOK(status, text, err))
		assert.Regexp(t, want, text, path)
	}
}

// Alerts and dashboard use metrics of Kubernetes, too.
//
// Req: I-06
func TestServerHasDocumentedMetricsOfKubernetes(t *testing.T) {
	ensureRunning(t)
	status, metrics, err := probeClient(t).get(t.Context(), env.Installation.Address(), "/metrics")
	require.NoError(t, isOK(status, "", err))
	page, err := os.ReadFile("../../../docs/reference/metrics.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Kubernetes metrics\n")
	names := regexp.MustCompile("(?m)^\\| `([a-z_]+)").FindAllStringSubmatch(section, -1)
	assert.NotEmpty(t, names, "docs/reference/metrics.md names none")
	for _, name := range names {
		assert.Contains(t, metrics, "\n# TYPE "+name[1]+" ", "the server has no metric %s", name[1])
	}
}

// Req
func TestInvalidFlagIsNamedInError(t *testing.T) {
	testkit.Nightly(t, "TestValidateNamesWrongFlags")
	ensureRunning(t)
	dir := t.TempDir()
	inUse := filepath.Join(dir, "others")
	require.NoError(t, os.Mkdir(inUse, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(inUse, "theirs"), nil, 0o600))
	file := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(file, []byte("no kubeconfig"), 0o600))

	for _, tc := range []struct {
		name string
		args []string
		env  []string
		want []string
	}{
		{"no namespace", []string{"--namespace="}, []string{"POD_NAMESPACE="}, []string{"--namespace", "POD_NAMESPACE"}},
		{"a namespace that cannot be one", []string{"--namespace=Field_Plane"}, nil, []string{"--namespace", `"Field_Plane"`}},
		{"no data directory", []string{"--data-dir="}, nil, []string{"--data-dir", "--etcd-servers"}},
		{"a data directory that others can read, with their files", []string{"--data-dir=" + inUse}, nil,
			[]string{"--data-dir", inUse, "0755", "chmod 0700"}},
		{"a data directory that is a file", []string{"--data-dir=" + file}, nil, []string{"--data-dir", file}},
		{"a kubeconfig that is absent", []string{"--kubeconfig=" + filepath.Join(dir, "none")}, nil,
			[]string{"--kubeconfig", filepath.Join(dir, "none")}},
		{"a kubeconfig that is none", []string{"--kubeconfig=" + file}, nil, []string{"--kubeconfig", file}},
		{"a quota that holds nothing", []string{"--embedded-etcd-quota-bytes=1"}, nil, []string{"--embedded-etcd-quota-bytes", "67108864"}},
		{"an encoding that is unknown", []string{"--storage-media-type=text/plain"}, nil, []string{"--storage-media-type", "text/plain"}},
		{"a port that is none", []string{"--secure-port=70000"}, nil, []string{"--secure-port", "70000"}},
		{"a feature that the server needs, off", []string{"--feature-gates=WatchList=false"}, nil,
			[]string{"--feature-gates", "WatchList"}},
		{"a feature that is unknown", []string{"--feature-gates=Wishful=true"}, nil, []string{"--feature-gates", "Wishful"}},
		{"a delay that is negative", []string{"--shutdown-delay-duration=-1s"}, nil, []string{"--shutdown-delay-duration"}},
		{"a file of encryption keys that is absent", []string{"--encryption-provider-config=" + filepath.Join(dir, "none")}, nil,
			[]string{filepath.Join(dir, "none")}},
		{"a flag that is unknown", []string{"--date-dir=" + dir}, nil, []string{"--date-dir"}},
		{"an argument", []string{"serve"}, nil, []string{`"serve"`}},
		{"an admission plugin that is unknown", []string{"--enable-admission-plugins=Wishful"}, nil,
			[]string{"enable-admission-plugins", "Wishful"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			logFile := filepath.Join(t.TempDir(), "server.log")
			environment := append([]string{"POD_NAMESPACE=" + installation.Namespace}, tc.env...)
			args := append(env.Installation.Args(),
				"--data-dir="+filepath.Join(t.TempDir(), "store"), fmt.Sprintf("--secure-port=%d", freePort(t)))
			server := startProgram(t, logFile, environment, "fieldplane-apiserver", append(args, tc.args...)...)
			testkit.Receive(t, time.Minute, server.Done(), "the end of the start")
			assert.Equal(t, 1, server.ExitCode())
			log, err := os.ReadFile(logFile)
			require.NoError(t, err)
			// The log escapes the quotes in the error.
			text := strings.ReplaceAll(string(log), `\"`, `"`)
			for _, want := range tc.want {
				assert.Contains(t, text, want)
			}
			assert.NotContains(t, text, "panic", "panics")
			assert.NotContains(t, text, "goroutine ")
			if t.Failed() {
				t.Logf("%s", text)
			}
		})
	}
}
