package clusterinit

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

const (
	beforeBootstrap = "before " + string(machine.OpBootstrap)
	afterBootstrap  = "after " + string(machine.OpBootstrap)
)

// Req: L-08
//
//test:extended
func TestInterruptedRunIsRepeated(t *testing.T) {
	t.Parallel()
	complete := newWorld(t)
	require.NoError(t, complete.run())
	complete.wantCluster(1)
	require.Subset(t, complete.events, []string{"generate", "before apply", "after apply", beforeBootstrap, afterBootstrap, "after adopt"})

	for i, event := range complete.events {
		t.Run(fmt.Sprint(i, " ", event), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.hook = func(string) error {
				if len(w.events) == i+1 {
					panic(errKilled)
				}
				return nil
			}
			require.ErrorIs(t, w.run(), errKilled)
			require.NoError(t, w.run())
			w.wantCluster(1)
			assert.LessOrEqual(t, len(w.node.Calls(machine.OpBootstrap)), map[bool]int{false: 1, true: 2}[event == beforeBootstrap])
		})
	}
}

// Req: L-08
//
//test:extended
func TestRunSurvivesLostRequestsAndResponses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		event string
		err   error
	}{
		{"before apply", failure(nodeerror.OutcomeUnknown)},
		{"after apply", failure(nodeerror.OutcomeUnknown)},
		{"before dial", failure(nodeerror.Unreachable)},
		{"before dial", failure(nodeerror.InMaintenance)},
		{"before " + string(machine.OpEtcdMembers), failure(nodeerror.NodeError)},
		{"before " + string(machine.OpPull), failure(nodeerror.NodeError)},
		{beforeBootstrap, failure(nodeerror.Busy)},
		{beforeBootstrap, failure(nodeerror.OutcomeUnknown)},
		{afterBootstrap, failure(nodeerror.OutcomeUnknown)},
		{"store Deployment", errors.New("connection refused")},
		{"ask server", errors.New("no pod")},
		{"before adopt", apierrors.NewServiceUnavailable("starting")},
	} {
		t.Run(c.event+" "+c.err.Error(), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.once(c.event, func() error { return c.err })
			require.NoError(t, w.run())
			assert.Nil(t, w.hook, "the fault did not occur")
			assert.Equal(t, 1, w.questions)
			w.wantCluster(1)
		})
	}
}

// Req: L-08
func TestWaitForEtcdNamesFailedPrograms(t *testing.T) {
	t.Parallel()
	for _, class := range []nodeerror.Class{nodeerror.NotBootstrapped, nodeerror.NodeError} {
		w := newWorld(t)
		w.killAt(afterBootstrap)
		w.node.Fail(machine.OpEtcdMembers, class)
		w.node.SetPrograms(machine.Programs{Failures: []machine.Failure{{Program: "etcd", Cause: "unknown flag --x, exit code 2"}}})
		w.runFails()
	}
}

// Req: L-08
func TestBootstrapWaitsWhileEtcdIsUncertain(t *testing.T) {
	t.Parallel()
	t.Run("etcd does not answer", func(t *testing.T) {
		w := newWorld(t)
		w.killAt("after apply")
		w.node.Fail(machine.OpEtcdMembers, nodeerror.NodeError)
		w.runFails()
		assert.Empty(t, w.node.Calls(machine.OpBootstrap))
	})
	t.Run("etcd has no data yet", func(t *testing.T) {
		w := newWorld(t)
		w.killAt(afterBootstrap)
		w.node.SetEtcd()
		w.once("pause", func() error {
			w.node.SetEtcd(machine.EtcdMember{ID: 1})
			return nil
		})
		require.NoError(t, w.run())
		w.wantCluster(1)
	})
}

// Req: L-08
func TestNothingIsSentToSuspiciousMachine(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*maintenance.Hardware){
		"fingerprint": func(h *maintenance.Hardware) { h.Fingerprint = fingerprint(99) },
		"UUID":        func(h *maintenance.Hardware) { h.UUID = otherUUID },
		"links":       func(h *maintenance.Hardware) { h.Links = h.Links[:1] },
		"disk":        func(h *maintenance.Hardware) { h.Disks = []maintenance.Disk{{DevPath: "/dev/sda", Serial: "B"}} },
		"no disk":     func(h *maintenance.Hardware) { h.Disks = h.Disks[1:] },
		"medium":      func(h *maintenance.Hardware) { h.BootMedium = machinetest.PlainMedium("v1.14.0") },
		"stage":       func(h *maintenance.Hardware) { h.Stage = "installing" },
	} {
		t.Run(name+" during the question", func(t *testing.T) {
			w := newWorld(t)
			w.request.Fingerprint = ""
			w.once("confirm", func() error {
				change(&w.hardware)
				return nil
			})
			w.runFails()
			assert.NotContains(t, w.events, "before apply")
		})
		t.Run(name+" before the repetition", func(t *testing.T) {
			w := newWorld(t)
			w.killAt("before apply")
			change(&w.hardware)
			require.Error(t, w.run())
			assert.Empty(t, w.configurations)
		})
	}
}

// Req: L-08
func TestInvalidRequestIsRefusedBeforeTheQuestion(t *testing.T) {
	t.Parallel()
	const selectDisk = "{apiVersion: v1alpha1, kind: UnattendedInstallConfig, provisioning: {diskSelector: {match: "
	patch := func(text string) [][]byte { return [][]byte{[]byte(text)} }
	for name, change := range map[string]func(*world){
		"another fingerprint": func(w *world) { w.request.Fingerprint = fingerprint(99) },
		"weak identity":       func(w *world) { w.hardware.Serial = "Default string" },
		"no UUID": func(w *world) {
			w.hardware.UUID = ""
			w.request.AcceptWeakIdentity = true
		},
		"two disks": func(w *world) {
			w.request.Install = &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Type: "ssd"}}
		},
		"unknown link": func(w *world) {
			w.request.StaticAddress = netip.MustParsePrefix("192.0.2.20/24")
			w.request.Link = "eth7"
		},
		"invalid name":                 func(w *world) { w.request.Name = "Plant" },
		"invalid namespace":            func(w *world) { w.request.Namespace = "site.a" },
		"invalid host name":            func(w *world) { w.request.Hostname = "cp.example" },
		"invalid endpoint":             func(w *world) { w.request.Endpoint = "http://192.0.2.10" },
		"old Kubernetes":               func(w *world) { w.request.KubernetesVersion = "v1.20.0" },
		"patch of the disk":            func(w *world) { w.request.Patches = patch(selectDisk + `'disk.dev_path == "/dev/sdb"'}}}`) },
		"patch of the older format":    func(w *world) { w.request.Patches = patch("machine: {install: {disk: /dev/sdb}}") },
		"old medium":                   func(w *world) { w.hardware.BootMedium = machinetest.PlainMedium("v1.11.6") },
		"unknown medium":               func(w *world) { w.hardware.BootMedium = nil },
		"extensions without schematic": func(w *world) { w.hardware.BootMedium.Extensions = []string{"iscsi-tools"} },
		"unsigned installer": func(w *world) {
			w.hardware.BootMedium.SecureBoot = new(true)
			w.request.InstallImage = render.DefaultInstaller("v1.14.1")
		},
		"patch of etcd": func(w *world) { w.request.Patches = patch("cluster: {etcd: {advertisedSubnets: [192.0.2.0/24]}}") },
		"disk in a patch for all": func(w *world) {
			w.request.Patches = patch(selectDisk + `'disk.dev_path == "/dev/sda"'}}}`)
		},
		"host name in a patch for all": func(w *world) {
			w.request.Patches = patch("{apiVersion: v1alpha1, kind: HostnameConfig, hostname: cp-1, auto: 'off'}")
		},
		"link of another machine": func(w *world) {
			w.request.MachinePatches = patch("machine: {network: {interfaces: [{deviceSelector: {permanentAddr: 'b4:45:06:00:00:09'}}]}}")
		},
		"configured machine": func(w *world) { w.once("dial", func() error { return failure(nodeerror.NotInMaintenance) }) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			change(w)
			w.runFails()
			assert.Zero(t, w.questions)
			assert.NoFileExists(t, filepath.Join(w.dir, secretsFile))
		})
	}
}

// Req: L-08
func TestNothingIsSentWithoutSavedFiles(t *testing.T) {
	t.Parallel()
	for _, name := range []string{lockFile, secretsFile + ".new", recordFile + ".new"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			// Permissions would not stop root.
			require.NoError(t, os.MkdirAll(filepath.Join(w.dir, name, "blocker"), 0o700))
			require.ErrorContains(t, w.run(), name)
			assert.NotContains(t, w.events, "before apply")
		})
	}
}

// Req: L-08
func TestSecondRunInDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.once("confirm", func() error {
		w.runFails()
		return nil
	})
	require.NoError(t, w.run())
	assert.Equal(t, 1, w.questions)
	w.wantCluster(1)
}

// Req: L-08
func TestSentFlagsCannotChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.killAt("after apply")
	sent := w.request
	free := []string{"Fingerprint", "AcceptWeakIdentity", "Reinstall", "Registry", "patchPaths"}
	others := []any{
		"other", []string{"other"}, [][]byte{[]byte("other")}, netip.MustParseAddr("192.0.2.20"), netip.MustParsePrefix("192.0.2.20/24"),
		&v1alpha1.MachineInstall{Disk: "/dev/sdb"},
	}
	for field := range reflect.TypeFor[Request]().Fields() {
		if slices.Contains(free, field.Name) {
			continue
		}
		i := slices.IndexFunc(others, func(other any) bool { return reflect.TypeOf(other) == field.Type })
		require.NotEqual(t, -1, i, field.Name)
		w.request = sent
		reflect.ValueOf(&w.request).Elem().FieldByName(field.Name).Set(reflect.ValueOf(others[i]))
		assert.ErrorContains(t, w.run(), "sent with other flags", field.Name)
	}

	w.request = sent
	w.request.Reinstall = true
	w.request.Hostname = "other"
	assert.ErrorContains(t, w.run(), "--hostname was cp-1")
	assert.Zero(t, w.bootstraps)
}

// Req: L-08
func TestRefusedConfigurationAllowsOtherFlags(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.once("before apply", func() error { return failure(nodeerror.Rejected) })
	w.runFails()
	w.request.Hostname = "other"
	require.NoError(t, w.run())
	assert.Equal(t, 2, w.questions)
	w.wantCluster(1)
}

// Req: L-08
func TestSentSecretsAreNeverReplaced(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.killAt("before apply")
	path := filepath.Join(w.dir, secretsFile)
	require.NoError(t, os.Remove(path))
	w.runFails()
	other, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, other, 0o600))
	w.runFails()
	assert.Empty(t, w.configurations)
}

// Req: L-08
//
//test:extended
func TestWipedMachineNeedsReinstall(t *testing.T) {
	t.Parallel()
	for _, event := range []string{"after apply", "before dial", beforeBootstrap} {
		t.Run(event, func(t *testing.T) {
			w := newWorld(t)
			w.killAt(event)
			w.wipe()
			w.runFails()
			require.Len(t, w.configurations, 1)

			// The second installation fails too. The flag does not allow a third one.
			w.request.Reinstall = true
			w.request.Mirror = "mirror.example.com"
			w.once("after apply", func() error {
				w.wipe()
				return nil
			})
			w.runFails()
			require.NoError(t, w.run())
			assert.Equal(t, 3, w.questions)
			w.wantCluster(3)
		})
	}
}

// Req: L-08
func TestSeenEtcdIsNeverBootstrappedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.killAt("open")
	w.clock.SetTime(w.clock.Now().Add(time.Hour))
	w.request.Reinstall = true
	w.node.SetEtcd()
	w.runFails()
	w.wipe()
	w.runFails()
	assert.Equal(t, 1, w.bootstraps)
	assert.Len(t, w.configurations, 1)
}

// Req: L-08
func TestOtherConfiguredMachineIsNotBootstrapped(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.killAt("after apply")
	w.hardware.UUID = otherUUID
	w.node.SetHardware(w.hardware)
	w.runFails()
	assert.Zero(t, w.bootstraps)
}

// Req: L-08
func TestMachineIsFollowedToStaticAddress(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.hardware.Serial = ""
	w.request.AcceptWeakIdentity = true
	w.request.StaticAddress = netip.MustParsePrefix("192.0.2.20/24")
	w.request.Gateway = "192.0.2.1"
	w.killAt("before apply")
	w.request.Address = netip.MustParseAddr("192.0.2.77")
	require.NoError(t, w.run())
	w.wantCluster(1)
	spec := w.adopted.Machines[0].Spec
	assert.Equal(t, "192.0.2.20", spec.Endpoint)
	assert.Equal(t, "b4:45:06:00:00:01", spec.Network.Links[0].PermanentMAC)
	assert.Contains(t, string(w.file(kubeconfigFile)), "https://192.0.2.20:6443")
}

// Req: L-08
func TestMissingImageIsNamedAndRegistryCorrected(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.killAt("after apply")
	const scheduler = "registry.k8s.io/kube-scheduler:v1.37.0"
	w.node.SetMissingImages(scheduler)
	require.ErrorContains(t, w.run(), scheduler)
	assert.Zero(t, w.bootstraps)

	probe := imageOf(w.request.Registry, probeBinary)
	w.node.SetMissingImages(probe)
	require.ErrorContains(t, w.run(), probe)
	w.request.Registry = "other.example.com"
	require.NoError(t, w.run())
	for _, binary := range binaries() {
		assert.Contains(t, fmt.Sprint(w.object("Deployment")), imageOf("other.example.com", binary))
	}
	assert.Contains(t, fmt.Sprint(w.object("ValidatingAdmissionPolicy")), "'other.example.com/'")
}

// Req: L-08
func TestSingleMachineCanRunTheServer(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.request.Hostname = "123"
	w.request.Mirror = "mirror.example.com:5000/talos"
	require.NoError(t, w.run())
	for _, want := range []string{
		"name: fieldplane\nvolumeType: directory", `hostname: "123"`,
		"url: https://mirror.example.com:5000/v2/talos",
	} {
		assert.Contains(t, string(w.configurations[0]), want)
	}
	volume, err := json.Marshal(w.object("PersistentVolume"))
	require.NoError(t, err)
	assert.Contains(t, string(volume), `"values":["123"]`)
	assert.Contains(t, string(volume), `"/var/mnt/fieldplane"`)
}

// Req: L-08
func TestPrivatePatchesGoIntoSecret(t *testing.T) {
	t.Parallel()
	const public = "machine: {sysctls: {vm.swappiness: '10'}}"
	w := newWorld(t)
	w.request.Patches = [][]byte{
		[]byte(public), []byte("{apiVersion: v1alpha1, kind: RegistryAuthConfig, name: example.com, username: me, password: hidden-1}"),
	}
	w.request.ControlPlanePatches = [][]byte{[]byte("{apiVersion: v1alpha1, kind: KubeAPIServerConfig, env: {TOKEN: hidden-2}}")}
	w.request.MachinePatches = [][]byte{[]byte(public + " # hidden-3")}
	require.NoError(t, w.run())
	w.wantCluster(1)
	visible, err := json.Marshal([]any{w.adopted.Cluster, w.adopted.Machines, w.out.String(), string(w.file(recordFile))})
	require.NoError(t, err)
	assert.NotContains(t, string(visible), "hidden")
	assert.Contains(t, string(visible), public)
	assert.Len(t, w.adopted.Secrets[1].Data, 3)
}

// Req: L-08
func TestPatchesAreStoredAsUTF8(t *testing.T) {
	const public, private = "machine: {sysctls: {vm.swappiness: '10'}}", "machine: {} # hidden"
	inUTF16 := func(ascii string) []byte {
		return []byte("\xFE\xFF\x00" + strings.Join(strings.Split(ascii, ""), "\x00"))
	}
	p := plan{cluster: &v1alpha1.TalosCluster{}, secretPatches: map[string][]byte{}}
	patches := p.addPatches("patch", [][]byte{inUTF16(public), []byte("\uFEFF" + public), inUTF16(private)}, "")
	assert.Equal(t, public, patches[0].Inline)
	assert.Equal(t, public, patches[1].Inline)
	assert.Equal(t, private, string(p.secretPatches["patch-3"]))
}

// Req: L-08
func TestCredentialsAreShortLivedAndRenewed(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	require.NoError(t, w.run())
	w.events = nil
	w.clock.SetTime(w.clock.Now().Add(24 * time.Hour))
	require.NoError(t, w.run())
	assert.NotContains(t, w.events, "open", "a complete cluster must stay as it is")
	w.wantCluster(1)

	config, err := clientcmd.RESTConfigFromKubeConfig(w.file(kubeconfigFile))
	require.NoError(t, err)
	block, _ := pem.Decode(config.CertData)
	certificate, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)
	assert.WithinDuration(t, w.clock.Now().Add(8*time.Hour), certificate.NotAfter, time.Second)
}
