package outputs

import (
	"context"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// The mode combines all that decides what the runtime may write: the desired state from the server, the runtime's own decisions, and the
// config. This file defines the mode and the questions that other files ask about it. update.go changes it.

// activity is what the runtime does with the equipment.
type activity uint8

const (
	// waiting: nothing moves, as in Idle.
	waiting activity = iota
	// running: users write values.
	running
	// stepping: a sequence runs.
	stepping
	// holding: the runtime pursues the safe state.
	holding
)

// epoch is a period in which the runtime does one activity for one goal, such as executing the start sequence. Each write belongs to an
// epoch, and is cancelled when that ends. So a write of a run cannot follow the hold that ends the run.
type epoch struct {
	activity activity
	// forGoal is the serial number of the goal (sequencing.goalNumber), so that a second hold gets a new epoch. It is 0 for the activities
	// waiting and running.
	forGoal int
	// revision is the revision of the desired state when the epoch began. Users' requests with an older revision are refused.
	revision int64
	ctx      context.Context
	cancel   context.CancelFunc
	// requests counts the requests of users that are in progress. The lock of Outputs guards it.
	requests int
}

func newEpoch(activity activity, goal int, revision int64) *epoch {
	e := &epoch{activity: activity, forGoal: goal, revision: revision}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e
}

// ended reports whether the epoch has ended. It cannot end while the caller holds the lock.
func (e *epoch) ended() bool { return e.ctx.Err() != nil }

// bind returns a context that also ends with the epoch.
func (e *epoch) bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(e.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// mode is what the runtime may do at one moment. A change replaces the values that its fields point to, and does not modify them. So a
// shallow copy is a consistent snapshot.
type mode struct {
	*epoch
	*plan
	permit.Role
	sequencing
	// preparation is a second epoch, for the Setpoints that users write in Idle and Held. START and RESTART do not cancel these writes. The
	// run waits for them, because it needs the values.
	preparation *epoch
	// skipped has the tags that must not be written, because another tag writes the same output (DesiredState.Skipped).
	skipped map[runtimeapi.TagKey]bool
	// stored is false while the desired state and the local decision are in effect but are still being saved to the state file.
	stored bool
	// enforced is true while Outputs must have their safe values: from the end of a stop sequence until the Unit no longer holds.
	enforced bool
	// runOn lists which Outputs keep running during a long stop sequence, like a cooling fan, and which get their safe values early.
	runOn schedule.RunOn
	// evaluatedConfig is the config with which verdict was computed. After an edit, it briefly differs from the current config.
	evaluatedConfig *config.Config
	// verdict is the last evaluation of the interlocks and of the condition that completes the run.
	verdict conditions.Verdict
	// failedInRun has the devices that had already failed before the run ended, which a user's override can allow. They do not count as a
	// new fault during the stop sequence.
	failedInRun []string
}

// holds reports whether the sequence that ends the run is over. isa88.Holds is already true during that sequence.
func (m *mode) holds() bool { return m.activity == holding }

func (m *mode) configured() bool { return m.config.Hash != "" }

// inCharge reports whether this pod is active and has a config.
func (m *mode) inCharge() bool { return m.IsActive() && m.configured() }

// logic returns the conditions and sequences with the parameters of the run.
func (m *mode) logic() plantconfig.Logic { return m.config.Logic.With(m.run().Parameters) }

// run returns what the monitor of the conditions must know about the current run.
func (m *mode) run() conditions.Run {
	run := conditions.Run{State: m.observedState(), Active: m.IsActive()}
	if m.Desired == nil {
		return run
	}
	run.Bypasses = m.Desired.Bypasses
	run.Unwatched = m.Desired.Phase == runtimeapi.PhaseUnwatched
	if stored := m.Desired.Run; stored != nil {
		run.Parameters = stored.Parameters
		run.ID = stored.ID
		run.Count = stored.Count
	}
	// Before START or RESTART, the server asks for a check of the conditions. Use the parameters of the run that is about to begin.
	if check := m.Desired.Check; check != nil && !isa88.Holdable(m.Desired.State) {
		run.Parameters = check.Parameters
	}
	if run.State == isa88.Running {
		run.Manual = m.Desired.Manual()
	}
	return run
}

// observedState returns the state as the runtime knows it, which can be ahead of the server.
func (m *mode) observedState() isa88.State {
	switch {
	case m.Desired == nil:
		return ""
	case isa88.Holds(m.Desired.State):
		// The server has already ended or interrupted the run, so a local decision adds nothing.
		return m.Desired.State
	case m.Decision.Holds():
		return isa88.Holding
	case m.Decision != nil:
		return isa88.Completing
	case m.beginsRun() && !m.unfinished():
		// The start or restart sequence has finished, although the server may not know that yet.
		return isa88.Running
	default:
		return m.Desired.State
	}
}

// nextActivity returns the activity and the number of its goal.
// After a restart of the process, an old desired state still holds the Unit, but does not let it run.
func (m *mode) nextActivity() (activity, int) {
	switch {
	case m.SteppedDown:
		return waiting, 0
	case m.executes():
		return stepping, m.execution.goalNumber
	case m.due:
		// A sequence is due, but has not begun here. Wait, because the safe values must not overtake its steps.
		return waiting, 0
	case m.goal.EndsWithSafeValues():
		return holding, m.goalNumber
	case m.Operates() && m.Desired.State == isa88.Running:
		return running, 0
	default:
		return waiting, 0
	}
}

// faultWouldHold reports whether a fault, such as a tripped interlock or a failed device, would hold the Unit now.
func (m *mode) faultWouldHold() bool {
	switch m.goal {
	case v1alpha1.SequenceComplete, v1alpha1.SequenceReset:
		// These sequences can move equipment while their steps run. A failed reset sequence (startOrResetFailed) must lead to a hold too.
		return m.executes() || m.startOrResetFailed()
	default:
		return isa88.Holdable(m.observedState())
	}
}

// supervisesOutputs reports whether an Output that loses its value holds the Unit now. It does not during the complete sequence, because
// a PLC may switch Outputs off by itself while equipment stops.
func (m *mode) supervisesOutputs() bool {
	return m.faultWouldHold() && m.goal != v1alpha1.SequenceComplete
}

// stopping reports whether the goal uses the steps of hold, stop or abort. A Unit without a complete sequence completes with its stop
// steps.
func (m *mode) stopping() bool {
	usesStop := m.goal == v1alpha1.SequenceComplete && len(m.config.Logic.Sequences.Declared(m.goal)) == 0
	return m.goal.Stops() || usesStop
}

// inherited reports whether the Unit's current state began before this runtime was in charge.
func (m *mode) inherited() bool { return m.refusal == refusalInherited }

// lateTakeover reports whether this runtime has inherited a stop whose sequence is over: the Unit is Held, for example, not Holding.
func (m *mode) lateTakeover() bool {
	return m.inherited() && isa88.HoldOf(m.Desired.State) == m.Desired.State
}

func (m *mode) phase() schedule.Phase {
	switch {
	case m.enforced:
		return schedule.PhaseSafeValues
	case m.stopping():
		return schedule.PhaseStopSteps
	case m.observedState() == isa88.Idle:
		return schedule.PhaseIdle
	default:
		return schedule.PhaseRun
	}
}

// skipsCommands reports whether this Unit must send no stop commands to a device. The server lists a tag in m.skipped if another tag owns
// the same physical output. One skipped Command excludes the whole device.
func (m *mode) skipsCommands(module string) bool {
	for key := range m.skipped {
		t := m.config.Tag(key)
		isCommand := t != nil && t.Role == v1alpha1.TagRoleCommand
		if isCommand && t.IOModule == module {
			return true
		}
	}
	return false
}
