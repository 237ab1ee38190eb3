package render

import (
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// bootedWith returns the input for a control plane that waits for its first configuration.
func bootedWith(t *testing.T, contract, talos string, patches ...string) Input {
	t.Helper()
	return onTalos(t, contract, talos, patches...).WithMedium(&v1alpha1.BootMedium{TalosVersion: talos})
}

// configuredWith returns the input for a configured control plane.
func configuredWith(t *testing.T, contract, talos string, patches ...string) Input {
	t.Helper()
	in := bootedWith(t, contract, talos, patches...)
	in.Machine.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{}}
	in.Machine.Status.TalosVersion = talos
	return in
}

// patchOf returns a patch that sets fields of a program, in the format of a contract.
func patchOf(contract, program, fields string) string {
	switch {
	case program != "etcd" && contract == "v1.14":
		kind := map[string]string{
			"kubelet": "KubeletConfig", "apiServer": "KubeAPIServerConfig",
			"controllerManager": "KubeControllerManagerConfig", "scheduler": "KubeSchedulerConfig",
		}[program]
		return "{apiVersion: v1alpha1, kind: " + kind + ", " + strings.Replace(fields, "extraConfig", "config", 1) + "}"
	case program == "kubelet":
		return "machine: {kubelet: {" + fields + "}}"
	}
	return "cluster: {" + program + ": {" + fields + "}}"
}

// Talos does not start a program with such a flag. It does not recognize other spellings, with which a flag would replace a key or a CA.
//
// Req: L-13
//
//test:extended
func TestNoMachineGetsAReservedFlag(t *testing.T) {
	for program, flags := range map[string][]string{
		"apiServer":         {"client-ca-file", "client_ca_file", "service_account_key_file", "encryption-provider-config=/var/a"},
		"controllerManager": {"root-ca-file", "cluster_signing_key_file"},
		"scheduler":         {"config"},
		"kubelet":           {"cert-dir", "bootstrap_kubeconfig"},
		"etcd":              {"data-dir", "trusted-ca-file", "peer-trusted-ca-file=/var/a"},
	} {
		for _, contract := range contracts {
			for _, flag := range flags {
				patch := patchOf(contract, program, "extraArgs: {"+flag+": /var/a}")
				_, err := Render(onTalos(t, contract, "v1.14.1", patch))
				assert.ErrorContains(t, err, "Talos itself decides", patch)
			}
			_, err := Render(onTalos(t, contract, "v1.14.1", patchOf(contract, program, "extraArgs: {config-dir: a, name-a: b}")))
			assert.NoError(t, err, program)
		}
	}
}

// Req: L-13
func TestFlagIsRefusedOnlyIfItsTalosFails(t *testing.T) {
	for _, program := range []string{"apiServer", "etcd"} {
		const flag = "extraArgs: {tls-min-version: VersionTLS13}"
		old := patchOf("v1.13", program, flag)
		for _, in := range []Input{
			onTalos(t, "v1.14", "v1.14.1", patchOf("v1.14", program, flag)),
			bootedWith(t, "v1.13", "v1.14.1", old),
			configuredWith(t, "v1.13", "v1.14.1", old),
		} {
			_, err := Render(in)
			assert.ErrorContains(t, err, "Talos does not start", program)
		}
		// The plan of the upgrade reports the flag.
		upgraded := configuredWith(t, "v1.13", "v1.13.9", old)
		upgraded.Cluster.Spec.Upgrade.TalosVersion = "v1.14.1"
		for _, in := range []Input{bootedWith(t, "v1.13", "v1.13.9", old), upgraded} {
			_, err := Render(in)
			assert.NoError(t, err, program)
		}
	}
}

// Req: L-13
func TestNewMachineRegistersAsApproved(t *testing.T) {
	for fields, member := range map[string]string{
		"extraArgs: {hostname-override: other}":                                       "spec.network",
		"extraArgs: {register-with-taints: 'a:NoSchedule'}":                           "spec.nodeTaints",
		"extraArgs: {node-labels: line=other}":                                        "spec.nodeLabels",
		"extraConfig: {registerWithTaints: [{key: plant, effect: PreferNoSchedule}]}": "spec.nodeTaints",
	} {
		for _, contract := range contracts {
			_, err := Render(bootedWith(t, contract, "v1.14.1", patchOf(contract, "kubelet", fields)))
			assert.ErrorContains(t, err, member, "%s: %s", contract, fields)
		}
		_, err := Render(configuredWith(t, "v1.13", "v1.13.9", patchOf("v1.13", "kubelet", fields)))
		assert.NoError(t, err, "a running machine keeps %s", fields)
	}
}

// Req: L-13
func TestFileNameStaysInItsDirectory(t *testing.T) {
	for name, isValid := range map[string]bool{
		"a.conf": true, "a/b..c": true, "hosts/.": false,
		"a/../kubernetes/pki/ca.crt": false, "a/../../../../../system/state/config.yaml": false,
	} {
		for _, patch := range []string{
			"{apiVersion: v1alpha1, kind: EtcFileConfig, name: " + name + ", mode: 0o644, contents: a}",
			"machine: {seccompProfiles: [{name: " + name + ", value: {a: b}}]}",
		} {
			_, err := Render(onTalos(t, "v1.14", "v1.14.1", patch))
			assert.Equal(t, isValid, err == nil, "%s: %v", patch, err)
		}
	}
}

// An editor may prepare spec.install, and the format of Talos 1.14 has it as an expression.
//
// Req: L-13
func TestEditorCannotWriteAnExpression(t *testing.T) {
	for _, text := range []string{`a" || true || "`, `a", "") || glob("*`, `a\" || true || \"`, `a' || true || '`} {
		for _, install := range []v1alpha1.MachineInstall{
			{Disk: "/dev/" + text}, {Disk: "/dev/disk/" + text},
			{DiskSelector: &v1alpha1.DiskSelector{Serial: text}}, {DiskSelector: &v1alpha1.DiskSelector{BusPath: text}},
		} {
			in := onTalos(t, "v1.14", "v1.14.1")
			in.Machine.Spec.Install = &install
			rendered, err := Render(in)
			require.NoError(t, err)
			provider, err := configloader.NewFromBytes(rendered)
			require.NoError(t, err)
			disk := map[string]any{"disk": &block.DiskSpec{DevPath: "/dev/sda", Serial: "b", BusPath: "c", Transport: "sata"}}
			matches, err := provider.UnattendedInstallConfig().VolumeSelector().EvalBool(celenv.DiskLocator(), disk)
			require.NoError(t, err)
			assert.False(t, matches, InstallDiskOf(provider))
		}
	}
}
