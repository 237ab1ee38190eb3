//go:build extended

package acceptance

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
	"github.com/fieldplane/fieldplane/test/interop/talosctl"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

const (
	// clusterSize is the number of machines for three control planes and a worker.
	clusterSize = 4
	// namespace has the TalosCluster plant and the Units.
	namespace = "site-a"
)

// limits are no requirements.
type limits struct {
	// single is the time for work on one machine, and rollout the time for work on all.
	single, rollout time.Duration
	// quiet is how long the test watches a rollout that must not continue.
	quiet time.Duration
}

// site is the user's computer, the machines, and what the steps have made of them.
type site struct {
	limits

	// dir is the home and the working directory of all commands. bin has kubectl and the plugin.
	dir, bin string
	talosctl string
	// local is the address at which the machines reach this computer.
	local net.IP
	// balancer is the address at which kubectl reaches any API server that responds.
	balancer string
	// simulator is nil for real machines.
	simulator *simulator

	// contract selects the format of patches.
	contract *config.VersionContract
	// proxyOutdated is true from a new contract until the upgrade of Kubernetes that gives kube-proxy its configuration file.
	proxyOutdated bool

	named         []*machine
	controlPlanes []*machine
	// worker is nil while the cluster has none. It becomes the spare by its reset.
	worker, spare *machine

	// units have their devices from the start. running are those that a step has started.
	units, running []*unit
	backups        backups
}

// newSite checks the machines, and starts the devices and the S3 server. It changes no machine.
func newSite(t *testing.T) *site {
	root, err := filepath.Abs(repository)
	require.NoError(t, err)
	s := &site{bin: filepath.Join(root, "_local", "bin"), talosctl: talosctl.Path(t)}
	require.FileExists(t, filepath.Join(s.bin, "kubectl-fieldplane"), "run make build first")

	named, stop, err := settings.Start(simulatedMachines())
	require.NoError(t, err)
	t.Cleanup(stop)
	require.Contains(t, []int{1, clusterSize}, len(named), "-machines needs one machine, or three control planes and a worker")
	s.named, err = identify(t.Context(), named, installDisk(t))
	require.NoError(t, err, "no machine was changed")
	if !settings.Has(machines.Disks) {
		// Such machines install nothing.
		*talosVersion = s.named[0].booted
	}
	s.contract = contractOf(*talosVersion)

	if settings.Simulated() {
		s.limits = limits{single: 4 * time.Minute, rollout: 12 * time.Minute, quiet: 30 * time.Second}
		s.dir = t.TempDir()
		s.simulator = startSimulator(t, s, stop)
	} else {
		s.limits = limits{single: 20 * time.Minute, rollout: 90 * time.Minute, quiet: 2 * time.Minute}
		s.dir, err = os.MkdirTemp(filepath.Join(root, "_local"), "acceptance-")
		require.NoError(t, err)
		t.Cleanup(func() { t.Log("the secrets of the cluster and the results are in", s.dir) })
	}

	s.local = localAddress(t, s.named[0].Address)
	s.balancer = forward(t, "127.0.0.1:0", s.anyAPIServer)
	s.startDevices(t)
	if len(named) == clusterSize {
		s.startS3(t)
	}
	return s
}

// installDisk returns the disk that each machine must have, or "". The default of the flag must not erase a real disk.
func installDisk(t *testing.T) string {
	if !settings.Has(machines.Disks) {
		return ""
	}
	chosen := settings.Simulated() || isSet("install-disk")
	require.True(t, chosen, "Choose the install disk with -install-disk. It will be erased on all machines.")
	return settings.InstallDisk
}

// localAddress returns the address of this computer on its route to a machine. It sends nothing.
func localAddress(t *testing.T, machine netip.Addr) net.IP {
	connection, err := net.Dial("udp", netip.AddrPortFrom(machine, constants.ApidPort).String())
	require.NoError(t, err)
	defer connection.Close()
	return connection.LocalAddr().(*net.UDPAddr).IP
}

// forward passes the connections at an address to a target until the test ends. It returns the address with its port.
func forward(t *testing.T, address string, target func() string) string {
	listener, err := net.Listen("tcp", address)
	require.NoError(t, err)
	t.Cleanup(localcluster.Forward(listener, target))
	return listener.Addr().String()
}

// members returns the machines that are in the cluster. The first one has the server and its store.
func (s *site) members() []*machine {
	if s.worker == nil {
		return s.controlPlanes
	}
	return append(slices.Clone(s.controlPlanes), s.worker)
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) writeFile(t *testing.T, name string, content []byte) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	require.NoError(t, os.WriteFile(s.path(name), content, 0o600))
}

// try runs a command of kubectl or talosctl, and returns its standard output. args are not split at spaces. The error has all output.
func (s *site) try(t *testing.T, line string, args ...string) (string, error) {
	output, _, err := s.tryWithWarnings(t, line, args...)
	return output, err
}

// tryWithWarnings is like try, and also returns the standard error.
func (s *site) tryWithWarnings(t *testing.T, line string, args ...string) (output, warnings string, err error) {
	words := append(strings.Fields(line), args...)
	program := filepath.Join(s.bin, words[0])
	if words[0] == "talosctl" {
		program = s.talosctl
	}
	ctx, cancel := context.WithTimeout(t.Context(), s.rollout)
	defer cancel()
	command := exec.CommandContext(ctx, program, words[1:]...)
	command.Dir = s.dir
	// The user's credentials and proxies stay out.
	command.Env = []string{
		"HOME=" + s.dir, "PATH=" + s.bin, "KUBECONFIG=" + s.path("plant/kubeconfig"), "TALOSCONFIG=" + s.path("plant/talosconfig"),
	}
	var stdout, stderr bytes.Buffer
	command.Stdout = &stdout
	command.Stderr = &stderr
	if err := command.Run(); err != nil {
		return stdout.String(), stderr.String(), fmt.Errorf("%s: %w\n%s%s", strings.Join(words, " "), err, &stdout, &stderr)
	}
	return stdout.String(), stderr.String(), nil
}

// talosctlOn returns the beginning of a command for one machine.
func talosctlOn(m *machine) string { return fmt.Sprintf("talosctl -e %[1]s -n %[1]s ", m.Address) }

// run runs a command that must succeed at once.
func (s *site) run(t *testing.T, line string, args ...string) string {
	t.Helper()
	t.Log("$", line, strings.Join(args, " "))
	output, err := s.try(t, line, args...)
	require.NoError(t, err)
	if output != "" {
		t.Log(output)
	}
	return output
}

// retry repeats a command until it succeeds.
func (s *site) retry(t *testing.T, line string, args ...string) (output string) {
	t.Helper()
	t.Log("$", line, strings.Join(args, " "))
	s.await(t, func() (err error) {
		output, err = s.try(t, line, args...)
		return err
	})
	return output
}

// refused runs a command that must fail, and returns its output.
func (s *site) refused(t *testing.T, line string, args ...string) string {
	t.Helper()
	output, err := s.try(t, line, args...)
	require.Error(t, err, "%s was not refused:\n%s", line, output)
	t.Log("$", err)
	return err.Error()
}

// get decodes the output of kubectl get.
func (s *site) get(t *testing.T, into any, what string) error {
	output, err := s.try(t, "kubectl get --request-timeout=30s -o json "+what)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(output), into)
}

// await waits for work on one machine.
func (s *site) await(t *testing.T, check func() error) {
	t.Helper()
	within(s.single).NoError(t, check)
}

// awaitRollout waits for work on all machines.
func (s *site) awaitRollout(t *testing.T, check func() error) {
	t.Helper()
	within(s.rollout).NoError(t, check)
}

// within polls slowly, because each check starts programs.
func within(limit time.Duration) testkit.Wait {
	return testkit.Wait{Limit: limit, Pause: 500 * time.Millisecond, MaxPause: 3 * time.Second}
}

// explainFailure logs the state of the cluster if a step has failed.
func (s *site) explainFailure(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, command := range []string{
		"get talosclusters,talosmachines,units -o yaml",
		"get nodes,pods -A -o wide",
		"get events --sort-by=.lastTimestamp",
		"-n fieldplane-system logs deployment/fieldplane-apiserver --tail=100",
	} {
		output, err := s.try(t, "kubectl --request-timeout=30s "+command)
		if err != nil {
			output = err.Error()
		}
		t.Logf("$ kubectl %s\n%s", command, output)
	}
}
