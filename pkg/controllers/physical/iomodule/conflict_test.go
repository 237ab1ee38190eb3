package iomodule

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// The controller reports an unstored fault until it is stored or over, or the IOModule is deleted.
//
// Req: P-16b
func TestUnstoredFaultIsReported(t *testing.T) {
	for _, tc := range []struct {
		name string
		// then ends the unstored fault. heals: the store accepts writes again.
		then  func(s *site)
		heals bool
	}{
		{"space in the store", func(*site) {}, true},
		{"device connected again", func(s *site) { s.probe.say(says("flow", true, true, probeapi.ReasonConnected)) }, false},
		{"module deleted", func(s *site) {
			require.NoError(s.t, s.ours.PhysicalV1alpha1().IOModules(ns).Delete(s.ctx, "flow", metav1.DeleteOptions{}))
		}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, clock.RealClock{}, []runtime.Object{listing(`{"name":"flow"}`), running("p1")},
					[]runtime.Object{modbus("flow")})
				s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
				s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
				flow := nn(ns, "flow")
				assert.False(t, s.controller.Unstored(flow), "stored state reported as unstored")
				var calls atomic.Int64
				s.unstoredChanges.Subscribe(func(module types.NamespacedName) {
					assert.Equal(t, flow, module)
					calls.Add(1)
				})
				s.full.Store(true)
				s.probe.say(says("flow", true, false, "Timeout"))
				s.eventually("unstored fault reported", func() bool { return s.controller.Unstored(flow) && calls.Load() == 1 })
				s.eventually("repeated writes without a new notification", func() bool { return s.noSpace.Load() > 3 })
				s.full.Store(!tc.heals)
				tc.then(s)
				s.eventually("end of the unstored fault reported", func() bool { return !s.controller.Unstored(flow) && calls.Load() == 2 })
			})
		})
	}
}
