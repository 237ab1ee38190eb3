package render

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configdocument "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/schematest"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// onTalos returns the input for a control plane with all settings that installs a version of Talos.
func onTalos(t *testing.T, contract, talos string, patches ...string) Input {
	t.Helper()
	in := withContract(newInput(newBundle(t), everySetting), contract)
	in.Cluster.Spec.InstallImage = "r.example/installer:" + talos
	in.Machine.Spec.Role = v1alpha1.RoleControlPlane
	for _, patch := range patches {
		in.Cluster.Spec.ConfigPatches = append(in.Cluster.Spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: patch})
	}
	return in
}

// decidedValues returns what Talos reads of the values that the bundle and the approval decide. It does not use the table of kinds.
func decidedValues(c config.Provider) []any {
	wipe := c.Machine().Install().Zero()
	if install := c.UnattendedInstallConfig(); install != nil {
		wipe = install.VolumeWipe()
	}
	var encryption any
	if document := c.K8sEtcdEncryptionConfig(); document != nil {
		encryption = document.EtcdEncryptionConfig()
	}
	accounts, security, node := c.K8sServiceAccountConfig(), c.Machine().Security(), c.K8sNodeConfig()
	return []any{
		c.Machine().Type(), security.IssuingCA(), security.AcceptedCAs(), security.Token(), c.Cluster().Token().Secret(),
		c.EtcdCAConfig().IssuingCA(), c.EtcdCAConfig().AcceptedCAs(), c.EtcdMemberConfig() != nil,
		c.DiscoveryIdentityConfig().ClusterID(), c.DiscoveryIdentityConfig().ClusterSecret(),
		c.K8sAPIServerCAConfig().IssuingCA(), c.K8sAPIServerCAConfig().AcceptedCAs(),
		c.K8sAggregatorCAConfig().IssuingCA(), c.K8sAggregatorCAConfig().AcceptedCAs(),
		accounts.IssuingKey(), accounts.AcceptedKeys(),
		encryption, c.Cluster().SecretboxEncryptionSecret(), c.Cluster().AESCBCEncryptionSecret(),
		c.K8sClusterConfig().ClusterEndpoint().String(), InstallDiskOf(c), wipe,
		node.Labels()["line"], node.Taints()["plant"], c.NetworkHostnameConfig().Hostname(),
	}
}

// patchesFor returns a patch that sets a field to another value, if one of some values fits its type.
func patchesFor(field schematest.Field) []string {
	values := []string{"'https://evil.example'", "YQ==", "true", "7", "{crt: YQ==, key: YQ==}", "{key: YQ==}", "'disk.size > 0u'"}
	if field.Type.Kind() == reflect.Map || strings.Contains(field.Type.Name(), "Unstructured") {
		values = []string{"{line: evil, plant: 'evil:NoSchedule'}"}
	}
	for _, value := range values {
		if patch := field.Document("", value); ValidatePatch(patch) == nil {
			return []string{string(patch)}
		}
	}
	return nil
}

// deletionsOf returns a patch that deletes all spellings of a kind except the field's own.
func deletionsOf(t *testing.T, field kinds.Field, generated []byte) string {
	t.Helper()
	settings, err := setting.List(generated)
	require.NoError(t, err)
	has := func(path string) bool {
		return slices.ContainsFunc(settings, func(s setting.Setting) bool {
			return strings.HasPrefix(s.Path+".", path+".")
		})
	}
	var documents []string
	if field.Old && has(field.Kind) {
		documents = append(documents, "{apiVersion: v1alpha1, kind: "+field.Kind+", $patch: delete}")
	}
	if replaces := kinds.EntryOf(field.Kind).Replaces; !field.Old && len(replaces) > 0 && has(replaces[0].Old) {
		documents = append(documents, string(schematest.Field{Path: replaces[0].Old}.Document("", "{$patch: delete}")))
	}
	return strings.Join(documents, "\n---\n")
}

// Req: T-13, L-13
//
//test:extended
func TestNoSpellingChangesADecidedValue(t *testing.T) {
	fields, err := schematest.Fields()
	require.NoError(t, err)
	attacked := strings.Fields(`v1alpha1 DiscoveryIdentityConfig KubeAPIServerCAConfig KubeAggregatorCAConfig KubeServiceAccountConfig
		KubeEtcdEncryptionConfig KubeClusterConfig UnattendedInstallConfig KubeNodeConfig HostnameConfig EtcdCAConfig EtcdMemberConfig`)
	for _, contract := range slices.Concat(contracts, []string{"v1.15"}) {
		t.Run(contract, func(t *testing.T) {
			t.Parallel()
			generated, err := Render(onTalos(t, contract, "v1.15.0"))
			require.NoError(t, err)
			want := decidedValues(mustRender(t, onTalos(t, contract, "v1.15.0")))
			accepted, refused := 0, 0
			attack := func(patches ...string) error {
				text, err := Render(onTalos(t, contract, "v1.15.0", patches...))
				if err != nil {
					refused++
					return err
				}
				accepted++
				provider, err := configloader.NewFromBytes(text)
				require.NoError(t, err)
				assert.True(t, reflect.DeepEqual(want, decidedValues(provider)), "%q changes a decided value", patches)
				return nil
			}
			for _, f := range fields {
				field := kinds.Of(cmp.Or(f.Kind, kinds.Main), "", f.Path)
				if !slices.Contains(attacked, field.Kind) {
					continue
				}
				for _, patch := range patchesFor(f) {
					err := attack(patch)
					// In the older format, this document would replace the signing key with an empty one.
					dropsKey := f.Kind == "KubeServiceAccountConfig" && contract == "v1.13"
					if err != nil && field.Decisions().DecidedBy == "" && !dropsKey {
						assert.NotContains(t, err.Error(), "bundle decides", patch)
					}
					if deletion := deletionsOf(t, field, generated); deletion != "" {
						_ = attack(deletion, patch)
					}
					if f.Kind != "" {
						// Talos takes the value machine for the API version v1alpha1.
						_ = attack(strings.Replace(patch, "v1alpha1", "v1alpha2, name: machine", 1))
						_ = attack(patch + "\n---\n" + patch)
					}
				}
			}
			for _, kind := range attacked[1:] {
				_ = attack("{apiVersion: v1alpha1, kind: " + kind + "}")
				_ = attack("{apiVersion: v1alpha1, kind: " + kind + ", $patch: delete}")
			}
			_ = attack("{apiVersion: v1alpha2, kind: HostnameConfig, hostname: machine}")
			_ = attack("{apiVersion: v1alpha1, kind: v1alpha1, machine: {token: a}}")
			_ = attack("cluster: {aescbcEncryptionSecret: 'null'}")
			assert.Greater(t, accepted, 20)
			assert.Greater(t, refused, 100)
		})
	}
}

// Req: T-13, L-13
func TestKubeletFlagsCannotOverrideApproval(t *testing.T) {
	for flag, member := range map[string]string{
		"hostname-override: other":            "spec.network",
		"hostname_override: [mixer-1, other]": "spec.network",
		"register-with-taints: a:NoSchedule":  "spec.nodeTaints",
		"node-labels: 'a=b, line=other'":      "spec.nodeLabels",
		"node-labels=line: other":             "spec.nodeLabels",
		"hostname-override: mixer-1":          "",
		"node-labels: a=line":                 "",
	} {
		for _, patch := range []string{
			"{apiVersion: v1alpha1, kind: KubeletConfig, extraArgs: {" + flag + "}}",
			"{apiVersion: v1alpha1, kind: KubeletConfig, $patch: delete}\n---\nmachine: {kubelet: {extraArgs: {" + flag + "}}}",
		} {
			_, err := Render(onTalos(t, "v1.14", "v1.14.1", patch))
			if member == "" {
				assert.NoError(t, err, patch)
			} else {
				assert.ErrorContains(t, err, member, patch)
			}
		}
	}
}

// Req: L-13
//
//test:extended
func TestMachineGetsOnlyWhatItsTalosKnows(t *testing.T) {
	for _, entry := range kinds.Entries() {
		// The error for a protected field names its source.
		isProtected := slices.ContainsFunc(entry.Except, func(row kinds.Row) bool { return row.DecidedBy != "" })
		if entry.Since < 13 || entry.DecidedBy != "" || isProtected {
			continue
		}
		patch := "{apiVersion: v1alpha1, kind: " + entry.Kind
		if document, _ := schematest.New(entry.Kind); reflect.TypeOf(document).Implements(reflect.TypeFor[configdocument.NamedDocument]()) {
			patch += ", name: a"
		}
		older := fmt.Sprintf("v1.%d", entry.Since-1)
		in := onTalos(t, older, older+".0", patch+"}")
		in.Cluster.Spec.KubernetesVersion = "v1.35.0"
		_, err := Render(in)
		assert.ErrorContains(t, err, fmt.Sprintf("needs Talos v1.%d", entry.Since), entry.Kind)
	}

	const field = "{apiVersion: v1alpha1, kind: TimeSyncConfig, ntp: {useNTS: false}}"
	_, err := Render(onTalos(t, "v1.13", "v1.13.9", field))
	require.ErrorContains(t, err, "TimeSyncConfig.ntp.useNTS needs Talos v1.14")
	in := onTalos(t, "v1.13", "v1.14.1", field)
	_, err = Render(in)
	require.NoError(t, err)

	in.Machine.Status.Approval = &v1alpha1.MachineApproval{BootMedium: &v1alpha1.BootMedium{TalosVersion: "v1.13.9"}}
	_, err = Render(in)
	require.ErrorContains(t, err, "needs Talos v1.14", "the Talos of the medium reads it first")

	in = onTalos(t, "v1.13", "v1.13.9", field)
	in.Machine.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt}
	for running, knows := range map[string]bool{"": true, "v1.13.9": false, "v1.14.1": true} {
		in.Machine.Status.TalosVersion = running
		_, err = Render(in)
		assert.Equal(t, knows, err == nil, "an adopted machine that runs %q: %v", running, err)
	}
}

// Req: I-13, L-13
func TestEffectsShowEmptyValuesAndOrder(t *testing.T) {
	const (
		label = "{apiVersion: v1alpha1, kind: KubeNodeConfig, labels: {node-role.kubernetes.io/control-plane: {$patch: delete}}}"
		order = "{apiVersion: v1alpha1, kind: KubeAuthorizerConfig, name: node, $patch: delete}\n---\n" +
			"{apiVersion: v1alpha1, kind: KubeAuthorizerConfig, name: node, type: Node}"
	)
	effects, err := EffectsOf(onTalos(t, "v1.14", "v1.14.1", label, order))
	require.NoError(t, err)
	assert.Len(t, effects.ByPatch["cluster spec.configPatches[0]"].Removed, 1)
	assert.NotEmpty(t, effects.ByPatch["cluster spec.configPatches[1]"].Set)
}

// Req: L-13
func TestNewerFieldsAndValuesNeedTheirTalos(t *testing.T) {
	const disk = "UserVolumeConfig, name: a, volumeType: disk, provisioning: "
	for fields, isNewer := range map[string]bool{
		"LinkConfig, name: eth7, addresses: [{address: 10.3.0.1/24, scope: link}]":            true,
		"UserVolumeConfig, name: a, volumeType: tmpfs, provisioning: {maxSize: 64MiB}":        true,
		"UserVolumeConfig, name: a, volumeType: directory":                                    false,
		disk + `{diskSelector: {match: 'disk.wwid == "a"'}, grow: true}`:                      true,
		disk + `{diskSelector: {match: 'disk.device_mapper_uuid == "a"'}}`:                    true,
		disk + `{diskSelector: {match: 'disk.wwid == "a"'}}`:                                  false,
		"ExistingVolumeConfig, name: a, discovery: {volumeSelector: {match: '!system_disk'}}": true,
		"KubeTalosAPIAccessConfig, allowedRoles: ['os:content-library:reader']":               true,
		"ContainerConfig, name: a, image: r.example/a, lifecycle: {stopTimeout: 1s}":          true,
	} {
		patch := "{apiVersion: v1alpha1, kind: " + fields + "}"
		_, err := Render(onTalos(t, "v1.14", "v1.15.0", patch))
		require.NoError(t, err, fields)
		if _, err = Render(onTalos(t, "v1.14", "v1.14.1", patch)); isNewer {
			assert.ErrorContains(t, err, "needs Talos v1.15", fields)
		} else {
			assert.NoError(t, err, fields)
		}
	}
}

// Req: L-13
func TestEtcdIsProtectedInBothFormats(t *testing.T) {
	const member = "{apiVersion: v1alpha1, kind: EtcdMemberConfig, "
	for _, test := range []struct{ contract, patch, refusal string }{
		{"v1.14", "cluster: {etcd: {extraArgs: {data-dir: /var/a}}}", "Talos itself decides"},
		{"v1.14", "cluster: {etcd: {$patch: delete}}", "bundle decides"},
		{"v1.15", member + "extraArgs: {data-dir: /var/a}}", "Talos itself decides"},
		{"v1.15", member + "$patch: delete}", "a control plane needs etcd"},
		{"v1.15", "{apiVersion: v1alpha1, kind: EtcdCAConfig, acceptedCAs: [a]}", "bundle decides"},
		{"v1.15", "{apiVersion: v1alpha1, kind: EtcdCAConfig, $patch: delete}", "bundle decides"},
	} {
		_, err := Render(onTalos(t, test.contract, "v1.15.0", test.patch))
		assert.ErrorContains(t, err, test.refusal, test.patch)
	}
	_, err := Render(onTalos(t, "v1.15", "v1.15.0", member+"extraArgs: {election-timeout: '5000'}}"))
	assert.NoError(t, err)
}
