package iomodule

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// Req: P-16c
func TestOnlyNewResultsConfirmModule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		module := modbus("flow")
		old := running("p1")
		module.Status = v1alpha1.IOModuleStatus{
			State: v1alpha1.ModuleOnline, Reason: probeapi.ReasonConnected, ProbePodName: "network-io-probe", ObservedGeneration: 1,
		}
		old.CreationTimestamp = metav1.NewTime(begin().Add(-time.Hour))
		s := newSite(t, clocktesting.NewFakeClock(begin()), []runtime.Object{listing(`{"name":"flow"}`), old},
			[]runtime.Object{module, modbus("zz")})
		s.probe.mu.Lock()
		s.probe.unresponsive = true
		s.probe.mu.Unlock()
		s.probe.breakStreams(true)
		confirmed := func() bool { return s.controller.Confirmed(nn(ns, "flow"), s.module("flow").UID) }
		s.await("zz", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		assert.Equal(t, v1alpha1.ModuleOnline, s.module("flow").Status.State, "module confirmed by the stored status of a previous leader")
		assert.False(t, confirmed())
		s.probe.mu.Lock()
		s.probe.modules = map[string]probeapi.ModuleState{"flow": says("flow", true, true, probeapi.ReasonConnected)}
		s.probe.mu.Unlock()
		s.probe.breakStreams(false)
		s.updatePod(running("p2"))
		s.eventually("module confirmed", confirmed)
		assert.False(t, s.controller.Confirmed(nn(ns, "flow"), "another"))
		assert.False(t, s.controller.Confirmed(nn(ns, "nowhere"), ""))
		assert.False(t, s.controller.Confirmed(nn("elsewhere", "flow"), s.module("flow").UID))
		s.probe.say(says("flow", true, false, "Timeout"))
		s.eventually("module no longer confirmed", func() bool { return !confirmed() })
		s.probe.say(says("flow", false, false, probeapi.ReasonMeasuring))
		s.await("flow", v1alpha1.ModuleUnknown, "NotMeasured")
		assert.False(t, confirmed(), "module confirmed without a measurement")
	})
}

// Req: P-05, P-16c
func TestOnlyNewHeartbeatConfirmsSimulation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clocktesting.NewFakeClock(begin())
		beating := func(at time.Time) *v1alpha1.Controller {
			controller := edge(v1alpha1.ControllerSimulated, "")
			controller.Spec.Simulation = true
			controller.Status.LastAlive = &metav1.Time{Time: at}
			return controller
		}
		module := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "sim", UID: "uid-of-sim", Generation: 1},
			Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolSimulation, ControllerRef: &v1alpha1.ControllerReference{Name: "edge"}}}
		s := newSite(t, c, nil, []runtime.Object{beating(begin().Add(-5 * time.Second)), module})
		s.await("sim", v1alpha1.ModuleOnline, v1alpha1.ReasonControllerAlive)
		assert.False(t, s.controller.Confirmed(nn(ns, "sim"), "uid-of-sim"), "module confirmed by a heartbeat from before the start")
		c.Step(time.Second)
		s.updateController(beating(c.Now()))
		s.eventually("module confirmed", func() bool { return s.controller.Confirmed(nn(ns, "sim"), "uid-of-sim") })
		c.Step(heartbeatTimeout)
		assert.False(t, s.controller.Confirmed(nn(ns, "sim"), "uid-of-sim"), "module confirmed after the heartbeats stopped")
	})
}
