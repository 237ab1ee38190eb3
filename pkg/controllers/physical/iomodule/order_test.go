package iomodule

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// hookedClient calls beforeWrite before each write of a status. Unlike a reactor, that function does not hold the fake's lock.
type hookedClient struct {
	physicalclient.IOModulesGetter
	physicalclient.IOModuleInterface
	beforeWrite func(name string)
}

func (c hookedClient) IOModules(namespace string) physicalclient.IOModuleInterface {
	c.IOModuleInterface = c.IOModulesGetter.IOModules(namespace)
	return c
}

func (c hookedClient) UpdateStatus(ctx context.Context, m *v1alpha1.IOModule, o metav1.UpdateOptions) (*v1alpha1.IOModule, error) {
	c.beforeWrite(m.Name)
	return c.IOModuleInterface.UpdateStatus(ctx, m, o)
}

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
	synctest.Test(t, func(t *testing.T) {
		s, cancel := siteAtRest(t, clock.RealClock{}, nil, objects)
		s.controller.CanHold = func(module types.NamespacedName) bool { return module == nn(ns, "required") }
		// No IOModule is stored before all others wait.
		waiting := make(chan struct{})
		var mu sync.Mutex
		var stored []string
		s.controller.Client = hookedClient{IOModulesGetter: s.controller.Client, beforeWrite: func(name string) {
			<-waiting
			// In virtual time, each worker then stores one IOModule in each round.
			time.Sleep(100 * time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			stored = append(stored, name)
		}}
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
	})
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
