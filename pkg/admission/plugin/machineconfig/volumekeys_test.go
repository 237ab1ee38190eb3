package machineconfig

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

// storePatch returns a reference to a patch in a new Secret.
func (p *configPlant) storePatch(t *testing.T, name, patch string) []v1alpha1.ConfigPatch {
	stored := secret(name, "site-a.c")
	stored.Data = map[string][]byte{"patch": []byte(patch)}
	_, err := p.host.CoreV1().Secrets("system").Create(t.Context(), stored, metav1.CreateOptions{})
	require.NoError(t, err)
	return fromSecret(name, "patch")
}

// Req: L-11
func TestNoWriteReplacesTheOnlyKey(t *testing.T) {
	const refusal = "no key would open the volume"
	p := newConfigPlant(t)
	withKeys := func(name, keys string) []v1alpha1.ConfigPatch {
		return p.storePatch(t, name, "{apiVersion: v1alpha1, kind: UserVolumeConfig, name: history, "+
			`provisioning: {diskSelector: {match: 'disk.serial == "A"'}, minSize: 1GiB}, `+
			"encryption: {provider: luks2, keys: ["+keys+"]}}")
	}
	const oldKey, newKey = "{slot: 0, static: {passphrase: hunter2}}", "{slot: 1, static: {passphrase: hunter2-b}}"
	before, both, after := withKeys("before", oldKey), withKeys("both", oldKey+", "+newKey), withKeys("after", newKey)

	p.cluster.Spec.ConfigPatches = before
	assert.ErrorContains(t, p.patchCluster(t, after), refusal)
	assert.NoError(t, p.patchCluster(t, both))
	p.cluster.Spec.ConfigPatches = both
	assert.NoError(t, p.patchCluster(t, after))

	p.cluster.Spec.ConfigPatches = nil
	p.worker.Spec.ConfigPatches = before
	assert.ErrorContains(t, p.patchMachine(t, p.worker, after), refusal)

	p.worker.Spec.ConfigPatches = nil
	p.worker.Spec.NodeLabels = map[string]string{"keys": "before"}
	before[0].MachineSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"keys": "before"}}
	after[0].MachineSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"keys": "after"}}
	p.cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{before[0], after[0]}
	err := p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeLabels["keys"] = "after" })
	require.ErrorContains(t, err, refusal)
	assert.NotContains(t, err.Error(), "hunter2")
}

// Req: L-13
func TestOnlyNewMachineIsRefusedPassphraseForState(t *testing.T) {
	const (
		passphrase = "{provider: luks2, keys: [{slot: 0, nodeID: {}}, {slot: 1, static: {passphrase: hunter2}}]}"
		state      = "{apiVersion: v1alpha1, kind: VolumeConfig, name: STATE, "
		tpm        = state + "encryption: {provider: luks2, keys: [{slot: 0, tpm: {}}]}}"
	)
	for form, tc := range map[string]struct{ patch, deletion string }{
		"document": {state + "encryption: " + passphrase + "}", state + "$patch: delete}"},
		"main document": {
			"machine: {systemDiskEncryption: {state: " + passphrase + "}}", "machine: {systemDiskEncryption: {state: {$patch: delete}}}",
		},
	} {
		t.Run(form, func(t *testing.T) {
			p := newConfigPlant(t)
			medium := rendertest.PlainMedium("v1.13.9")
			p.pending.Status.Hardware.BootMedium = medium
			p.worker.Status.Configuration.BootMedium = medium
			patches := p.storePatch(t, "state", tc.patch)
			approveWith := func(own []v1alpha1.ConfigPatch) error {
				return p.approve(t, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = own })
			}

			err := approveWith(patches)
			require.ErrorContains(t, err, "STATE must not have a static key")
			assert.NotContains(t, err.Error(), "hunter2")
			assert.NoError(t, approveWith(inline(tpm)))

			p.cluster.Spec.ConfigPatches = patches
			assert.ErrorContains(t, approveWith(nil), "after $patch: delete")
			assert.NoError(t, approveWith(inline(tc.deletion, tpm)))

			assert.NoError(t, p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeLabels = map[string]string{"line": "a"} }))
			assert.Empty(t, p.warnings, "a running machine is still rendered")
			assert.NoError(t, p.approve(t, func(spec *v1alpha1.TalosMachineSpec) {
				spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt}
			}))
		})
	}
}
