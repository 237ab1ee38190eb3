package plantconfig

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file has the rules for the run of a Unit that the API and the controllers share: which commands are allowed, which parameters the
// run has, and which written values its status keeps.

// Limits of the finished writes in status.writes. The status and the desired state must always have room for a hold.
const (
	maxKeptWrites     = 256
	maxKeptValueBytes = 32 << 10
)

// NextState returns the state that a command leads to, and false if the state does not allow it. A manual command runs no sequence, so it
// skips the transient state and leads directly to Running or Idle.
func NextState(state isa88.State, command *v1alpha1.UnitCommandRecord) (isa88.State, bool) {
	if command.ManualFor != nil {
		return isa88.Running, isa88.AllowsManual(state, isa88.Command(command.Command))
	}
	next, allowed := isa88.Next(state, isa88.Command(command.Command))
	if command.Manual && next == isa88.Resetting {
		return isa88.Idle, allowed
	}
	return next, allowed
}

// AllowedCommands returns the commands that a Unit accepts in a state, without manual and override. The Unit may be nil.
func AllowedCommands(state v1alpha1.UnitState, unit *v1alpha1.Unit) []isa88.Command {
	blocked := unit != nil && len(unit.Status.Blockers) > 0
	refused := func(command isa88.Command) bool {
		if command == isa88.Clear {
			return StopOf(unit).Clear != v1alpha1.ClearAllowed
		}
		return blocked && !v1alpha1.UnitCommandName(command).Stops()
	}
	return slices.DeleteFunc(isa88.Allowed(isa88.State(state)), refused)
}

// RepeatedStop returns the command with which a user sends the hold values and stop commands again: the first of HOLD, STOP and ABORT that
// the state allows.
func RepeatedStop(state v1alpha1.UnitState) v1alpha1.UnitCommandName {
	for _, command := range []isa88.Command{isa88.Hold, isa88.Stop} {
		if _, allowed := isa88.Next(isa88.State(state), command); allowed {
			return v1alpha1.UnitCommandName(command)
		}
	}
	return v1alpha1.CommandAbort
}

// ManualRun returns the manual run of a Unit while the Unit is Running, or nil.
func ManualRun(status *v1alpha1.UnitStatus) *v1alpha1.ManualRun {
	if status.Run == nil || status.State != v1alpha1.UnitRunning {
		return nil
	}
	return status.Run.Manual
}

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
		rule := rangeRule(unit.Spec.Parameters[i], parameter.Value)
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

// ParameterSetBy returns the parameter of an automatic run that a user's write of a Setpoint changes, or nil. It is the parameter from
// which the Setpoint would get its value at a RESTART. rule is not empty if the parameter cannot have the value.
func ParameterSetBy(unit *v1alpha1.Unit, write v1alpha1.TagWrite) (parameter *v1alpha1.ParameterValue, rule string) {
	run := unit.Status.Run
	if run == nil || unit.Status.State == v1alpha1.UnitIdle {
		return nil, ""
	}
	// In a manual run the user sets the values, and no sequence writes parameters.
	if run.ManualOnly || ManualRun(&unit.Status) != nil {
		return nil, ""
	}
	// Find the parameter of the last step that writes the tag. A step of restart overrides one of start.
	var name string
	sequences := unit.Spec.Sequences
	for _, step := range slices.Concat(sequences.Steps(v1alpha1.SequenceStart), sequences.Steps(v1alpha1.SequenceRestart)) {
		if step.Write != nil && step.Write.Tag == write.Tag {
			name = step.Write.ValueParameter
		}
	}
	for _, declared := range unit.Spec.Parameters {
		if declared.Name != name {
			continue
		}
		number, isNumber := numberOf(write.Value)
		if !isNumber || rangeRule(declared, number) != "" {
			return nil, fmt.Sprintf("sets the parameter %s of this run, so it must be from %s", name, DescribeRange(declared))
		}
		return &v1alpha1.ParameterValue{Name: name, Value: number}, ""
	}
	return nil, ""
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

// rangeRule returns the rule that a value of a parameter breaks, or "".
func rangeRule(declared v1alpha1.UnitParameter, value float64) string {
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

// KeptWrites returns the writes that status.writes keeps: those in progress, and for each tag the last one that was not refused.
// Above its limits, it drops the oldest finished ones. Both lists have the newest write first.
func KeptWrites(writes []v1alpha1.TagWriteRecord) []v1alpha1.TagWriteRecord {
	// room is how many finished writes still fit. Writes in progress are always kept, so they take their room first.
	room := maxKeptWrites
	for _, write := range writes {
		if write.Outcome == v1alpha1.WritePending {
			room--
		}
	}
	var kept []v1alpha1.TagWriteRecord
	seen := map[string]bool{}
	size := 0
	for _, write := range writes {
		if write.Outcome != v1alpha1.WritePending {
			if write.Outcome == v1alpha1.WriteRefused || seen[write.Tag] {
				continue
			}
			seen[write.Tag] = true
			size += len(write.Value)
			room--
			if room < 0 || size > maxKeptValueBytes {
				continue
			}
		}
		kept = append(kept, write)
	}
	return kept
}

// WritesIncomplete reports whether status.writes may lack the last written value of a tag: a write is not Done, or KeptWrites may have
// dropped writes. The status does not record a drop, so every list that is more than half full counts. A list that has dropped writes
// never gets shorter than that, because few writes are in progress at a time.
func WritesIncomplete(writes []v1alpha1.TagWriteRecord) bool {
	size := 0
	for _, write := range writes {
		if write.Outcome != v1alpha1.WriteDone {
			return true
		}
		size += len(write.Value)
	}
	return len(writes) > maxKeptWrites/2 || size > maxKeptValueBytes/2
}
