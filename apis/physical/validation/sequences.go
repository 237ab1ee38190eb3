package validation

import (
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Limits of conditions and steps.
const (
	maxConditionDelay = 24 * time.Hour
	minStepWait       = time.Millisecond
	maxStepWait       = time.Hour
	// maxHoldWaits lets a hold, stop or abort sequence end before the runtime's pod is killed.
	maxHoldWaits = 10 * time.Second

	minSafeWithin = time.Second
	maxSafeWithin = 10 * time.Minute
)

// ValidateBypasses checks the end of each bypass that is set or changed. An unchanged bypass stays valid as time passes. stored is nil for
// a new Unit.
func ValidateBypasses(unit, stored *physical.Unit, now time.Time) field.ErrorList {
	previous := map[string]*physical.InterlockBypass{}
	if stored != nil {
		for _, interlock := range stored.Spec.Interlocks {
			previous[interlock.Name] = interlock.Bypass
		}
	}
	var errs field.ErrorList
	for i, interlock := range unit.Spec.Interlocks {
		if interlock.Bypass != nil && !equality.Semantic.DeepEqual(previous[interlock.Name], interlock.Bypass) {
			path := field.NewPath("spec", "interlocks").Index(i).Child("bypass", "until")
			errs = append(errs, validateEnd(path, interlock.Bypass.Until, now, "remove bypass to put the interlock into effect")...)
		}
	}
	return errs
}

// validateLogic checks conditions and sequences. Admission checks whether their tags exist and fit.
func validateLogic(spec *physical.UnitSpec, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for i := range spec.Interlocks {
		interlock := &spec.Interlocks[i]
		at := path.Child("interlocks").Index(i)
		errs = append(errs, validateCondition(&interlock.TagCondition, at)...)
		if interlock.Bypass != nil {
			errs = append(errs, validateText(at.Child("bypass", "reason"), interlock.Bypass.Reason, maxReason)...)
		}
	}
	if spec.CompleteWhen != nil {
		errs = append(errs, validateCondition(&spec.CompleteWhen.TagCondition, path.Child("completeWhen"))...)
	}
	errs = append(errs, validateSafeState(spec, path)...)
	if spec.Sequences == nil {
		return errs
	}
	for _, sequence := range []struct {
		name  physical.SequenceName
		steps []physical.Step
	}{
		{physical.SequenceStart, spec.Sequences.Start},
		{physical.SequenceHold, spec.Sequences.Hold},
		{physical.SequenceRestart, spec.Sequences.Restart},
		{physical.SequenceStop, spec.Sequences.Stop},
		{physical.SequenceAbort, spec.Sequences.Abort},
		{physical.SequenceComplete, spec.Sequences.Complete},
		{physical.SequenceReset, spec.Sequences.ResetSteps},
	} {
		errs = append(errs, validateSequence(sequence.name, sequence.steps, path.Child("sequences", string(sequence.name)))...)
	}
	return errs
}

func validateSafeState(spec *physical.UnitSpec, path *field.Path) field.ErrorList {
	if spec.SafeWithin != nil && len(spec.SafeWhen) == 0 {
		return field.ErrorList{field.Forbidden(path.Child("safeWithin"), "must be absent without safeWhen: add safeWhen, or remove it")}
	}
	errs := validateDuration(path.Child("safeWithin"), spec.SafeWithin, minSafeWithin, maxSafeWithin)
	within := ptr.Deref(spec.SafeWithin, metav1.Duration{Duration: physical.DefaultSafeWithin}).Duration
	for i := range spec.SafeWhen {
		condition := &spec.SafeWhen[i]
		errs = append(errs, validateCondition(condition, path.Child("safeWhen").Index(i))...)
		if delay := condition.For; len(errs) == 0 && delay != nil && delay.Duration >= within {
			errs = append(errs, field.Invalid(path.Child("safeWithin"), within.String(),
				fmt.Sprintf("must be longer than the delay of safeWhen[%d], %s. Otherwise each hold raises an alarm", i, delay.Duration)))
		}
	}
	return errs
}

func lacksRestart(sequences *physical.Sequences) bool {
	return sequences != nil && len(sequences.Start) > 0 && len(sequences.Restart) == 0
}

// MissingRestart returns the error of a Unit that has a start sequence and no restart sequence.
func MissingRestart() *field.Error {
	return field.Required(field.NewPath("spec", "sequences", "restart"),
		"RESTART does not run the start sequence. Add the steps that continue a run; often they are the same")
}

func validateSequence(name physical.SequenceName, steps []physical.Step, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for i := range steps {
		errs = append(errs, validateStep(&steps[i], path.Index(i))...)
	}
	urgent := name == physical.SequenceHold || name == physical.SequenceStop || name == physical.SequenceAbort
	if len(errs) > 0 || !urgent {
		return errs
	}
	var total time.Duration
	for _, step := range steps {
		if step.Wait != nil {
			total += step.Wait.Duration
		}
		if step.Until != nil {
			total += step.Until.Timeout.Duration
		}
	}
	if total > maxHoldWaits {
		return field.ErrorList{field.Invalid(path, total.String(),
			"waits and timeouts must total at most "+short(maxHoldWaits)+": shorten them, or move slow work to the PLC")}
	}
	return nil
}

func validateStep(step *physical.Step, path *field.Path) field.ErrorList {
	errs := validateOneOf(path, "make each a step of its own",
		choice{"write", step.Write != nil}, choice{"wait", step.Wait != nil}, choice{"until", step.Until != nil})
	if write := step.Write; write != nil {
		errs = append(errs, validateRequiredTag(path.Child("write", "tag"), write.Tag)...)
		errs = append(errs, validateText(path.Child("write", "value"), write.Value, maxTagValue)...)
	}
	errs = append(errs, validateDuration(path.Child("wait"), step.Wait, minStepWait, maxStepWait)...)
	if step.Until != nil {
		errs = append(errs, validateUntil(step.Until, path.Child("until"))...)
	}
	return errs
}

func validateUntil(until *physical.UntilStep, path *field.Path) field.ErrorList {
	errs := validateCondition(&until.TagCondition, path)
	timeout := path.Child("timeout")
	if until.Timeout == nil {
		return append(errs, field.Required(timeout, "set how long the step may wait, such as 5s"))
	}
	errs = append(errs, validateDuration(timeout, until.Timeout, minStepWait, maxStepWait)...)
	if len(errs) > 0 {
		return errs
	}
	for name, delay := range map[string]*metav1.Duration{"for": until.For} {
		if delay != nil && delay.Duration >= until.Timeout.Duration {
			errs = append(errs, field.Invalid(timeout, until.Timeout.Duration.String(),
				fmt.Sprintf("must be longer than %s, %s. Otherwise the step always fails", name, delay.Duration)))
		}
	}
	return errs
}

func validateCondition(c *physical.TagCondition, path *field.Path) field.ErrorList {
	errs := validateRequiredTag(path.Child("tag"), c.Tag)
	errs = append(errs, validateOneOf(path, "use one condition for each",
		choice{"in", len(c.In) > 0}, choice{"above", c.Above != nil}, choice{"below", c.Below != nil})...)
	for i, value := range c.In {
		errs = append(errs, validateText(path.Child("in").Index(i), value, maxTagValue)...)
	}
	errs = append(errs, validateFinite(path.Child("above"), c.Above)...)
	errs = append(errs, validateFinite(path.Child("below"), c.Below)...)
	return append(errs, validateDuration(path.Child("for"), c.For, 0, maxConditionDelay)...)
}

func validateFinite(path *field.Path, value *float64) field.ErrorList {
	if value == nil || driver.Finite(*value) {
		return nil
	}
	return field.ErrorList{field.Invalid(path, number(*value), "must be a finite number")}
}

// choice is one of several fields that exclude each other.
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

// validateRequiredTag checks a tag whose absence a marker reports.
func validateRequiredTag(path *field.Path, tag string) field.ErrorList {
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
