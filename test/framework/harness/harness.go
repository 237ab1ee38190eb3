// Package harness runs one real control plane with fieldplane for all tests of a package. Each test uses its own namespace.
package harness

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// startLimit limits the start of the cluster and its server.
const startLimit = 3 * time.Minute

// ProgramsVariable is the environment variable that names a directory with other binaries than those of _local/bin.
const ProgramsVariable = "FIELDPLANE_PROGRAMS"

// Options configures the environment of a test package.
type Options struct {
	// Nodes are the nodes of the cluster. The default is node-1 in zone a and node-2 in zone b.
	Nodes []localcluster.Node
	// Release is the subdirectory of the binaries that has the first server, and kubectl. The default is the version under test.
	Release string
	// ServerArgs are additional flags of the server.
	ServerArgs []string
	// ComponentArgs are additional flags of the host cluster's components, by component name.
	ComponentArgs map[string][]string
}

// Env is the environment that the tests of a package share.
type Env struct {
	Cluster      *localcluster.Cluster
	Installation *installation.Installation
	// Dir holds the data of the environment, and BinDir the binaries.
	Dir, BinDir string

	namespaces atomic.Int64
}

// Run starts an environment, passes it to use, runs the tests and stops the environment. Call it from TestMain. If a
// test fails, Run keeps the logs and prints their path.
func Run(m *testing.M, options Options, use func(*Env)) int {
	env, err := Start(options)
	if err != nil {
		fmt.Fprintln(os.Stderr, "harness:", err)
		return 1
	}
	use(env)
	code := m.Run()
	env.Stop()
	if code != 0 {
		fmt.Fprintln(os.Stderr, "harness: logs are kept in", filepath.Join(env.Dir, "log"))
		return code
	}
	_ = os.RemoveAll(env.Dir)
	return code
}

// Stop ends all processes of an environment. Its data and logs stay.
func (e *Env) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	e.Installation.Stop(ctx)
	e.Cluster.Stop()
}

// Start starts an environment. Tests use it for a second cluster. The caller stops it and removes its Dir.
func Start(options Options) (*Env, error) {
	repo, err := RepoDir()
	if err != nil {
		return nil, err
	}
	bin := cmp.Or(os.Getenv(ProgramsVariable), filepath.Join(repo, "_local", "bin"))
	for _, program := range []string{"kube-apiserver", "kubectl", "fieldplane-apiserver", "io-probe", "unit-runtime"} {
		if _, err := os.Stat(filepath.Join(bin, program)); err != nil {
			return nil, fmt.Errorf("%s is not built: run make build first", program)
		}
	}
	dir, err := os.MkdirTemp("", "fp")
	if err != nil {
		return nil, err
	}
	logs := filepath.Join(dir, "log")
	if options.Nodes == nil {
		options.Nodes = []localcluster.Node{
			{Name: "node-1", Labels: map[string]string{"zone": "a"}},
			{Name: "node-2", Labels: map[string]string{"zone": "b"}},
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), startLimit)
	defer cancel()
	cluster, err := localcluster.Start(ctx, localcluster.Options{
		Dir: filepath.Join(dir, "cluster"), BinDir: bin, LogDir: logs, Nodes: options.Nodes, ExtraArgs: options.ComponentArgs,
	})
	if err != nil {
		return nil, fmt.Errorf("%w (logs in %s)", err, logs)
	}
	install, err := installation.Start(ctx, installation.Options{
		Cluster: cluster, BinDir: filepath.Join(bin, options.Release), RepoDir: repo, Dir: dir, LogDir: logs, ExtraArgs: options.ServerArgs,
	})
	if err != nil {
		cluster.Stop()
		return nil, fmt.Errorf("%w (logs in %s)", err, logs)
	}
	return &Env{Cluster: cluster, Installation: install, Dir: dir, BinDir: bin}, nil
}

// RepoDir returns the root of the repository. Tests run in the directory of their package, which is below it.
func RepoDir() (string, error) {
	start, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for dir := start; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "test", "framework", "harness")); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("%s is not in the repository: run the test in the directory of its package", start)
}

// Admin returns a fieldplane client of the cluster administrator, through the aggregator.
func (e *Env) Admin(t testing.TB) versioned.Interface {
	t.Helper()
	return clientFor(t, e.Cluster.AdminConfig())
}

// As returns a fieldplane client of another user, through the aggregator.
func (e *Env) As(t testing.TB, user string, groups ...string) versioned.Interface {
	t.Helper()
	config, err := e.Cluster.UserConfig(user, groups...)
	require.NoError(t, err, "client certificate of %s", user)
	return clientFor(t, config)
}

// ServerConfig returns a client configuration that acts as the server. Tests use it to write fields that only the
// server may write, such as the status of most kinds. A controller that manages the same field overwrites the
// change.
func (e *Env) ServerConfig() *rest.Config {
	config := rest.CopyConfig(e.Cluster.AdminConfig())
	config.Impersonate = rest.ImpersonationConfig{
		UserName: "system:serviceaccount:" + installation.Namespace + ":" + installation.ServiceAccount,
		Groups:   []string{"system:masters"},
	}
	return config
}

// DirectClient returns a client for the paths of the server that the kube-apiserver does not pass on.
func (e *Env) DirectClient(t testing.TB) rest.Interface {
	t.Helper()
	config := rest.CopyConfig(e.Cluster.AdminConfig())
	config.Host = "https://" + e.Installation.Address()
	config.CAData = nil
	config.CAFile = ""
	config.Insecure = true
	client, err := kubernetes.NewForConfig(config)
	require.NoError(t, err)
	return client.RESTClient()
}

// Host returns an administrator client for the host cluster's built-in kinds.
func (e *Env) Host() kubernetes.Interface { return e.Cluster.Client() }

func clientFor(t testing.TB, config *rest.Config) versioned.Interface {
	t.Helper()
	client, err := versioned.NewForConfig(config)
	require.NoError(t, err, "client")
	return client
}

// Kubectl runs kubectl as administrator with input as standard input. It returns standard output and standard error.
func (e *Env) Kubectl(t testing.TB, input string, args ...string) (string, error) {
	t.Helper()
	command := exec.CommandContext(t.Context(), filepath.Join(e.BinDir, "kubectl"),
		append([]string{"--kubeconfig", e.Cluster.Kubeconfig()}, args...)...)
	command.Env = append(os.Environ(), "PATH="+e.BinDir+string(os.PathListSeparator)+os.Getenv("PATH"),
		// kubectl would leave a cache for each cluster in the user's home directory.
		"KUBECACHEDIR="+filepath.Join(e.Dir, "kubectl-cache"))
	command.Stdin = strings.NewReader(input)
	output, err := command.CombinedOutput()
	return string(output), err
}

// MustKubectl runs Kubectl and fails the test on an error.
func (e *Env) MustKubectl(t testing.TB, input string, args ...string) string {
	t.Helper()
	output, err := e.Kubectl(t, input, args...)
	require.NoError(t, err, "kubectl %s: %v\n%s", strings.Join(args, " "), err, output)
	return output
}
