package decision

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The other reasons, and a Unit without the condition, are those of a server restart, a failover or an upgrade.
//
// Req: A-02
func TestOnlyFirstReportAfterRestoreAborts(t *testing.T) {
	in := func(state isa88.State, run string) *runtimeapi.DesiredState {
		desired := &runtimeapi.DesiredState{State: state}
		if run != "" {
			desired.Run = &v1alpha1.UnitRun{ID: run}
		}
		return desired
	}
	confirmed := runtimeapi.Stop{State: v1alpha1.StopConfirmed}
	pending := []v1alpha1.DeviceOutOfService{{Name: "pump", PendingStop: v1alpha1.PendingStopPending}}
	latch := &v1alpha1.FailedStop{ID: "latch"}
	skipping := &runtimeapi.DesiredState{State: isa88.Stopped, Skipped: []runtimeapi.TagKey{{ControlModule: "pump", Name: "run"}}}
	idle := v1alpha1.UnitStatus{State: v1alpha1.UnitIdle}
	stopped := v1alpha1.UnitStatus{State: v1alpha1.UnitStopped}
	held := v1alpha1.UnitStatus{State: v1alpha1.UnitHeld, Run: &v1alpha1.UnitRun{ID: "old"}}
	owing := v1alpha1.UnitStatus{State: v1alpha1.UnitIdle, OutOfService: pending}
	latched := v1alpha1.UnitStatus{State: v1alpha1.UnitStopped, FailedStop: latch}
	type report = runtimeapi.ReportedState
	for name, tc := range map[string]struct {
		backup   v1alpha1.UnitStatus
		reported report
		aborts   bool
	}{
		"new runtime":              {idle, report{}, false},
		"idle runtime":             {idle, report{Desired: in(isa88.Idle, "")}, false},
		"run":                      {idle, report{Desired: in(isa88.Running, "new")}, true},
		"held run":                 {stopped, report{Desired: in(isa88.Held, "new"), Stop: confirmed}, true},
		"another run":              {held, report{Desired: in(isa88.Running, "new")}, true},
		"the same run":             {held, report{Desired: in(isa88.Running, "old")}, false},
		"its pending stop":         {held, report{Desired: in(isa88.Held, "old"), OutOfService: pending}, false},
		"reset sequence":           {idle, report{Desired: in(isa88.Resetting, "")}, true},
		"confirmed stop":           {idle, report{Desired: in(isa88.Stopped, ""), Stop: confirmed}, false},
		"unconfirmed stop":         {idle, report{Desired: in(isa88.Stopped, "")}, true},
		"stop that continues":      {stopped, report{Desired: in(isa88.Stopped, "")}, false},
		"outputs of another Unit":  {idle, report{Desired: skipping}, false},
		"pending stop":             {idle, report{Desired: in(isa88.Idle, ""), OutOfService: pending}, true},
		"latch":                    {stopped, report{Desired: in(isa88.Stopped, ""), FailedStop: latch}, true},
		"pending stop in a backup": {owing, report{Desired: in(isa88.Idle, ""), OutOfService: pending}, false},
		"latch in a backup":        {latched, report{Desired: in(isa88.Stopped, ""), FailedStop: latch}, false},
	} {
		for _, reason := range []string{
			v1alpha1.ReasonRuntimeUnchecked, v1alpha1.ReasonEquipmentUnchecked, v1alpha1.ReasonEquipmentRuns, v1alpha1.ReasonRestored, "",
		} {
			unit := unitIn(isa88.Idle)
			unit.Status = *tc.backup.DeepCopy()
			if reason != "" {
				restored := metav1.Condition{Type: v1alpha1.ConditionRestored, Status: metav1.ConditionTrue, Reason: reason}
				unit.Status.Conditions = []metav1.Condition{restored}
			}
			f := factsOf(unit)
			f.Runtime.InContact = true
			f.Runtime.Reported = tc.reported
			f.Runtime.Reported.Runtime.UID = string(unit.UID)
			status := Decide(f).Status
			wanted := tc.aborts && reason == v1alpha1.ReasonRuntimeUnchecked
			assert.Equal(t, wanted, status.State == v1alpha1.UnitAborting, "%s, %s", name, reason)
			assert.NotEqual(t, v1alpha1.ReasonRuntimeUnchecked, RestoreReason(&status), "%s, %s", name, reason)
		}
	}
}
