package iomodule

import (
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/probeapi"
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

// A user changes labels again and again, each time before the controller's write.
//
// Req: P-16
func TestConstantEditsDoNotDelayFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		module := modbus("flow")
		s := newSite(t, clock.RealClock{}, []runtime.Object{listing(`{"name":"flow"}`), running("p1")}, []runtime.Object{module})
		s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		s.refuse.Store(math.MaxInt32)
		s.probe.say(says("flow", true, false, "Timeout"))
		s.await("flow", v1alpha1.ModuleFault, "Timeout")
		assert.NotEqualValues(t, math.MaxInt32, s.refuse.Load(), "want at least one")

		// An edit in the meantime does not matter, unless it changes the device.
		edited := s.module("flow").DeepCopy()
		edited.Generation--
		status := *edited.Status.DeepCopy()
		status.Message = "stored"
		assert.NoError(t, s.controller.storeAnyway(t.Context(), edited, status), "write after an edit")
		edited.Spec.Modbus.Endpoint = "tcp://192.0.2.99"
		assert.Error(t, s.controller.storeAnyway(t.Context(), edited, status), "verdict for another device stored")

		// A status that has changed is not overwritten.
		stale := module.DeepCopy()
		stale.UID = s.module("flow").UID
		stale.Status.State = v1alpha1.ModuleOnline
		var patches atomic.Int64
		s.ours.PrependReactor("patch", "iomodules", func(clienttesting.Action) (bool, runtime.Object, error) {
			patches.Add(1)
			return true, nil, apierrors.NewInvalid(v1alpha1.SchemeGroupVersion.WithKind("IOModule").GroupKind(), "flow", nil)
		})
		err := s.controller.storeAnyway(t.Context(), stale, v1alpha1.IOModuleStatus{
			State: v1alpha1.ModuleUnknown, LastTransitionTime: &metav1.Time{},
		})
		require.True(t, apierrors.IsConflict(err), err)
		assert.EqualValues(t, 1, patches.Load())
	})
}
