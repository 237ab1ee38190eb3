package taloscluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: L-11, L-13
func TestKubePrismKeepsAnAPIServer(t *testing.T) {
	t.Parallel()
	var (
		noCheck     = v1alpha1.ConfigPatch{Inline: "{apiVersion: v1alpha1, kind: KubePrismConfig, readinessCheck: false}"}
		noAnonymous = v1alpha1.ConfigPatch{Inline: "{apiVersion: v1alpha1, kind: KubeAPIServerConfig, $patch: delete}"}
		otherChange = v1alpha1.ConfigPatch{Inline: firewallRule("8080", "{subnet: 0.0.0.0/0}")}
	)
	// patches has those of each machine. The last machine is the only worker.
	type patches [][]v1alpha1.ConfigPatch
	refusing := []v1alpha1.ConfigPatch{noAnonymous, noCheck}
	for title, c := range map[string]struct {
		running, desired patches
		// refused has a part of the message for each machine that must get nothing.
		refused map[int]string
	}{
		"worker keeps its check":  {patches{nil, nil}, patches{refusing, nil}, map[int]string{1: "Then reboot " + nodeName(2)}},
		"worker has not rebooted": {patches{nil, nil}, patches{refusing, {noCheck}}, map[int]string{1: "Then reboot " + nodeName(2)}},
		"worker has rebooted":     {patches{nil, {noCheck}}, patches{refusing, {noCheck}}, nil},
		"worker adds its check":   {patches{refusing, {noCheck}}, patches{refusing, nil}, map[int]string{2: "readinessCheck: false"}},
		"already cut off":         {patches{refusing, nil}, patches{refusing, {otherChange}}, nil},
		"first control plane":     {patches{nil, nil, nil}, patches{refusing, refusing, nil}, nil},
		"last control plane": {
			patches{refusing, nil, nil}, patches{refusing, refusing, nil}, map[int]string{2: "Then reboot " + nodeName(3)},
		},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, len(c.running)-1, 1, "v1.15.0")
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.VersionContract = "v1.15" })
			for i := range c.running {
				s.editSpec(i+1, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = c.running[i] })
				s.install(i + 1)
				s.editSpec(i+1, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = c.desired[i] })
			}
			s.start()
			s.pass(time.Second)
			for i := range c.running {
				upToDate := s.condition(i+1, v1alpha1.ConditionUpToDate)
				switch message, refused := c.refused[i+1]; {
				case refused:
					assert.Contains(t, upToDate, "False ChangeRefused")
					assert.Contains(t, upToDate, message)
				case assert.ObjectsAreEqual(c.running[i], c.desired[i]):
					assert.Contains(t, upToDate, "True")
				default:
					assert.Contains(t, upToDate, "False RebootRequired")
				}
			}
		})
	}
}
