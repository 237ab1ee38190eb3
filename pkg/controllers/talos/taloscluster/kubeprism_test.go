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
	const turnOff = "set readinessCheck: false"
	rebootFirst := func(waiting, first int) map[int]string {
		return map[int]string{waiting: "Reboot " + nodeName(first) + " first"}
	}
	for title, c := range map[string]struct {
		running, desired patches
		// refused has a part of the message for each machine that must get nothing.
		refused map[int]string
		// workerOff switches the worker off before the server starts.
		workerOff bool
	}{
		"worker keeps its check": {
			running: patches{nil, nil}, desired: patches{refusing, nil}, refused: map[int]string{1: turnOff},
		},
		"worker has not rebooted": {
			running: patches{nil, nil}, desired: patches{refusing, {noCheck}}, refused: rebootFirst(1, 2),
		},
		"worker has rebooted": {running: patches{nil, {noCheck}}, desired: patches{refusing, {noCheck}}},
		"worker is off": {
			running: patches{nil, nil}, desired: patches{refusing, {noCheck}}, refused: rebootFirst(1, 2), workerOff: true,
		},
		"updated worker is off": {running: patches{nil, {noCheck}}, desired: patches{refusing, {noCheck}}, workerOff: true},
		"worker adds its check": {
			running: patches{refusing, {noCheck}}, desired: patches{refusing, nil}, refused: map[int]string{2: turnOff},
		},
		"both add the check": {
			running: patches{refusing, {noCheck}}, desired: patches{nil, nil}, refused: rebootFirst(2, 1),
		},
		"already cut off":     {running: patches{refusing, nil}, desired: patches{refusing, {otherChange}}},
		"first control plane": {running: patches{nil, nil, nil}, desired: patches{refusing, refusing, nil}},
		"last control plane": {
			running: patches{refusing, nil, nil}, desired: patches{refusing, refusing, nil}, refused: map[int]string{2: turnOff},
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
			worker := len(c.running)
			if c.workerOff {
				s.switchOff(worker)
			}
			s.start()
			s.pass(time.Second)
			for i := range c.running {
				upToDate := s.condition(i+1, v1alpha1.ConditionUpToDate)
				switch message, refused := c.refused[i+1]; {
				case c.workerOff && i+1 == worker:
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
