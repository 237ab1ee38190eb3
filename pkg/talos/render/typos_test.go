package render

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: L-09
func TestPatchErrorsHidePasswords(t *testing.T) {
	const auth = "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: r.example\n"
	const registry = "machine: {registries: {config: {r: {auth: SECRET}}}}"
	for patch, cause := range map[string]string{
		auth + "pasword: SECRET":                                   "decoding: pasword",
		auth + "pasword: SECRET\nusrname: robot":                   "decoding: pasword, usrname",
		auth + "auht: {password: SECRET}":                          "decoding: auht.password",
		auth + "auht:\n  # old: SECRET\n  password: a":             "decoding: auht.password",
		auth + "pasword: SECRET\n---\nmachine: {a: [}":             "decoding: pasword",
		doc("WireguardConfig", "name: wg0, privatKey: SECRET"):     "decoding: privatKey",
		doc("WireguardConfig", "peers: [{presharedKy: SECRET}]"):   "decoding: peers.presharedKy",
		"machine: {files: [{content: unknown keys, mod: SECRET}]}": "unknown keys found during decoding: machine.files.mod",
		registry:                            "line 1",
		registry + "\n---\nmachine: {a: [}": "line 1",
	} {
		for _, password := range []string{"pw1", "hunter2hunter2", "two words"} {
			err := ValidatePatch([]byte(strings.ReplaceAll(patch, "SECRET", password)))
			if assert.ErrorContains(t, err, cause, patch) {
				assert.NotContains(t, err.Error(), password[:3], patch)
			}
		}
	}
}

// Req: L-09
func TestByteOrderMarkOfJoinedFilesIsNamed(t *testing.T) {
	const bom = "\ufeff"
	first := bom + "machine: {type: worker}\r\n"
	assert.NoError(t, ValidatePatch([]byte(first)))
	for second, line := range map[string]string{"---\r\n" + bom: "line 3", bom + "---\r\n": "line 2"} {
		assert.ErrorContains(t, ValidatePatch([]byte(first+second+doc("DiskSMARTConfig", ""))), "(BOM) in "+line)
	}
}

// Req: L-09
func TestFlagWithDashesIsRefused(t *testing.T) {
	for _, kind := range []string{
		"EtcdMemberConfig", "KubeletConfig", "KubeAPIServerConfig", "KubeControllerManagerConfig", "KubeSchedulerConfig", "KubeProxyConfig",
	} {
		for _, name := range []string{"--log-level", "-v"} {
			_, err := Render(in15(doc(kind, "extraArgs: {"+name+": '2'}")))
			assert.ErrorContains(t, err, "must not begin with a dash", kind)
		}
		_, err := Render(in15(doc(kind, "extraArgs: {log-level: '-2'}")))
		assert.NoError(t, err, kind)
	}
	_, err := Render(in15(doc("KubeSchedulerConfig", "$patch: delete"), "cluster: {scheduler: {extraArgs: {--v: '2'}}}"))
	assert.ErrorContains(t, err, "must not begin with a dash")
}
