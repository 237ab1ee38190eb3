package restored

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

func TestMain(m *testing.M) { golden.Main(m) }

var (
	now     = time.Date(2026, 3, 1, 12, 0, 5, 0, time.UTC)
	earlier = metav1.NewTime(now.Add(-24 * time.Hour))
	mark    = Mark{ID: "restore-1", RestoredAt: now.Add(-5 * time.Second), Revision: 1000}
)

const explained = "the store was restored from a snapshot (restore-1)"

// marks stores one mark in memory.
type marks struct {
	mark    *Mark
	fails   error
	removed int
}

func (m *marks) Read(context.Context) (*Mark, error) { return m.mark, m.fails }

func (m *marks) Remove(_ context.Context, mark Mark) error {
	if m.mark == nil || *m.mark != mark {
		return errors.New("another mark")
	}
	m.mark = nil
	m.removed = m.removed + 1
	return nil
}

// world is a restored store and its processor.
type world struct {
	*Processor
	api    *fakeapi.API
	marks  *marks
	events *kubekit.Events
	ids    atomic.Int64
}

func restoredStore(objects ...runtime.Object) *world {
	w := &world{api: fakeapi.New(objects...), marks: &marks{mark: new(mark)}, events: &kubekit.Events{}}
	w.Processor = New(Options{
		Client: w.api, Marks: w.marks, Recorder: w.events, Clock: clocktesting.NewFakePassiveClock(now),
		NewID: func() string { return fmt.Sprintf("episode-%d", w.ids.Add(1)) },
	})
	return w
}

func (w *world) unit(t *testing.T, name string) *physical.Unit {
	t.Helper()
	unit, err := w.api.Fake.PhysicalV1alpha1().Units("site-a").Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	return unit
}

func (w *world) machine(t *testing.T, name string) *talos.TalosMachine {
	t.Helper()
	machine, err := w.api.Fake.TalosV1alpha1().TalosMachines("site-a").Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	return machine
}

// writes returns all writes until now.
func (w *world) writes() []string {
	var writes []string
	for _, action := range w.api.Fake.Actions() {
		if verb := action.GetVerb(); verb != "get" && verb != "list" {
			writes = append(writes, verb+" "+action.GetResource().Resource+"/"+action.GetSubresource())
		}
	}
	return writes
}

func unitIn(state physical.UnitState, edits ...func(*physical.Unit)) *physical.Unit {
	unit := &physical.Unit{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "reactor"},
		Status:     physical.UnitStatus{State: state, LastTransitionTime: &earlier},
	}
	for _, edit := range edits {
		edit(unit)
	}
	return unit
}

// Req: A-02, E-02
func TestRestoreBeginsNoResetSequence(t *testing.T) {
	w := restoredStore(unitIn(physical.UnitResetting, func(unit *physical.Unit) {
		unit.Spec.Sequences = &physical.Sequences{ResetSteps: []physical.Step{{Write: &physical.WriteStep{Tag: "plc/command", Value: "1"}}}}
	}))
	require.NoError(t, w.Process(t.Context()))
	status := w.unit(t, "reactor").Status
	assert.Equal(t, physical.UnitHolding, status.State)
	assert.Equal(t, physical.UnitResetting, status.Hold.PreviousState)
}

// Req: A-02 (every state of ISA-88, and an unknown one)
func TestUnitAfterRestoreByState(t *testing.T) {
	const (
		stays = iota
		isHeld
		staysHeld
	)
	want := map[isa88.State]int{
		isa88.Idle: stays, isa88.Complete: stays, isa88.Stopped: stays, isa88.Aborted: stays,
		// These states end without a command, but never in Running.
		isa88.Completing: stays, isa88.Stopping: stays, isa88.Aborting: stays, isa88.Resetting: stays,
		isa88.Running: isHeld, isa88.Restarting: isHeld, "Improvising": isHeld,
		isa88.Starting: isHeld, isa88.Holding: staysHeld, isa88.Held: staysHeld,
	}
	for _, state := range append(isa88.States(), "Improvising") {
		t.Run(string(state), func(t *testing.T) {
			rule, known := want[state]
			require.True(t, known, "no test case for this state")
			before := unitIn(physical.UnitState(state))
			if rule == staysHeld {
				before.Status.Hold = &physical.UnitHold{
					StartedAt:     &earlier,
					PreviousState: physical.UnitRunning,
					Episode:       "previous",
					Causes:        []physical.UnitHoldCause{{Cause: physical.HoldCauseDevice, Object: "plc", DetectedAt: &earlier}},
				}
			}
			before.Status.Overridden = []physical.OverriddenObject{{Name: "plc"}}
			w := restoredStore(before.DeepCopy())
			require.NoError(t, w.Process(t.Context()))

			wanted := before.DeepCopy().Status
			wantEvents := 1
			restored := physical.UnitHoldCause{
				Cause: physical.HoldCauseSystem, Object: physical.ObjectStore, DetectedAt: new(metav1.NewTime(now)), Message: explained,
			}
			wanted.RestoreID = "restore-1"
			switch rule {
			case stays:
				wantEvents = 0
			case isHeld:
				wanted.State = physical.UnitHolding
				wanted.LastTransitionTime = new(metav1.NewTime(now))
				wanted.Overridden = nil
				wanted.Hold = &physical.UnitHold{
					StartedAt: new(metav1.NewTime(now)), PreviousState: physical.UnitState(state),
					Episode: "episode-1", Causes: []physical.UnitHoldCause{restored},
				}
			case staysHeld:
				wanted.Overridden = nil
				wanted.Hold.Episode = w.unit(t, "reactor").Status.Hold.Episode
				wanted.Hold.Causes = append(wanted.Hold.Causes, restored)
				assert.NotEqual(t, "previous", wanted.Hold.Episode, "want a new one, so that the safe values are written again")
				assert.NotEmpty(t, wanted.Hold.Episode)
			}
			unit := w.unit(t, "reactor")
			got := *unit.Status.DeepCopy()
			if rule == isHeld {
				wanted.Hold.Episode = got.Hold.Episode
			}
			// The condition of the Unit shows the restore to all users.
			says := map[int]string{
				stays:     "The Unit was " + string(state),
				isHeld:    "The Unit was " + string(state) + " and is held now",
				staysHeld: "stays held",
			}[rule]
			condition := meta.FindStatusCondition(got.Conditions, physical.ConditionRestored)
			require.NotNil(t, condition)
			assert.Equal(t, metav1.ConditionTrue, condition.Status)
			assert.True(t, strings.HasPrefix(condition.Message, explained+". "), condition)
			assert.Contains(t, condition.Message, says)
			got.Conditions = nil
			// Runtimes have desired states with revisions from the lost store. They refuse lower revisions.
			assert.Equal(t, []string{"update units/status"}, w.writes())
			assert.NotEqual(t, "1", unit.ResourceVersion)
			assert.Equal(t, wanted, got)
			events := w.events.Take()
			require.Len(t, events, wantEvents)
			if wantEvents > 0 {
				assert.True(t, strings.HasPrefix(events[0], "Warning Restored "+explained), "%q", events)
			}
			// The Unit must not be in a state that continues to Running without a command.
			if next, ends := isa88.Completed(isa88.State(got.State)); ends {
				assert.NotEqual(t, isa88.Running, next, "have state %s, which continues to Running", got.State)
			}
			assert.Nil(t, w.marks.mark)
		})
	}
}

// Req: A-02, A-06 (the process crashes at each request in turn, and the next process continues)
func TestCrashDuringRestoreIsRepeated(t *testing.T) {
	store := func() *world {
		return restoredStore(
			unitIn(physical.UnitRunning),
			unitIn(physical.UnitHeld, func(u *physical.Unit) { u.Name = "mixer" }),
			approved("machine-1"),
			approved("machine-2", configured, func(m *talos.TalosMachine) {
				m.Status.Operation = &talos.MachineOperation{Type: talos.OperationReboot, Step: talos.StepWaiting}
			}),
		)
	}
	for call := 1; ; call++ {
		w := store()
		count := 0
		died := false
		w.api.Fake.PrependReactor("*", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
			if count++; count >= call {
				died = true
				return true, nil, errors.New("the process has ended")
			}
			return false, nil, nil
		})
		err := w.Process(t.Context())
		if !died {
			require.NoError(t, err)
			break
		}
		require.Error(t, err, "call %d failed", call)
		require.NotNil(t, w.marks.mark, "call %d failed", call)
		call := call
		t.Run(fmt.Sprintf("at request %d", call), func(t *testing.T) {
			w.api.Fake.ReactionChain = w.api.Fake.ReactionChain[1:]
			require.NoError(t, w.Process(t.Context()))
			for _, name := range []string{"reactor", "mixer"} {
				hold := w.unit(t, name).Status.Hold
				require.NotNil(t, hold, name)
				require.Len(t, hold.Causes, 1, name)
				assert.Equal(t, physical.HoldCauseSystem, hold.Causes[0].Cause, name)
			}
			m := w.machine(t, "machine-1")
			assert.False(t, *m.Spec.Approved, m)
			assert.True(t, meta.IsStatusConditionTrue(m.Status.Conditions, talos.ConditionApprovalLapsed), m)
			m = w.machine(t, "machine-2")
			assert.True(t, *m.Spec.Approved, m)
			assert.Nil(t, m.Status.Operation)
			assert.Equal(t, 1, w.marks.removed)
		})
	}
}

// Req: A-02
func TestWithoutMarkNothingChanges(t *testing.T) {
	w := restoredStore(unitIn(physical.UnitRunning), approved("machine-1"))
	w.marks.mark = nil
	require.NoError(t, w.Process(t.Context()))
	assert.Empty(t, w.api.Fake.Actions())
	// Until the mark is read, no controller may start.
	w.marks.fails = errors.New("no response")
	assert.Error(t, w.Process(t.Context()), "unreadable mark")
}

// Req: A-02
func TestEachRestoreAddsOneCause(t *testing.T) {
	w := restoredStore(unitIn(physical.UnitRunning))
	for _, step := range []struct {
		id     string
		causes int
	}{{"restore-1", 1}, {"restore-1", 1}, {"restore-2", 2}} {
		w.marks.mark = &Mark{ID: step.id, RestoredAt: mark.RestoredAt, Revision: mark.Revision}
		require.NoError(t, w.Process(t.Context()))
		hold := w.unit(t, "reactor").Status.Hold
		assert.Len(t, hold.Causes, step.causes, "after %s", step.id)
		assert.Equal(t, physical.UnitRunning, hold.PreviousState, "after %s", step.id)
	}
	// The list has a maximum length, and keeps its first entries.
	full := unitIn(physical.UnitHeld, func(u *physical.Unit) {
		u.Status.Hold = &physical.UnitHold{Causes: make([]physical.UnitHoldCause, physical.MaxHoldCauses)}
		u.Status.Hold.Causes[0].Cause = physical.HoldCauseOperator
	})
	_, changed := holdIfNeeded(full, mark, metav1.NewTime(now), func() string { return "e" })
	require.True(t, changed, "have no change, want one")
	causes := full.Status.Hold.Causes
	require.Len(t, causes, physical.MaxHoldCauses)
	assert.Equal(t, physical.HoldCauseOperator, causes[0].Cause)
	assert.Equal(t, physical.HoldCauseSystem, causes[physical.MaxHoldCauses-1].Cause)
}

// Req: A-02
func TestOnlyOldCommandsAndWritesBecomeVoid(t *testing.T) {
	after := metav1.NewTime(now)
	for _, tc := range []struct {
		name     string
		revision string
		at       *metav1.Time
		void     bool
	}{
		{name: "before the restore", revision: "999", at: &earlier, void: true},
		{name: "before the restore, Unit changed after it", revision: "1001", at: &earlier, void: true},
		{name: "before the restore, clock ahead", revision: "999", at: &after, void: true},
		{name: "without a time", revision: "1001", void: true},
		{name: "after the restore", revision: "1001", at: &after},
	} {
		t.Run(tc.name, func(t *testing.T) {
			unit := unitIn(physical.UnitStopped, func(u *physical.Unit) {
				u.ResourceVersion = tc.revision
				u.Status.LastCommand = &physical.UnitCommandRecord{
					ID: "1", Command: physical.CommandReset, RequestedAt: tc.at, Outcome: physical.CommandAccepted,
				}
				u.Status.Writes = []physical.TagWriteRecord{
					{Tag: "drive/speed", Outcome: physical.WritePending}, {Tag: "drive/speed", Outcome: physical.WriteDone},
				}
				if tc.at != nil {
					u.Status.Writes[0].RequestedAt = &metav1.MicroTime{Time: tc.at.Time}
					u.Status.Writes[1].RequestedAt = u.Status.Writes[0].RequestedAt
				}
			})
			_, changed := restoredStore().applyRestore(unit, mark)
			assert.True(t, changed, "have no change, want one")
			command := unit.Status.LastCommand
			void := command.Outcome == physical.CommandSuperseded && strings.HasPrefix(command.Message, explained)
			assert.Equal(t, tc.void, void, "have command %+v", command)
			for _, write := range unit.Status.Writes {
				assert.Equal(t, tc.void, write.Outcome == physical.WriteUncertain, "have write %+v", write)
			}
			assert.Equal(t, physical.UnitStopped, unit.Status.State)
		})
	}
}

func approved(name string, edits ...func(*talos.TalosMachine)) *talos.TalosMachine {
	m := &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: name},
		Spec:       talos.TalosMachineSpec{Approved: new(true)},
		Status: talos.TalosMachineStatus{
			Phase: talos.MachineApproved, Approval: &talos.MachineApproval{User: "ada", ApprovedAt: earlier},
		},
	}
	for _, edit := range edits {
		edit(m)
	}
	return m
}

func configured(m *talos.TalosMachine) {
	m.Status.Phase = talos.MachineRunning
	m.Status.Configuration = &talos.MachineConfiguration{Hash: "h1", IntendedAt: &earlier, AppliedAt: &earlier}
}

// Req: A-02, T-12
func TestUnusedApprovalsAreWithdrawn(t *testing.T) {
	for _, tc := range []struct {
		name    string
		machine *talos.TalosMachine
		lapses  bool
		// forgets: the operation is removed.
		forgets bool
		// since: the object was written after the restore.
		since bool
		// reported: there is an event.
		reported bool
	}{
		{name: "approved, no configuration sent", machine: approved("m"), lapses: true, reported: true},
		{name: "approved, configuration possibly sent", machine: approved("m", func(m *talos.TalosMachine) {
			m.Status.Configuration = &talos.MachineConfiguration{IntendedAt: &earlier}
		}), lapses: true, reported: true},
		{name: "configured", machine: approved("m", configured)},
		{name: "configured, change pending", machine: approved("m", configured, func(m *talos.TalosMachine) {
			m.Status.Operation = &talos.MachineOperation{Type: talos.OperationConfigure, Step: talos.StepWaiting}
		}), lapses: true, forgets: true, reported: true},
		{name: "configured, change needs a reboot, none requested", machine: approved("m", configured, func(m *talos.TalosMachine) {
			m.Status.PendingConfigHash = "h2"
		})},
		{name: "configured, change possibly sent", machine: approved("m", configured, func(m *talos.TalosMachine) {
			m.Status.Operation = &talos.MachineOperation{Type: talos.OperationConfigure, Step: talos.StepApplying}
		}), reported: true},
		{name: "reboot requested", machine: approved("m", configured, func(m *talos.TalosMachine) {
			m.Status.PendingConfigHash = "h2"
			m.Status.Operation = &talos.MachineOperation{Type: talos.OperationReboot, Step: talos.StepWaiting}
		}), forgets: true, reported: true},
		{name: "not approved", machine: approved("m", func(m *talos.TalosMachine) { m.Spec.Approved = nil })},
		{name: "approved after the restore", machine: approved("m", func(m *talos.TalosMachine) {
			m.Status.Approval.ApprovedAt = metav1.NewTime(now)
		}), since: true},
		{name: "approved before the restore, changed after it", machine: approved("m"), since: true, lapses: true, reported: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := restoredStore(tc.machine.DeepCopy())
			if tc.since {
				// The versions of the fake API server start at 1.
				w.marks.mark.Revision = 0
			}
			require.NoError(t, w.Process(t.Context()))
			got := w.machine(t, "m")
			events := w.events.Take()
			condition := meta.FindStatusCondition(got.Status.Conditions, talos.ConditionApprovalLapsed)
			assert.Equal(t, tc.lapses, !ptr.Deref(got.Spec.Approved, false) && ptr.Deref(tc.machine.Spec.Approved, false))
			assert.Equal(t, tc.lapses, condition != nil)
			if tc.lapses {
				assert.Equal(t, metav1.ConditionTrue, condition.Status)
				assert.Equal(t, "Restored", condition.Reason)
				golden.Record(t, "condition: "+condition.Message)
			}
			assert.Equal(t, tc.forgets, tc.machine.Status.Operation != nil && got.Status.Operation == nil)
			assert.Equal(t, tc.reported, len(events) == 1)
			if len(events) == 1 {
				golden.Record(t, "event: "+events[0])
			}
			want := []string(nil)
			if tc.lapses {
				want = []string{"update talosmachines/status", "update talosmachines/approval"}
			} else if tc.machine.Status.Operation != nil {
				want = []string{"update talosmachines/status"}
			}
			assert.Equal(t, want, w.writes())
		})
	}
}

// Req: A-02
func TestConflictsAndDeletionsAreHandled(t *testing.T) {
	w := restoredStore(unitIn(physical.UnitRunning), unitIn(physical.UnitRunning, func(u *physical.Unit) { u.Name = "gone" }))
	conflicts := 2
	w.api.Fake.PrependReactor("update", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		unit := action.(clienttesting.UpdateAction).GetObject().(*physical.Unit)
		if unit.Name == "gone" {
			return true, nil, apierrors.NewNotFound(physical.Resource("units"), unit.Name)
		}
		if conflicts--; conflicts >= 0 {
			return true, nil, apierrors.NewConflict(physical.Resource("units"), unit.Name, errors.New("it changed"))
		}
		return false, nil, nil
	})
	require.NoError(t, w.Process(t.Context()))
	assert.Equal(t, physical.UnitHolding, w.unit(t, "reactor").Status.State)
}

// Req: I-09
func TestPanicIsReportedWithItsObject(t *testing.T) {
	objects := []types.NamespacedName{{Namespace: "site", Name: "mixer"}}
	_, err := changeEach(t.Context(), objects, func(context.Context, types.NamespacedName) (bool, error) { panic("bug") })
	assert.ErrorContains(t, err, "site/mixer")
}

// Req
func TestRestoreEndsTimedOverrides(t *testing.T) {
	until := metav1.NewTime(now.Add(time.Hour))
	module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "plc"}}
	module.Status.TimedOverrides = []physical.TimedOverride{{Type: physical.OverrideOutOfService, Until: until}}
	w := restoredStore(module, unitIn(physical.UnitIdle, func(unit *physical.Unit) {
		unit.Status.TimedOverrides = []physical.TimedOverride{{Type: physical.OverrideBypass, Subject: "overfill", Until: until}}
	}))
	require.NoError(t, w.Process(t.Context()))
	assert.Empty(t, w.unit(t, "reactor").Status.TimedOverrides)
	module, err := w.api.Fake.PhysicalV1alpha1().IOModules("site-a").Get(t.Context(), "plc", metav1.GetOptions{})
	require.NoError(t, err)
	assert.Empty(t, module.Status.TimedOverrides)
}
