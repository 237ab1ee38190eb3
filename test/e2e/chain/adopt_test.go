//go:build extended

package chain

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption/adoptiontest"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/interop/talosctl"
)

// handmade is a cluster that a user makes with talosctl. It has two control planes and a worker.
type handmade struct {
	cell
	dir, talosctl string
	nodes         []*talosnode.Node
}

// run runs a command line in the cluster's directory and namespace. It confirms prompts with --yes.
func (h handmade) run(t *testing.T, line string) string {
	t.Helper()
	line = strings.Replace(line, "talosctl ", "TALOSCONFIG=talosconfig "+h.talosctl+" ", 1)
	line = strings.Replace(line, " adopt ", " adopt --yes ", 1)
	return shell(t, fmt.Sprintf(`cd %s; kubectl() { command kubectl "$@" -n %s; }; %s`, h.dir, h.namespace, line))
}

// newHandmade installs and bootstraps machines at 127.0.third.1 to 3. Their configurations have the contract v1.minor.
func newHandmade(t *testing.T, third, minor int) handmade {
	h := handmade{dir: t.TempDir(), talosctl: talosctl.Path(t)}
	h.namespace = env.Namespace(t)
	h.clusters = env.Admin(t).TalosV1alpha1().TalosClusters(h.namespace)
	h.machines = env.Admin(t).TalosV1alpha1().TalosMachines(h.namespace)
	secrets, err := yaml.Marshal(adoptiontest.Bundle(t))
	require.NoError(t, err)
	h.write(t, "secrets.yaml", secrets)
	generated := adoptiontest.RandomPatches(rand.New(rand.NewPCG(uint64(third), 0)), minor)
	trustd := &talosnode.Trustd{}
	for number := 1; number <= 3; number++ {
		node, err := talosnode.Start(talosnode.Options{
			Name: fmt.Sprint(number), Address: fmt.Sprintf("127.0.%d.%d:50000", third, number),
			TalosVersion: cmp.Or(map[int]string{14: "v1.14.1", 15: "v1.15.0"}[minor], "v1.12.9"),
			Hardware:     uniqueHardware(third<<8 + number), Trustd: trustd,
		})
		require.NoError(t, err)
		t.Cleanup(node.Close)
		h.nodes = append(h.nodes, node)

		role := map[bool]string{false: "worker", true: "controlplane"}[number < 3]
		if minor >= 14 {
			h.generateDocuments(t, minor, number, role)
		} else {
			h.generate(t, minor, role, generated(number, number < 3))
		}
		h.run(t, fmt.Sprintf("talosctl apply-config --insecure -f %s.yaml -n %s", role, host(node)))
	}
	for _, node := range h.nodes {
		waitForStage(t, node, talosnode.StageRunning)
	}
	h.run(t, "talosctl config endpoint "+host(h.nodes[0]))
	h.run(t, "talosctl bootstrap -n "+host(h.nodes[0]))
	harness.Within(configureLimit).For(t, "two members of etcd", func() bool { return len(h.nodes[1].EtcdMembers()) == 2 })
	return h
}

func (h handmade) write(t *testing.T, name string, content []byte) {
	require.NoError(t, os.WriteFile(filepath.Join(h.dir, name), content, 0o600))
}

// generate writes the talosconfig, and the configuration of a role.
func (h handmade) generate(t *testing.T, minor int, role string, patches []string) {
	patches = append(patches, `cluster: {network: {cni: {name: none}, podSubnets: [10.200.0.0/16]}}`)
	if role == "controlplane" {
		patches = append(patches, `machine: {network: {interfaces: [{interface: eth5, dhcp: true, vip: {ip: 192.0.2.6}}]}}`)
	}
	line := fmt.Sprintf("talosctl gen config plant https://192.0.2.6:6443 --force --with-secrets secrets.yaml --talos-version v1.%d "+
		"--install-disk %s --install-image ghcr.io/siderolabs/installer:v1.12.9 --output-types talosconfig,%s", minor, talosDisk, role)
	for i, patch := range patches {
		h.write(t, fmt.Sprint(i), []byte(patch))
		line += fmt.Sprintf(" --config-patch @%d", i)
	}
	h.run(t, line)
}

// generateDocuments is like generate for the formats since Talos 1.14, which the talosctl of the tests does not know.
func (h handmade) generateDocuments(t *testing.T, minor, number int, role string) {
	h.generate(t, 12, role, nil)
	match := fmt.Sprintf("disk.dev_path == %q", talosDisk)
	if number > 1 {
		match += " && !disk.readonly" // spec.install cannot express this.
	}
	const document = "apiVersion: v1alpha1\nkind: "
	h.write(t, role+".yaml", adoptiontest.Machine(t, minor, number, role == "controlplane",
		document+"UnattendedInstallConfig\nprovisioning: {diskSelector: {match: '"+match+"'}}",
		document+"KubeNetworkConfig\npodSubnets: [10.200.0.0/16]",
		document+"KubeletConfig\nconfig: {maxPods: 250}",
		document+"EtcFileConfig\nname: plc.conf\nmode: 0o600\ncontents: "+adoptiontest.Secret,
	).Config)
}

// Req: L-05, L-13
func TestClusterFromTalosctlIsAdoptedUnchanged(t *testing.T) {
	t.Parallel()
	commands := docs.Open(t, "../../../docs/howto/adopt-a-cluster.md").Blocks("sh")
	// The patches of these machines name images and disks. Nothing else deserves a warning.
	aboutPatches := regexp.MustCompile(`Warning: \S+ \([\d.]+\)(: patches pin| has its install disk)`)
	for third, minor := range map[int]int{181: 12, 182: 9, 183: 14, 188: 15} {
		t.Run(fmt.Sprint("v1.", minor), func(t *testing.T) {
			t.Parallel()
			h := newHandmade(t, third, minor)
			labelled := h.nodes[1]
			before, _, err := render.Normalize(labelled.Configuration())
			require.NoError(t, err)

			for _, command := range commands {
				for _, node := range h.nodes {
					require.Len(t, node.Configurations(), 1, "before %s", command)
				}
				output := h.run(t, strings.Replace(command, "8a1f6c52-3b1e-4d8f-9a60-0cc47ab01002", labelled.Hardware().UUID, 1))
				assert.NotContains(t, output, adoptiontest.Secret)
				assert.NotContains(t, aboutPatches.ReplaceAllString(output, ""), "Warning")
			}
			// This cluster has no Kubernetes API that shows its health.
			kubekit.WatchUntil(t, configureLimit, labelled.Hardware().UUID, h.machines.Watch, func(m *v1alpha1.TalosMachine) string {
				if op := m.Status.Operation; op == nil || !op.BlockedBy(v1alpha1.ReasonHealthUnknown) {
					return fmt.Sprintf("the operation is %+v", op)
				}
				return ""
			})
			h.run(t, "kubectl fieldplane machine consent --skip-drain --yes "+labelled.Hardware().UUID)
			harness.Within(2*time.Minute).For(t, "the label", func() bool {
				return strings.Contains(string(labelled.Configuration()), " line: mixing\n")
			})
			after, _, err := render.Normalize(labelled.Configuration())
			require.NoError(t, err)
			changed, err := setting.ChangedPaths(before, after)
			require.NoError(t, err)
			label := map[bool]string{false: "machine.nodeLabels.line", true: "KubeNodeConfig.labels.line"}[minor >= 14]
			assert.Equal(t, []string{label}, changed)
			assert.Len(t, h.nodes[0].Configurations(), 1)
			assert.Len(t, h.nodes[2].Configurations(), 1)
			assert.NotContains(t, h.run(t, "kubectl get talosclusters,talosmachines,events -o yaml"), adoptiontest.Secret)

			kubekit.WatchUntil(t, configureLimit, "factory", h.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
				if have := condition(cluster.Status.Conditions, v1alpha1.ConditionBootstrapped); have != "True Adopted" {
					return fmt.Sprintf("Bootstrapped is %q", have)
				}
				if have := condition(cluster.Status.Conditions, v1alpha1.ConditionReady); have != "True Ready" {
					return fmt.Sprintf("Ready is %q", have)
				}
				return ""
			})
			assert.Equal(t, 1, h.nodes[0].Bootstraps()+h.nodes[1].Bootstraps())
			h.expectWipedMachineWaits(t, h.nodes[2])
		})
	}
}

// expectWipedMachineWaits stores the planned object of a machine that was wiped after it was read.
func (h handmade) expectWipedMachineWaits(t *testing.T, node *talosnode.Node) {
	name := node.Hardware().UUID
	planned, err := h.machines.Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	h.run(t, "kubectl fieldplane machine withdraw --yes "+name)
	h.run(t, "kubectl delete talosmachine "+name)
	require.NoError(t, node.Wipe())
	waitForStage(t, node, talosnode.StageMaintenance)

	planned.ObjectMeta = metav1.ObjectMeta{Name: name}
	_, err = h.machines.Create(t.Context(), planned, metav1.CreateOptions{})
	require.NoError(t, err)
	h.waitForConfigured(t, name, "False FingerprintMismatch")
	assert.Len(t, node.Configurations(), 1)
}
