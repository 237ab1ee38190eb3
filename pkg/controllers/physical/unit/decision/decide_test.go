package decision

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const (
	ns  = "site-north"
	pod = "unit-runtime-reactor"
)

func begin() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

func at(after time.Duration) *metav1.Time {
	t := metav1.NewTime(begin().Add(after))
	return &t
}

// unitIn returns a stored Unit in a state.
func unitIn(state isa88.State) *v1alpha1.Unit {
	unit := &v1alpha1.Unit{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "reactor", UID: "uid-of-reactor", ResourceVersion: "7", Generation: 1},
		Spec:       v1alpha1.UnitSpec{UnknownHoldAfter: &scalar.Duration{Duration: time.Minute}},
		Status: v1alpha1.UnitStatus{
			State: v1alpha1.UnitState(state), LastTransitionTime: at(-5 * time.Second),
		},
	}
	if state == isa88.Holding || state == isa88.Held || state == isa88.Restarting {
		unit.Status.Hold = &v1alpha1.UnitHold{
			StartedAt: at(-time.Minute), PreviousState: v1alpha1.UnitRunning, Episode: "first",
			Causes: []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseOperator, DetectedAt: at(-time.Minute), Object: "alice"}},
		}
	}
	return unit
}

// moduleIn returns a device that has been in its state for ten seconds.
func moduleIn(name string, state v1alpha1.ModuleState) Module {
	return Module{Name: name, found: true, UID: types.UID("uid-of-" + name), state: state, reason: "Told", since: at(-10 * time.Second),
		Confirmed: state == v1alpha1.ModuleOnline}
}

// factsOf returns live facts of a Unit with a runtime that responds.
func factsOf(unit *v1alpha1.Unit, modules ...Module) Facts {
	episodes := 0
	return Facts{
		Unit: unit, Modules: modules, Live: true, Now: *at(0), InState: 5 * time.Second, TagOf: tagByName,
		Runtime: Runtime{pod: pod, InContact: true, Reported: runtimeapi.ReportedState{
			Runtime: runtimeapi.RuntimeInfo{Unit: unit.Name, UID: string(unit.UID), ConfigHash: "hash"},
			Desired: new(DesiredStateOf(unit, Runtime{})),
		}},
		NewEpisode: func() string { episodes++; return fmt.Sprintf("new-%d", episodes) },
	}
}

func command(name v1alpha1.UnitCommandName) *v1alpha1.UnitCommandRecord {
	return &v1alpha1.UnitCommandRecord{
		ID: "1", Command: name, Actor: "alice", Reason: "batch 7", RequestedAt: at(0), Outcome: v1alpha1.CommandAccepted,
	}
}

func condition(d Result, name string) string {
	c := meta.FindStatusCondition(d.Status.Conditions, name)
	if c == nil {
		return ""
	}
	return string(c.Status) + " " + c.Reason
}

func reasons(d Result) []string {
	var all []string
	for _, e := range d.Events {
		all = append(all, e.Reason)
	}
	return all
}

// storedFacts returns the facts after a decision is stored.
func storedFacts(f Facts, d Result) Facts {
	unit := f.Unit.DeepCopy()
	unit.Status = *d.Status.DeepCopy()
	unit.ResourceVersion += "0"
	f.Unit = unit
	return f
}

// Req: P-16
func TestModuleStatesHoldUnit(t *testing.T) {
	online := moduleIn("flow", v1alpha1.ModuleOnline)
	fault := moduleIn("flow", v1alpha1.ModuleFault)
	offline := moduleIn("flow", v1alpha1.ModuleOffline)
	unknown := moduleIn("flow", v1alpha1.ModuleUnknown)
	long := unknown
	long.since = at(-time.Minute)
	seenLong := unknown
	seenLong.UnknownFor = time.Minute
	missing := Module{Name: "flow"}
	modules := map[string]struct {
		module Module
		cause  v1alpha1.HoldCause // empty: does not hold the Unit
		health string
		alarms bool
	}{
		"Online":                         {online, "", "True " + v1alpha1.ReasonAsExpected, false},
		"Fault":                          {fault, v1alpha1.HoldCauseDevice, "False " + v1alpha1.ReasonModuleFault, true},
		"Offline":                        {offline, v1alpha1.HoldCauseDevice, "False " + v1alpha1.ReasonModuleFault, true},
		"Unknown for a moment":           {unknown, "", "Unknown " + v1alpha1.ReasonModuleUnknown, true},
		"Unknown for a minute, stored":   {long, v1alpha1.HoldCauseDevice, "Unknown " + v1alpha1.ReasonModuleUnknown, true},
		"Unknown for a minute, observed": {seenLong, v1alpha1.HoldCauseDevice, "Unknown " + v1alpha1.ReasonModuleUnknown, true},
		"missing":                        {missing, v1alpha1.HoldCauseDevice, "False " + v1alpha1.ReasonModuleMissing, true},
	}
	// holds are the states that become Holding, adds the states that get another cause.
	holds := []isa88.State{isa88.Starting, isa88.Running, isa88.Restarting}
	adds := []isa88.State{isa88.Holding, isa88.Held}
	for name, m := range modules {
		for _, state := range isa88.States() {
			t.Run(name+" in "+string(state), func(t *testing.T) {
				f := factsOf(unitIn(state), m.module, moduleIn("level", v1alpha1.ModuleOnline))
				f.Runtime.Reported.Desired = nil // no state is done
				d := Decide(f)
				want := state
				if m.cause != "" && slices.Contains(holds, state) {
					want = isa88.Holding
				}
				assert.Equal(t, want, isa88.State(d.Status.State))
				assert.Equal(t, m.health, condition(d, v1alpha1.ConditionEquipmentHealthy))
				hold := d.Status.Hold
				known := f.Unit.Status.Hold
				switch {
				case m.cause != "" && slices.Contains(holds, state):
					require.NotNil(t, hold)
					assert.Equal(t, m.cause, hold.Cause())
					assert.Equal(t, "new-1", hold.Episode)
					assert.Equal(t, v1alpha1.UnitState(state), hold.PreviousState)
					assert.True(t, hold.StartedAt.Equal(at(0)), hold)
					assert.Equal(t, []string{"flow"}, hold.Modules())
					assert.Len(t, hold.Causes, 1)
					got := reasons(d)
					require.Len(t, got, 1)
					assert.Equal(t, v1alpha1.ReasonHeld, got[0])
					assert.Equal(t, corev1.EventTypeWarning, d.Events[0].Type)
					assert.True(t, d.Status.LastTransitionTime.Equal(at(0)), "have transition time %s", d.Status.LastTransitionTime)
				case m.cause != "" && slices.Contains(adds, state):
					assert.Equal(t, v1alpha1.HoldCauseOperator, hold.Cause())
					assert.Equal(t, "first", hold.Episode)
					require.Len(t, hold.Causes, 2)
					assert.Equal(t, m.cause, hold.Causes[1].Cause)
					assert.True(t, hold.StartedAt.Equal(known.StartedAt), hold)
					assert.Contains(t, reasons(d), v1alpha1.ReasonHoldCauseAdded)
				default:
					testkit.Equal(t, known, hold)
					if alarms := m.alarms && m.cause != "" && state == isa88.Completing; alarms {
						assert.NotEmpty(t, d.Events)
					}
				}
				second := Decide(storedFacts(f, d))
				testkit.Equal(t, d.Status, second.Status)
				assert.Empty(t, second.Events, "second decision on the same facts")
			})
		}
	}
}

// Req: P-16
func TestUndefinedModuleStatesAreUnknown(t *testing.T) {
	got := ModuleOf(&v1alpha1.IOModule{Status: v1alpha1.IOModuleStatus{State: "Splendid"}}).state
	assert.Equal(t, v1alpha1.ModuleUnknown, got, "undefined state")
	assert.Equal(t, v1alpha1.ModuleUnknown, ModuleOf(&v1alpha1.IOModule{}).state, "empty state")
}

// Req: P-16
func TestUnknownHoldsByEitherClock(t *testing.T) {
	const limit = time.Minute
	for _, tc := range []struct {
		name  string
		since *metav1.Time
		seen  time.Duration
		limit time.Duration
		holds bool
		// after is the time until the next decision.
		after time.Duration
	}{
		{name: "Unknown just now", since: at(0), limit: limit, after: limit},
		{name: "Unknown for 59 s", since: at(-59 * time.Second), seen: 59 * time.Second, limit: limit, after: time.Second},
		{name: "Unknown for a minute in the store, as after a restart", since: at(-limit), limit: limit, holds: true},
		{name: "Unknown for a minute, clock set back", since: at(time.Hour), seen: limit, limit: limit, holds: true},
		{name: "stored time in the future", since: at(time.Hour), seen: 20 * time.Second, limit: limit, after: 40 * time.Second},
		{name: "clock set ahead", since: at(-time.Hour), seen: time.Second, limit: limit, holds: true},
		{name: "no stored time", seen: 10 * time.Second, limit: limit, after: 50 * time.Second},
		{name: "no stored time, Unknown for a minute", seen: limit, limit: limit, holds: true},
		{name: "never", since: at(-time.Hour), seen: time.Hour},
	} {
		t.Run(tc.name, func(t *testing.T) {
			unit := unitIn(isa88.Running)
			unit.Spec.UnknownHoldAfter.Duration = tc.limit
			m := moduleIn("flow", v1alpha1.ModuleUnknown)
			m.since = tc.since
			m.UnknownFor = tc.seen
			d := Decide(factsOf(unit, m))
			assert.Equal(t, tc.holds, d.Status.State == v1alpha1.UnitHolding)
			if !tc.holds {
				assert.Equal(t, tc.after, d.Recheck)
			}
			if !tc.holds {
				assert.Contains(t, reasons(d), v1alpha1.ReasonModuleUnknown, "want an immediate alarm")
			}
		})
	}
	unit := unitIn(isa88.Running)
	unit.Spec.UnknownHoldAfter = nil
	m := moduleIn("flow", v1alpha1.ModuleUnknown)
	m.since = at(-time.Minute)
	assert.Equal(t, v1alpha1.UnitHolding, Decide(factsOf(unit, m)).Status.State, "no unknownHoldAfter")
}

// Req: P-16
func TestEveryCommandInEveryState(t *testing.T) {
	for _, state := range isa88.States() {
		for _, name := range isa88.Commands() {
			t.Run(string(name)+" in "+string(state), func(t *testing.T) {
				unit := unitIn(state)
				unit.Status.LastCommand = command(v1alpha1.UnitCommandName(name))
				if name == isa88.Clear && isa88.Holds(state) {
					unit.Status.FailedStop = &v1alpha1.FailedStop{ID: "failed"}
				}
				f := factsOf(unit, moduleIn("flow", v1alpha1.ModuleOnline))
				f.Runtime.Reported.Desired = nil
				d := Decide(f)
				want, ok := isa88.Next(state, name)
				if !ok {
					want = state
				}
				if ok && want == isa88.Starting {
					// The Unit has no start sequence.
					want = isa88.Running
				}
				assert.Equal(t, want, isa88.State(d.Status.State))
				outcome := d.Status.LastCommand.Outcome
				switch {
				case ok && outcome != v1alpha1.CommandDone:
					t.Errorf("have outcome %s: %s", outcome, d.Status.LastCommand.Message)
				case !ok && outcome != v1alpha1.CommandRefused && outcome != v1alpha1.CommandSuperseded:
					t.Errorf("have outcome %s", outcome)
				}
				hold := d.Status.Hold
				switch {
				case want == isa88.Running || want == isa88.Idle:
					if hold != nil {
						assert.Equal(t, want, state)
					}
				case name == isa88.Hold && ok && state != want:
					require.NotNil(t, hold)
					assert.Equal(t, v1alpha1.HoldCauseOperator, hold.Cause())
					assert.Equal(t, "alice", hold.Causes[0].Object)
					assert.Contains(t, hold.Causes[0].Message, "batch 7")
					assert.Contains(t, reasons(d), v1alpha1.ReasonHeld)
				}
				next := Decide(storedFacts(f, d))
				assert.Equal(t, d.Status.State, next.Status.State)
				assert.Equal(t, outcome, next.Status.LastCommand.Outcome)
				assert.Empty(t, next.Events)
			})
		}
	}
	unit := unitIn(isa88.Running)
	unit.Status.LastCommand = command("FLY")
	d := Decide(factsOf(unit))
	assert.Equal(t, v1alpha1.UnitRunning, d.Status.State, "undefined command")
	assert.Equal(t, v1alpha1.CommandRefused, d.Status.LastCommand.Outcome, "undefined command")
}

// Req: P-16, P-16c
func TestBlockersRefuseCommandsUnlessOverridden(t *testing.T) {
	ways := map[v1alpha1.UnitCommandName]struct{ from, to isa88.State }{
		v1alpha1.CommandStart:   {isa88.Idle, isa88.Running},
		v1alpha1.CommandRestart: {isa88.Held, isa88.Restarting},
	}
	for _, tc := range []struct {
		name    string
		module  func(*Module)
		runtime func(*Runtime)
		// never: an override does not help.
		never bool
		want  string
	}{
		{name: "fault", module: func(m *Module) {
			m.state = v1alpha1.ModuleFault
			m.reason = "Timeout"
		}, want: "flow is Fault (Timeout)"},
		{name: "Offline module", module: func(m *Module) { m.state = v1alpha1.ModuleOffline }, want: "flow is Offline"},
		{name: "Unknown module", module: func(m *Module) { m.state = v1alpha1.ModuleUnknown }, want: "flow is Unknown"},
		{name: "missing module", module: func(m *Module) { *m = Module{Name: "flow"} }, want: "flow does not exist"},
		{
			name:   "module not measured after its specification changed",
			module: func(m *Module) { m.outdated = true },
			want:   "after its specification changed",
		},
		{
			name:   "module not measured after the server started",
			module: func(m *Module) { m.Confirmed = false },
			want:   "after the server started",
		},
		{name: "no response from the runtime", runtime: func(r *Runtime) { r.InContact = false }, want: "does not respond"},
		{name: "no runtime", runtime: func(r *Runtime) { *r = Runtime{} }, want: "no runtime"},
		{name: "runtime of a previous Unit", runtime: func(r *Runtime) { r.Reported.Runtime.UID = "another" }, want: "has not loaded"},
		{
			name:    "configuration refused by the runtime",
			runtime: func(r *Runtime) { r.Reported.Runtime.ConfigError = "no such tag" },
			want:    "no such tag",
		},
		{
			name:    "decision",
			runtime: func(r *Runtime) { r.Reported.LocalDecision = deviceDecision("flow") },
			never:   true,
			want:    "failed while the server was away",
		},
	} {
		for name, way := range ways {
			for _, override := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %s, override %v", tc.name, name, override), func(t *testing.T) {
					unit := unitIn(way.from)
					unit.Status.LastCommand = command(name)
					unit.Status.LastCommand.Override = override
					m := moduleIn("flow", v1alpha1.ModuleOnline)
					if tc.module != nil {
						tc.module(&m)
					}
					f := factsOf(unit, m, moduleIn("level", v1alpha1.ModuleOnline))
					f.Runtime.Reported.Desired = nil
					if tc.runtime != nil {
						tc.runtime(&f.Runtime)
					}
					d := Decide(f)
					got := d.Status.LastCommand
					switch {
					case override && !tc.never:
						assert.Equal(t, way.to, isa88.State(d.Status.State))
						assert.Equal(t, v1alpha1.CommandDone, got.Outcome)
						assert.Contains(t, got.Message, tc.want)
						if tc.module != nil {
							o := d.Status.Overridden
							require.Len(t, o, 1)
							assert.True(t, overrideApplies(o[0], m), o)
						}
						f = storedFacts(f, d)
						f.Runtime.Reported.Desired = nil
						assert.Equal(t, way.to, isa88.State(Decide(f).Status.State), "overridden module")
					default:
						assert.Equal(t, way.from, isa88.State(d.Status.State))
						assert.Equal(t, v1alpha1.CommandRefused, got.Outcome)
						assert.Contains(t, got.Message, tc.want)
						assert.Contains(t, reasons(d), v1alpha1.ReasonCommandRefused)
						assert.Empty(t, d.Status.Overridden)
					}
					// Facts from a cache do not run a Unit.
					f = factsOf(unit, moduleIn("flow", v1alpha1.ModuleOnline))
					f.Live = false
					f.Runtime.Reported.Desired = nil
					d = Decide(f)
					assert.True(t, d.ReadLive, "cached facts")
					assert.Equal(t, way.from, isa88.State(d.Status.State), "cached facts")
					assert.Equal(t, v1alpha1.CommandAccepted, d.Status.LastCommand.Outcome, "cached facts")
				})
			}
		}
	}
}

// Req: P-16c
func TestDeletedUnitDoesNotStart(t *testing.T) {
	unit := unitIn(isa88.Idle)
	unit.DeletionTimestamp = at(-time.Second)
	unit.Status.LastCommand = command(v1alpha1.CommandStart)
	unit.Status.LastCommand.Override = true
	d := Decide(factsOf(unit, moduleIn("flow", v1alpha1.ModuleOnline)))
	got := d.Status.LastCommand
	assert.Equal(t, v1alpha1.UnitIdle, d.Status.State)
	assert.Equal(t, v1alpha1.CommandRefused, got.Outcome)
	assert.Contains(t, got.Message, "deleted")
	unit.Status.State = v1alpha1.UnitRunning
	unit.Status.LastCommand = nil
	assert.Equal(t, v1alpha1.UnitHolding, Decide(factsOf(unit, moduleIn("flow", v1alpha1.ModuleFault))).Status.State, "Unit being deleted")
}

// Req: S-06
func TestSafeValueOutsideRangeRefusesStart(t *testing.T) {
	reported := []runtimeapi.HoldWrite{{
		ControlModule: "dosing",
		Name:          "rate",
		IOModule:      "flow",
		Reason:        "OutOfRange",
		Message:       "0 is outside the range of IOModule flow itself, 10 to 100",
	}}
	for _, tc := range []struct {
		command v1alpha1.UnitCommandName
		from    isa88.State
		want    v1alpha1.UnitState
		refused bool
	}{
		{v1alpha1.CommandStart, isa88.Idle, v1alpha1.UnitIdle, true},
		{v1alpha1.CommandRestart, isa88.Held, v1alpha1.UnitHeld, true},
		{v1alpha1.CommandHold, isa88.Running, v1alpha1.UnitHolding, false},
		{v1alpha1.CommandStop, isa88.Running, v1alpha1.UnitStopping, false},
	} {
		unit := unitIn(tc.from)
		unit.Status.LastCommand = command(tc.command)
		f := factsOf(unit, moduleIn("flow", v1alpha1.ModuleOnline))
		f.Runtime.Reported.OutOfRange = reported
		d := Decide(f)
		c := d.Status.LastCommand
		assert.Equal(t, tc.want, d.Status.State, tc.command)
		assert.Equal(t, tc.refused, c.Outcome == v1alpha1.CommandRefused, tc.command)
		if tc.refused {
			assert.Contains(t, c.Message, "safe value of dosing/rate: 0 is outside the range", tc.command)
		}
	}
}

// Req: P-16c
func TestOnlyCommandsThatRunUnitExpire(t *testing.T) {
	for _, tc := range []struct {
		age  *metav1.Time
		want v1alpha1.CommandOutcome
	}{
		{at(0), v1alpha1.CommandDone},
		{at(-10 * time.Second), v1alpha1.CommandDone}, // stored times have no fractions of a second
		{at(-11 * time.Second), v1alpha1.CommandExpired},
		{at(-time.Hour), v1alpha1.CommandExpired},
		{at(9 * time.Second), v1alpha1.CommandDone},
		{at(10 * time.Second), v1alpha1.CommandExpired},
		{nil, v1alpha1.CommandExpired},
	} {
		for name, from := range map[v1alpha1.UnitCommandName]isa88.State{
			v1alpha1.CommandStart: isa88.Idle, v1alpha1.CommandRestart: isa88.Held,
		} {
			unit := unitIn(from)
			unit.Status.LastCommand = command(name)
			unit.Status.LastCommand.RequestedAt = tc.age
			d := Decide(factsOf(unit, moduleIn("flow", v1alpha1.ModuleOnline)))
			assert.Equal(t, tc.want, d.Status.LastCommand.Outcome, "%s of %v", name, tc.age)
			assert.Equal(t, tc.want != v1alpha1.CommandDone, isa88.State(d.Status.State) == from, "%s of %v", name, tc.age)
		}
		for name, from := range map[v1alpha1.UnitCommandName]isa88.State{
			v1alpha1.CommandHold: isa88.Running, v1alpha1.CommandStop: isa88.Running, v1alpha1.CommandAbort: isa88.Held,
			v1alpha1.CommandReset: isa88.Stopped,
		} {
			unit := unitIn(from)
			unit.Status.LastCommand = command(name)
			unit.Status.LastCommand.RequestedAt = tc.age
			f := factsOf(unit, moduleIn("flow", v1alpha1.ModuleOnline))
			f.Runtime.Reported.Desired = nil
			assert.Equal(t, v1alpha1.CommandDone, Decide(f).Status.LastCommand.Outcome, "%s of %v", name, tc.age)
		}
	}
}

// Req: P-16, P-16c
func TestFaultAndCommandAtSameTime(t *testing.T) {
	for _, tc := range []struct {
		name    string
		state   isa88.State
		command v1alpha1.UnitCommandName
		want    isa88.State
		outcome v1alpha1.CommandOutcome
	}{
		{"RESTART is refused", isa88.Held, v1alpha1.CommandRestart, isa88.Held, v1alpha1.CommandRefused},
		{"START is refused", isa88.Idle, v1alpha1.CommandStart, isa88.Idle, v1alpha1.CommandRefused},
		{"second RESTART is superseded", isa88.Restarting, v1alpha1.CommandRestart, isa88.Holding, v1alpha1.CommandSuperseded},
		{"STOP is done", isa88.Running, v1alpha1.CommandStop, isa88.Stopping, v1alpha1.CommandDone},
		{"ABORT is done", isa88.Starting, v1alpha1.CommandAbort, isa88.Aborting, v1alpha1.CommandDone},
		{"HOLD holds once", isa88.Running, v1alpha1.CommandHold, isa88.Holding, v1alpha1.CommandDone},
	} {
		t.Run(tc.name, func(t *testing.T) {
			unit := unitIn(tc.state)
			unit.Status.LastCommand = command(tc.command)
			f := factsOf(unit, moduleIn("flow", v1alpha1.ModuleFault))
			d := Decide(f)
			assert.Equal(t, tc.want, isa88.State(d.Status.State))
			assert.Equal(t, tc.outcome, d.Status.LastCommand.Outcome)
			if tc.command == v1alpha1.CommandHold {
				// One hold lists both causes.
				hold := d.Status.Hold
				assert.Len(t, hold.Causes, 2)
				assert.Equal(t, "new-1", hold.Episode)
				assert.Equal(t, v1alpha1.HoldCauseOperator, hold.Cause())
			}
		})
	}
}

// Req: P-16
func TestHoldListsAllCauses(t *testing.T) {
	f := factsOf(unitIn(isa88.Running), moduleIn("flow", v1alpha1.ModuleFault), moduleIn("level", v1alpha1.ModuleOnline),
		moduleIn("valve", v1alpha1.ModuleFault))
	d := Decide(f)
	hold := d.Status.Hold
	require.Len(t, hold.Causes, 2, "two modules fail together")
	require.Equal(t, []string{"flow", "valve"}, hold.Modules(), "two modules fail together")
	require.Len(t, d.Events, 1, "two modules fail together")
	step := func(what string, modules ...Module) {
		t.Helper()
		f = storedFacts(f, d)
		f.Modules = modules
		f.Runtime.Reported.Desired = nil
		d = Decide(f)
		require.Equal(t, "new-1", d.Status.Hold.Episode, what)
		require.Equal(t, v1alpha1.UnitHolding, d.Status.State, what)
	}
	// When an IOModule recovers, only the condition changes.
	flow := moduleIn("flow", v1alpha1.ModuleOnline)
	flow.since = at(time.Second)
	step("one module recovers", flow, moduleIn("level", v1alpha1.ModuleOnline), moduleIn("valve", v1alpha1.ModuleFault))
	assert.Len(t, d.Status.Hold.Causes, 2)
	// When it fails again, its cause gets a new time.
	flow = moduleIn("flow", v1alpha1.ModuleFault)
	flow.since = at(8 * time.Second)
	step("same module fails again", flow, moduleIn("level", v1alpha1.ModuleOnline), moduleIn("valve", v1alpha1.ModuleFault))
	got := d.Status.Hold.Causes
	require.Len(t, got, 2)
	assert.True(t, got[0].DetectedAt.Equal(at(8*time.Second)), got)
	assert.Empty(t, d.Events)
	step("another module fails", flow, moduleIn("level", v1alpha1.ModuleFault), moduleIn("valve", v1alpha1.ModuleFault))
	extended := d.Status.Hold
	require.Len(t, extended.Causes, 3)
	assert.Equal(t, []string{"flow", "level", "valve"}, extended.Modules())
	assert.Equal(t, []string{v1alpha1.ReasonHoldCauseAdded}, reasons(d))
	online := []Module{
		moduleIn("flow", v1alpha1.ModuleOnline), moduleIn("level", v1alpha1.ModuleOnline), moduleIn("valve", v1alpha1.ModuleOnline),
	}
	step("all modules recover", online...)
	assert.Equal(t, "True "+v1alpha1.ReasonAsExpected, condition(d, v1alpha1.ConditionEquipmentHealthy))
	assert.Equal(t, []string{v1alpha1.ReasonEquipmentRecovered}, reasons(d))
	assert.Len(t, d.Status.Hold.Causes, 3)
}

// Req: P-16c
func TestOverrideOutlastsFirstStatusOfModule(t *testing.T) {
	m := moduleIn("flow", v1alpha1.ModuleUnknown)
	m.since = nil
	f := factsOf(unitIn(isa88.Idle), m)
	f.Unit.Status.LastCommand = command(v1alpha1.CommandStart)
	f.Unit.Status.LastCommand.Override = true
	f = storedFacts(f, Decide(f))
	f.Modules[0].since = at(0)
	f.Modules[0].UnknownFor = time.Hour
	assert.Equal(t, v1alpha1.UnitRunning, Decide(f).Status.State)
	f.Modules[0].state = v1alpha1.ModuleFault
	assert.Equal(t, v1alpha1.UnitHolding, Decide(f).Status.State)
}

// Req: P-16
func TestHoldLimitsItsCauses(t *testing.T) {
	var modules []Module
	for i := range 3 * v1alpha1.MaxHoldCauses {
		modules = append(modules, moduleIn(fmt.Sprintf("m%03d", i), v1alpha1.ModuleFault))
	}
	f := factsOf(unitIn(isa88.Running), modules...)
	d := Decide(f)
	got := d.Status.Hold
	assert.Len(t, got.Causes, v1alpha1.MaxHoldCauses)
	require.Len(t, d.Events, 1)
	assert.LessOrEqual(t, len(d.Events[0].Message), 1000)
	// The causes that the hold does not list are not new in the next decision.
	f = storedFacts(f, d)
	again := Decide(f)
	assert.Equal(t, got, again.Status.Hold)
	assert.NotContains(t, reasons(again), v1alpha1.ReasonHoldCauseAdded)
	// A local decision is acknowledged even if the hold has no capacity for its causes.
	f.Runtime.Reported.LocalDecision = deviceDecision("m000")
	assert.Equal(t, "decision", DesiredStateOf(f.Unit, f.Runtime).AcknowledgedDecision)
}

// Req: P-16c
func TestOverrideEndsWhenModuleChanges(t *testing.T) {
	running := func() Facts {
		unit := unitIn(isa88.Idle)
		unit.Status.LastCommand = command(v1alpha1.CommandStart)
		unit.Status.LastCommand.Override = true
		f := factsOf(unit, moduleIn("flow", v1alpha1.ModuleFault))
		d := Decide(f)
		require.Equal(t, v1alpha1.UnitRunning, d.Status.State)
		require.Len(t, d.Status.Overridden, 1)
		assert.Equal(t, "False "+v1alpha1.ReasonModuleFault, condition(d, v1alpha1.ConditionEquipmentHealthy))
		return storedFacts(f, d)
	}
	for _, tc := range []struct {
		name   string
		change func(*Module)
		want   v1alpha1.UnitState
		left   int
	}{
		{"no change", func(*Module) {}, v1alpha1.UnitRunning, 1},
		{"another reason", func(m *Module) { m.reason = "Refused" }, v1alpha1.UnitRunning, 1},
		{"module recovers", func(m *Module) {
			m.state = v1alpha1.ModuleOnline
			m.since = at(5 * time.Second)
		}, v1alpha1.UnitRunning, 0},
		{"module recovered and failed again", func(m *Module) { m.since = at(20 * time.Second) }, v1alpha1.UnitHolding, 0},
		{"module Offline", func(m *Module) {
			m.state = v1alpha1.ModuleOffline
			m.since = at(5 * time.Second)
		}, v1alpha1.UnitHolding, 0},
		{"new module with the same name", func(m *Module) { m.UID = "another" }, v1alpha1.UnitHolding, 0},
		{"module deleted", func(m *Module) { *m = Module{Name: "flow"} }, v1alpha1.UnitHolding, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := running()
			tc.change(&f.Modules[0])
			d := Decide(f)
			assert.Equal(t, tc.want, d.Status.State)
			assert.Len(t, d.Status.Overridden, tc.left)
		})
	}
	t.Run("next fault after the module recovered", func(t *testing.T) {
		f := running()
		f.Modules[0] = moduleIn("flow", v1alpha1.ModuleOnline)
		f = storedFacts(f, Decide(f))
		f.Modules[0] = moduleIn("flow", v1alpha1.ModuleFault)
		assert.Equal(t, v1alpha1.UnitHolding, Decide(f).Status.State)
	})
	t.Run("module missing in the cache", func(t *testing.T) {
		f := running()
		f.Live = false
		f.Modules[0] = Module{Name: "flow"}
		d := Decide(f)
		assert.True(t, d.ReadLive)
		assert.Equal(t, v1alpha1.UnitRunning, d.Status.State)
		assert.Len(t, d.Status.Overridden, 1)
	})
}

// Req: P-16
func TestModuleMissingInCacheIsReadFromStore(t *testing.T) {
	f := factsOf(unitIn(isa88.Running), Module{Name: "flow"})
	f.Live = false
	d := Decide(f)
	assert.True(t, d.ReadLive)
	assert.Equal(t, v1alpha1.UnitRunning, d.Status.State)
	assert.Empty(t, condition(d, v1alpha1.ConditionEquipmentHealthy))
	// Other causes hold the Unit immediately.
	f.Modules = append(f.Modules, moduleIn("level", v1alpha1.ModuleFault))
	d = Decide(f)
	assert.False(t, d.ReadLive)
	assert.Equal(t, v1alpha1.UnitHolding, d.Status.State)
}

// Req: P-16b
func TestReportedStateEndsTransientState(t *testing.T) {
	completes := map[isa88.State]isa88.State{
		isa88.Holding: isa88.Held, isa88.Restarting: isa88.Running, isa88.Completing: isa88.Complete,
		isa88.Stopping: isa88.Stopped, isa88.Aborting: isa88.Aborted, isa88.Resetting: isa88.Idle, isa88.Starting: isa88.Running,
	}
	for _, tc := range []struct {
		name     string
		reported func(*runtimeapi.ReportedState)
		done     bool
	}{
		{"desired state applied", func(r *runtimeapi.ReportedState) { r.Applied = true }, true},
		{"desired state not applied", func(*runtimeapi.ReportedState) {}, false},
		{"reported state for a previous revision", func(r *runtimeapi.ReportedState) {
			r.Applied = true
			r.Desired.Revision = 6
		}, false},
		{"reported state for a later revision", func(r *runtimeapi.ReportedState) {
			r.Applied = true
			r.Desired.Revision = 8
		}, false},
		{"reported for another state", func(r *runtimeapi.ReportedState) {
			r.Applied = true
			r.Desired.State = isa88.Idle
		}, false},
		{"reported state for another Unit", func(r *runtimeapi.ReportedState) {
			r.Applied = true
			r.Desired.UID = "another"
		}, false},
		{"reported state without a desired state", func(r *runtimeapi.ReportedState) {
			r.Applied = true
			r.Desired = nil
		}, false},
	} {
		for _, state := range isa88.States() {
			f := factsOf(unitIn(state), moduleIn("flow", v1alpha1.ModuleOnline))
			tc.reported(&f.Runtime.Reported)
			want := state
			if next, transient := completes[state]; transient && tc.done {
				want = next
			}
			d := Decide(f)
			assert.Equal(t, want, isa88.State(d.Status.State), "%s: %s", tc.name, state)
			if want != state && (want == isa88.Running || want == isa88.Idle) {
				assert.Nil(t, d.Status.Hold, "have a hold in state %s, want none", want)
			}
		}
	}
}

// Req: P-16c
func TestRestartingChecksModulesAgain(t *testing.T) {
	for _, tc := range []struct {
		name       string
		module     func(*Module)
		override   bool
		runtime    func(*Runtime)
		want       isa88.State
		cause      v1alpha1.HoldCause
		waits, was bool
	}{
		{name: "all modules Online", want: isa88.Running},
		{
			name:   "fault",
			module: func(m *Module) { m.state = v1alpha1.ModuleFault },
			want:   isa88.Holding,
			cause:  v1alpha1.HoldCauseDevice,
		},
		{
			name:   "missing",
			module: func(m *Module) { *m = Module{Name: "flow"} },
			want:   isa88.Holding,
			cause:  v1alpha1.HoldCauseDevice,
		},
		{
			name:   "Unknown for a moment",
			module: func(m *Module) { m.state = v1alpha1.ModuleUnknown },
			want:   isa88.Running,
		},
		{
			name:   "not measured since this leader started",
			module: func(m *Module) { m.Confirmed = false },
			want:   isa88.Restarting,
			waits:  true,
		},
		{
			name:   "not measured with its current specification",
			module: func(m *Module) { m.outdated = true },
			want:   isa88.Restarting,
			waits:  true,
		},
		{name: "no contact with the runtime", runtime: func(r *Runtime) { r.InContact = false }, want: isa88.Restarting, waits: true},
		{name: "fault with an override", module: func(m *Module) { m.state = v1alpha1.ModuleFault }, override: true, want: isa88.Running},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := moduleIn("flow", v1alpha1.ModuleOnline)
			if tc.module != nil {
				tc.module(&m)
			}
			unit := unitIn(isa88.Restarting)
			if tc.override {
				unit.Status.Overridden = []v1alpha1.OverriddenObject{{
					Name: m.Name, UID: m.UID, State: m.state, LastTransitionTime: m.since,
				}}
			}
			f := factsOf(unit, m)
			f.Runtime.Reported.Applied = true
			if tc.runtime != nil {
				tc.runtime(&f.Runtime)
			}
			d := Decide(f)
			assert.Equal(t, tc.want, isa88.State(d.Status.State))
			if tc.cause != "" {
				assert.Equal(t, tc.cause, d.Status.Hold.Cause())
				assert.Equal(t, "new-1", d.Status.Hold.Episode)
				assert.Equal(t, v1alpha1.UnitRestarting, d.Status.Hold.PreviousState)
			}
			if tc.waits {
				assert.Equal(t, confirmationPause, d.Recheck)
			}
			f.Live = false
			if m := f.Modules[0]; m.found && m.state == v1alpha1.ModuleOnline {
				d := Decide(f)
				assert.True(t, d.ReadLive, "cached facts")
				assert.Equal(t, v1alpha1.UnitRestarting, d.Status.State, "cached facts")
			}
		})
	}
}

// Req: P-16b
func TestLocalDecisionBecomesHold(t *testing.T) {
	for _, state := range isa88.States() {
		f := factsOf(unitIn(state), moduleIn("flow", v1alpha1.ModuleOnline))
		f.Runtime.Reported.LocalDecision = deviceDecision("flow", "level")
		before := DesiredStateOf(f.Unit, f.Runtime).AcknowledgedDecision
		d := Decide(f)
		f = storedFacts(f, d)
		after := DesiredStateOf(f.Unit, f.Runtime)
		switch state {
		case isa88.Starting, isa88.Running, isa88.Restarting:
			assert.Equal(t, v1alpha1.UnitHolding, d.Status.State, state)
			assert.Equal(t, v1alpha1.HoldCauseDevice, d.Status.Hold.Cause(), state)
			assert.Equal(t, []string{"flow", "level"}, d.Status.Hold.Modules(), state)
			assert.Empty(t, before, state)
			assert.Equal(t, "decision", after.AcknowledgedDecision, state)
			assert.Equal(t, d.Status.Hold.Episode, after.Episode, state)
			assert.Equal(t, isa88.Holding, after.State, state)
		case isa88.Holding, isa88.Held:
			assert.Equal(t, state, isa88.State(d.Status.State))
			assert.Len(t, d.Status.Hold.Causes, 3, state)
			assert.Empty(t, before, state)
			assert.Equal(t, "decision", after.AcknowledgedDecision, state)
		default:
			assert.Equal(t, state, isa88.State(d.Status.State))
			assert.Equal(t, "decision", before, state)
		}
		f = factsOf(unitIn(state), moduleIn("flow", v1alpha1.ModuleOnline))
		f.Runtime.Reported.LocalDecision = &runtimeapi.LocalDecision{ID: "decision"}
		f.Runtime.Reported.Runtime.UID = "another"
		assert.Equal(t, state, isa88.State(Decide(f).Status.State))
		assert.Empty(t, DesiredStateOf(f.Unit, f.Runtime).AcknowledgedDecision, "local decision of another Unit in %s", state)
	}
}

// Req: P-16b
func TestTransientStateTimeoutOnlyAlarms(t *testing.T) {
	for _, state := range isa88.States() {
		limit := 30 * time.Second
		if isa88.Holds(state) {
			limit += v1alpha1.DefaultSafeWithin
		}
		for _, tc := range []struct {
			name    string
			inState time.Duration
			since   *metav1.Time
			late    bool
		}{
			{"in time", limit - time.Second, at(time.Second - limit), false},
			{"late by the stored time", 0, at(-limit), true},
			{"late, clock set back", limit, at(time.Hour), true},
		} {
			f := factsOf(unitIn(state), moduleIn("flow", v1alpha1.ModuleOnline))
			f.Unit.Status.LastTransitionTime = tc.since
			f.InState = tc.inState
			d := Decide(f)
			want := ""
			if tc.late && isa88.Transient(state) {
				want = "True " + v1alpha1.ReasonStateTooLong
			}
			assert.Equal(t, want, condition(d, v1alpha1.ConditionTransientStateTimeout), "%s in %s", tc.name, state)
			assert.Equal(t, state, isa88.State(d.Status.State), tc.name)
			assert.Equal(t, want != "", slices.Contains(reasons(d), v1alpha1.ReasonStateTooLong), "%s in %s", tc.name, state)
			if isa88.Transient(state) && !tc.late {
				assert.Equal(t, time.Second, d.Recheck, "%s in %s", tc.name, state)
			}
			if want == "" {
				continue
			}
			f = storedFacts(f, d)
			f.InState = 0
			f.Unit.Status.LastTransitionTime = at(time.Hour)
			d = Decide(f)
			assert.Equal(t, want, condition(d, v1alpha1.ConditionTransientStateTimeout), "%s in %s", tc.name, state)
			assert.Empty(t, d.Events, "%s in %s", tc.name, state)
			f = storedFacts(f, d)
			f.Unit.Status.State = v1alpha1.UnitRunning
			assert.Empty(t, condition(Decide(f), v1alpha1.ConditionTransientStateTimeout))
		}
	}
}

// Req: P-16b
func TestSafeStateCondition(t *testing.T) {
	write := func(name string, unreachable bool, reason string) runtimeapi.HoldWrite {
		return runtimeapi.HoldWrite{ControlModule: "dosing", Name: name, IOModule: "valve", Unreachable: unreachable, Reason: reason}
	}
	for _, tc := range []struct {
		name           string
		applied        bool
		outstanding    []runtimeapi.HoldWrite
		want, mentions string
	}{
		{"all safe values written", true, nil, "True " + v1alpha1.ReasonSafeValuesConfirmed, "outputs have their safe values"},
		{"safe values pending", false, []runtimeapi.HoldWrite{write("open", false, "")}, "Unknown " + v1alpha1.ReasonPending, ""},
		{"device lost", true, []runtimeapi.HoldWrite{write("open", true, "Timeout")}, "False " + v1alpha1.ReasonSafeValuesUnreachable,
			"dosing/open of valve"},
		{"safe value refused", false, []runtimeapi.HoldWrite{write("open", false, "IllegalAddress"), write("rate", true, "")},
			"False " + v1alpha1.ReasonSafeValuesRefused, "dosing/open of valve (not accepted: IllegalAddress)"},
		{
			"refusal with the device's reason", false,
			[]runtimeapi.HoldWrite{
				{ControlModule: "dosing", Name: "open", IOModule: "valve", Reason: "AccessDenied", Message: "locked", Refused: true},
				{ControlModule: "dosing", Name: "rate", IOModule: "valve", Reason: "AccessDenied", Message: "locked", Refused: true},
			},
			"False " + v1alpha1.ReasonSafeValuesRefused,
			"dosing/open of valve (the device refuses it: locked), dosing/rate of valve (the device refuses it)",
		},
		{
			"device with another value", false,
			[]runtimeapi.HoldWrite{{
				ControlModule: "dosing", Name: "open", IOModule: "valve", Reason: runtimeapi.ReasonNotKept, Message: "wrote 0, reads 35",
			}},
			"False " + v1alpha1.ReasonSafeValuesNotKept, "dosing/open of valve (wrote 0, reads 35)",
		},
	} {
		for _, state := range isa88.States() {
			f := factsOf(unitIn(state))
			f.HoldPlan = "plan"
			f.Runtime.Reported.HoldPlan = "plan"
			f.Runtime.Reported.Confirmed = 1
			f.Runtime.Reported.Outstanding = tc.outstanding
			f.Runtime.Reported.Applied = tc.applied
			if isa88.Transient(state) {
				f.Runtime.Reported.Applied = false
				if tc.applied && tc.outstanding == nil {
					continue
				}
			}
			d := Decide(f)
			want := ""
			if slices.Contains([]isa88.State{
				isa88.Holding, isa88.Held, isa88.Stopping, isa88.Stopped, isa88.Aborting, isa88.Aborted, isa88.Completing, isa88.Complete,
			}, state) {
				want = tc.want
			}
			assert.Equal(t, want, condition(d, v1alpha1.ConditionSafeState), "%s in %s", tc.name, state)
			if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionSafeState); want != "" {
				assert.Contains(t, c.Message, tc.mentions, tc.name)
			}
		}
	}
	// Held has the condition of its Holding. The next Holding starts without it.
	f := factsOf(unitIn(isa88.Holding))
	f.Runtime.Reported.Applied = true
	f.Runtime.Reported.Outstanding = []runtimeapi.HoldWrite{write("open", true, "Timeout")}
	d := Decide(f)
	got := condition(d, v1alpha1.ConditionSafeState)
	assert.Equal(t, v1alpha1.UnitHeld, d.Status.State)
	assert.Equal(t, "False "+v1alpha1.ReasonSafeValuesUnreachable, got)
	f = factsOf(unitIn(isa88.Restarting), moduleIn("flow", v1alpha1.ModuleFault))
	f.Runtime.Reported.Applied = true
	assert.Equal(t, "Unknown "+v1alpha1.ReasonPending, condition(Decide(f), v1alpha1.ConditionSafeState), "new hold")
	f = factsOf(unitIn(isa88.Holding))
	f.Runtime.Reported.Applied = true
	f.Runtime.Reported.Desired.Episode = "another"
	d = Decide(f)
	assert.Equal(t, "Unknown "+v1alpha1.ReasonPending, condition(d, v1alpha1.ConditionSafeState), "desired state of another hold")
}

// Req: P-16b
func TestConditionsFollowRuntimeAndDevice(t *testing.T) {
	f := factsOf(unitIn(isa88.Running), moduleIn("flow", v1alpha1.ModuleOnline), moduleIn("level", v1alpha1.ModuleOnline))
	f.Modules[0].connection = connection{state: connectionEstablished, responds: true}
	d := Decide(f)
	assert.Equal(t, "True "+v1alpha1.ReasonAsExpected, condition(d, v1alpha1.ConditionEquipmentHealthy))
	assert.Equal(t, "True "+v1alpha1.ReasonAsExpected, condition(d, v1alpha1.ConditionRuntimeReady))
	assert.Equal(t, pod, d.Status.RuntimePodName)
	f = storedFacts(f, d)
	f.Modules[0].connection = connection{state: connectionLost, reason: "Timeout"}
	d = Decide(f)
	c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
	assert.Equal(t, v1alpha1.UnitHolding, d.Status.State, d.Events)
	assert.Equal(t, v1alpha1.ReasonDeviceLost, c.Reason)
	assert.Contains(t, c.Message, "flow (Timeout)")
	assert.Equal(t, []string{v1alpha1.ReasonHeld}, reasons(d))
	f.Modules[0].connection = connection{}
	d = Decide(f)
	assert.Equal(t, "True "+v1alpha1.ReasonAsExpected, condition(d, v1alpha1.ConditionEquipmentHealthy),
		"no verdict: have conditions %+v", d.Status.Conditions)
	f.Runtime.InContact = false
	d = Decide(f)
	assert.Equal(t, "False "+v1alpha1.ReasonRuntimeUnreachable, condition(d, v1alpha1.ConditionRuntimeReady))
	assert.Equal(t, "Unknown "+v1alpha1.ReasonRuntimeUnreachable, condition(d, v1alpha1.ConditionEquipmentHealthy))
	assert.Equal(t, v1alpha1.UnitRunning, d.Status.State)
	assert.Equal(t, []string{v1alpha1.ReasonRuntimeUnreachable}, reasons(d))
}

// Req: P-16b, A-06
func TestRuntimeStaysReadyWhenControllersStart(t *testing.T) {
	heard := factsOf(unitIn(isa88.Running), moduleIn("flow", v1alpha1.ModuleOnline))
	before := Decide(heard)
	f := storedFacts(heard, before)
	f.Runtime = Runtime{pod: pod, awaited: true}
	d := Decide(f)
	assert.Empty(t, d.Events)
	testkit.Equal(t, f.Unit.Status, d.Status)
	assert.NotZero(t, d.Recheck)
	assert.LessOrEqual(t, d.Recheck, failover.StartGrace)
	f.Runtime.awaited = false
	d = Decide(f)
	assert.Equal(t, "False "+v1alpha1.ReasonRuntimeUnreachable, condition(d, v1alpha1.ConditionRuntimeReady), "after the wait time")
	// A runtime that never responded is not ready.
	f = factsOf(unitIn(isa88.Running), moduleIn("flow", v1alpha1.ModuleOnline))
	f.Runtime = Runtime{awaited: true}
	d = Decide(f)
	assert.Equal(t, "False "+v1alpha1.ReasonRuntimeUnreachable, condition(d, v1alpha1.ConditionRuntimeReady),
		"runtime without any response: have conditions %+v", d.Status.Conditions)
}

// Req: P-16
func TestNewUnitIsIdle(t *testing.T) {
	d := Decide(factsOf(&v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "reactor", UID: "u", Generation: 3}}))
	assert.Equal(t, v1alpha1.UnitIdle, d.Status.State)
	assert.EqualValues(t, 3, d.Status.ObservedGeneration)
	assert.Equal(t, "True "+v1alpha1.ReasonAsExpected, condition(d, v1alpha1.ConditionEquipmentHealthy))
	assert.Empty(t, d.Events)
	assert.Equal(t, isa88.Idle, DesiredStateOf(&v1alpha1.Unit{}, Runtime{}).State)
}

func TestHoldWithoutCauseGetsOne(t *testing.T) {
	unit := unitIn(isa88.Held)
	unit.Status.Hold = nil
	d := Decide(factsOf(unit, moduleIn("flow", v1alpha1.ModuleFault)))
	hold := d.Status.Hold
	require.NotNil(t, hold)
	assert.NotEmpty(t, hold.Episode)
	assert.Equal(t, v1alpha1.HoldCauseDevice, hold.Cause())
	assert.Equal(t, v1alpha1.UnitHeld, d.Status.State)
}

// Req: A-02
func TestRestoredConditionEndsWhenUnitRuns(t *testing.T) {
	for state, command := range map[isa88.State]*v1alpha1.UnitCommandRecord{
		isa88.Idle:    command(v1alpha1.CommandStart),
		isa88.Held:    command(v1alpha1.CommandRestart),
		isa88.Stopped: command(v1alpha1.CommandReset),
	} {
		unit := unitIn(state)
		unit.Status.LastCommand = command
		unit.Status.Conditions = []metav1.Condition{{
			Type: v1alpha1.ConditionRestored, Status: metav1.ConditionTrue, Reason: "Restored",
		}}
		d := Decide(factsOf(unit))
		restored := condition(d, v1alpha1.ConditionRestored) != ""
		assert.NotEqual(t, d.Status.State == v1alpha1.UnitRunning, restored, "%s after %s", d.Status.State, command.Command)
		if state == isa88.Idle {
			assert.Equal(t, v1alpha1.UnitRunning, d.Status.State)
		}
	}
}
