package machinestate

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// A new version of the manager changed the rendering, and with it all machines (omni#1095).
//
// Req: L-01
func TestNewRenderingAloneSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), controlPlane(1), worker(2))
		w.settle()
		w.stop()
		w.render = func(in render.Input) ([]byte, error) {
			config, err := rendered(in)
			return bytes.Replace(config, []byte("metal-installer"), []byte("other-installer"), 1), err
		}
		w.run()
		w.pass(5 * time.Minute)
		w.expectEffects()
		w.expect(1, v1alpha1.ReasonRenderingChanged, v1alpha1.ReasonAsSent)
		w.expect(2, v1alpha1.ReasonRenderingChanged)

		w.node(2).Fail(machine.OpDial, nodeerror.Unreachable)
		w.pass(longInterval)
		w.expect(2, v1alpha1.ReasonNotObserved)
		w.node(2).Recover(machine.OpDial)

		// The control plane does not wait for the worker, which gets nothing.
		w.edit(1, label)
		w.pass(5 * time.Minute)
		w.expectEffects("apply configuration NO_REBOOT 001")
		w.expect(1, v1alpha1.ReasonUpToDate)
		running, _ := w.node(1).Configuration()
		assert.Contains(t, string(running), "other-installer")
	})
}
