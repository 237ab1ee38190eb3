package unit

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// A client changes the Unit between a read and a write of the controller. The store reserves the Unit only for a moment, so the controller
// has no time to read all IOModules.
//
// Req: P-16, P-16a
func TestConflictOfHoldCostsOneRead(t *testing.T) {
	for _, what := range []string{"a fault", "a deleted module"} {
		t.Run(what, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				var many []string
				for i := range 40 {
					many = append(many, fmt.Sprintf("m%d", i))
					p.module(many[i], v1alpha1.ModuleOnline)
				}
				p.unit("reactor", isa88.Running, many...)
				p.lead()
				p.want("reactor", isa88.Running)
				writes := 0
				held := 0
				var calls []string
				p.mu.Lock()
				p.stored = func(u *v1alpha1.Unit) {
					if held == 0 && u.Status.State == v1alpha1.UnitHolding {
						held = writes
						if assert.NotNil(t, u.Status.Hold) {
							assert.Equal(t, v1alpha1.UnitRunning, u.Status.Hold.PreviousState)
							assert.Len(t, u.Status.Writes, 1)
							assert.NotEmpty(t, u.Labels["n"])
						}
					}
				}
				p.mu.Unlock()
				p.hook(func(call string, _ int) error {
					if writes > 0 && held == 0 {
						calls = append(calls, call)
					}
					if call == "update units" && writes < 2 {
						writes++
						p.change("reactor", func(u *v1alpha1.Unit) {
							u.Labels = map[string]string{"n": fmt.Sprint(writes)}
							u.Status.Writes = []v1alpha1.TagWriteRecord{{Value: fmt.Sprint(writes), Outcome: v1alpha1.WritePending}}
						})
					}
					return nil
				}, nil)
				if what == "a fault" {
					p.module("m7", v1alpha1.ModuleFault)
				} else {
					p.deleteModule("m7")
				}
				time.Sleep(5 * time.Second)
				p.want("reactor", isa88.Held)
				assert.Equal(t, 2, held)
				if what == "a fault" {
					assert.Equal(t, []string{"get units", "update units", "get units", "update units"}, calls)
				}
			})
		})
	}
}

// The store refuses the state of an IOModule, so this controller does not see the fault.
//
// Req: P-16b
func TestUnstoredFaultWithholdsDesiredState(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		state := func(unit string) isa88.State {
			p.runtimes.mu.Lock()
			defer p.runtimes.mu.Unlock()
			return p.runtimes.of(unit).desired.State
		}
		for _, name := range []string{"flow", "level"} {
			p.module(name, v1alpha1.ModuleOnline)
		}
		p.unit("reactor", isa88.Running, "flow", "level")
		p.unit("tank", isa88.Running, "level")
		p.unit("idle", isa88.Idle, "flow")
		p.lead()
		p.fails("flow", true)
		synctest.Wait()
		// Another reconcile changes nothing.
		p.runtimes.set("reactor", func(u *fakeRuntime) { u.reported.Runtime.BootID = "another" })
		time.Sleep(2 * storePollPeriod)
		reactor := state("reactor")
		tank := state("tank")
		idle := state("idle")
		assert.Empty(t, reactor)
		assert.Equal(t, isa88.Running, tank)
		assert.Equal(t, isa88.Idle, idle)
		p.want("reactor", isa88.Running)
		p.fails("flow", false)
		synctest.Wait()
		assert.Equal(t, isa88.Running, state("reactor"), "after the fault is stored")
	})
}

// A runtime that gets the desired state Running never holds by itself. So it must get none while the server cannot store a hold.
//
// Req: P-16b
func TestRefusedHoldWithholdsDesiredState(t *testing.T) {
	no := errors.New("etcdserver: mvcc: database space exceeded")
	key := types.NamespacedName{Namespace: ns, Name: "reactor"}
	desired := func(p *plant) runtimeapi.DesiredState {
		p.runtimes.mu.Lock()
		defer p.runtimes.mu.Unlock()
		return p.runtimes.of(key.Name).desired
	}
	for name, test := range map[string]struct {
		fails string
		fault bool
		wait  time.Duration
		then  isa88.State
	}{
		"hold refused":               {fails: "update units", fault: true, wait: time.Second, then: isa88.Held},
		"no response from the store": {fails: "", wait: 2 * storePollPeriod, then: isa88.Running},
		"modules not readable":       {fails: "list iomodules", wait: 2 * storePollPeriod, then: isa88.Running},
		"every write refused":        {fails: "update units", fault: true, wait: 2 * storePollPeriod, then: isa88.Held},
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.module("flow", v1alpha1.ModuleOnline)
				p.unit("reactor", isa88.Running, "flow")
				p.lead()
				p.want("reactor", isa88.Running)
				require.Equal(t, isa88.Running, desired(p).State)
				p.hook(func(call string, _ int) error {
					if strings.HasPrefix(call, test.fails) {
						return no
					}
					return nil
				}, nil)
				if test.fault {
					p.module("flow", v1alpha1.ModuleFault)
				}
				time.Sleep(test.wait)
				synctest.Wait()
				// Another reconcile changes nothing.
				p.runtimes.set("reactor", func(u *fakeRuntime) { u.reported.Runtime.BootID = "another" })
				synctest.Wait()
				got := desired(p)
				assert.False(t, isa88.Holdable(got.State), "have desired state %+v", got)
				p.hook(nil, nil)
				time.Sleep(storePollPeriod)
				p.want("reactor", test.then)
				assert.Equal(t, test.then, desired(p).State)
			})
		})
	}
}
