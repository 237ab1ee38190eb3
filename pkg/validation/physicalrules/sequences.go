package physicalrules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Limits of conditions and steps.
const (
	maxConditionDelay = 24 * time.Hour
	minStepWait       = time.Millisecond
	maxStepWait       = time.Hour

	minSafeWithin = time.Second
	maxSafeWithin = 10 * time.Minute
)

// Limits of the waits, timeouts and pulses of one stop sequence.
const (
	// MaxStopTime applies to abort, and to a stop sequence that also serves for HOLD or ABORT.
	MaxStopTime = 10 * time.Second
	// maxRunOnTime applies to the other stop sequences. It leaves time to ramp a drive down, or to let a fan run on.
	maxRunOnTime = time.Minute
)

// validateLogic checks parameters, conditions and sequences. It cannot see the tags, so admission checks that they exist and have a
// suitable type and access.
func validateLogic(spec *physical.UnitSpec, path *field.Path) field.ErrorList {
	errs := validateParameters(spec.Parameters, path.Child("parameters"))
	inRun := scope{parameters: spec.Parameters}
	for i := range spec.Interlocks {
		errs = append(errs, inRun.validateInterlock(&spec.Interlocks[i], spec.Sequences, path.Child("interlocks").Index(i))...)
	}
	if spec.CompleteWhen != nil {
		errs = append(errs, inRun.validateCompleteWhen(spec.CompleteWhen, path.Child("completeWhen"))...)
	}
	errs = append(errs, validateSafeState(spec, path)...)
	for _, name := range physical.SequenceNames() {
		sequence := scope{parameters: spec.Parameters, stops: name.Stops()}
		errs = append(errs, sequence.validateSequence(spec.Sequences, name, path.Child("sequences", string(name)))...)
	}
	return errs
}

func (s scope) validateInterlock(interlock *physical.Interlock, sequences *physical.Sequences, path *field.Path) field.ErrorList {
	errs := s.validateCondition(&interlock.TagCondition, path)
	for i, tag := range interlock.Allows {
		errs = append(errs, validateTagPath(path.Child("allows").Index(i), tag)...)
	}
	if interlock.Manual == physical.ManualIgnore && interlock.Armed != physical.ArmedRunning {
		errs = append(errs, field.Invalid(path.Child("manual"), interlock.Manual,
			`needs "armed: Running". To move equipment while the interlock is tripped, list its tags in allows`))
	}
	resettable := interlock.Armed == physical.ArmedRunning && len(sequences.Steps(physical.SequenceReset)) > 0
	if interlock.NeedsReset && !resettable {
		errs = append(errs, field.Forbidden(path.Child("needsReset"), `needs "armed: Running" and a reset sequence`))
	}
	return append(errs, refuseBlank(path.Child("instruction"), interlock.Instruction, "what the operator does")...)
}

func (s scope) validateCompleteWhen(when *physical.CompleteWhen, path *field.Path) field.ErrorList {
	errs := s.validateCondition(&when.TagCondition, path)
	// The first comparison is the condition itself. The others are the entries of its field "and".
	for i, c := range when.Comparisons() {
		at := path
		if i > 0 {
			at = path.Child("and").Index(i - 1)
		}
		errs = append(errs, forbid(at, "must be absent: the limit belongs to the run. Use aboveParameter or belowParameter",
			choice{"aboveTag", c.AboveTag != ""}, choice{"belowTag", c.BelowTag != ""})...)
	}
	if when.Counter != "" && !when.Comparisons()[0].IsAbove() {
		errs = append(errs, field.Forbidden(path.Child("counter"), "needs above or aboveParameter: a counter only counts up"))
	}
	return errs
}

func validateSafeState(spec *physical.UnitSpec, path *field.Path) field.ErrorList {
	errs := validateDuration(path.Child("safeWithin"), spec.SafeWithin, minSafeWithin, maxSafeWithin)
	within := ptr.Deref(spec.SafeWithin, scalar.Duration{Duration: physical.DefaultSafeWithin}).Duration
	for i := range spec.SafeWhen {
		condition := &spec.SafeWhen[i]
		at := path.Child("safeWhen").Index(i)
		errs = append(errs, scope{stops: true}.validateCondition(condition, at)...)
		errs = append(errs, forbid(at, "must be absent: safeWhen is a list already. Add another entry to it",
			choice{"and", len(condition.And) > 0})...)
		errs = append(errs, forbid(at, "must be absent: the safe state needs a fixed limit. Use above or below",
			choice{"aboveTag", condition.AboveTag != ""}, choice{"belowTag", condition.BelowTag != ""})...)
		if delay := condition.Delay(); len(errs) == 0 && delay >= within {
			errs = append(errs, field.Invalid(path.Child("safeWithin"), within.String(),
				fmt.Sprintf("must be longer than the delay of safeWhen[%d], %s. Otherwise each hold raises an alarm", i, delay)))
		}
	}
	return errs
}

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
		errs = append(errs, validateText(at.Child("value"), write.Value, maxTagValue)...)
		errs = append(errs, s.validateUse(at.Child("valueParameter"), write.ValueParameter)...)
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

func (s scope) validateCondition(c *physical.TagCondition, path *field.Path) field.ErrorList {
	errs := s.validateComparison(c.Comparisons()[0], path)
	for i, comparison := range c.And {
		errs = append(errs, s.validateComparison(comparison, path.Child("and").Index(i))...)
	}
	return append(errs, validateDuration(path.Child("for"), c.For, 0, maxConditionDelay)...)
}

func (s scope) validateComparison(c physical.TagComparison, path *field.Path) field.ErrorList {
	errs := slices.Concat(
		validateOptionalTag(path.Child("tag"), c.Tag),
		validateOneOf(path, "write each comparison separately",
			choice{"in", len(c.In) > 0}, choice{"above", c.Above != nil}, choice{"below", c.Below != nil},
			choice{"aboveParameter", c.AboveParameter != ""}, choice{"belowParameter", c.BelowParameter != ""},
			choice{"aboveTag", c.AboveTag != ""}, choice{"belowTag", c.BelowTag != ""}),
		validateFinite(path.Child("above"), c.Above),
		validateFinite(path.Child("below"), c.Below),
		s.validateUse(path.Child("aboveParameter"), c.AboveParameter),
		s.validateUse(path.Child("belowParameter"), c.BelowParameter),
		validateOptionalTag(path.Child("aboveTag"), c.AboveTag),
		validateOptionalTag(path.Child("belowTag"), c.BelowTag),
	)
	for i, value := range c.In {
		errs = append(errs, validateText(path.Child("in").Index(i), value, maxTagValue)...)
	}
	if c.Tag != "" && c.Tag == c.LimitTag() {
		errs = append(errs, field.Invalid(path.Child("tag"), Cut(c.Tag), "is compared with itself: use another tag as the limit"))
	}
	return errs
}

func validateFinite(path *field.Path, value *float64) field.ErrorList {
	if value == nil || driver.Finite(*value) {
		return nil
	}
	return field.ErrorList{field.Invalid(path, number(*value), "must be a finite number")}
}

// choice is the name of an optional field, and whether the user has set it.
type choice struct {
	name string
	set  bool
}

// validateOneOf requires exactly one of the fields. fix is the advice if several are set.
func validateOneOf(path *field.Path, fix string, choices ...choice) field.ErrorList {
	var all, set []string
	for _, c := range choices {
		all = append(all, c.name)
		if c.set {
			set = append(set, c.name)
		}
	}
	switch len(set) {
	case 0:
		return field.ErrorList{field.Required(path, "set one of "+strings.Join(all, ", "))}
	case 1:
		return nil
	}
	return field.ErrorList{field.Forbidden(path.Child(set[1]), "must be absent with "+set[0]+": "+fix)}
}

// forbid returns an error with the rule for each of the fields that is set.
func forbid(path *field.Path, rule string, choices ...choice) field.ErrorList {
	var errs field.ErrorList
	for _, c := range choices {
		if c.set {
			errs = append(errs, field.Forbidden(path.Child(c.name), rule))
		}
	}
	return errs
}

// validateOptionalTag checks a tag if it is set. Markers report the absence of required tags.
func validateOptionalTag(path *field.Path, tag string) field.ErrorList {
	if tag == "" {
		return nil
	}
	return validateTagPath(path, tag)
}

// validateTagPath checks the name of a tag of a Unit.
func validateTagPath(path *field.Path, tag string) field.ErrorList {
	if errs := validateText(path, tag, maxPattern); len(errs) > 0 {
		return errs
	}
	if controlModule, name, _ := strings.Cut(tag, "/"); controlModule == "" || name == "" {
		return field.ErrorList{field.Invalid(path, Cut(tag), `must be CONTROLMODULE/TAG, such as "pump/speed"`)}
	}
	return nil
}
