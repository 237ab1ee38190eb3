package quirks

import (
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/test/talos/machines"
)

const (
	modeAuto     = machineapi.ApplyConfigurationRequest_AUTO
	modeNoReboot = machineapi.ApplyConfigurationRequest_NO_REBOOT
	modeReboot   = machineapi.ApplyConfigurationRequest_REBOOT // Talos 1.13 still has this mode.
)

// only113AsksForReboot tries a file, which all versions of Talos write only while they boot.
func (m *machine) only113AsksForReboot(t *testing.T) {
	m.waitUntilBootstrapIsDue(t)
	data := encode(t, m.patched(t, "machine: {files: [{op: create, path: /var/note, permissions: 0o644, content: text}]}"))
	try := func(mode machineapi.ApplyConfigurationRequest_Mode) (machineapi.ApplyConfigurationRequest_Mode, error) {
		return m.send(t, &machineapi.ApplyConfigurationRequest{Data: data, Mode: mode, DryRun: true})
	}

	chosen, err := try(modeAuto)
	require.NoError(t, err)
	_, withoutReboot := try(modeNoReboot)
	_, withReboot := try(modeReboot)
	if m.documents {
		assert.Equal(t, modeNoReboot, chosen)
		assert.NoError(t, withoutReboot)
		assert.Equal(t, codes.Unimplemented, client.StatusCode(withReboot))
	} else {
		assert.Equal(t, modeReboot, chosen)
		assert.Equal(t, codes.InvalidArgument, client.StatusCode(withoutReboot))
		assert.NoError(t, withReboot)
	}
}

func (m *machine) refusesDocuments(t *testing.T) {
	refused := func(data []byte, text string) {
		_, err := m.send(t, &machineapi.ApplyConfigurationRequest{Data: data, Mode: modeAuto, DryRun: true})
		assert.Equal(t, codes.InvalidArgument, client.StatusCode(err))
		assert.ErrorContains(t, err, text)
	}
	if !m.documents {
		refused(encode(t, m.patched(t, machines.Document("SysctlConfig", `params: {net.core.somaxconn: "4096"}`))), "not registered")
		return
	}
	refused(append(encode(t, m.config), "---\n"+machines.Document("FutureConfig")...), "not registered")
	refused(encode(t, m.patched(t, "machine: {kubelet: {extraArgs: {v: '1'}}}")), "already set in v1alpha1")
	refused(encode(t, m.patched(t, "machine: {nodeLabels: {line: a}}")), "already set in v1alpha1")
}

// refusesPaths tries two patches whose validation has changed with a release.
func (m *machine) refusesPaths(t *testing.T) {
	running := version.MustParseSemantic(mustGet[*runtime.Version](t, m, "version").TypedSpec().Version)
	before := func(release string) bool { return running.LessThan(version.MustParseSemantic(release)) }
	for patch, accepted := range map[string]bool{
		machines.Document("ExtensionServiceConfig", "name: ups", "configFiles: [{content: a, mountPath: /a/../b}]"): before("v1.15.0"),
		machines.Document("EtcFileConfig", "name: iscsi/iscsid.conf", "mode: 0o644", "contents: a"):                 !before("v1.14.8"),
	} {
		_, err := m.send(t, &machineapi.ApplyConfigurationRequest{Data: encode(t, m.patched(t, patch)), Mode: modeAuto, DryRun: true})
		assert.Equal(t, accepted, err == nil, "%s%v", patch, err)
	}
}
