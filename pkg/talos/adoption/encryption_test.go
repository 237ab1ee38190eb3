package adoption_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption/adoptiontest"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// withEncryption returns the patches that replace the encryption. KEY stands for the key of the bundle.
func withEncryption(t *testing.T, minor int, resources, providers string) []string {
	const kind = document + "KubeEtcdEncryptionConfig\n"
	deletion := kind + "$patch: delete"
	if minor < 14 {
		deletion = "cluster: {secretboxEncryptionSecret: {$patch: delete}}"
	}
	providers = strings.ReplaceAll(providers, "KEY", adoptiontest.Bundle(t).Secrets.SecretboxEncryptionSecret)
	return []string{deletion, fmt.Sprintf(kind+"config: {resources: [{resources: [%s], providers: [%s]}]}", resources, providers)}
}

// Req: L-05, L-13
func TestOwnEncryptionIsAdoptedUnchanged(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		minor                int
		resources, providers string
	}{
		"example of Talos": {14, "secrets", "{secretbox: {keys: [{name: key2, secret: KEY}]}}, {identity: {}}"},
		"older format":     {13, "secrets", "{secretbox: {keys: [{name: key2, secret: KEY}]}}, {identity: {}}"},
		"rotation":         {14, "configmaps, secrets", "{secretbox: {keys: [{name: new, secret: KEY}, {name: key2, secret: s3cr3t}]}}"},
		"all with AES":     {14, "'*.*'", "{aescbc: {keys: [{name: key1, secret: KEY}]}}"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			machines := []adoption.Machine{
				adoptiontest.Machine(t, tc.minor, 1, true, withEncryption(t, tc.minor, tc.resources, tc.providers)...),
				adoptiontest.Machine(t, tc.minor, 2, false),
			}
			for i := range machines {
				machines[i].TalosVersion = "v1.14.1"
			}
			plan := planOf(t, machines...)
			expectOnlyPublicValues(t, plan)
			expectRoomForNewMachines(t, plan)
			for i, machine := range plan.Machines {
				expectAdmitted(t, plan, machine)
				running, _, err := render.Normalize(machines[i].Config)
				require.NoError(t, err)
				assert.Equal(t, string(running), string(rendered(t, plan, machine)))
			}
		})
	}
}

// Req: T-13
func TestEncryptionKeepsTheKeyOnAllControlPlanes(t *testing.T) {
	t.Parallel()
	const own = "{secretbox: {keys: [{name: own, secret: KEY}]}}"
	patches := func(resources, providers string) []v1alpha1.ConfigPatch {
		texts := withEncryption(t, 14, resources, providers)
		return []v1alpha1.ConfigPatch{{Inline: texts[0]}, {Inline: texts[1]}}
	}
	plan := planOf(t, adoptiontest.Machine(t, 14, 1, true))
	try := func(ofCluster, ofMachine []v1alpha1.ConfigPatch) error {
		plan.Cluster.Spec.ConfigPatches = ofCluster
		plan.Machines[0].Spec.ConfigPatches = ofMachine
		_, err := render.Render(render.Input{Cluster: plan.Cluster, Machine: plan.Machines[0], Bundle: adoptiontest.Bundle(t)})
		return err
	}
	selective := patches("secrets", own)
	selective[1].MachineSelector = &metav1.LabelSelector{}

	require.NoError(t, try(patches("secrets", own), nil))
	for name, err := range map[string]error{
		"one machine":   try(nil, patches("secrets", own)),
		"some machines": try(selective, nil),
		"another key":   try(patches("secrets", "{secretbox: {keys: [{name: own, secret: s3cr3t}]}}, "+own), nil),
		"plain text":    try(patches("secrets", "{identity: {}}, "+own), nil),
		"no Secrets":    try(patches("configmaps", own), nil),
	} {
		assert.ErrorContains(t, err, "must not change", name)
	}
}

// Req: L-05
func TestPassphraseOfStateIsAdoptedUnchanged(t *testing.T) {
	t.Parallel()
	const patch = document + "VolumeConfig\nname: STATE\nencryption: {provider: luks2, keys: [{slot: 0, static: {passphrase: s3cr3t}}]}"
	machine := adoptiontest.Machine(t, 14, 1, true, patch)
	plan := planOf(t, machine)
	expectAdmitted(t, plan, plan.Machines[0])
	running, _, err := render.Normalize(machine.Config)
	require.NoError(t, err)
	assert.Equal(t, string(running), string(rendered(t, plan, plan.Machines[0])))
}
