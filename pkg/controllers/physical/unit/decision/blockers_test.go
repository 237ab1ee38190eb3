package decision

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
			command := string(NextCommand(StateOf(s.unit))) + suffix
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
		assert.Equal(t, before, Decide(s.facts(true)).Status.Blockers, "facts from the store: %s", events)
	}
}

// Req: A-12
func TestBoundedListBeginsWithFinalBlockers(t *testing.T) {
	for _, count := range []int{1, v1alpha1.MaxBlockers, v1alpha1.MaxBlockers + 1, maxOverridden} {
		var modules []Module
		for i := range count {
			modules = append(modules, moduleIn(long("m", i), v1alpha1.ModuleFault))
		}
		last := &modules[count-1]
		last.connection.problem = runtimeapi.DeviceReplaced
		status := Decide(factsOf(unitIn(isa88.Idle), modules...)).Status
		require.Len(t, status.Blockers, min(count, v1alpha1.MaxBlockers))
		assert.EqualValues(t, count, status.BlockerCount)
		assert.Equal(t, last.Name, status.Blockers[0].Object)
		assert.False(t, status.Blockers[0].Overridable)
	}
}

// Req: A-12, P-16
func TestHoldHasNoBlockers(t *testing.T) {
	for _, state := range isa88.States() {
		for _, name := range []v1alpha1.UnitCommandName{v1alpha1.CommandHold, v1alpha1.CommandStop, v1alpha1.CommandAbort} {
			f := factsOf(unitIn(state), moduleIn("flow", v1alpha1.ModuleFault))
			f.Unit.Status.LastCommand = command(name)
			assert.False(t, f.NeedsConfigErrors(), "%s in %s", name, state)
			assert.Empty(t, Decide(f).Status.Blockers, "%s in %s", name, state)
		}
	}
}

// Req: A-14
func TestReadyWaitsUntilDevicesAreMeasured(t *testing.T) {
	changes := map[string]func(*Module){
		"heartbeat not seen": func(m *Module) { m.connection.problem = runtimeapi.DeviceUnproven },
		"spec changed":       func(m *Module) { m.outdated = true },
	}
	for name, change := range changes {
		f := factsOf(unitIn(isa88.Idle), moduleIn("pump", v1alpha1.ModuleOnline))
		require.Equal(t, "True AsExpected", condition(Decide(f), v1alpha1.ConditionReady), name)
		change(&f.Modules[0])
		d := Decide(f)
		assert.NotEmpty(t, d.Status.Blockers, name)
		assert.Equal(t, "Unknown ModuleNotMeasured", condition(d, v1alpha1.ConditionReady), name)
	}
}

// Req: A-14
func TestBadQualityKeepsUnitUnreadyAfterServerStart(t *testing.T) {
	f := factsOf(unitIn(isa88.Idle), moduleIn("pump", v1alpha1.ModuleOnline))
	f.Unit.Spec.Interlocks = []v1alpha1.Interlock{{Name: "overfill", TagCondition: v1alpha1.TagCondition{Tag: "tank/level"}}}
	f.Runtime.Reported.MissingValues.Overdue = []string{"tank/level"}
	f = storedFacts(f, Decide(f))
	f.Runtime = Runtime{pod: pod, awaited: true}
	assert.Equal(t, "False BadMeasurement", condition(Decide(f), v1alpha1.ConditionReady))
}

// Parts of a blocker come from the runtime, which may be compromised.
func TestStoredBlockersArePrintableAndShort(t *testing.T) {
	long := strings.Repeat("x", maxReportedText)
	listed, _ := storableBlockers([]v1alpha1.UnitBlocker{{Object: "\x1b" + long + "x", Message: "a\x1bb"}})
	assert.Equal(t, []v1alpha1.UnitBlocker{{Object: long, Message: "ab"}}, listed)
}
