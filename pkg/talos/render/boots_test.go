package render

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: L-13
func TestLaterRulesBeginWithTheirRelease(t *testing.T) {
	withPTPRule := []string{"v1.13.11", "v1.14.3", "v1.14.9", "v1.15.0"}
	only115 := []string{"v1.15.0"}
	running := func(talos string, patches ...string) Input {
		in := configuredWith(t, "v1.13", talos, patches...)
		in.Machine.Spec.Network = withPatches().Machine.Spec.Network // It has no time servers.
		return in
	}
	mount := doc("ContainerConfig", "name: a, image: 'r.example/a:1', mounts: [{userVolume: {name: hunter2, destination: /a}}]")
	readOnly := doc("ExistingVolumeConfig",
		`name: hunter2, discovery: {volumeSelector: {match: 'volume.label == "a"'}}, mount: {readOnly: true}`)
	reservation := "machine: {kubelet: {extraConfig: {enforceNodeAllocatable: [pods, kube-reserved], " +
		"kubeReservedCgroup: /taloscontainers, kubeReserved: {memory: 1Gi}}}}"
	for _, tc := range []struct {
		from      string
		patches   []string
		refusedBy []string
		want      string
	}{
		{"v1.13.10", []string{doc("TimeSyncConfig", "ptp: {devices: [/dev/hunter2]}")}, withPTPRule, "PTP device"},
		{"v1.13.10", []string{doc("TimeSyncConfig", "ntp: {servers: [/dev/ptp0]}")}, withPTPRule, "PTP device"},
		{"v1.14.2", []string{"machine: {time: {servers: [/dev/hunter2]}}"}, withPTPRule, "PTP device"},
		{"v1.14.1", []string{mount}, only115, "only a volume that the configuration declares"},
		{"v1.14.1", []string{mount, readOnly}, only115, "option ro"},
		{"v1.14.1", []string{reservation}, only115, "memory reservation"},
	} {
		config, err := Render(running(tc.from, tc.patches...))
		require.NoError(t, err, "%s", tc.patches)
		for _, to := range []string{"v1.13.10", "v1.13.11", "v1.14.2", "v1.14.3", "v1.14.9", "v1.15.0"} {
			if IsBefore(to, tc.from) {
				continue
			}
			refused := slices.Contains(tc.refusedBy, to)
			_, err = Render(running(to, tc.patches...))
			assert.Equal(t, refused, err != nil, "%s on %s: %v", tc.patches, to, err)
			err = CheckBoots(config, tc.from, to)
			if !refused {
				assert.NoError(t, err, "%s to %s", tc.patches, to)
			} else if assert.ErrorContains(t, err, tc.want, "%s to %s", tc.patches, to) {
				assert.NotContains(t, err.Error(), "hunter2")
			}
		}
	}
}
