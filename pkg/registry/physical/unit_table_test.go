package physical

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: A-08
func TestTableOfUnits(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	created := metav1.ObjectMeta{Name: "reactor", CreationTimestamp: metav1.NewTime(now.Add(-time.Hour))}
	for _, tc := range []struct {
		name string
		unit physical.Unit
		want []any
	}{
		{
			name: "Unit held by two modules",
			unit: physical.Unit{ObjectMeta: created, Status: physical.UnitStatus{
				State:          physical.UnitHeld,
				RuntimePodName: "reactor-0",
				Run:            &physical.UnitRun{ID: "B-7"},
				Hold: &physical.UnitHold{Causes: []physical.UnitHoldCause{
					{Cause: "Device", Object: "plc1"}, {Cause: "Device", Object: "plc2"},
				}},
				LastTransitionTime: &metav1.Time{Time: now.Add(-time.Minute)},
				AlarmCount:         40,
				LastCommand: &physical.UnitCommandRecord{
					Command: physical.CommandRestart, Actor: "ada", Outcome: physical.CommandRefused,
				},
			}},
			want: []any{
				"reactor", "Held", "60s", "<none>", "<none>", "Device(plc1)", int64(40), "B-7", "plc1, plc2", "<none>",
				"RESTART by ada: Refused", "reactor-0", "<none>", "60m",
			},
		},
		{
			name: "output without its safe value",
			unit: physical.Unit{ObjectMeta: created, Status: physical.UnitStatus{
				State: physical.UnitHeld, Hold: &physical.UnitHold{Causes: []physical.UnitHoldCause{{Cause: "Operator"}}},
				Conditions: []metav1.Condition{{Type: "SafeState", Status: metav1.ConditionFalse, Reason: "SafeValuesNotKept"}},
			}},
			want: []any{
				"reactor", "Held", "<none>", "<none>", "False(SafeValuesNotKept)", "Operator", int64(0), "<none>", "<none>", "<none>",
				"<none>", "<none>", "<none>", "60m",
			},
		},
		{
			name: "idle without its device",
			unit: physical.Unit{ObjectMeta: created, Status: physical.UnitStatus{
				State:      physical.UnitIdle,
				Conditions: []metav1.Condition{{Type: "Ready", Status: metav1.ConditionFalse, Reason: "ModuleMissing", Message: "no pmp"}},
			}},
			want: []any{
				"reactor", "Idle", "<none>", "False(ModuleMissing)", "<none>", "<none>", int64(0), "<none>", "<none>", "<none>", "<none>",
				"<none>", "no pmp", "60m",
			},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			table, err := newUnitTable(clocktesting.NewFakePassiveClock(now)).ConvertToTable(context.Background(), &tc.unit, nil)
			require.NoError(t, err)
			assert.Equal(t, tc.want, table.Rows[0].Cells)
		})
	}
}

// Req: E-01, E-02
func TestTableNamesInterlockAndStep(t *testing.T) {
	overfill := &physical.UnitHold{Causes: []physical.UnitHoldCause{{Cause: physical.HoldCauseInterlock, Object: "overfill"}}}
	badQuality := overfill.DeepCopy()
	badQuality.Causes[0].BadQualityTag = "tank/level"
	failed := &physical.UnitHold{Causes: []physical.UnitHoldCause{{Cause: physical.HoldCauseSequence, Object: "start"}}}
	sequence := func(name physical.SequenceName, phase physical.SequencePhase) *physical.SequenceStatus {
		return &physical.SequenceStatus{Name: name, Phase: phase, Step: 2, Steps: 3, Message: "wait 2s"}
	}
	for _, tc := range []struct {
		hold               *physical.UnitHold
		sequence           *physical.SequenceStatus
		wantHold, wantStep string
	}{
		{overfill, sequence(physical.SequenceHold, physical.SequenceRunning), "Interlock(overfill)", "hold 2/3: wait 2s"},
		{overfill, sequence(physical.SequenceHold, physical.SequenceDone), "Interlock(overfill)", ""},
		{overfill, sequence(physical.SequenceHold, physical.SequenceFailed), "Interlock(overfill),Sequence(hold)", ""},
		{badQuality, nil, "NoValue(tank/level)", ""},
		{failed, sequence(physical.SequenceStart, physical.SequenceFailed), "Sequence(start)", ""},
		{failed, sequence(physical.SequenceHold, physical.SequenceDone), "Sequence(start)", ""},
		{nil, sequence(physical.SequenceComplete, physical.SequenceFailed), "Sequence(complete)", ""},
	} {
		unit := &physical.Unit{Status: physical.UnitStatus{Hold: tc.hold, Sequence: tc.sequence}}
		assert.Equal(t, tc.wantHold, holdCause(unit))
		assert.Equal(t, tc.wantStep, currentStep(unit))
	}
}

// Req: E-05, A-14
func TestTableShowsSafeOnlyWithSafeWhen(t *testing.T) {
	for want, safe := range map[string]metav1.Condition{
		"True":                {Status: metav1.ConditionTrue, Reason: "Confirmed"},
		"SafeValuesConfirmed": {Status: metav1.ConditionTrue, Reason: "SafeValuesConfirmed"},
		"NothingToStop":       {Status: metav1.ConditionTrue, Reason: "NothingToStop"},
		"False(NotReached)":   {Status: metav1.ConditionFalse, Reason: "NotReached"},
		"Unknown(Pending)":    {Status: metav1.ConditionUnknown, Reason: "Pending"},
	} {
		safe.Type = "SafeState"
		unit := &physical.Unit{Status: physical.UnitStatus{State: physical.UnitStopped, Conditions: []metav1.Condition{safe}}}
		assert.Equal(t, want, safeText(unit))
	}
}

// Req: E-11
func TestTableShowsManualRun(t *testing.T) {
	for state, want := range map[physical.UnitState]string{physical.UnitRunning: "Running(Manual)", physical.UnitHeld: "Held"} {
		unit := in(state)
		unit.Status.Run = &physical.UnitRun{Manual: &physical.ManualRun{}}
		assert.Equal(t, want, stateText(unit, time.Now()))
	}
}

// Req: A-13
func TestTableShowsOverridesUntilTheyEnd(t *testing.T) {
	now := time.Now()
	unit := in(physical.UnitRunning)
	unit.Status.TimedOverrides = []physical.TimedOverride{
		{Type: physical.OverrideUnlock, Subject: "kim", Until: metav1.NewTime(now.Add(time.Minute))},
		{Type: physical.OverrideBypass, Subject: "overfill", Until: metav1.NewTime(now.Add(time.Hour))},
		{Type: physical.OverrideBypass, Subject: "dry-run", Until: metav1.NewTime(now.Add(time.Hour))},
	}
	assert.Equal(t, "Running(Bypass,Unlock)", stateText(unit, now))
	assert.Equal(t, "Running(Bypass)", stateText(unit, now.Add(time.Minute)))
	assert.Equal(t, "Running", stateText(unit, now.Add(time.Hour)))
}

// Req: S-22
func TestTableShowsMonitoringInPlaceOfIdle(t *testing.T) {
	for state, want := range map[physical.UnitState]string{physical.UnitIdle: "Monitoring", physical.UnitRunning: "Running"} {
		unit := in(state)
		unit.Status.MonitorOnly = true
		assert.Equal(t, want, stateText(unit, time.Now()))
	}
}
