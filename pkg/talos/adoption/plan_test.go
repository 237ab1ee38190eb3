package adoption_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption/adoptiontest"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

func TestMain(m *testing.M) { golden.Main(m) }

const clusters = 16

const document = "apiVersion: v1alpha1\nkind: "

func options(name string) adoption.Options {
	return adoption.Options{Namespace: "site-a", Name: name, SecretNamespace: "fieldplane-system"}
}

func planOf(t *testing.T, machines ...adoption.Machine) adoption.Plan {
	t.Helper()
	plan, err := adoption.NewPlan(machines, options("factory"))
	require.NoError(t, err)
	return plan
}

// rendered returns what the server renders. It uses only the objects of the plan.
func rendered(t *testing.T, plan adoption.Plan, machine *v1alpha1.TalosMachine) []byte {
	t.Helper()
	secrets, err := render.ParseBundle(plan.Secrets[0].Data[bundle.Key])
	require.NoError(t, err)
	config, err := render.Render(render.Input{Cluster: plan.Cluster, Machine: machine, Bundle: secrets, Secrets: plan.Patches()})
	require.NoError(t, err)
	return config
}

func changedPaths(t *testing.T, a, b []byte) []string {
	t.Helper()
	paths, err := setting.ChangedPaths(a, b)
	require.NoError(t, err)
	return paths
}

// Req: L-05, L-13
//
//test:extended
func TestGeneratedClustersAreAdoptedUnchanged(t *testing.T) {
	for seed := range clusters {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			minor := 6 + seed
			label := "machine.nodeLabels.line"
			if minor >= 14 {
				minor = 14 + seed%2
				label = "KubeNodeConfig.labels.line"
			}
			patches := adoptiontest.RandomPatches(random, minor)
			controlPlanes := 1 + random.IntN(2)
			var machines []adoption.Machine
			for i := range controlPlanes + random.IntN(3) {
				machines = append(machines, adoptiontest.Machine(t, minor, i+1, i < controlPlanes, patches(i+1, i < controlPlanes)...))
			}
			plan, err := adoption.NewPlan(machines, options([]string{"factory", "renamed"}[random.IntN(2)]))
			require.NoError(t, err)
			require.Len(t, plan.Machines, len(machines))
			assert.NotContains(t, strings.Join(plan.Notes, ""), "not valid by themselves")
			expectOnlyPublicValues(t, plan)

			for i, machine := range plan.Machines {
				expectAdmitted(t, plan, machine)
				running, _, err := render.Normalize(machines[i].Config)
				require.NoError(t, err)
				require.Equal(t, string(running), string(rendered(t, plan, machine)))
				assert.Equal(t, &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt}, machine.Spec.Trust)

				machine.Spec.NodeLabels = labels.Merge(machine.Spec.NodeLabels, labels.Set{"line": "mixing"})
				assert.Equal(t, []string{label}, changedPaths(t, running, rendered(t, plan, machine)))
			}
			expectRoomForNewMachines(t, plan)
		})
	}
}

// expectAdmitted makes the checks of the server, which has no bundle at that time.
func expectAdmitted(t *testing.T, plan adoption.Plan, machine *v1alpha1.TalosMachine) {
	t.Helper()
	assert.Empty(t, talosrules.ValidateTalosMachine(machine))
	_, err := render.Preview(render.Input{Cluster: plan.Cluster, Machine: machine, Secrets: plan.Patches()})
	assert.NoError(t, err)
}

func expectOnlyPublicValues(t *testing.T, plan adoption.Plan) {
	t.Helper()
	visible, err := json.Marshal([]any{plan.Cluster, plan.Machines, plan.Notes})
	require.NoError(t, err)
	for _, secret := range append(render.BundleMaterial(adoptiontest.Bundle(t)), adoptiontest.Secret) {
		assert.NotContains(t, string(visible), secret)
	}
	for _, machine := range plan.Machines {
		for _, patch := range render.PatchesOf(plan.Cluster, machine) {
			settings, err := setting.List([]byte(patch.Inline))
			require.NoError(t, err)
			assert.Empty(t, slices.DeleteFunc(settings, setting.Setting.IsPublic))
		}
	}
}

// expectRoomForNewMachines checks that a new machine can have its own host name, and gets the networks of the cluster.
func expectRoomForNewMachines(t *testing.T, plan adoption.Plan) {
	t.Helper()
	for _, role := range []v1alpha1.MachineRole{v1alpha1.RoleControlPlane, v1alpha1.RoleWorker} {
		config := rendered(t, plan, &v1alpha1.TalosMachine{Spec: v1alpha1.TalosMachineSpec{
			Role: role, Install: &v1alpha1.MachineInstall{Disk: "/dev/vda"}, Network: &v1alpha1.MachineNetwork{Hostname: "new"},
		}})
		exclusive := slices.DeleteFunc(render.ClaimsOf(config), func(claim render.Claim) bool { return claim.Shared })
		assert.Equal(t, []render.Claim{{What: "host name", Value: "new"}}, exclusive)
		summary := render.Summarize(config)
		assert.False(t, summary.WorkerTaints)
		assert.Equal(t, render.InstallerOf(&plan.Cluster.Spec, nil), summary.InstallImage)
		assert.Equal(t, render.Summarize(rendered(t, plan, plan.Machines[0])).Network, summary.Network)
	}
}

// Req: L-05
func TestDefaultConfigurationsNeedNoPatches(t *testing.T) {
	t.Parallel()
	for minor := 6; minor <= 15; minor++ {
		machines := []adoption.Machine{adoptiontest.Machine(t, minor, 1, true), adoptiontest.Machine(t, minor, 2, false)}
		for i := range machines {
			machines[i].TalosVersion = fmt.Sprintf("v1.%d.5", max(minor, 10))
		}
		plan := planOf(t, machines...)
		assert.Empty(t, plan.Cluster.Spec.ConfigPatches, "v1.%d", minor)
		assert.Equal(t, "v1.33.2", plan.Cluster.Spec.KubernetesVersion)
		if minor >= 10 {
			assert.Equal(t, fmt.Sprintf("v1.%d", minor), plan.Cluster.Spec.VersionContract)
			assert.Empty(t, slices.Concat(plan.Machines[0].Spec.ConfigPatches, plan.Machines[1].Spec.ConfigPatches), "v1.%d", minor)
			assert.Empty(t, plan.Notes)
			continue
		}
		// The installer is too old for this Kubernetes, as after talosctl upgrade.
		assert.Equal(t, "ghcr.io/siderolabs/installer:v1.10.5", plan.Cluster.Spec.InstallImage)
		assert.Contains(t, plan.Notes[0], "patches pin machine.install.image")
	}
}

// Req: L-05
func TestPatchesGoToLargestGroup(t *testing.T) {
	t.Parallel()
	const (
		all     = "machine:\n  sysctls:\n    vm.swappiness: \"1\"\n"
		control = "cluster:\n  allowSchedulingOnControlPlanes: true\n"
		token   = `machine: {env: {TOKEN: shared-s3cr3t}}`
		own     = "machine:\n  install:\n    disk: /dev/sda\n"
	)
	machines := []adoption.Machine{
		adoptiontest.Machine(t, 13, 1, true, all, control, token, `machine: {install: {diskSelector: {serial: S1}}}`),
		adoptiontest.Machine(t, 13, 2, true, all, control, token),
		adoptiontest.Machine(t, 13, 3, false, all, `machine: {nodeLabels: {line: mixing}, env: {TOKEN: s3cr3t}}`),
	}
	plan := planOf(t, machines...)
	assert.Equal(t, []v1alpha1.ConfigPatch{
		{Inline: all},
		{Inline: control, Role: v1alpha1.RoleControlPlane},
		{SecretRef: &v1alpha1.SecretKeyReference{Name: "site-a-factory-patch-controlplane", Key: "patch"}, Role: v1alpha1.RoleControlPlane},
	}, plan.Cluster.Spec.ConfigPatches)
	assert.Equal(t, []v1alpha1.ConfigPatch{{Inline: own}}, plan.Machines[0].Spec.ConfigPatches)
	assert.Equal(t, &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Serial: "S1"}}, plan.Machines[0].Spec.Install)
	assert.Equal(t, map[string]string{"line": "mixing"}, plan.Machines[2].Spec.NodeLabels)
	assert.Len(t, plan.Machines[2].Spec.ConfigPatches, 1, "the token of the only worker is its own")

	slices.Reverse(machines)
	assert.Equal(t, plan, planOf(t, machines...), "in another order")
}

// Req: L-05
func TestOnlyNamedImagesStayPinned(t *testing.T) {
	t.Parallel()
	plan := planOf(t,
		adoptiontest.Machine(t, 13, 1, true),
		adoptiontest.Machine(t, 13, 2, true, `cluster: {apiServer: {image: "registry.k8s.io/kube-apiserver:v1.34.0"}}`))
	assert.Equal(t, "v1.33.2", plan.Cluster.Spec.KubernetesVersion)
	assert.Equal(t, []string{"node-2 (192.0.2.32): patches pin cluster.apiServer.image. Remove them before an upgrade."}, plan.Notes)

	plan.Cluster.Spec.KubernetesVersion = "v1.34.1"
	assert.NotContains(t, string(rendered(t, plan, plan.Machines[0])), "v1.33.2")
}

// Req: L-05
func TestUnusualClustersAreAdopted(t *testing.T) {
	t.Parallel()
	const arguments = `machine: {install: {extraKernelArgs: [quiet]}}`
	withoutSerial := adoptiontest.Machine(t, 13, 1, true)
	withoutSerial.Identity.Serial = ""
	blade := adoptiontest.Machine(t, 13, 2, false)
	blade.Identity.Serial = "7MK1J01"
	for name, tc := range map[string]struct {
		machines []adoption.Machine
		note     string
	}{
		"no serial number": {[]adoption.Machine{withoutSerial}, "Only its UUID identifies it"},
		"one chassis":      {[]adoption.Machine{adoptiontest.Machine(t, 13, 1, true), blade}, "of another machine"},
		"deleted defaults": {[]adoption.Machine{adoptiontest.Machine(t, 13, 1, true,
			`machine: {install: {wipe: {$patch: delete}}, kubelet: {image: {$patch: delete}}}`,
			`cluster: {apiServer: {admissionControl: {$patch: delete}}, network: {podSubnets: {$patch: delete}}}`,
			"apiVersion: v1alpha1\nkind: HostnameConfig\n$patch: delete",
		)}, "patches pin machine.kubelet.image"},
		"shared part is invalid": {[]adoption.Machine{
			adoptiontest.Machine(t, 13, 1, true, arguments, `machine: {install: {grubUseUKICmdline: false}}`),
			adoptiontest.Machine(t, 13, 2, true, arguments, `machine: {install: {grubUseUKICmdline: {$patch: delete}}}`),
		}, "not valid by themselves"},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Contains(t, strings.Join(planOf(t, tc.machines...).Notes, "\n"), tc.note)
		})
	}
}

// Req: L-05
func TestRefusalsNameMachineAndField(t *testing.T) {
	t.Parallel()
	patched := func(patch string) func(*adoption.Machine) {
		return func(m *adoption.Machine) { *m = adoptiontest.Machine(t, 13, 2, true, patch) }
	}
	replaced := func(old, text string) func(*adoption.Machine) {
		return func(m *adoption.Machine) { m.Config = bytes.Replace(m.Config, []byte(old), []byte(text), 1) }
	}
	first := adoptiontest.Machine(t, 13, 1, true)
	large := strings.Repeat(adoptiontest.Secret, 100_000)
	for name, edit := range map[string]func(*adoption.Machine){
		"token":          patched(`machine: {token: s3cr3t.0123456789abcdef}`),
		"accepted CAs":   patched(`machine: {acceptedCAs: [{crt: czNjcjN0}]}`),
		"endpoint":       patched(`cluster: {controlPlane: {endpoint: "https://other.example:6443"}}`),
		"type":           patched(`machine: {type: init}`),
		"large manifest": patched(`cluster: {inlineManifests: [{name: a, contents: ` + large + `}]}`),
		"no UUID":        func(m *adoption.Machine) { m.Identity.UUID = "" },
		"same UUID":      func(m *adoption.Machine) { m.Identity = first.Identity },
		"newer Talos": func(m *adoption.Machine) {
			m.Config = append(m.Config, "---\napiVersion: v1alpha1\nkind: FutureConfig\nimage: s3cr3t\n"...)
		},
		// An import rendered such documents together with the fields that they replace (omni#3424).
		"both spellings": func(m *adoption.Machine) {
			m.Config = append(m.Config, "---\napiVersion: v1alpha1\nkind: KubeAPIServerConfig\nimage: s3cr3t\n"...)
		},
		"other format": func(m *adoption.Machine) { *m = adoptiontest.Machine(t, 14, 2, false) },
		"moved secret": patched("cluster: {id: {$patch: delete}, secret: {$patch: delete}}\n---\n" +
			document + "DiscoveryIdentityConfig\nclusterID: s3cr3t\nclusterSecret: s3cr3t"),
		"unknown field": replaced("machine:\n", "machine:\n    future: s3cr3t\n"),
		// A patch merges items with the same name.
		"duplicate item": replaced("admissionControl:\n",
			"admissionControl:\n            - {name: PodSecurity, configuration: {a: b}}\n"),
	} {
		t.Run(name, func(t *testing.T) {
			second := adoptiontest.Machine(t, 13, 2, true)
			edit(&second)
			expectRefusal(t, first, second)
		})
	}
}

func expectRefusal(t *testing.T, machines ...adoption.Machine) {
	t.Helper()
	_, err := adoption.NewPlan(machines, options("factory"))
	var refusal *adoption.Refusal
	require.ErrorAs(t, err, &refusal)
	golden.Record(t, refusal.Problem+"\n"+refusal.Advice)
	assert.NotContains(t, err.Error(), adoptiontest.Secret)
}
