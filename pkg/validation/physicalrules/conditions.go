package physicalrules

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

const (
	maxConditionDelay = 24 * time.Hour

	minSafeWithin = time.Second
	maxSafeWithin = 10 * time.Minute
)

func (s scope) validateCondition(c *physical.TagCondition, path *field.Path) field.ErrorList {
	// The first comparison is written directly in the condition, so it has the same path.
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
		s.validateParameterName(path.Child("aboveParameter"), c.AboveParameter),
		s.validateParameterName(path.Child("belowParameter"), c.BelowParameter),
		validateOptionalTag(path.Child("aboveTag"), c.AboveTag),
		validateOptionalTag(path.Child("belowTag"), c.BelowTag),
	)
	for i, value := range c.In {
		errs = append(errs, ValidateText(path.Child("in").Index(i), value, maxTagValue)...)
	}
	if c.Tag != "" && c.Tag == c.LimitTag() {
		errs = append(errs, field.Invalid(path.Child("tag"), Cut(c.Tag), "is compared with itself: use another tag as the limit"))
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
	switch {
	case when.AfterHold != "" && when.Delay() == 0:
		errs = append(errs, field.Forbidden(path.Child("afterHold"), `applies to the time in "for": set that, or remove afterHold`))
	case when.AfterHold == physical.AfterHoldContinue && when.Counter != "":
		errs = append(errs, field.Invalid(path.Child("afterHold"), when.AfterHold,
			"must be Repeat with a counter: a run adds up either an amount or a time. The amount always continues"))
	}
	return errs
}

// validateSafeState checks the conditions in safeWhen, and safeWithin, the time in which they must become true after a stop.
func validateSafeState(spec *physical.UnitSpec, path *field.Path) field.ErrorList {
	errs := validateDuration(path.Child("safeWithin"), spec.SafeWithin, minSafeWithin, maxSafeWithin)
	within := ptr.Deref(spec.SafeWithin, scalar.Duration{Duration: physical.DefaultSafeWithin}).Duration
	for i := range spec.SafeWhen {
		condition := &spec.SafeWhen[i]
		at := path.Child("safeWhen").Index(i)
		errs = append(errs, scope{forbidsParameters: true}.validateCondition(condition, at)...)
		errs = append(errs, forbid(at, "must be absent: safeWhen is a list already. Add another entry to it",
			choice{"and", len(condition.And) > 0})...)
		errs = append(errs, forbid(at, "must be absent: the safe state needs a fixed limit. Use above or below",
			choice{"aboveTag", condition.AboveTag != ""}, choice{"belowTag", condition.BelowTag != ""})...)
		// A condition that must be true for 15s can never be confirmed within 10s. Compare the times only if all else is valid.
		if delay := condition.Delay(); len(errs) == 0 && delay >= within {
			errs = append(errs, field.Invalid(path.Child("safeWithin"), within.String(),
				fmt.Sprintf("must be longer than the delay of safeWhen[%d], %s. Otherwise each hold raises an alarm", i, delay)))
		}
	}
	return errs
}
