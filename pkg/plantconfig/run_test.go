package plantconfig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: E-10
func TestParametersOfCommandMustFitTheUnit(t *testing.T) {
	writesSize := func(tag string) []v1alpha1.Step {
		return []v1alpha1.Step{{}, {Write: &v1alpha1.WriteStep{Tag: tag, ValueParameter: "size"}}}
	}
	size := func(value float64) []v1alpha1.ParameterValue {
		return []v1alpha1.ParameterValue{{Name: "size", Value: value}}
	}
	const start, restart = v1alpha1.CommandStart, v1alpha1.CommandRestart
	for name, tc := range map[string]struct {
		command    v1alpha1.UnitCommandName
		set        []v1alpha1.ParameterValue
		run        v1alpha1.UnitRun
		restartTag string
		want       string
	}{
		"default":                   {command: start},
		"lowest value":              {command: start, set: size(10)},
		"too high":                  {command: start, set: size(80.5), want: "[size]: Invalid value: 80.5: must be from 10 to 80 l"},
		"unknown":                   {command: start, set: []v1alpha1.ParameterValue{{Name: "siz"}}, want: "a parameter of the Unit: size"},
		"range has become smaller":  {command: restart, run: v1alpha1.UnitRun{Parameters: size(90)}, want: "must be from 10 to 80"},
		"previous run":              {command: start, run: v1alpha1.UnitRun{Parameters: size(90)}},
		"restart writes it again":   {command: restart, set: size(40), restartTag: "plc/size"},
		"restart writes elsewhere":  {command: restart, set: size(40), restartTag: "plc/other", want: "start writes it to plc/size"},
		"the same value":            {command: restart, set: size(40), run: v1alpha1.UnitRun{Parameters: size(40)}},
		"no start sequence has run": {command: restart, set: size(40), run: v1alpha1.UnitRun{ManualOnly: true}},
	} {
		unit := &v1alpha1.Unit{Status: v1alpha1.UnitStatus{Run: &tc.run}}
		unit.Spec.Parameters = []v1alpha1.UnitParameter{
			{Name: "size", Default: new(60.), Range: &v1alpha1.ValueRange{Low: new(10.), High: new(80.)}, EngineeringUnit: "l"},
		}
		unit.Spec.Sequences = &v1alpha1.Sequences{Start: writesSize("plc/size"), Restart: writesSize(tc.restartTag)}
		err := CheckRunParameters(unit, &v1alpha1.UnitCommandRecord{Command: tc.command, Parameters: tc.set}).ToAggregate()
		if tc.want == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, tc.want, name)
		}
	}
}

// Req: R-04, E-09
func TestStatusKeepsLastWriteOfEachTag(t *testing.T) {
	var kept []string
	for _, write := range KeptWrites([]v1alpha1.TagWriteRecord{
		{Tag: "a", Value: "pending", Outcome: v1alpha1.WritePending},
		{Tag: "a", Value: "refused", Outcome: v1alpha1.WriteRefused},
		{Tag: "a", Value: "last", Outcome: v1alpha1.WriteDone},
		{Tag: "a", Value: "overwritten", Outcome: v1alpha1.WriteDone},
		{Tag: "b", Value: "uncertain", Outcome: v1alpha1.WriteUncertain},
		{Tag: "b", Value: "perhaps overwritten", Outcome: v1alpha1.WriteDone},
		{Tag: "b", Value: "overtaken", Outcome: v1alpha1.WritePending},
	}) {
		kept = append(kept, write.Value)
	}
	assert.Equal(t, []string{"pending", "last", "uncertain", "overtaken"}, kept)
}

func TestKeptWritesLeaveCapacityForHold(t *testing.T) {
	for length, finished := range map[int]int{1: maxKeptWrites - 1, 4096: maxKeptValueBytes / 4096} {
		var writes []v1alpha1.TagWriteRecord
		for i := range 2 * maxKeptWrites {
			writes = append(writes, v1alpha1.TagWriteRecord{Tag: fmt.Sprint(i), Value: strings.Repeat("1", length), Outcome: "Done"})
		}
		pending := v1alpha1.TagWriteRecord{Tag: "oldest", Outcome: v1alpha1.WritePending}
		kept := KeptWrites(append(writes, pending))
		assert.Equal(t, append(writes[:finished:finished], pending), kept)
	}
}
