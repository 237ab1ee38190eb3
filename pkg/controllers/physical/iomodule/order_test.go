package iomodule

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// A network switch fails in another namespace, and 1,500 IOModules change at the same time.
//
// Req: S-09
func TestOtherNamespacesDoNotDelayFaults(t *testing.T) {
	objects := []runtime.Object{modbus("required"), modbus("other")}
	for i := range 1500 {
		module := modbus(fmt.Sprintf("silent-%04d", i))
		module.Namespace = "another-site"
		objects = append(objects, module)
	}
	s, cancel := siteAtRest(t, clock.RealClock{}, nil, objects)
	s.controller.CanHold = func(module types.NamespacedName) bool { return module == nn(ns, "required") }
	// No IOModule is stored before all others wait.
	waiting := make(chan struct{})
	var mu sync.Mutex
	var stored []string
	s.ours.PrependReactor("update", "iomodules", func(action clienttesting.Action) (bool, runtime.Object, error) {
		<-waiting
		// A write takes a moment. Otherwise a worker that waits for the fake store could wait for many writes of others.
		time.Sleep(2 * time.Millisecond)
		mu.Lock()
		defer mu.Unlock()
		stored = append(stored, action.(clienttesting.UpdateAction).GetObject().(*v1alpha1.IOModule).Name)
		return false, nil, nil
	})
	s.start(cancel, s.controller.Run)
	s.eventually("all modules are in the queue", func() bool { return s.controller.queue.Len() >= len(objects)-workers })
	close(waiting)
	place := func(name string) int {
		mu.Lock()
		defer mu.Unlock()
		return slices.Index(stored, name)
	}
	s.eventually("both modules stored", func() bool { return place("required") >= 0 && place("other") >= 0 })
	// Each worker has one when the required device is next, and may take another one.
	assert.LessOrEqual(t, place("required"), 2*workers)
	assert.LessOrEqual(t, place("other"), 4*workers)
}

// Req: I-06
func TestDetectedIsWhenProbeReportedFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cancel := siteAtRest(t, clock.RealClock{}, []runtime.Object{listing(`{"name":"flow"}`), running("p1")},
			[]runtime.Object{modbus("flow")})
		s.controller.CanHold = func(types.NamespacedName) bool { return true }
		s.start(cancel, s.controller.Run)
		s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		detected := func() time.Time { return s.controller.Detected(nn(ns, "flow")) }

		// At first the store has no space for the failure.
		s.full.Store(true)
		before := time.Now()
		s.probe.say(says("flow", true, false, "Timeout"))
		s.eventually("the first write fails", func() bool { return s.noSpace.Load() > 0 })
		after := time.Now()
		s.eventually("another write fails", func() bool { return s.noSpace.Load() > 2 })
		s.full.Store(false)
		s.await("flow", v1alpha1.ModuleFault, "Timeout")
		at := detected()
		assert.False(t, at.Before(before))
		assert.False(t, at.After(after))

		s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
		s.eventually("the failure is forgotten", func() bool { return detected().IsZero() })
	})
}
