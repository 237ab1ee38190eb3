//go:build extended

// Package chain tests two chains end to end through the real API: from an IOModule over its probe's pod to a simulated device, and from a
// declared address range over discovery and approval to a simulated Talos node.
//
// Each test has its own namespace, devices and Talos nodes. Most tests run in parallel. Tests that stop the server run first, one at a
// time.
package chain

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// env is the cluster that all tests of this package share.
var env *harness.Env

// maxParallel is the number of parallel tests. They mostly wait, but more would overload two cores.
const maxParallel = "8"

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", maxParallel); err != nil {
		panic(err)
	}
	os.Exit(harness.Run(m, harness.Options{
		Nodes: []localcluster.Node{
			{Name: "node-a", Labels: map[string]string{"zone": "a"}},
			{Name: "node-b", Labels: map[string]string{"zone": "b"}},
		},
		// Notice a failed node sooner than by default (50 s). P-11 requires a replacement within a minute.
		ComponentArgs: map[string][]string{"kube-controller-manager": {"--node-monitor-grace-period=20s"}},
		// The log must contain no secrets at this verbosity either.
		ServerArgs: []string{"--v=2"},
	}, func(started *harness.Env) { env = started }))
}

func startPlant(t *testing.T, spec plant.Spec) *plant.Plant {
	t.Helper()
	p, err := plant.Start(spec, nil)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

// untilGone waits until get returns NotFound.
func untilGone(t *testing.T, limit time.Duration, what string, get func() error) {
	t.Helper()
	harness.Within(limit).Until(t, func() string {
		err := get()
		if apierrors.IsNotFound(err) {
			return ""
		}
		return fmt.Sprintf("%s: is still there (%v)", what, err)
	})
}

// history returns a line for every version of an object so far. Repeated lines are omitted.
type history func() []string

func record[T kubekit.Object](t *testing.T, name string, start kubekit.WatchFunc, line func(T) string) history {
	recording := kubekit.Record[T](t, kubekit.Named(name, start))
	return func() []string { return kubekit.Changes(recording.All(), line) }
}

// expectLines waits for the last line of want, and fails the test if the recorded lines are not want.
func (lines history) expectLines(t *testing.T, want ...string) {
	t.Helper()
	harness.Within(onlineLimit).Until(t, func() string {
		if have := lines(); len(have) == 0 || have[len(have)-1] != want[len(want)-1] {
			return fmt.Sprintf("seen is %q", have)
		}
		return ""
	})
	assert.Equal(t, want, lines())
}

// condition returns a condition as "Status Reason", or "" if it is not set.
func condition(conditions []metav1.Condition, kind string) string {
	found := meta.FindStatusCondition(conditions, kind)
	if found == nil {
		return ""
	}
	return string(found.Status) + " " + found.Reason
}

func serverLog(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(env.Installation.Log())
	require.NoError(t, err)
	return string(text)
}

// kubectlPlugin runs the plugin as the administrator.
func kubectlPlugin(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return runAsAdmin(t, filepath.Join(env.BinDir, "kubectl"), append([]string{"fieldplane"}, args...)...)
}

// shell runs a command line that must succeed, and returns its output.
func shell(t *testing.T, line string) string {
	t.Helper()
	output, err := runAsAdmin(t, "sh", "-c", line)
	require.NoError(t, err, "%s: %s", line, output)
	return output
}

func runAsAdmin(t *testing.T, program string, args ...string) (string, error) {
	command := exec.CommandContext(t.Context(), program, args...)
	command.Env = append(os.Environ(), "KUBECONFIG="+env.Cluster.Kubeconfig(),
		"PATH="+env.BinDir+string(os.PathListSeparator)+os.Getenv("PATH"))
	output, err := command.CombinedOutput()
	return string(output), err
}

// podOf returns a pod that must exist.
func podOf(t *testing.T, namespace, name string) *corev1.Pod {
	t.Helper()
	pod, err := env.Host().CoreV1().Pods(namespace).Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	return pod
}

// lastDevice is the last byte of the newest device's IP address.
var lastDevice atomic.Int32

func containsAll(text string, parts ...string) bool {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return false
		}
	}
	return true
}
