package alarms

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: R-05
func TestInheritedAlarmsWaitForTheirOutputs(t *testing.T) {
	held := &runtimeapi.DesiredState{State: isa88.Held}
	ofHoldValues := []string{v1alpha1.ReasonHoldValueMissing}
	for name, tc := range map[string]struct {
		outputs runtimeapi.ReportedState
		late    bool
		want    []string
	}{
		"running":            {want: []string{v1alpha1.ReasonValueLost}},
		"running for long":   {late: true},
		"confirmed":          {outputs: runtimeapi.ReportedState{Desired: held}, late: true},
		"in a hold sequence": {runtimeapi.ReportedState{Desired: held, BeforeHoldValues: true}, true, ofHoldValues},
		"not confirmed":      {runtimeapi.ReportedState{Desired: held, Outstanding: []runtimeapi.HoldWrite{{}}}, true, ofHoldValues},
		"lost": {
			runtimeapi.ReportedState{Desired: held, Outstanding: []runtimeapi.HoldWrite{{Unreachable: true}}}, true, nil,
		},
		"stopping": {
			runtimeapi.ReportedState{Desired: held, Equipment: &runtimeapi.Equipment{State: runtimeapi.EquipmentPending}},
			true, []string{v1alpha1.ReasonNotSafe},
		},
		"safe": {runtimeapi.ReportedState{Desired: held, Equipment: &runtimeapi.Equipment{State: runtimeapi.EquipmentSafe}}, true, nil},
	} {
		elapsed := compareTime - 1
		if tc.late {
			elapsed = compareTime
		}
		var undecided []string
		for _, reason := range []string{v1alpha1.ReasonHoldValueMissing, v1alpha1.ReasonNotSafe, v1alpha1.ReasonValueLost} {
			if undecidedBy(tc.outputs, elapsed)(runtimeapi.AlarmID{Reason: reason}) {
				undecided = append(undecided, reason)
			}
		}
		assert.Equal(t, tc.want, undecided, name)
	}
}
