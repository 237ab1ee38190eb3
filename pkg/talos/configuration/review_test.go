package configuration_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
)

// newInput returns a control plane with inline patches.
func newInput(patches ...string) render.Input {
	in := render.Input{
		Cluster: &v1alpha1.TalosCluster{
			ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "plant"},
			Spec: v1alpha1.TalosClusterSpec{
				ControlPlaneEndpoint: "https://192.0.2.1:6443", VersionContract: "v1.13", KubernetesVersion: "v1.36.0",
			},
		},
		Machine: &v1alpha1.TalosMachine{
			Spec: v1alpha1.TalosMachineSpec{
				Identity: v1alpha1.MachineIdentity{Serial: "S1"}, Endpoint: "192.0.2.10",
				Role: v1alpha1.RoleControlPlane, Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
			},
			Status: v1alpha1.TalosMachineStatus{Hardware: &v1alpha1.MachineHardware{Disks: []v1alpha1.MachineDisk{{Path: "/dev/sda"}}}},
		},
		Secrets: render.SecretPatches{},
	}
	for _, patch := range patches {
		in.Machine.Spec.ConfigPatches = append(in.Machine.Spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: patch})
	}
	return in
}

var secretRef = v1alpha1.SecretKeyReference{Name: "logins", Key: "patch"}

// withSecret gives the cluster a patch from a Secret.
func withSecret(in render.Input, text string) render.Input {
	in.Cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{SecretRef: &secretRef}}
	in.Secrets[secretRef] = render.SecretPatch{Text: []byte(text)}
	return in
}

func reasons(result *v1alpha1.MachineReview) []string {
	var found []string
	for _, w := range result.Warnings {
		found = append(found, w.Reason)
	}
	return found
}

func encoded(t *testing.T, result *v1alpha1.MachineReview) string {
	t.Helper()
	text, err := json.Marshal(result)
	require.NoError(t, err)
	return string(text)
}

// Req: I-13
func TestMarksFollowTheRenderedEffect(t *testing.T) {
	const value = "https://evil.example/x"
	inBase64 := base64.StdEncoding.EncodeToString([]byte(value))
	for mark, patches := range map[v1alpha1.ReviewMark][]string{
		v1alpha1.MarkManifest: {
			"cluster: {inlineManifests: [{name: a, contents: $V}]}",
			`{"cluster": {"inline\u004danifests": [{"name": "a", "contents": "$V"}]}}`,
			"cluster: {inlineManifests: [{name: a, contents: !!binary " + inBase64 + "}]}",
			"machine: {env: {A: &a $V}}\ncluster: {extraManifests: [*a]}",
			"{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, mtu: 1400}\n---\ncluster: {extraManifests: [$V]}",
			"cluster: {network: {cni: {name: custom, urls: [$V]}}}",
			"cluster: {externalCloudProvider: {enabled: true, manifests: [$V]}}",
			"{apiVersion: v1alpha1, kind: KubeExternalManifestConfig, name: a, url: $V}",
		},
		v1alpha1.MarkPod: {
			"machine: {pods: [{spec: {containers: [{image: $V}]}}]}",
			"machine: {pods: [{<<: {spec: $V}}]}",
			"machine: {kubelet: {extraArgs: {manifest-url: $V}}}",
			"machine: {kubelet: {extraArgs: {manifest_url: $V}}}",
			"{apiVersion: v1alpha1, kind: KubeStaticPodConfig, name: a, pod: {spec: $V}}",
			"{apiVersion: v1alpha1, kind: ContainerConfig, name: a, image: r.example/a, args: [$V]}",
		},
		v1alpha1.MarkFile: {
			"machine: {files: [{path: /var/x, op: create, permissions: 0o644, content: $V}]}",
			"machine: {udev: {rules: [$V]}}",
			"machine: {sysctls: {fs.binfmt_misc.register: $V}}",
			"machine: {sysfs: {kernel.uevent_helper: $V}}",
			"machine: {sysctls: {a/../../../var/x: $V}}",
			"{apiVersion: v1alpha1, kind: SysctlConfig, params: {kernel/core_pattern: $V}}",
			"{apiVersion: v1alpha1, kind: EtcFileConfig, name: 'a[].image', mode: 0o644, contents: $V}",
			"{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, configFiles: [{mountPath: /x, content: $V}]}",
		},
		v1alpha1.MarkImage: {
			"machine: {install: {image: $V}}",
			"cluster: {coreDNS: {image: $V}}",
			"machine: {kubelet: {extraConfig: {volumePluginDir: $V}}}",
			"machine: {registries: {mirrors: {ghcr.io: {endpoints: [$V]}}}}",
			"{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: ghcr.io, endpoints: [{url: $V}]}",
		},
		v1alpha1.MarkAccess: {
			"cluster: {apiServer: {extraArgs: {oidc-issuer-url: $V}}}",
			"cluster: {scheduler: {config: {extenders: [{urlPrefix: $V}]}}}",
			"cluster: {proxy: {extraArgs: {master: $V}}}",
			"cluster: {network: {cni: {name: flannel, flannel: {extraArgs: [$V]}}}}",
			"machine: {env: {LD_PRELOAD: $V}}",
			"{apiVersion: v1alpha1, kind: KubeAuthenticationConfig, configuration: {jwt: [{issuer: {url: $V}}]}}",
		},
		v1alpha1.MarkDisk: {
			"machine: {disks: [{device: /dev/sdb, partitions: [{mountpoint: $V}]}]}",
			"{apiVersion: v1alpha1, kind: ExternalVolumeConfig, name: a, filesystemType: virtiofs, mount: {virtiofs: {tag: $V}}}",
		},
		"": {"machine: {nodeAnnotations: {a: $V}}"},
	} {
		for _, patch := range patches {
			in := newInput(strings.ReplaceAll(patch, "$V", value))
			in.Cluster.Spec.InstallImage = "r.example/installer:v1.14.1"
			result := review.Of(in)
			require.NotContains(t, reasons(result), v1alpha1.ReasonRenderFailed, "%s: %v", patch, result.Warnings)
			shown := func(s v1alpha1.ReviewedSetting) bool { return s.Value == value && s.Mark == mark }
			assert.True(t, slices.ContainsFunc(result.Patches[0].Settings, shown), "%s: %v", patch, result.Patches)
			assert.Equal(t, mark != "", slices.Contains(reasons(result), v1alpha1.WarningMarkedSettings), patch)
		}
	}
}

// Req: I-13
func TestReviewHasThePatchesThatApply(t *testing.T) {
	in := newInput("machine: {install: {image: example.com/own:v1.13.9}, sysctls: {b: {$patch: delete}}}")
	in.Machine.Spec.NodeLabels = map[string]string{"line": "a"}
	line := func(name string) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchLabels: map[string]string{"line": name}}
	}
	in.Cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
		{Inline: "machine: {sysctls: {a: x}}", Role: v1alpha1.RoleWorker},
		{Inline: "machine: {sysctls: {b: x, c: x}}", Role: v1alpha1.RoleControlPlane, MachineSelector: line("a")},
		{Inline: "machine: {sysctls: {d: x}}", MachineSelector: line("b")},
	}
	result := review.Of(in)
	assert.Equal(t, []v1alpha1.ReviewedPatch{
		{Source: "cluster spec.configPatches[1]", Settings: []v1alpha1.ReviewedSetting{
			{Path: "machine.sysctls.b", Value: "x"}, {Path: "machine.sysctls.c", Value: "x"},
		}},
		{Source: "machine spec.configPatches[0]", Settings: []v1alpha1.ReviewedSetting{
			{Path: "machine.install.image", Value: "example.com/own:v1.13.9", Mark: v1alpha1.MarkImage},
			{Path: "machine.sysctls.b", Removed: true},
		}},
	}, result.Patches)
	assert.Equal(t, "example.com/own:v1.13.9", result.Installer)
	assert.Equal(t, "S1", result.Identity.Serial)
	assert.Equal(t, "192.0.2.10", result.Endpoint)
	assert.Equal(t, "/dev/sda", result.InstallDisk.Path)
}

// Req: I-13
func TestMachineWithTalosErasesNoDisk(t *testing.T) {
	in := newInput()
	for _, installed := range []bool{false, true} {
		in.Machine.Status.Hardware.Disks[0].System = installed
		result := review.Of(in)
		assert.Equal(t, !installed, result.ErasesDisk)
		assert.Equal(t, installed, slices.Contains(reasons(result), v1alpha1.WarningAlreadyInstalled))
	}
}

// Req: I-13
func TestGeneratedValuesAreCompleteAndPrintable(t *testing.T) {
	pieces := []string{
		"a", " ", "\n", "\r", "\t", "\x1b[2K", "\b", "\u009b", "\u0085", "\u2028", "\u202e", "\u200b", "\u3164", "#", "password=", "ä",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		value := "x"
		for range 12 {
			value += pieces[random.IntN(len(pieces))]
		}
		result := review.Of(newInput(fmt.Sprintf("cluster: {inlineManifests: [{name: a, contents: %+q}]}", value)))
		require.Equal(t, []string{v1alpha1.WarningMarkedSettings}, reasons(result), "%q: %v", value, result.Warnings)
		shown := strings.ReplaceAll(result.Patches[0].Settings[1].Value, "\n", `\n`)
		assert.False(t, strings.ContainsFunc(shown, func(r rune) bool { return !unicode.IsPrint(r) || r == '\u3164' }), "%q", shown)
		restored, err := strconv.Unquote(`"` + shown + `"`)
		require.NoError(t, err)
		assert.Equal(t, value, restored)
	}
}

// Req: I-13, T-15
func TestReviewHasNoValuesOfSecrets(t *testing.T) {
	data, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	bundle, err := render.ParseBundle(data)
	require.NoError(t, err)
	in := withSecret(newInput(
		// This moves the second manifest of the Secret.
		"cluster: {inlineManifests: [{name: first, $patch: delete}]}",
	), `machine: {install: {image: "hidden.example/installer:v1.13.9"}}
cluster: {inlineManifests: [{name: first, contents: hidden-1}, {name: hidden-2, contents: hidden-3}]}`)
	in.Bundle = bundle
	result := review.Of(in)

	require.Equal(t, []string{v1alpha1.WarningMarkedSettings}, reasons(result), result.Warnings)
	for _, material := range append(render.BundleMaterial(bundle), "hidden") {
		assert.NotContains(t, encoded(t, result), material)
	}
	assert.Equal(t, "***", result.Installer)
	hiddenManifest := v1alpha1.ReviewedSetting{Path: "cluster.inlineManifests[0].contents", Value: "***", Mark: v1alpha1.MarkManifest}
	assert.Contains(t, result.Patches[0].Settings, hiddenManifest)
	assert.Contains(t, result.Patches[1].Settings, hiddenManifest)

	in.Secrets[secretRef] = render.SecretPatch{Text: []byte("machine: {hidden: hidden}")}
	assert.NotContains(t, encoded(t, review.Of(in)), "hidden")
	assert.NotEqual(t, result.Hash, review.Of(in).Hash)
}

// Req: I-13, T-15
func TestReviewConfirmsNoGuessOfTheBundle(t *testing.T) {
	data, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	in := newInput()
	in.Machine.Spec.NodeLabels = map[string]string{}
	bundle, err := render.ParseBundle(data)
	require.NoError(t, err)
	for i, material := range render.BundleMaterial(bundle) {
		in.Machine.Spec.NodeLabels[fmt.Sprint("guess", i)] = material[:len(material)/2]
	}
	without := review.Of(in)
	in.Bundle = bundle
	with := review.Of(in)
	with.Hash = without.Hash
	assert.Equal(t, without, with)
}

// Req: I-13, T-15
func TestHashWithoutBundleConfirmsNoGuess(t *testing.T) {
	hashWith := func(password, version string) string {
		in := withSecret(newInput(), "")
		in.Secrets[secretRef] = render.SecretPatch{Text: []byte("machine: {env: {A: " + password + "}}"), Version: version}
		return review.Of(in).Hash
	}
	assert.Equal(t, hashWith("hunter2", "7"), hashWith("guess", "7"))
	assert.NotEqual(t, hashWith("hunter2", "7"), hashWith("hunter3", "8"))
}

// Req: I-13
func TestPatchesAreShownWithoutRendering(t *testing.T) {
	for reason, edit := range map[string]func(*render.Input){
		v1alpha1.ReasonClusterNotFound: func(in *render.Input) { in.Cluster = nil },
		v1alpha1.ReasonRenderFailed:    func(in *render.Input) { in.Cluster.Spec.ControlPlaneEndpoint = "" },
	} {
		in := newInput("cluster: {extraManifests: [x]}")
		edit(&in)
		result := review.Of(in)
		assert.Contains(t, reasons(result), reason)
		assert.Equal(t, []v1alpha1.ReviewedSetting{{Path: "cluster.extraManifests[0]", Value: "x", Mark: v1alpha1.MarkManifest}},
			result.Patches[0].Settings)
	}
}

// Req: A-12, T-18
func TestReviewHasBlockersAndRenewal(t *testing.T) {
	type machine = v1alpha1.TalosMachine
	isTrue := func(m *machine, condition string) {
		m.Status.Conditions = append(m.Status.Conditions, metav1.Condition{Type: condition, Status: metav1.ConditionTrue})
	}
	otherDisk := func(m *machine) {
		m.Status.Approval = &v1alpha1.MachineApproval{InstallDisk: &v1alpha1.MachineDisk{Path: "/dev/sda", Serial: "previous"}}
	}
	trusting := func(trust *v1alpha1.MachineTrust) func(*machine) {
		return func(m *machine) {
			m.Status.Hardware.Fingerprint = base64.StdEncoding.EncodeToString(make([]byte, 32))
			m.Spec.Trust = trust
		}
	}
	otherFingerprint := v1alpha1.NewFingerprintTrust(base64.StdEncoding.EncodeToString([]byte(strings.Repeat("x", 32))))
	for i, tc := range []struct {
		edit             func(*machine)
		blocker, renewal string
	}{
		{edit: func(*machine) {}},
		{edit: func(m *machine) { m.Status.Hardware = nil }},
		{edit: trusting(&v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified})},
		{edit: trusting(otherFingerprint), blocker: v1alpha1.ReasonFingerprintMismatch},
		{edit: trusting(&v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt}), blocker: v1alpha1.ReasonFingerprintMismatch},
		{edit: func(m *machine) { m.Spec.Install.Disk = "/dev/sdz" }, blocker: v1alpha1.ReasonInstallDiskNotFound},
		{edit: func(m *machine) { isTrue(m, v1alpha1.ConditionSharesHardware) }, blocker: v1alpha1.ReasonSharedHardwareNotAccepted},
		{edit: otherDisk, renewal: v1alpha1.ReasonInstallDiskChanged},
		{edit: func(m *machine) {
			m.Status.Approval = &v1alpha1.MachineApproval{BootMedium: rendertest.PlainMedium("v1.13.9")}
			m.Status.Hardware.BootMedium = rendertest.PlainMedium("v1.14.1")
		}, renewal: v1alpha1.ReasonBootMediumChanged},
		{edit: func(m *machine) {
			m.Status.Blockers = []v1alpha1.Blocker{{Reason: v1alpha1.ReasonBootMediumChanged}}
		}, renewal: v1alpha1.ReasonBootMediumChanged},
	} {
		reported := func(m *machine) (blocker, renewal string) {
			result := review.Of(render.Input{Machine: m})
			review.Complete(result, m, m)
			for _, found := range result.Blockers {
				blocker += found.Reason
			}
			if result.Renewal != nil {
				renewal = result.Renewal.Reason
			}
			return blocker, renewal
		}
		m := newInput().Machine
		tc.edit(m)
		blocker, renewal := reported(m)
		assert.Equal(t, []string{tc.blocker, tc.renewal}, []string{blocker, renewal}, "case %d", i)

		m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{}}
		blocker, renewal = reported(m)
		assert.Empty(t, blocker+renewal, "case %d, installed", i)

		isTrue(m, v1alpha1.ConditionBackInMaintenance)
		blocker, renewal = reported(m)
		assert.Equal(t, []string{tc.blocker, v1alpha1.ReasonBackInMaintenance}, []string{blocker, renewal}, "case %d, wiped", i)
	}
}

// Req: L-13
func TestReviewShowsWhatRenewalWouldInstall(t *testing.T) {
	in := newInput()
	status := &in.Machine.Status
	assert.Empty(t, review.Of(in).Installer, "the medium is unknown")
	assert.Empty(t, review.Of(in).Blockers)

	status.Approval = &v1alpha1.MachineApproval{BootMedium: rendertest.PlainMedium("v1.13.2")}
	status.Hardware.BootMedium = rendertest.PlainMedium("v1.14.0")
	result := review.Of(in)
	assert.Equal(t, status.Hardware.BootMedium, result.BootMedium)
	assert.Equal(t, render.DefaultInstaller("v1.14.0"), result.Installer)
	assert.Empty(t, result.Blockers)

	status.Hardware.BootMedium.Extensions = []string{"zfs"}
	result = review.Of(in)
	assert.Empty(t, result.Installer)
	require.Len(t, result.Blockers, 1)
	assert.Equal(t, v1alpha1.ReasonNoMatchingInstaller, result.Blockers[0].Reason)

	result = review.Of(withSecret(in, "machine: {install: {image: secret.example/siderolabs/installer:v1.13.77}}"))
	assert.Empty(t, result.Blockers)
	assert.Contains(t, reasons(result), v1alpha1.WarningOtherInstaller)
	assert.NotContains(t, encoded(t, result), "1.13.77")

	in = newInput()
	in.Machine.Status.Hardware.BootMedium = status.Hardware.BootMedium
	in.Machine.Status.Hardware.Disks[0].System = true
	assert.Empty(t, review.Of(in).Blockers, "the machine installs nothing")
}

// Req: I-13
func TestHashChangesWithAllThatIsReviewed(t *testing.T) {
	wipedAfter := func(second int64) func(*v1alpha1.TalosCluster, *v1alpha1.TalosMachine) {
		return func(_ *v1alpha1.TalosCluster, m *v1alpha1.TalosMachine) {
			m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.Unix(second, 0))}
			m.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBackInMaintenance, Status: metav1.ConditionTrue}}
		}
	}
	erasedAt := func(second int64) func(*v1alpha1.TalosCluster, *v1alpha1.TalosMachine) {
		return func(_ *v1alpha1.TalosCluster, m *v1alpha1.TalosMachine) {
			m.Status.Conditions = []metav1.Condition{
				{Type: v1alpha1.ConditionApprovalLapsed, Status: metav1.ConditionTrue, LastTransitionTime: metav1.Unix(second, 0)},
			}
		}
	}
	hashes := map[string]string{}
	for name, edit := range map[string]func(*v1alpha1.TalosCluster, *v1alpha1.TalosMachine){
		"nothing":         func(*v1alpha1.TalosCluster, *v1alpha1.TalosMachine) {},
		"another cluster": func(c *v1alpha1.TalosCluster, _ *v1alpha1.TalosMachine) { c.UID = "other" },
		"installer":       func(c *v1alpha1.TalosCluster, _ *v1alpha1.TalosMachine) { c.Spec.InstallImage = "other" },
		"another machine": func(_ *v1alpha1.TalosCluster, m *v1alpha1.TalosMachine) { m.UID = "other" },
		"label": func(_ *v1alpha1.TalosCluster, m *v1alpha1.TalosMachine) {
			m.Spec.NodeLabels = map[string]string{"a": "b"}
		},
		"endpoint": func(_ *v1alpha1.TalosCluster, m *v1alpha1.TalosMachine) { m.Spec.Endpoint = "192.0.2.66" },
		"disk":     func(_ *v1alpha1.TalosCluster, m *v1alpha1.TalosMachine) { m.Status.Hardware.Disks[0].Serial = "other" },
		"medium": func(_ *v1alpha1.TalosCluster, m *v1alpha1.TalosMachine) {
			m.Status.Hardware.BootMedium = rendertest.PlainMedium("v1.14.1")
		},
		"installation": func(_ *v1alpha1.TalosCluster, m *v1alpha1.TalosMachine) {
			m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{}}
		},
		// A hash must not begin two installations (T-20).
		"wipe": wipedAfter(1), "second wipe": wipedAfter(2), "erasure": erasedAt(1), "second erasure": erasedAt(2),
	} {
		in := newInput()
		edit(in.Cluster, in.Machine)
		hash := review.Of(in).Hash
		assert.Empty(t, hashes[hash], "%s has the same hash", name)
		hashes[hash] = name

		in.Machine.ResourceVersion = "8"
		in.Machine.Status.Phase = v1alpha1.MachineApproved
		in.Cluster.Status.Machines.Pending++
		assert.Equal(t, hash, review.Of(in).Hash, "a write of a controller voids the review")
	}
}

// Req: L-13
func TestReviewWarnsOnceOfANewerTalos(t *testing.T) {
	for _, tc := range []struct {
		booted, image string
		warnings      int
	}{
		{"v1.14.9", "", 0},
		{"v1.15.0", "", 0},
		{"v1.16.0", "", 1},
		{"v1.14.1", "r.example/installer:v1.16.2", 1},
		{"v1.17.0-alpha.1", "r.example/installer:v1.16.2", 1},
	} {
		in := newInput()
		in.Cluster.Spec.InstallImage = tc.image
		in.Machine.Status.Hardware.BootMedium = &v1alpha1.BootMedium{TalosVersion: tc.booted, Platform: "metal", SecureBoot: new(false)}
		assert.Equal(t, tc.warnings, strings.Count(encoded(t, review.Of(in)), v1alpha1.WarningNewerTalos), tc)
	}
}
