package physical

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// memory is a store that contains one Unit. It has no conversion, validation or managed fields.
type memory struct {
	mu   sync.Mutex
	unit *physical.Unit
	// writes and reads count the calls.
	writes, reads int
	// meanwhile is called once, between a change and its storing. It simulates another client's write.
	meanwhile func(*physical.Unit)
	// onRead is called before each read of a request that waits.
	onRead  func(read int, unit *physical.Unit)
	readErr error
	// asked is the resourceVersion of the last read. behind is the number of reads for which the cache is too old.
	asked  string
	behind int
	// records are those of the journal.
	records []*physical.JournalRecord
}

func (m *memory) Record(records ...*physical.JournalRecord) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.records = append(m.records, records...)
}

func (m *memory) ChangeStatus(
	_ context.Context, name string, dryRun []string, change func(obj runtime.Object) error,
) (runtime.Object, error) {
	for {
		m.mu.Lock()
		if m.unit == nil {
			m.mu.Unlock()
			return nil, apierrors.NewNotFound(physical.Resource("units"), name)
		}
		changed := m.unit.DeepCopy()
		version := m.unit.ResourceVersion
		m.mu.Unlock()
		if err := change(changed); err != nil {
			return nil, err
		}
		m.mu.Lock()
		if m.meanwhile != nil {
			m.meanwhile(m.unit)
			m.unit.ResourceVersion += "'"
			m.meanwhile = nil
		}
		conflict := m.unit.ResourceVersion != version
		if !conflict && len(dryRun) == 0 && !reflect.DeepEqual(changed, m.unit) {
			changed.ResourceVersion += "+"
			m.unit = changed.DeepCopy()
			m.writes++
		}
		m.mu.Unlock()
		if !conflict {
			return changed, nil
		}
	}
}

func (m *memory) Get(_ context.Context, name string, options *metav1.GetOptions) (runtime.Object, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads++
	m.asked = options.ResourceVersion
	if m.behind > 0 {
		m.behind--
		return nil, storage.NewTooLargeResourceVersionError(2, 1, 1)
	}
	if m.onRead != nil && m.unit != nil {
		m.onRead(m.reads, m.unit)
	}
	switch {
	case m.readErr != nil:
		return nil, m.readErr
	case m.unit == nil:
		return nil, apierrors.NewNotFound(physical.Resource("units"), name)
	}
	return m.unit.DeepCopy(), nil
}

func in(state physical.UnitState, edits ...func(*physical.Unit)) *physical.Unit {
	unit := &physical.Unit{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "mixer", UID: "u-1", ResourceVersion: "1"},
		Status:     physical.UnitStatus{State: state},
	}
	for _, edit := range edits {
		edit(unit)
	}
	return unit
}

func last(id string, command physical.UnitCommandName, outcome physical.CommandOutcome) func(*physical.Unit) {
	return func(unit *physical.Unit) {
		unit.Status.LastCommand = &physical.UnitCommandRecord{
			ID: id, Command: command, Actor: "bo", RequestedAt: &metav1.Time{Time: now.Add(-time.Second)}, Outcome: outcome,
		}
	}
}

func deleted(unit *physical.Unit) { unit.DeletionTimestamp = &metav1.Time{Time: now} }

func failedToStop(unit *physical.Unit) {
	unit.Status.FailedStop = &physical.FailedStop{ID: "failed"}
	unit.Status.Stop = &physical.UnitStop{Clear: physical.ClearAllowed}
}

func as(name string) context.Context {
	return genericapirequest.WithUser(genericapirequest.WithNamespace(context.Background(), "site-a"), &user.DefaultInfo{Name: name})
}

func send(spec physical.UnitCommandSpec) *physical.UnitCommand {
	return &physical.UnitCommand{Spec: spec}
}

func admitted(context.Context, runtime.Object) error { return nil }

// The test covers every command in every state. isa88 defines the allowed ones, and each error lists them.
//
// Req: P-16, P-16c
func TestStateTableDecidesAllowedCommands(t *testing.T) {
	for _, state := range append(isa88.States(), "", "Nonsense") {
		for _, command := range physicalrules.UnitCommands() {
			t.Run(fmt.Sprintf("%s in %q", command, state), func(t *testing.T) {
				unit := in(physical.UnitState(state), failedToStop)
				_, want := isa88.Next(state, isa88.Command(command))
				err := acceptCommand(unit, physical.UnitCommandSpec{ID: "i", Command: command, Reason: "r"}, "ada", now)
				if want {
					record := unit.Status.LastCommand
					require.NoError(t, err)
					require.NotNil(t, record)
					assert.Equal(t, command, record.Command)
					assert.Equal(t, "ada", record.Actor)
					assert.Equal(t, "r", record.Reason)
					assert.Equal(t, "i", record.ID)
					assert.True(t, record.RequestedAt.Time.Equal(now), record)
					assert.Equal(t, physical.CommandAccepted, record.Outcome)
					assert.Equal(t, physical.UnitState(state), unit.Status.State, "only the controller changes the state")
					return
				}
				require.True(t, apierrors.IsConflict(err), err)
				require.Nil(t, unit.Status.LastCommand)
				for _, allowed := range isa88.Allowed(state) {
					assert.ErrorContains(t, err, string(allowed), "%q does not list %s as allowed", err, allowed)
				}
			})
		}
	}
}

// Req: P-16c. A command that makes the plant safer never waits for one that does not. No other command has priority.
func TestOnlySaferCommandsSupersedePendingOnes(t *testing.T) {
	hold := []physical.UnitCommandName{physical.CommandStart, physical.CommandRestart, physical.CommandReset, physical.CommandClear}
	stop := append(slices.Clone(hold), physical.CommandHold)
	goesBefore := map[physical.UnitCommandName][]physical.UnitCommandName{
		physical.CommandHold:  hold,
		physical.CommandStop:  stop,
		physical.CommandAbort: append(slices.Clone(stop), physical.CommandStop),
	}
	for _, pending := range physicalrules.UnitCommands() {
		for _, command := range physicalrules.UnitCommands() {
			t.Run(fmt.Sprintf("%s while %s is pending", command, pending), func(t *testing.T) {
				// Running allows all commands that can have priority.
				unit := in(physical.UnitRunning, last("old", pending, physical.CommandAccepted))
				err := acceptCommand(unit, physical.UnitCommandSpec{ID: "new", Command: command}, "ada", now)
				if !slices.Contains(goesBefore[command], pending) {
					require.True(t, apierrors.IsConflict(err), err)
					assert.ErrorContains(t, err, string(pending))
					assert.ErrorContains(t, err, "still in progress")
					assert.Equal(t, "old", unit.Status.LastCommand.ID)
					return
				}
				require.NoError(t, err)
				require.Equal(t, "new", unit.Status.LastCommand.ID)
				require.Len(t, unit.Status.RecentCommands, 1)
				past := unit.Status.RecentCommands[0]
				assert.Equal(t, "old", past.ID)
				assert.Equal(t, physical.CommandSuperseded, past.Outcome)
				assert.Contains(t, past.Message, string(command))
				assert.Contains(t, past.Message, "ada")
				assert.Equal(t, "bo", past.Actor)
			})
		}
	}
}

// Req: P-16c. The controller may be executing the pending command now, so HOLD must also be accepted for its target state.
func TestSupersedingCommandAlsoChecksTargetState(t *testing.T) {
	for name, test := range map[string]struct {
		state    physical.UnitState
		pending  physical.UnitCommandName
		outcome  physical.CommandOutcome
		command  physical.UnitCommandName
		accepted bool
	}{
		"HOLD during START": {
			physical.UnitIdle, physical.CommandStart, physical.CommandAccepted, physical.CommandHold, true,
		},
		"STOP during START": {
			physical.UnitIdle, physical.CommandStart, physical.CommandAccepted, physical.CommandStop, true,
		},
		"HOLD after a refused START": {
			physical.UnitIdle, physical.CommandStart, physical.CommandRefused, physical.CommandHold, false,
		},
		"HOLD during RESET": {
			physical.UnitComplete, physical.CommandReset, physical.CommandAccepted, physical.CommandHold, true,
		},
		"HOLD during RESTART": {
			physical.UnitHeld, physical.CommandRestart, physical.CommandAccepted, physical.CommandHold, true,
		},
		"ABORT during STOP": {
			physical.UnitRunning, physical.CommandStop, physical.CommandAccepted, physical.CommandAbort, true,
		},
		"START after an expired START": {
			physical.UnitIdle, physical.CommandStart, physical.CommandExpired, physical.CommandStart, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			unit := in(test.state, last("old", test.pending, test.outcome))
			err := acceptCommand(unit, physical.UnitCommandSpec{ID: "new", Command: test.command}, "ada", now)
			assert.Equal(t, test.accepted, err == nil)
			if err != nil {
				assert.True(t, apierrors.IsConflict(err), err)
			}
		})
	}
}

// The test sends all short series of commands. Between two commands the controller does nothing, executes the last one, or also ends
// the state.
//
// Req: E-05, P-16c
func TestWeakerCommandNeverFollowsAbortOrStop(t *testing.T) {
	strength := map[physical.UnitCommandName]int{physical.CommandHold: 1, physical.CommandStop: 2, physical.CommandAbort: 3}
	var explore func(unit *physical.Unit, strongest int, history []string)
	explore = func(unit *physical.Unit, strongest int, history []string) {
		for _, command := range physicalrules.UnitCommands() {
			sent := unit.DeepCopy()
			spec := physical.UnitCommandSpec{ID: fmt.Sprint(len(history)), Command: command}
			if len(history) > 4 || acceptCommand(sent, spec, "ada", now) != nil {
				continue
			}
			history := append(slices.Clone(history), string(command))
			if last := unit.Status.LastCommand; last != nil && last.Outcome == physical.CommandAccepted {
				require.Greater(t, strength[command], strength[last.Command], history)
			}
			explore(sent, strongest, history)

			done := sent.DeepCopy()
			done.Status.LastCommand.Outcome = physical.CommandDone
			next, allowed := isa88.Next(isa88.State(done.Status.State), isa88.Command(command))
			if !allowed {
				continue
			}
			require.False(t, command.Stops() && strength[command] < strongest, history)
			done.Status.State = physical.UnitState(next)
			explore(done.DeepCopy(), strength[command], history)
			if ended, ok := isa88.Completed(next); ok {
				done.Status.State = physical.UnitState(ended)
				explore(done, strength[command], history)
			}
		}
	}
	for _, state := range isa88.States() {
		explore(in(physical.UnitState(state)), 0, []string{string(state)})
	}
}

// Req: P-16c, A-06. A repeated id is the same command. An id of another user or command is refused.
func TestCommandIDBelongsToOneCommandAndUser(t *testing.T) {
	recent := func(unit *physical.Unit) {
		unit.Status.RecentCommands = []physical.UnitCommandRecord{{
			ID: "older", Command: physical.CommandHold, Actor: "bo", Outcome: physical.CommandDone, Message: "held",
		}}
	}
	for name, test := range map[string]struct {
		spec    physical.UnitCommandSpec
		actor   string
		refused string
	}{
		"latest command again": {
			physical.UnitCommandSpec{ID: "old", Command: physical.CommandStart, Reason: "another reason"}, "bo", "",
		},
		"older command again": {physical.UnitCommandSpec{ID: "older", Command: physical.CommandHold}, "bo", ""},
		"ID of the latest command for another command": {
			physical.UnitCommandSpec{ID: "old", Command: physical.CommandStop}, "bo", "another command, START",
		},
		"ID of an older command for another command": {
			physical.UnitCommandSpec{ID: "older", Command: physical.CommandStop}, "bo", "another command, HOLD",
		},
		"ID of the latest command by another user": {
			physical.UnitCommandSpec{ID: "old", Command: physical.CommandStart}, "ada", "a command by bo",
		},
		"ID of an older command without a user": {
			physical.UnitCommandSpec{ID: "older", Command: physical.CommandHold}, "", "a command by bo",
		},
		"latest command with an override": {
			physical.UnitCommandSpec{ID: "old", Command: physical.CommandStart, Override: true, Reason: "r"},
			"bo",
			"another command, START",
		},
	} {
		for _, edit := range []func(*physical.Unit){func(*physical.Unit) {}, deleted} {
			t.Run(name, func(t *testing.T) {
				unit := in(physical.UnitRunning, last("old", physical.CommandStart, physical.CommandDone), recent, edit)
				before := unit.DeepCopy()
				err := acceptCommand(unit, test.spec, test.actor, now)
				assert.Equal(t, before, unit)
				if test.refused == "" {
					assert.NoError(t, err)
				}
				assert.False(t, test.refused != "" && (!apierrors.IsConflict(err) || !strings.Contains(err.Error(), test.refused)), err)
			})
		}
	}
}

// Req: P-16c
func TestRecentCommandsAreNewestFirst(t *testing.T) {
	unit := in(physical.UnitRunning)
	for i := range 20 {
		require.NoError(t, acceptCommand(unit, physical.UnitCommandSpec{ID: fmt.Sprint(i), Command: physical.CommandHold}, "ada", now))
		unit.Status.LastCommand.Outcome = physical.CommandDone
		unit.Status.LastCommand.Blockers = []physical.UnitBlocker{{Reason: physical.ReasonModuleFault}}
	}
	var ids []string
	for _, record := range unit.Status.RecentCommands {
		assert.Empty(t, record.Blockers, "only the last command keeps them")
		ids = append(ids, record.ID)
	}
	assert.Equal(t, "19", unit.Status.LastCommand.ID)
	assert.Equal(t, "18 17 16 15 14 13 12 11 10 9 8 7 6 5 4", strings.Join(ids, " "))
}

// Req: P-16c, S-05
func TestDeletedUnitOnlyAcceptsStoppingCommands(t *testing.T) {
	for _, command := range physicalrules.UnitCommands() {
		if command.Stops() {
			err := acceptCommand(in(physical.UnitRunning, deleted), physical.UnitCommandSpec{ID: "i", Command: command}, "ada", now)
			assert.NoError(t, err, command)
			continue
		}
		err := acceptCommand(in(physical.UnitRunning, deleted), physical.UnitCommandSpec{ID: "i", Command: command}, "ada", now)
		require.True(t, apierrors.IsConflict(err), "%s: %v", command, err)
		assert.ErrorContains(t, err, "being deleted", command)
	}
}

// Req: P-16c. The error names the causes of the hold.
func TestRefusalExplainsHold(t *testing.T) {
	held := func(unit *physical.Unit) {
		unit.Status.Hold = &physical.UnitHold{}
		for _, module := range []string{"b", "a", "c", "d", "e", "f", "g"} {
			cause := physical.UnitHoldCause{Cause: physical.HoldCauseDevice, Object: module}
			unit.Status.Hold.Causes = append(unit.Status.Hold.Causes, cause)
		}
	}
	for _, test := range []struct {
		unit  *physical.Unit
		texts []string
	}{
		{
			in(physical.UnitHeld, held),
			[]string{
				`"mixer"`, "START is not allowed in state Held", "HOLD, RESTART, STOP, ABORT;",
				"held by Device(b), then by a, c, d, e, f and 1 more",
			},
		},
		{in(physical.UnitHeld, func(unit *physical.Unit) {
			unit.Status.Hold = &physical.UnitHold{
				Causes: []physical.UnitHoldCause{
					{Cause: physical.HoldCauseOperator, Object: "ada"},
					{Cause: physical.HoldCauseDevice, Object: "a"},
					{Cause: physical.HoldCauseDevice, Object: "b"}},
			}
		}), []string{"held by Operator, then by a, b"}},
		{in(physical.UnitResetting), []string{"Resetting automatically changes to Idle"}},
		{in(physical.UnitRunning), []string{"Running: HOLD, STOP, ABORT"}},
	} {
		err := acceptCommand(test.unit, physical.UnitCommandSpec{ID: "i", Command: physical.CommandStart}, "ada", now)
		for _, text := range test.texts {
			assert.ErrorContains(t, err, text)
		}
	}
}

// post sends a command with a fake clock and returns how long the response took.
func post(
	ctx context.Context, t *testing.T, store *memory, spec physical.UnitCommandSpec, dryRun ...string,
) (have *physical.UnitCommand, took time.Duration, err error) {
	t.Helper()
	synctest.Test(t, func(*testing.T) {
		command := &Command{units: store, status: store, journal: store, clock: clock.RealClock{}}
		start := time.Now()
		var obj runtime.Object
		obj, err = command.Create(ctx, "mixer", send(spec), admitted, &metav1.CreateOptions{DryRun: dryRun})
		if err == nil {
			have = obj.(*physical.UnitCommand)
		}
		took = time.Since(start)
	})
	return have, took, err
}

func becomes(outcome physical.CommandOutcome, message string, state physical.UnitState) func(int, *physical.Unit) {
	return func(read int, unit *physical.Unit) {
		if read == 5 {
			unit.Status.State = state
			unit.Status.LastCommand.Outcome = outcome
			unit.Status.LastCommand.Message = message
		}
	}
}

// Req: P-16c
func TestRequestWaitsForOutcomeOfCommand(t *testing.T) {
	for _, test := range []struct {
		name    string
		onRead  func(int, *physical.Unit)
		outcome physical.CommandOutcome
		state   physical.UnitState
		refused []string
		atLeast time.Duration
	}{
		{
			name:    "done",
			onRead:  becomes(physical.CommandDone, "the Unit runs", physical.UnitRunning),
			outcome: physical.CommandDone,
			state:   physical.UnitRunning,
			atLeast: 5 * pollInterval,
		},
		{
			name:    "refused",
			onRead:  becomes(physical.CommandRefused, "press is Fault", physical.UnitIdle),
			refused: []string{"START is refused: press is Fault", "allowed in state Idle: STOP, ABORT", `"mixer"`},
		},
		{
			name:    "expired",
			onRead:  becomes(physical.CommandExpired, "10 s have passed", physical.UnitIdle),
			refused: []string{"START is expired: 10 s have passed"},
		},
		{
			name:    "refused without a reason",
			onRead:  becomes(physical.CommandRefused, "", physical.UnitIdle),
			refused: []string{"no reason was recorded"},
		},
		{name: "no outcome in time", outcome: physical.CommandAccepted, state: physical.UnitIdle, atLeast: outcomeTimeout},
		{name: "superseded", onRead: func(read int, unit *physical.Unit) {
			if read == 3 {
				past := *unit.Status.LastCommand
				past.Outcome = physical.CommandSuperseded
				past.Message = "STOP by bo came before it was executed"
				unit.Status.RecentCommands = []physical.UnitCommandRecord{past}
				unit.Status.LastCommand = &physical.UnitCommandRecord{
					ID: "other", Command: physical.CommandStop, Outcome: physical.CommandAccepted,
				}
			}
		}, refused: []string{"START is superseded: STOP by bo came"}},
		{name: "command removed from the history", onRead: func(read int, unit *physical.Unit) {
			unit.Status.LastCommand = &physical.UnitCommandRecord{
				ID: "other", Command: physical.CommandStop, Outcome: physical.CommandAccepted,
			}
		}, outcome: physical.CommandAccepted, state: physical.UnitIdle},
		{name: "Unit created again", onRead: func(read int, unit *physical.Unit) { unit.UID = "u-2" }, refused: []string{"created again"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			store := &memory{unit: in(physical.UnitIdle), onRead: test.onRead}
			have, took, err := post(as("ada"), t, store, physical.UnitCommandSpec{ID: "i", Command: physical.CommandStart, Reason: "r"})
			if test.refused != nil {
				require.True(t, apierrors.IsConflict(err), "have %v", err)
				for _, text := range test.refused {
					assert.ErrorContains(t, err, text)
				}
				return
			}
			require.NoError(t, err)
			r := have.Status.Record
			require.NotNil(t, r)
			assert.Equal(t, test.outcome, r.Outcome)
			assert.Equal(t, test.state, have.Status.State)
			assert.Equal(t, "i", r.ID)
			assert.Equal(t, "ada", r.Actor)
			assert.Equal(t, "mixer", have.Name)
			assert.Equal(t, "site-a", have.Namespace)
			assert.Equal(t, "r", have.Spec.Reason)
			assert.GreaterOrEqual(t, took, test.atLeast)
			assert.LessOrEqual(t, took, outcomeTimeout+pollInterval)
		})
	}
}

// Req: P-16c. The command stays recorded if the client disconnects, the store fails or the Unit disappears.
func TestInterruptedRequestKeepsCommand(t *testing.T) {
	gone, cancel := context.WithCancel(as("ada"))
	cancel()
	store := &memory{unit: in(physical.UnitIdle)}
	have, _, err := post(gone, t, store, physical.UnitCommandSpec{Command: physical.CommandStart})
	require.NoError(t, err)
	assert.Equal(t, physical.CommandAccepted, have.Status.Record.Outcome)
	away := errors.New("the store is away")
	store = &memory{unit: in(physical.UnitIdle), readErr: away}
	_, _, err = post(as("ada"), t, store, physical.UnitCommandSpec{Command: physical.CommandStart})
	assert.ErrorIs(t, err, away)
	store = &memory{unit: in(physical.UnitIdle), readErr: apierrors.NewNotFound(physical.Resource("units"), "mixer")}
	_, _, err = post(as("ada"), t, store, physical.UnitCommandSpec{Command: physical.CommandStart})
	require.True(t, apierrors.IsConflict(err), err)
	assert.ErrorContains(t, err, "but then the Unit was deleted")
}

// Req: P-16c. An older version of the Unit cannot contain the outcome.
func TestRequestWaitsForOutdatedCache(t *testing.T) {
	store := &memory{unit: in(physical.UnitIdle), behind: 3, onRead: becomes(physical.CommandDone, "", physical.UnitRunning)}
	have, _, err := post(as("ada"), t, store, physical.UnitCommandSpec{Command: physical.CommandStart})
	require.NoError(t, err)
	assert.Equal(t, physical.CommandDone, have.Status.Record.Outcome)
	assert.Equal(t, "1+", store.asked)
}

// Req: P-16c, A-06
func TestRepeatedCommandIsWrittenOnce(t *testing.T) {
	for outcome, code := range map[physical.CommandOutcome]int32{
		physical.CommandDone:       http.StatusOK,
		physical.CommandRefused:    http.StatusConflict,
		physical.CommandSuperseded: http.StatusConflict,
		physical.CommandAccepted:   http.StatusOK,
	} {
		store := &memory{unit: in(physical.UnitRunning, last("old", physical.CommandStart, outcome))}
		_, _, err := post(as("bo"), t, store, physical.UnitCommandSpec{ID: "old", Command: physical.CommandStart})
		assert.Equal(t, code, code200(err), "%s: %v", outcome, err)
		assert.Zero(t, store.writes, outcome)
	}
}

func code200(err error) int32 {
	var status apierrors.APIStatus
	if errors.As(err, &status) {
		return status.Status().Code
	}
	return http.StatusOK
}

// Req: P-16c. After a conflict, the command is checked against the new version.
func TestCommandIsCheckedAgainAfterConflict(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(*physical.Unit)
		code      int32
	}{
		"Unit held by a fault":  {func(u *physical.Unit) { u.Status.State = physical.UnitHolding }, http.StatusConflict},
		"another command first": {last("first", physical.CommandRestart, physical.CommandAccepted), http.StatusConflict},
		"same command sent twice": {func(u *physical.Unit) {
			last("i", physical.CommandRestart, physical.CommandDone)(u)
			u.Status.LastCommand.Actor = "ada"
		}, http.StatusOK},
		"Unit deleted":          {deleted, http.StatusConflict},
		"another status change": {func(u *physical.Unit) { u.Status.ObservedGeneration = 7 }, http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			store := &memory{unit: in(physical.UnitHeld), meanwhile: test.meanwhile}
			_, _, err := post(as("ada"), t, store, physical.UnitCommandSpec{ID: "i", Command: physical.CommandRestart})
			assert.Equal(t, test.code, code200(err), err)
		})
	}
}

// Req: A-05. A dry run checks the command, but neither stores it nor waits.
func TestDryRunOfCommandStoresNothing(t *testing.T) {
	store := &memory{unit: in(physical.UnitIdle)}
	have, took, err := post(as("ada"), t, store, physical.UnitCommandSpec{Command: physical.CommandStart}, metav1.DryRunAll)
	require.NoError(t, err)
	assert.Equal(t, physical.CommandAccepted, have.Status.Record.Outcome)
	assert.Zero(t, took)
	assert.Zero(t, store.writes)
	assert.Nil(t, store.unit.Status.LastCommand)
	_, _, err = post(as("ada"), t, store, physical.UnitCommandSpec{Command: physical.CommandHold}, metav1.DryRunAll)
	assert.True(t, apierrors.IsConflict(err), "have %v", err)
}

// Req: P-16c, A-05. The actor is the authenticated user, not the one in the request.
func TestRequestCannotSetActorOrOutcome(t *testing.T) {
	store := &memory{unit: in(physical.UnitIdle)}
	command := &Command{units: store, status: store, journal: store, clock: clocktesting.NewFakeClock(now)}
	forged := send(physical.UnitCommandSpec{Command: physical.CommandStart})
	forged.UID = "u-9"
	forged.Labels = map[string]string{"a": "b"}
	forged.Status = physical.UnitCommandStatus{
		State: physical.UnitRunning, Record: &physical.UnitCommandRecord{ID: "x", Actor: "root", Outcome: physical.CommandDone},
	}
	obj, err := command.Create(as("mallory"), "mixer", forged, admitted, &metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	require.NoError(t, err)
	have := obj.(*physical.UnitCommand)
	r := have.Status.Record
	assert.Equal(t, "mallory", r.Actor)
	assert.Equal(t, physical.CommandAccepted, r.Outcome)
	assert.NotEmpty(t, r.ID)
	assert.NotEqual(t, "x", r.ID)
	require.Nil(t, have.Labels)
	assert.Equal(t, types.UID(""), have.UID)
	assert.Equal(t, physical.UnitIdle, have.Status.State)
}

// Req: A-04, P-16c.
func TestInvalidCommandIsNotWritten(t *testing.T) {
	never := errors.New("admission was asked")
	for name, test := range map[string]struct {
		obj  runtime.Object
		fits func(error) bool
	}{
		"name of another Unit": {
			&physical.UnitCommand{
				ObjectMeta: metav1.ObjectMeta{Name: "press"}, Spec: physical.UnitCommandSpec{Command: physical.CommandHold},
			}, apierrors.IsBadRequest,
		},
		"another kind":              {&physical.Unit{}, apierrors.IsBadRequest},
		"command missing":           {send(physical.UnitCommandSpec{}), apierrors.IsInvalid},
		"override without a reason": {send(physical.UnitCommandSpec{Command: physical.CommandStart, Override: true}), apierrors.IsInvalid},
		"refused by admission": {
			send(physical.UnitCommandSpec{Command: physical.CommandHold}), func(err error) bool { return errors.Is(err, never) },
		},
	} {
		store := &memory{unit: in(physical.UnitRunning)}
		command := &Command{units: store, status: store, journal: store, clock: clocktesting.NewFakeClock(now)}
		_, err := command.Create(as("ada"), "mixer", test.obj, func(context.Context, runtime.Object) error { return never },
			&metav1.CreateOptions{})
		assert.True(t, test.fits(err), "%s: %v", name, err)
		assert.Zero(t, store.writes, name)
	}
	store := &memory{}
	command := &Command{units: store, status: store, journal: store, clock: clocktesting.NewFakeClock(now)}
	_, err := command.Create(as("ada"), "mixer", send(physical.UnitCommandSpec{Command: physical.CommandHold}), admitted,
		&metav1.CreateOptions{})
	assert.True(t, apierrors.IsNotFound(err), "unknown Unit: have %v", err)
}

// Req: A-12
func TestRefusalHasBlockersAsCauses(t *testing.T) {
	record := &physical.UnitCommandRecord{Command: physical.CommandStart, Outcome: physical.CommandRefused}
	record.Blockers = []physical.UnitBlocker{{Reason: physical.ReasonModuleFault, Object: "pump", Message: "pump is Fault"}}
	_, err := resultOf(in(physical.UnitIdle), record, physical.UnitCommandSpec{Command: physical.CommandStart})
	cause, _ := apierrors.StatusCause(err, physical.ReasonModuleFault)
	assert.Equal(t, metav1.StatusCause{Type: "ModuleFault", Field: "pump", Message: "pump is Fault"}, cause)
}

// Req: E-08
func TestClearNeedsALatch(t *testing.T) {
	cleared := in(physical.UnitHeld, failedToStop)
	cleared.Status.Stop = nil
	cleared.Status.FailedStop.ClearedAt = &metav1.Time{Time: now}
	for _, unit := range []*physical.Unit{in(physical.UnitHeld), cleared} {
		err := acceptCommand(unit, physical.UnitCommandSpec{ID: "1", Command: physical.CommandClear}, "ada", now)
		assert.True(t, apierrors.IsConflict(err), err)
		assert.NotContains(t, allowedCommands(unit), "CLEAR")
	}
}

// Req: E-11
func TestManualCommandsHaveTheirOwnStates(t *testing.T) {
	for _, state := range isa88.States() {
		for _, command := range []physical.UnitCommandName{physical.CommandStart, physical.CommandRestart} {
			unit := in(physical.UnitState(state))
			err := acceptCommand(unit, physical.UnitCommandSpec{ID: "1", Command: command, Manual: true}, "ada", now)
			if !isa88.AllowsManual(state, isa88.Command(command)) {
				assert.True(t, apierrors.IsConflict(err), "%s in %s: %v", command, state, err)
				continue
			}
			require.NoError(t, err)
			assert.Equal(t, physical.DefaultManualFor, unit.Status.LastCommand.ManualFor.Duration)
			// The controller may be executing the command now.
			assert.NoError(t, acceptCommand(unit, physical.UnitCommandSpec{ID: "2", Command: physical.CommandHold}, "ada", now))
		}
	}
}

// Req: E-10, E-11
func TestParametersAndModeBelongToACommand(t *testing.T) {
	type values = []physical.ParameterValue
	unit := in(physical.UnitIdle)
	unit.Spec.Parameters = []physical.UnitParameter{{Name: "size"}, {Name: "speed"}}
	start := func(parameters values, manual bool) error {
		spec := physical.UnitCommandSpec{ID: "1", Command: physical.CommandStart, Parameters: parameters, Manual: manual}
		return acceptCommand(unit, spec, "ada", now)
	}
	size := physical.ParameterValue{Name: "size", Value: 40}
	speed := physical.ParameterValue{Name: "speed", Value: 2}
	assert.True(t, apierrors.IsInvalid(start(values{{Name: "colour"}}, true)))
	require.NoError(t, start(values{size, speed}, true))
	for _, next := range []physical.UnitCommandName{physical.CommandStop, physical.CommandAbort} {
		assert.NoError(t, start(values{speed, size}, true))
		assert.True(t, apierrors.IsConflict(start(values{size}, true)))
		assert.True(t, apierrors.IsConflict(start(values{size, speed}, false)))
		require.NoError(t, acceptCommand(unit, physical.UnitCommandSpec{ID: string(next), Command: next}, "ada", now))
	}
}

// Req: P-16
func TestResourceVersionGuardsOnlyNewStarts(t *testing.T) {
	for name, tc := range map[string]struct {
		id, version string
		command     physical.UnitCommandName
		refused     bool
	}{
		"same version": {"new", "2", physical.CommandRestart, false},
		"no version":   {"new", "", physical.CommandRestart, false},
		"old version":  {"new", "1", physical.CommandRestart, true},
		"repeated id":  {"known", "1", physical.CommandRestart, false},
		"HOLD":         {"new", "1", physical.CommandHold, false},
	} {
		store := &memory{unit: in(physical.UnitHeld, last("known", physical.CommandRestart, physical.CommandDone))}
		store.unit.ResourceVersion = "2"
		command := send(physical.UnitCommandSpec{ID: tc.id, Command: tc.command})
		command.ResourceVersion = tc.version
		served := &Command{status: store, clock: clock.RealClock{}}
		_, err := served.submit(as("bo"), "mixer", command, admitted, &metav1.CreateOptions{})
		assert.Equal(t, tc.refused, apierrors.HasStatusCause(err, physical.CauseUnitChanged), name)
		assert.Equal(t, tc.refused, store.unit.CommandRecord(tc.id) == nil, name)
	}
}
