package plantconfig

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// A Unit declares parameters, such as the volume of a batch, with a range and a default. START chooses their values for one run. RESTART,
// which continues the run after a hold, keeps these values unless it sets new ones.

// RunParameters returns the parameters that the run of a Unit has after a START or RESTART.
func RunParameters(unit *v1alpha1.Unit, command *v1alpha1.UnitCommandRecord) []v1alpha1.ParameterValue {
	if run := unit.Status.Run; run != nil && command.Command == v1alpha1.CommandRestart {
		return v1alpha1.ParameterValues(unit.Spec.Parameters, run.Parameters, command.Parameters)
	}
	return v1alpha1.ParameterValues(unit.Spec.Parameters, command.Parameters)
}

// CheckRunParameters returns why a Unit cannot run with the parameters of a START or RESTART. The paths are those of a UnitCommand.
func CheckRunParameters(unit *v1alpha1.Unit, command *v1alpha1.UnitCommandRecord) field.ErrorList {
	path := field.NewPath("spec", "parameters")
	var errs field.ErrorList
	var names []string
	// before has the values that the run would have if the command set none. Both lists are in the order of spec.parameters.
	before := RunParameters(unit, &v1alpha1.UnitCommandRecord{Command: command.Command})
	for i, parameter := range RunParameters(unit, command) {
		names = append(names, parameter.Name)
		rule := RangeRule(unit.Spec.Parameters[i], parameter.Value)
		changedAtRestart := command.Command == v1alpha1.CommandRestart && parameter != before[i]
		if rule == "" && changedAtRestart {
			rule = restartRule(unit, parameter.Name)
		}
		if rule != "" {
			errs = append(errs, field.Invalid(path.Key(parameter.Name), parameter.Value, rule))
		}
	}
	for i, parameter := range command.Parameters {
		if !slices.Contains(names, parameter.Name) {
			errs = append(errs, field.Invalid(path.Index(i).Child("name"), physicalrules.Cut(parameter.Name),
				"must be a parameter of the Unit: "+cmp.Or(shortlist.Join(names, 16), "it has none")))
		}
	}
	return errs
}

// ParameterSetBy returns the parameter of an automatic run that changes when a user writes a Setpoint, or nil. For example, a sequence
// writes the parameter speed to the tag pump/speed. If an operator then writes 40 to that tag, the parameter becomes 40 too. Otherwise a
// RESTART could bring back the old value. If the parameter cannot have the value, rule explains why.
func ParameterSetBy(unit *v1alpha1.Unit, write v1alpha1.TagWrite) (parameter *v1alpha1.ParameterValue, rule string) {
	run := unit.Status.Run
	if run == nil || unit.Status.State == v1alpha1.UnitIdle {
		return nil, ""
	}
	// In a manual run the user sets the values, and no sequence writes parameters.
	if run.ManualOnly || ManualRun(&unit.Status) != nil {
		return nil, ""
	}
	name := parameterWrittenTo(unit, write.Tag)
	for _, declared := range unit.Spec.Parameters {
		if declared.Name != name {
			continue
		}
		number, isNumber := numberOf(write.Value)
		if !isNumber || RangeRule(declared, number) != "" {
			return nil, fmt.Sprintf("sets the parameter %s of this run, so it must be from %s", name, DescribeRange(declared))
		}
		return &v1alpha1.ParameterValue{Name: name, Value: number}, ""
	}
	return nil, ""
}

// parameterWrittenTo returns the parameter of the last step that writes a tag, or "". A step of restart overrides one of start.
func parameterWrittenTo(unit *v1alpha1.Unit, tag string) string {
	var name string
	sequences := unit.Spec.Sequences
	for _, step := range slices.Concat(sequences.Steps(v1alpha1.SequenceStart), sequences.Steps(v1alpha1.SequenceRestart)) {
		if step.Write != nil && step.Write.Tag == tag {
			name = step.Write.ValueParameter
		}
	}
	return name
}

// DescribeParameter returns a value of a parameter with its unit, such as "40 l".
func DescribeParameter(declared v1alpha1.UnitParameter, value float64) string {
	return strings.TrimSpace(v1alpha1.FormatNumber(value) + " " + declared.EngineeringUnit)
}

// DescribeRange returns the range of a parameter, such as "10 to 80 l", or "".
func DescribeRange(declared v1alpha1.UnitParameter) string {
	if declared.Range == nil {
		return ""
	}
	if declared.Range.Low == nil || declared.Range.High == nil {
		return ""
	}
	return v1alpha1.FormatNumber(*declared.Range.Low) + " to " + DescribeParameter(declared, *declared.Range.High)
}

// RangeRule returns the rule that a value of a parameter breaks, or "".
func RangeRule(declared v1alpha1.UnitParameter, value float64) string {
	limits := DescribeRange(declared)
	if limits == "" {
		return ""
	}
	if value >= *declared.Range.Low && value <= *declared.Range.High {
		return ""
	}
	return "must be from " + limits
}

// restartRule returns why RESTART must not change a parameter, or "". If the start sequence has written the parameter to a device and the
// restart sequence does not, the device would keep the previous value. A run that was only manual has executed no start sequence.
func restartRule(unit *v1alpha1.Unit, parameter string) string {
	if run := unit.Status.Run; run != nil && run.ManualOnly {
		return ""
	}
	for _, step := range unit.Spec.Sequences.Steps(v1alpha1.SequenceStart) {
		if step.Write == nil || step.Write.ValueParameter != parameter {
			continue
		}
		writesAgain := func(other v1alpha1.Step) bool { return other.Write != nil && *other.Write == *step.Write }
		if !slices.ContainsFunc(unit.Spec.Sequences.Steps(v1alpha1.SequenceRestart), writesAgain) {
			return fmt.Sprintf("cannot change in this run: start writes it to %s, but restart does not. Keep its value", step.Write.Tag)
		}
	}
	return ""
}
