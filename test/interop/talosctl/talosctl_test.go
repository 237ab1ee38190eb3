//go:build extended

package talosctl_test

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/interop/talosctl"
)

// terminal runs talosctl in its own directory.
type terminal struct {
	t            *testing.T
	program, dir string
}

// try runs a command line whose arguments have no spaces. It returns all output.
func (s terminal) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, s.program, strings.Fields(line)...)
	command.Dir = s.dir
	command.Env = []string{"HOME=" + s.dir, "TALOSCONFIG=" + filepath.Join(s.dir, "talosconfig")}
	output, err := command.CombinedOutput()
	return string(output), err
}

// run requires that a command succeeds and prints the strings.
func (s terminal) run(line string, texts ...string) string {
	s.t.Helper()
	output, err := s.try(line)
	require.NoError(s.t, err, "talosctl %s: %s", line, output)
	for _, text := range texts {
		assert.Contains(s.t, output, text, "talosctl %s", line)
	}
	return output
}

// fail requires that a command fails with a text.
func (s terminal) fail(line, text string) {
	s.t.Helper()
	output, err := s.try(line)
	require.Error(s.t, err, "talosctl %s: %s", line, output)
	assert.Contains(s.t, output, text, "talosctl %s", line)
}

func (s terminal) write(name, content string) {
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o600))
}

func waitFor(t *testing.T, node *talosnode.Node, stage talosnode.Stage) {
	t.Helper()
	testkit.Within(time.Minute).Every(10*time.Millisecond).For(t, string(stage), func() bool { return node.Stage() == stage })
}

func TestTalosctlManagesSimulatedCluster(t *testing.T) {
	program := talosctl.Path(t)
	for version, network := range map[string]string{"v1.12.9": "127.0.61.", "v1.13.9": "127.0.62."} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			manageCluster(terminal{t: t, program: program, dir: t.TempDir()}, version, network+"1", network+"2")
		})
	}
}

func manageCluster(s terminal, version, controlIP, workerIP string) {
	t := s.t
	trustd := &talosnode.Trustd{}
	start := func(ip string) *talosnode.Node {
		node, err := talosnode.Start(talosnode.Options{
			Name: ip, Address: ip + ":50000", TalosVersion: version, Trustd: trustd, Logf: t.Logf,
			Hardware: talosnode.Hardware{Disks: []talosnode.Disk{{Path: "/dev/sda", SizeBytes: 64e9, Serial: "S64KNX0"}}},
		})
		require.NoError(t, err)
		t.Cleanup(node.Close)
		return node
	}
	control := start(controlIP)
	worker := start(workerIP)
	onWorker := " -n " + workerIP

	// Installation
	s.run("gen secrets")
	installer := "ghcr.io/siderolabs/installer:" + version
	s.run("gen config plant https://" + controlIP + ":6443 --with-secrets secrets.yaml --install-image " + installer)
	s.run("config endpoint " + controlIP)
	s.run("config node " + controlIP)
	s.run("get disks --insecure -n "+controlIP, "sda", "64 GB", "S64KNX0")
	s.fail("get machineconfig --insecure -n "+controlIP, "PermissionDenied")
	install := "apply-config --insecure -f controlplane.yaml -n " + controlIP + " --cert-fingerprint "
	s.fail(install+worker.Fingerprint(), "fingerprint")
	assert.Empty(t, control.Configurations())
	s.run(install + control.Fingerprint())
	s.run("apply-config --insecure -f worker.yaml" + onWorker)
	waitFor(t, control, talosnode.StageRunning)
	waitFor(t, worker, talosnode.StageRunning)
	// The text depends on whether the client reads the TLS alert before it writes.
	s.fail("get disks --insecure -n "+controlIP, "Unavailable")

	s.run("version -n "+controlIP+","+workerIP, version, controlIP, workerIP, "RBAC")
	s.run("get machineconfig v1alpha1 -o yaml"+onWorker, "type: worker")
	s.run("get members", control.Hostname(), "controlplane", worker.Hostname(), workerIP, "Talos ("+version+")")
	s.fail("version -e "+workerIP, "no request forwarding")

	s.fail("bootstrap"+onWorker, "control plane")
	s.run("bootstrap")
	s.fail("bootstrap", "AlreadyExists")
	s.run("etcd members", control.Hostname(), "https://"+controlIP+":2380")
	s.run("get machinestatus", "running", "true")
	s.run("get staticpodstatus", "kube-system/kube-apiserver-"+control.Hostname(), "True")

	// Changes
	s.write("label.yaml", "machine: {nodeLabels: {line: mixing}}")
	s.write("env.yaml", "machine: {env: {PLANT: hall-4}}")
	workerHas := func(text string) bool { return bytes.Contains(worker.Configuration(), []byte(text)) }
	s.run("patch machineconfig -p @label.yaml --dry-run"+onWorker, "Dry run summary", "line: mixing")
	assert.False(t, workerHas("line: mixing"), "after a dry run")
	s.run("patch machineconfig -p @label.yaml"+onWorker, "without a reboot")
	assert.True(t, workerHas("line: mixing"))
	s.fail("patch machineconfig -p @env.yaml --mode no-reboot"+onWorker, "immediate mode")
	s.run("patch machineconfig -p @env.yaml --mode staged"+onWorker, "Staged")
	assert.False(t, workerHas("hall-4"), "before the reboot")

	const kubelet = "ghcr.io/siderolabs/kubelet:v1.35.3"
	s.run("image pull --namespace system " + kubelet + onWorker)
	s.fail("image pull --namespace system "+kubelet+"3"+onWorker, "NotFound")
	assert.Equal(t, []talosnode.Pulled{{Name: kubelet, System: true}}, worker.Pulls())

	s.run("reboot --wait=false" + onWorker)
	waitFor(t, worker, talosnode.StageRunning)
	assert.True(t, workerHas("hall-4"), "after the reboot")

	// Roles
	s.writeReaderConfig("reader", controlIP)
	asReader := " --talosconfig reader -n " + controlIP
	for _, line := range []string{"version", "get members", "etcd members", "get disks"} {
		s.run(line + asReader)
	}
	for _, line := range []string{
		"get machineconfig", "apply-config -f controlplane.yaml", "bootstrap", "image pull " + kubelet,
		"reboot --wait=false", "reset --wait=false",
	} {
		s.fail(line+asReader, "PermissionDenied")
	}
	assert.Zero(t, control.Reboots())

	before := worker.Configuration()
	s.run("rotate-ca --kubernetes=false --dry-run=false --control-plane-nodes " + controlIP + " --worker-nodes " + workerIP)
	assert.NotEqual(t, before, worker.Configuration())
	s.fail("version"+asReader, "certificate")
	s.run("version -n "+controlIP+","+workerIP, controlIP, workerIP)
	s.expectBundleOf(controlIP, control, worker)

	s.run("reset --wait=false --reboot --system-labels-to-wipe STATE,EPHEMERAL" + onWorker)
	waitFor(t, worker, talosnode.StageMaintenance)
	s.run("get disks --insecure"+onWorker, "sda")
	assert.NotContains(t, s.run("get members -n "+controlIP), workerIP)
}

// expectBundleOf reads the bundle from a control plane, as docs/howto/rotate-cas.md does. The machines must have its secrets.
func (s terminal) expectBundleOf(controlIP string, machines ...*talosnode.Node) {
	config := s.run("get machineconfig v1alpha1 -o jsonpath={.spec} -n " + controlIP)
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, "rotated.yaml"), []byte(config), 0o600))
	bundle, err := render.ParseBundle([]byte(s.run("gen secrets --from-controlplane-config rotated.yaml --output-file -")))
	require.NoError(s.t, err)
	for _, machine := range machines {
		assert.True(s.t, render.IsFromBundle(machine.Configuration(), bundle), machine.Name())
	}
}

// writeReaderConfig writes a talosconfig with the role os:reader.
func (s terminal) writeReaderConfig(name, endpoint string) {
	bundle, err := secrets.LoadBundle(filepath.Join(s.dir, "secrets.yaml"))
	require.NoError(s.t, err)
	pair, err := bundle.GenerateTalosAPIClientCertificate(role.MakeSet(role.Reader))
	require.NoError(s.t, err)
	config := clientconfig.NewConfig(name, []string{endpoint}, bundle.Certs.OS.Crt, pair)
	require.NoError(s.t, config.Save(filepath.Join(s.dir, name)))
}
