package unit

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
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
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// statusCapacity is the space that package object reserves for the status of a Unit. etcd refuses larger objects.
const statusCapacity = 1 << 20

// storable fails if the decision cannot be stored and read again.
func storable(t *testing.T, f facts, d decision) {
	t.Helper()
	unit := f.unit.DeepCopy()
	unit.Status = d.status
	assert.LessOrEqual(t, unit.Size(), statusCapacity/2)
	text, err := json.Marshal(unit)
	if err == nil {
		err = json.Unmarshal(text, &v1alpha1.Unit{})
	}
	assert.NoError(t, err)
}

func long(prefix string, i int) string {
	return fmt.Sprintf("%s%06d%s", prefix, i, strings.Repeat("x", 253-len(prefix)-6))
}

// Users who may edit the namespace control the runtime's pod. A status that cannot be stored would lose the hold.
//
// Req: P-12, P-16, P-16b
func TestHostileReportedStateCannotBlockHold(t *testing.T) {
	names := make([]string, 400_000)
	for i := range names {
		names[i] = fmt.Sprintf("m%d", i)
	}
	// A text of this size is too large for storable.
	huge := testkit.Cases(statusCapacity/2, 3<<20)
	longName := strings.Repeat("c", 1000)
	east := time.FixedZone("far west", -23*3600)
	const device = v1alpha1.HoldCauseDevice
	flow := deviceDecision("flow").Causes
	for name, localDecision := range map[string]runtimeapi.LocalDecision{
		"400,000 modules":   *deviceDecision(names...),
		"huge texts":        *localDecisionOf(device, strings.Repeat("\xff<", huge/3), strings.Repeat("\x00<", huge/3), "../flow", ""),
		"an unknown cause":  *localDecisionOf("Dance", "", "flow"),
		"without a cause":   {ID: "l", At: begin()},
		"without a time":    {ID: "l", Causes: flow},
		"in the year 10000": {ID: "l", At: time.Date(9999, 12, 31, 23, 59, 59, 0, east), Causes: flow},
		"a very long ID":    {ID: strings.Repeat("l", huge), At: begin(), Causes: flow},
	} {
		for _, state := range []isa88.State{isa88.Running, isa88.Held} {
			t.Run(fmt.Sprintf("%s, %s", name, state), func(t *testing.T) {
				f := factsOf(unitIn(state), moduleIn("flow", v1alpha1.ModuleFault))
				f.runtime.reported.LocalDecision = &localDecision
				f.runtime.reported.Runtime.ConfigError = strings.Repeat("c", 1<<20)
				text := strings.Repeat("\x00<", huge/2)
				f.runtime.reported.FailedStop = &v1alpha1.FailedStop{ID: text, Tag: text, Message: text, ClearedAt: at(0)}
				f.runtime.reported.Refusals = []runtimeapi.Refusal{{IOModule: text, Message: text}}
				for i := range 2000 {
					f.runtime.reported.Blockers = append(f.runtime.reported.Blockers, v1alpha1.UnitBlocker{
						Reason: text, Object: longName, Message: longName, Overridable: true,
					})
					f.runtime.reported.Outstanding = append(f.runtime.reported.Outstanding, runtimeapi.HoldWrite{
						ControlModule: longName, Name: fmt.Sprint(i), Reason: "No",
					})
					f.runtime.reported.UnsafeTags = append(f.runtime.reported.UnsafeTags, fmt.Sprint(i, longName))
					f.runtime.reported.UnknownTags = f.runtime.reported.UnsafeTags
					f.runtime.reported.Modules = append(f.runtime.reported.Modules, runtimeapi.ModuleConnection{
						Name: "flow", UID: "uid-of-flow", Known: true, Reason: longName,
					})
				}
				d := decide(f)
				is := isa88.State(d.status.State)
				assert.False(t, isa88.Holdable(is), "have state %s", is)
				assert.True(t, d.status.FailedStop.Latched())
				assert.False(t, slices.ContainsFunc(d.status.Blockers, func(b v1alpha1.UnitBlocker) bool { return b.Overridable }))
				storable(t, f, d)
				// The second decision is as small, and the local decision is acknowledged.
				f = storedFacts(f, d)
				d = decide(f)
				assert.LessOrEqual(t, len(d.status.Hold.Causes), v1alpha1.MaxHoldCauses)
				storable(t, f, d)
				assert.Equal(t, localDecision.ID, desiredStateOf(f.unit, f.runtime).AcknowledgedDecision)
			})
		}
	}
}

// Req: P-16b
func TestFailedStopKeepsReasonAfterLongNames(t *testing.T) {
	name := strings.Repeat("n", 63)
	tag := name + "/" + name
	message := tag + " was not safe: expected the safe value false, but the device reported true; " + name +
		" refused the safe value of " + tag + ": " + strings.Repeat("r", 200)
	f := factsOf(unitIn(isa88.Held))
	f.runtime.reported.FailedStop = &v1alpha1.FailedStop{ID: "f", Tag: tag, Message: message}
	assert.Equal(t, message, decide(f).status.FailedStop.Message)
}

// Req: P-16
func TestHoldOfThousandsOfModulesFitsStore(t *testing.T) {
	var modules []module
	for i := range 20_000 {
		m := moduleIn(long("m", i), v1alpha1.ModuleFault)
		m.reason = strings.Repeat("R", 128)
		modules = append(modules, m)
	}
	f := factsOf(unitIn(isa88.Running), modules...)
	d := decide(f)
	assert.Equal(t, v1alpha1.UnitHolding, d.status.State)
	assert.Len(t, d.status.Hold.Causes, v1alpha1.MaxHoldCauses)
	storable(t, f, d)

	// An override must leave room for a later hold.
	f.unit = unitIn(isa88.Idle)
	f.unit.Status.LastCommand = command(v1alpha1.CommandStart)
	f.unit.Status.LastCommand.Override = true
	d = decide(f)
	assert.Equal(t, v1alpha1.UnitIdle, d.status.State)
	assert.Equal(t, v1alpha1.CommandRefused, d.status.LastCommand.Outcome)
	f.modules = modules[:maxOverridden]
	d = decide(f)
	assert.Equal(t, v1alpha1.UnitRunning, d.status.State)
	assert.Len(t, d.status.Overridden, maxOverridden)
	storable(t, f, d)
}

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

func TestLocalDecisionWithUnknownCauseHoldsTheUnit(t *testing.T) {
	f := factsOf(unitIn(isa88.Running))
	f.runtime.reported.LocalDecision = localDecisionOf("Dance", "", "flow")
	assert.Equal(t, v1alpha1.HoldCauseSystem, decide(f).status.Hold.Cause())
}
