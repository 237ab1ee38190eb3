package unit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// randomScene returns a Unit at which generated events have happened, and these events. The same seed gives the same scene.
func randomScene(t *testing.T, seed uint64) (*scene, []string) {
	r := rand.New(rand.NewPCG(seed, 0))
	states := []isa88.State{isa88.Idle, isa88.Held, isa88.Complete, isa88.Stopped, isa88.Aborted}
	s := newScene(states[r.IntN(len(states))])
	possible := []string{
		"has an interlock", "has sequences", "has sequences", "has safeWhen", "interlock trips", "tag invalid", "Unit deleted",
		"another tag writes the same output", "runtime unresponsive", "runtime refuses its configuration", "equipment safe",
		"equipment not safe", "runtime done", "runtime held the Unit because of pump", "start runs the pump", "reset drains the tank",
	}
	for _, format := range []string{
		"%s Fault", "%s Offline", "%s Unknown", "%s deleted", "%s changed", "%s halted", "%s replaced", "%s too slow",
		"%s out of service for 1h", "runtime loses %s", "safe value outside the range of %s",
	} {
		possible = append(possible, fmt.Sprintf(format, []string{"pump", "valve"}[r.IntN(2)]))
	}
	events := []string{string(s.unit.Status.State)}
	for range r.IntN(6) {
		events = append(events, possible[r.IntN(len(possible))])
	}
	require.Empty(t, s.apply(events[1:]), events)
	return s, events
}

// Req: A-12
func TestStatusPredictsOutcomeOfCommand(t *testing.T) {
	outcomes := map[v1alpha1.CommandOutcome]int{}
	seeds := testkit.Cases(60, 300)
	for seed := range uint64(seeds) {
		for _, suffix := range []string{"", " with override"} {
			s, events := randomScene(t, seed)
			shown := s.unit.Status.Blockers
			refusing := slices.DeleteFunc(slices.Clone(shown), func(b v1alpha1.UnitBlocker) bool { return b.Overridable && suffix != "" })
			command := string(nextCommand(stateOf(s.unit))) + suffix
			require.Empty(t, s.apply([]string{command}))
			record := s.unit.Status.LastCommand
			outcomes[record.Outcome]++
			scenario := strings.Join(append(events, command), "; ")
			switch record.Outcome {
			case v1alpha1.CommandDone:
				assert.Empty(t, refusing, scenario)
				assert.Equal(t, shown, record.Blockers, scenario)
			case v1alpha1.CommandRefused:
				assert.NotEmpty(t, refusing, scenario)
				assert.Equal(t, refusing, record.Blockers, scenario)
			default:
				require.Len(t, refusing, 1, scenario)
				assert.Equal(t, v1alpha1.ReasonSafeStateUnknown, refusing[0].Reason, scenario)
			}
		}
	}
	assert.Greater(t, outcomes[v1alpha1.CommandDone], seeds/3)
	assert.Greater(t, outcomes[v1alpha1.CommandRefused], seeds/3)
}

// Req: A-12
func TestBlockersDoNotFollowTimeOrValues(t *testing.T) {
	for seed := range testkit.Cases[uint64](40, 200) {
		s, events := randomScene(t, seed)
		before := s.unit.Status.Blockers
		for i := range s.runtime().Reported.Interlocks {
			s.runtime().Reported.Interlocks[i].Message = "tank/level is 94, above 90"
		}
		require.Empty(t, s.apply([]string{"10m later"}))
		assert.Equal(t, before, s.unit.Status.Blockers, events)
		assert.Equal(t, before, decide(s.facts(true)).status.Blockers, "facts from the store: %s", events)
	}
}

// Req: A-12
func TestBoundedListBeginsWithFinalBlockers(t *testing.T) {
	for _, count := range []int{1, v1alpha1.MaxBlockers, v1alpha1.MaxBlockers + 1, maxOverridden} {
		var modules []module
		for i := range count {
			modules = append(modules, moduleIn(long("m", i), v1alpha1.ModuleFault))
		}
		last := &modules[count-1]
		last.connection.problem = runtimeapi.DeviceReplaced
		status := decide(factsOf(unitIn(isa88.Idle), modules...)).status
		require.Len(t, status.Blockers, min(count, v1alpha1.MaxBlockers))
		assert.EqualValues(t, count, status.BlockerCount)
		assert.Equal(t, last.name, status.Blockers[0].Object)
		assert.False(t, status.Blockers[0].Overridable)
	}
}

// Req: A-12, P-16
func TestHoldHasNoBlockers(t *testing.T) {
	for _, state := range isa88.States() {
		for _, name := range []v1alpha1.UnitCommandName{v1alpha1.CommandHold, v1alpha1.CommandStop, v1alpha1.CommandAbort} {
			f := factsOf(unitIn(state), moduleIn("flow", v1alpha1.ModuleFault))
			f.unit.Status.LastCommand = command(name)
			assert.False(t, f.needsConfigErrors(), "%s in %s", name, state)
			assert.Empty(t, decide(f).status.Blockers, "%s in %s", name, state)
		}
	}
}

// Req: A-12
func TestFaultCausesOneWriteOfIdleUnit(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1))
		time.Sleep(time.Minute)
		require.Empty(t, p.want("mixer", isa88.Idle).Status.Blockers)
		writes := p.countWrites()
		p.module("flow", v1alpha1.ModuleFault)
		time.Sleep(time.Minute)
		want := v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonModuleFault, Object: "flow", Overridable: true, Message: "flow is Fault (Told)"}
		assert.Equal(t, []v1alpha1.UnitBlocker{want}, p.want("mixer", isa88.Idle).Status.Blockers)
		assert.EqualValues(t, 1, writes.Load())
	})
}

func (p *plant) countWrites() *atomic.Int32 {
	var writes atomic.Int32
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored = func(*v1alpha1.Unit) { writes.Add(1) }
	return &writes
}

// Req: A-12
func TestFlappingBlockerIsStoredOncePerSecond(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1))
		time.Sleep(time.Minute)
		writes := p.countWrites()
		for i := range 1000 {
			p.runtimes.set("mixer", func(r *fakeRuntime) {
				r.reported.OutOfRange = []runtimeapi.HoldWrite{{ControlModule: "mixer", Name: "t000", Message: fmt.Sprint(i)}}
			})
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(2 * blockerPause)
		blockers := p.want("mixer", isa88.Idle).Status.Blockers
		require.Len(t, blockers, 1)
		assert.Equal(t, "safe value of mixer/t000: 999", blockers[0].Message)
		assert.LessOrEqual(t, writes.Load(), int32(12))
	})
}

// Req: A-12, S-08
func TestBlockersFollowEditsOfOtherUnits(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("mixer", isa88.Idle, "flow")
		p.unit("press", isa88.Idle)
		p.store(moduleOfTags, writerOf("mixer", 1))
		p.store(moduleOfTags, writerOf("press", 2))
		p.lead()
		for generation, register := range []int{1, 2, 1, 3} {
			press := writerOf("press", register)
			press.Generation = int64(generation + 2)
			p.store(moduleOfTags, press)
			time.Sleep(2 * blockerPause)
			blockers := p.want("mixer", isa88.Idle).Status.Blockers
			assert.Equal(t, register == 1, len(blockers) > 0, "register %d: %v", register, blockers)
		}
	})
}

// Req: A-12, P-14
func TestBlockersFollowStatusOfControlModule(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1))
		for _, reason := range []string{v1alpha1.ReasonTagInvalid, v1alpha1.ReasonResolved} {
			member := writerOf("mixer", 1)
			member.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReferencesResolved, Reason: reason}}
			p.store(moduleOfTags, member)
			time.Sleep(2 * blockerPause)
			assert.Equal(t, reason == v1alpha1.ReasonTagInvalid, len(p.want("mixer", isa88.Idle).Status.Blockers) > 0, reason)
		}
	})
}

// Req: A-12
func TestNewServerDoesNotRewriteBlockers(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.module("level", v1alpha1.ModuleFault)
		p.unit("mixer", isa88.Idle, "flow", "level")
		first := p.lead()
		require.Len(t, p.want("mixer", isa88.Idle).Status.Blockers, 1)
		first.crash()
		p.measured("flow", false)
		writes := p.countWrites()
		p.lead()
		time.Sleep(time.Minute)
		assert.Zero(t, writes.Load())
	})
}

// Req: A-14
func TestReadyWaitsUntilDevicesAreMeasured(t *testing.T) {
	changes := map[string]func(*module){
		"heartbeat not seen": func(m *module) { m.connection.problem = runtimeapi.DeviceUnproven },
		"spec changed":       func(m *module) { m.outdated = true },
	}
	for name, change := range changes {
		f := factsOf(unitIn(isa88.Idle), moduleIn("pump", v1alpha1.ModuleOnline))
		require.Equal(t, "True AsExpected", condition(decide(f), v1alpha1.ConditionReady), name)
		change(&f.modules[0])
		d := decide(f)
		assert.NotEmpty(t, d.status.Blockers, name)
		assert.Equal(t, "Unknown ModuleNotMeasured", condition(d, v1alpha1.ConditionReady), name)
	}
}

// Req: A-14
func TestBadQualityKeepsUnitUnreadyAfterServerStart(t *testing.T) {
	f := factsOf(unitIn(isa88.Idle), moduleIn("pump", v1alpha1.ModuleOnline))
	f.unit.Spec.Interlocks = []v1alpha1.Interlock{{Name: "overfill", TagCondition: v1alpha1.TagCondition{Tag: "tank/level"}}}
	f.runtime.reported.MissingValues.Overdue = []string{"tank/level"}
	f = storedFacts(f, decide(f))
	f.runtime = runtime{pod: pod, awaited: true}
	assert.Equal(t, "False BadMeasurement", condition(decide(f), v1alpha1.ConditionReady))
}

// Parts of a blocker come from the runtime, which may be compromised.
func TestStoredBlockersArePrintableAndShort(t *testing.T) {
	long := strings.Repeat("x", maxReportedText)
	listed, _ := storableBlockers([]v1alpha1.UnitBlocker{{Object: "\x1b" + long + "x", Message: "a\x1bb"}})
	assert.Equal(t, []v1alpha1.UnitBlocker{{Object: long, Message: "ab"}}, listed)
}
