package frontend

import (
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

// RunID returns the id of a Unit's run, or "".
func RunID(unit *physical.Unit) string {
	return ptr.Deref(unit.Status.Run, physical.UnitRun{}).ID
}

// Parameters returns the value of each parameter in the order of the spec: that of the run, or else the default.
func Parameters(unit *physical.Unit) []physical.ParameterValue {
	if unit.Status.Run == nil {
		return physical.ParameterValues(unit.Spec.Parameters)
	}
	return physical.ParameterValues(unit.Spec.Parameters, unit.Status.Run.Parameters)
}

// WithParameters returns a Unit whose conditions and steps have values instead of the names of parameters. It is only for display.
func WithParameters(unit *physical.Unit, values []physical.ParameterValue) *physical.Unit {
	logic := plantconfig.LogicOf(&unit.Spec).With(values)
	shown := *unit
	shown.Spec.Interlocks = logic.Interlocks
	shown.Spec.CompleteWhen = logic.CompleteWhen
	shown.Spec.Sequences = logic.Sequences
	return &shown
}

// DescribeCompletion describes the completeWhen of a Unit. If the run's amount differs from the value of the counter tag, for example
// because the counter did not begin at 0, it adds how to get the amount. For a timed dose, it adds the time of the run.
func DescribeCompletion(unit *physical.Unit) string {
	text := unit.Spec.CompleteWhen.Describe()
	if unit.Status.Run == nil || unit.Status.Run.Count == nil {
		return text
	}
	switch count := unit.Status.Run.Count; {
	case count.Timed && count.Phase == physical.CountCounting:
		// The stored time lags behind.
		return text + "; so far: at least " + runtimeapi.FormatAmount(count)
	case count.Timed:
		return text + "; so far: " + runtimeapi.FormatAmount(count)
	case count.Phase != physical.CountCounting:
		return text + "; counted: " + digits.Format(count.Amount)
	case count.Base > 0:
		return text + "; the amount is its value minus " + digits.Format(count.Base)
	case count.Base < 0:
		return text + "; the amount is its value plus " + digits.Format(-count.Base)
	default:
		return text
	}
}

// DescribeParameters returns the parameters of a Unit's run, such as "size = 40 l" with the separator " = ", or "" without a run.
func DescribeParameters(unit *physical.Unit, separator string) string {
	if unit.Status.Run == nil {
		return ""
	}
	var texts []string
	for i, value := range Parameters(unit) {
		texts = append(texts, value.Name+separator+plantconfig.DescribeParameter(unit.Spec.Parameters[i], value.Value))
	}
	return strings.Join(texts, ", ")
}

// WritableRoles returns the roles of the tags that users can write in a state.
func WritableRoles(state physical.UnitState) []physical.TagRole {
	switch {
	case state == physical.UnitRunning:
		return []physical.TagRole{physical.TagRoleOutput, physical.TagRoleSetpoint, physical.TagRoleCommand, physical.TagRoleTrigger}
	case isa88.AcceptsSetpoints(isa88.State(state)):
		return []physical.TagRole{physical.TagRoleSetpoint}
	default:
		return nil
	}
}

// ReservedTags returns the tags that belong to the steps of an automatic run now. Of these, users can write only Setpoints.
func ReservedTags(unit *physical.Unit) []string {
	if unit.Status.State != physical.UnitRunning || plantconfig.ManualRun(&unit.Status) != nil {
		return nil
	}
	var tags []string
	for _, name := range physical.SequenceNames() {
		for _, step := range unit.Spec.Sequences.Declared(name) {
			if step.Write != nil {
				tags = append(tags, step.Write.Tag)
			}
		}
	}
	slices.Sort(tags)
	return slices.Compact(tags)
}
