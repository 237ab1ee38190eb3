package adoption_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption/adoptiontest"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const withoutInstall = document + "UnattendedInstallConfig\n$patch: delete"

// Req: L-05, L-13
//
//test:extended
func TestMixedFormatsAreAdoptedUnchanged(t *testing.T) {
	t.Parallel()
	const (
		unattended = document + "UnattendedInstallConfig\n"
		accounts   = document + "KubeServiceAccountConfig\n"
		// talosctl loses the selector unless each patch repeats it.
		sda       = `diskSelector: {match: 'disk.dev_path == "/dev/sda"'}`
		noInstall = "machine: {install: {$patch: delete}}"
	)
	for name, tc := range map[string]struct {
		minor   int
		patches []string
		// controlPlane is one more patch for the control plane.
		controlPlane string
		// hasInstall is true if spec.install can express the disk.
		hasInstall, pinsKubelet bool
	}{
		"upgraded":          {minor: 13, hasInstall: true},
		"new defaults":      {minor: 13, hasInstall: true, patches: []string{document + "SecurityProfileConfig\nworkloadIsolation: true"}},
		"disk by UUID":      {minor: 13, patches: []string{"machine: {install: {diskSelector: {uuid: abc}}}"}},
		"old, no installer": {minor: 13, patches: []string{noInstall}},
		"old, new installer": {minor: 13, patches: []string{
			noInstall, unattended + "provisioning: {diskSelector: {match: disk.rotational}}",
		}},
		"old, new kubelet": {minor: 13, hasInstall: true, pinsKubelet: true, patches: []string{
			"machine: {kubelet: {$patch: delete}}", document + "KubeletConfig\nimage: ghcr.io/siderolabs/kubelet:v1.33.2",
		}},
		"wipe":            {minor: 14, hasInstall: true, patches: []string{unattended + "provisioning: {wipe: true, " + sda + "}"}},
		"wipe by default": {minor: 14, patches: []string{unattended + "provisioning: {wipe: {$patch: delete}, " + sda + "}"}},
		"installer of boot": {minor: 14, hasInstall: true, patches: []string{
			unattended + "installer: {image: {$patch: delete}}\nprovisioning: {" + sda + "}",
		}},
		"own issuer": {minor: 14, hasInstall: true, controlPlane: accounts + "issuer: {issuerURL: 'https://id.example'}\n" +
			"accepted: {issuers: ['https://192.0.2.5:6443'], audiences: [vault]}"},
		// The issuer keeps the first endpoint.
		"new endpoint": {minor: 14, hasInstall: true, patches: []string{document + "KubeClusterConfig\nendpoint: https://k.example:6443"}},
		"old proxy": {minor: 14, hasInstall: true,
			controlPlane: document + "KubeProxyConfig\n$patch: delete\n---\ncluster: {proxy: {disabled: true}}"},
		"label in flag": {minor: 14, hasInstall: true, patches: []string{
			document + "KubeletConfig\nextraArgs: {node-labels: zone=a}", document + "KubeNodeConfig\nlabels: {zone: a}",
		}},
		"disk image": {minor: 14, patches: []string{withoutInstall}},
		"new, old installer": {minor: 14, patches: []string{
			withoutInstall, `machine: {install: {diskSelector: {model: X*}, image: "registry.example/installer:v1.14.1"}}`,
		}},
		"new, old kubelet": {minor: 14, hasInstall: true, patches: []string{
			document + "KubeletConfig\n$patch: delete",
			`machine: {kubelet: {image: "ghcr.io/siderolabs/kubelet:v1.33.2", ` +
				`extraMounts: [{source: /var/lib/longhorn, destination: /var/lib/longhorn, type: bind}]}}`,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			machines := []adoption.Machine{
				adoptiontest.Machine(t, tc.minor, 1, true, tc.patches...), adoptiontest.Machine(t, tc.minor, 2, false, tc.patches...),
			}
			if tc.controlPlane != "" {
				machines[0] = adoptiontest.Machine(t, tc.minor, 1, true, tc.controlPlane)
			}
			for i := range machines {
				machines[i].TalosVersion = "v1.14.1"
			}
			plan := planOf(t, machines...)
			assert.NotContains(t, plan.Cluster.Spec.InstallImage, "ghcr.io/siderolabs/installer:v1.14", "it does not exist")
			expectOnlyPublicValues(t, plan)
			expectRoomForNewMachines(t, plan)
			for i, machine := range plan.Machines {
				expectAdmitted(t, plan, machine)
				running, _, err := render.Normalize(machines[i].Config)
				require.NoError(t, err)
				assert.Equal(t, string(running), string(rendered(t, plan, machine)))
				assert.Equal(t, tc.hasInstall, machine.Spec.Install != nil)
			}
			assert.Equal(t, tc.pinsKubelet, strings.Contains(strings.Join(plan.Notes, ""), "KubeletConfig.image"), plan.Notes)
			plan.Cluster.Spec.KubernetesVersion = "v1.34.1"
			assert.Equal(t, tc.pinsKubelet, strings.Contains(string(rendered(t, plan, plan.Machines[0])), "v1.33.2"))
		})
	}
}

// Req: L-05, L-13
func TestDocumentsArePatchedByField(t *testing.T) {
	t.Parallel()
	const (
		all       = document + "KubeletConfig\nconfig:\n  maxPods: 250\n"
		workloads = document + "KubeNodeConfig\ntaints:\n  node-role.kubernetes.io/control-plane:\n    $patch: delete\n"
	)
	plan := planOf(t,
		adoptiontest.Machine(t, 14, 1, true, all, workloads),
		adoptiontest.Machine(t, 14, 2, false, all, document+"KubeNodeConfig\nlabels: {line: mixing}"))
	assert.Equal(t, "v1.14", plan.Cluster.Spec.VersionContract)
	assert.Equal(t, []v1alpha1.ConfigPatch{{Inline: all}, {Inline: workloads, Role: v1alpha1.RoleControlPlane}},
		plan.Cluster.Spec.ConfigPatches)
	worker := plan.Machines[1].Spec
	assert.Equal(t, map[string]string{"line": "mixing"}, worker.NodeLabels)
	assert.Equal(t, &v1alpha1.MachineInstall{Disk: "/dev/sda"}, worker.Install)
	assert.Empty(t, worker.ConfigPatches)
}

// Req: L-05, L-13
func TestClusterOnTalos115KeepsItsFormat(t *testing.T) {
	t.Parallel()
	const endpoints = document + "StaticEndpointsConfig\naddresses:\n  - 192.0.2.31\n"
	for minor := 13; minor <= 15; minor++ {
		machines := []adoption.Machine{
			adoptiontest.Machine(t, minor, 1, true, endpoints), adoptiontest.Machine(t, minor, 2, false, endpoints),
		}
		for i := range machines {
			machines[i].TalosVersion = "v1.15.0"
		}
		plan := planOf(t, machines...)
		assert.Equal(t, fmt.Sprintf("v1.%d", minor), plan.Cluster.Spec.VersionContract)
		assert.Equal(t, []v1alpha1.ConfigPatch{{Inline: endpoints}}, plan.Cluster.Spec.ConfigPatches)
	}
}

// Req: L-05, L-13
func TestOnlyAdoptedMachineMayLackInstall(t *testing.T) {
	t.Parallel()
	plan := planOf(t, adoptiontest.Machine(t, 14, 1, true, document+"HostnameConfig\nauto: 'off'\nhostname: own",
		document+"UnattendedInstallConfig\nprovisioning: {diskSelector: {match: disk.rotational}}"))
	in := render.Input{Cluster: plan.Cluster, Machine: plan.Machines[0], Secrets: plan.Patches()}
	in.Machine.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified}
	_, err := render.Preview(in)
	require.ErrorContains(t, err, "spec.install")

	in.Machine.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
	_, err = render.Preview(in)
	require.ErrorContains(t, err, "must not change")

	// The machine is installed again without its first patch, and keeps its other settings.
	in.Machine.Spec.ConfigPatches = in.Machine.Spec.ConfigPatches[1:]
	summary, err := render.Preview(in)
	require.NoError(t, err)
	assert.Equal(t, []render.Claim{{What: "host name", Value: "own"}}, summary.Claims)
}

// Req: L-05, L-13
func TestRefusalsNameDocument(t *testing.T) {
	t.Parallel()
	const encryption = document + "KubeEtcdEncryptionConfig\nconfig: "
	first := adoptiontest.Machine(t, 14, 1, true)
	for name, patch := range map[string]string{
		"identity":    document + "DiscoveryIdentityConfig\nclusterSecret: s3cr3t",
		"no identity": document + "DiscoveryIdentityConfig\n$patch: delete",
		"rotation":    document + "KubeAPIServerCAConfig\nacceptedCAs: [s3cr3t]",
		"signing key": document + "KubeServiceAccountConfig\nissuer: {privateKey: s3cr3t}",
		"endpoint":    document + "KubeClusterConfig\nendpoint: https://other.example:6443",
		"old key":     document + "KubeServiceAccountConfig\naccepted: {publicKeys: [s3cr3t]}",
		"no image":    document + "KubeletConfig\n$patch: delete",
		"no cluster":  document + "KubeClusterConfig\n$patch: delete",
		"second key":  encryption + "{resources: [{resources: [configmaps], providers: [{secretbox: {keys: [{secret: s3cr3t}]}}]}]}",
	} {
		t.Run(name, func(t *testing.T) { expectRefusal(t, first, adoptiontest.Machine(t, 14, 2, true, patch)) })
	}
	t.Run("older worker", func(t *testing.T) {
		worker := adoptiontest.Machine(t, 13, 2, false)
		worker.TalosVersion = first.TalosVersion
		expectRefusal(t, first, worker)
	})
	t.Run("rotation of the etcd CA", func(t *testing.T) {
		expectRefusal(t, adoptiontest.Machine(t, 15, 1, true, document+"EtcdCAConfig\nacceptedCAs: [s3cr3t]"))
	})
	t.Run("unreadable encryption", func(t *testing.T) {
		expectRefusal(t, adoptiontest.Machine(t, 14, 1, true, encryption+"{resources: [s3cr3t]}"))
	})
	t.Run("no encryption", func(t *testing.T) {
		expectRefusal(t, adoptiontest.Machine(t, 14, 1, true, withEncryption(t, 14, "secrets", "{identity: {}}")...))
	})
	t.Run("old Talos", func(t *testing.T) {
		first.TalosVersion = "v1.13.9"
		expectRefusal(t, first)
	})
}
