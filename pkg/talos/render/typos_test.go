package render

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: L-09
func TestPatchErrorsHidePasswords(t *testing.T) {
	for _, password := range []string{"pw1", "hunter2hunter2", "two words"} {
		for _, patch := range []string{
			doc("RegistryAuthConfig", "name: r.example\npasword: "+password),
			doc("RegistryAuthConfig", "name: r.example\npasword: "+password+"\nusrname: robot"),
			doc("RegistryAuthConfig", "name: r.example\nauht: {password: "+password+"}"),
			"machine: {registries: {config: {r.example: {auth: {pasword: " + password + "}}}}}",
			"machine: {registries: {config: {r.example: {auth: " + password + "}}}}",
		} {
			if err := ValidatePatch([]byte(patch)); assert.Error(t, err, patch) {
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
