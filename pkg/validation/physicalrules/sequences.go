package physicalrules

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Limits of the wait or timeout of one step.
const (
	minStepWait = time.Millisecond
	maxStepWait = time.Hour
)

// Limits of the total time of the sequences that stop equipment: hold, stop and abort.
const (
	// MaxStopTime applies to abort. It also applies to stop if hold or abort is not declared, because stop then runs in its place.
	MaxStopTime = 10 * time.Second
	// maxRunOnTime applies to hold, and otherwise to stop. It leaves time to ramp a drive down, or to let a fan run on.
	maxRunOnTime = time.Minute
)

func lacksRestart(sequences *physical.Sequences) bool {
	hasStart := sequences != nil && len(sequences.Start) > 0
	return hasStart && len(sequences.Restart) == 0
}

// MissingRestart returns the error of a Unit that has a start sequence and no restart sequence.
func MissingRestart() *field.Error {
	return field.Required(field.NewPath("spec", "sequences", "restart"),
		"RESTART does not run the start sequence. Add the steps that continue a run; often they are the same")
}

func (s scope) validateSequence(sequences *physical.Sequences, name physical.SequenceName, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	steps := sequences.Declared(name)
	for i := range steps {
		errs = append(errs, s.validateStep(&steps[i], path.Index(i))...)
	}
	if len(errs) > 0 || len(steps) == 0 {
		return errs
	}
	return ValidateStopTime(sequences, name, sequences.TotalWait(name), path)
}

// ValidateStopTime checks the total time of a declared sequence. Only hold, stop and abort have a limit.
func ValidateStopTime(sequences *physical.Sequences, name physical.SequenceName, total time.Duration, path *field.Path) field.ErrorList {
	if !name.Stops() || total <= MaxStopTime {
		return nil
	}
	tooLong := func(limit time.Duration, fix string) field.ErrorList {
		return field.ErrorList{field.Invalid(path, total.String(), "waits, timeouts and pulses must total at most "+short(limit)+": "+fix)}
	}
	// The stop sequence also runs in place of a missing hold or abort sequence.
	replacesOthers := len(sequences.Hold) == 0 || len(sequences.Abort) == 0
	switch {
	case name == physical.SequenceAbort:
		return tooLong(MaxStopTime, "shorten them, or move slow work to the PLC")
	case total > maxRunOnTime:
		return tooLong(maxRunOnTime, "shorten them, or move slow work to the PLC")
	case name == physical.SequenceStop && replacesOthers:
		return tooLong(MaxStopTime, "faults and ABORT use stop too. To wait up to "+short(maxRunOnTime)+", give hold and abort steps")
	default:
		return nil
	}
}

func (s scope) validateStep(step *physical.Step, path *field.Path) field.ErrorList {
	errs := validateOneOf(path, "make each a step of its own",
		choice{"write", step.Write != nil}, choice{"wait", step.Wait != nil}, choice{"until", step.Until != nil})
	if write := step.Write; write != nil {
		at := path.Child("write")
		errs = append(errs, validateOptionalTag(at.Child("tag"), write.Tag)...)
		errs = append(errs, ValidateText(at.Child("value"), write.Value, maxTagValue)...)
		errs = append(errs, s.validateParameterName(at.Child("valueParameter"), write.ValueParameter)...)
		if write.Value != "" && write.ValueParameter != "" {
			errs = append(errs, field.Forbidden(at.Child("valueParameter"), "must be absent with value: remove one of the two"))
		}
	}
	errs = append(errs, validateDuration(path.Child("wait"), step.Wait, minStepWait, maxStepWait)...)
	if step.Until != nil {
		errs = append(errs, s.validateUntil(step.Until, path.Child("until"))...)
	}
	return errs
}

func (s scope) validateUntil(until *physical.UntilStep, path *field.Path) field.ErrorList {
	errs := s.validateCondition(&until.TagCondition, path)
	timeout := path.Child("timeout")
	if until.Timeout == nil {
		return append(errs, field.Required(timeout, "set how long the step may wait, such as 5s"))
	}
	errs = append(errs, validateDuration(timeout, until.Timeout, minStepWait, maxStepWait)...)
	if len(errs) == 0 && until.Delay() >= until.Timeout.Duration {
		errs = append(errs, field.Invalid(timeout, until.Timeout.Duration.String(),
			fmt.Sprintf("must be longer than for, %s. Otherwise the step always fails", until.Delay())))
	}
	return errs
}
