package physicalrules

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

func lasting(d time.Duration) *scalar.Duration { return &scalar.Duration{Duration: d} }

// assertOnlyError checks that there is one error that begins with want, or none if want is empty.
func assertOnlyError(t *testing.T, want string, errs field.ErrorList) {
	t.Helper()
	if want == "" {
		assert.Empty(t, errs)
	} else if assert.Len(t, errs, 1, want) {
		assert.True(t, strings.HasPrefix(errs[0].Error(), want), "want %s, have %v", want, errs[0])
	}
}

// Req: E-01, E-03
func TestConditionsAreCheckedInEveryPlace(t *testing.T) {
	type condition = physical.TagCondition
	one := new(1.)
	for _, tc := range []struct {
		condition condition
		want      string
	}{
		{condition{Tag: "a/b", In: []string{"17", ""}, For: lasting(0)}, ""},
		{condition{Tag: "a/b"}, ": Required value: set one of in, above, below, aboveParameter, belowParameter, aboveTag, belowTag"},
		{condition{Tag: "a/b", Above: one, Below: one}, ".below: Forbidden: must be absent with above"},
		{condition{Tag: "a/b", Above: new(math.NaN())}, ".above: Invalid"},
		{condition{Tag: "a/b", Below: new(math.Inf(1))}, ".below: Invalid"},
		{condition{Tag: "a/b", Below: one, For: lasting(-1)}, ".for: Invalid"},
		{condition{Tag: "a/b", Below: one, For: lasting(25 * time.Hour)}, ".for: Invalid"},
		{condition{Tag: "a/b", In: []string{"\x1b[2J"}}, ".in[0]: Invalid"},
		{condition{Tag: "a/b", In: []string{strings.Repeat("x", 1025)}}, ".in[0]: Too long"},
		{condition{Tag: "level", Below: one}, `.tag: Invalid value: "level": must be CONTROLMODULE/TAG`},
		{condition{Tag: "a/\n", Below: one}, ".tag: Invalid"},
		{condition{Tag: "a/" + strings.Repeat("x", 600), Below: one}, ".tag: Too long"},
	} {
		steps := []physical.Step{{Until: &physical.UntilStep{TagCondition: tc.condition, Timeout: lasting(time.Hour)}}}
		for place, spec := range map[string]physical.UnitSpec{
			"spec.interlocks[0]":            {Interlocks: []physical.Interlock{{Name: "a", TagCondition: tc.condition}}},
			"spec.safeWhen[0]":              {SafeWhen: []condition{tc.condition}},
			"spec.completeWhen":             {CompleteWhen: &physical.CompleteWhen{TagCondition: tc.condition}},
			"spec.sequences.reset[0].until": {Sequences: &physical.Sequences{ResetSteps: steps}},
		} {
			if tc.want == "" {
				place = ""
			}
			assertOnlyError(t, place+tc.want, validateLogic(&spec, field.NewPath("spec")))
		}
	}
}

// Req: E-02
func TestStepsAreChecked(t *testing.T) {
	write := &physical.WriteStep{Tag: "a/b"}
	low := physical.TagCondition{Tag: "a/b", Below: new(1.), For: lasting(time.Second)}
	for want, step := range map[string]physical.Step{
		"": {Write: write},
		"step: Required value: set one of write, wait, until": {},
		"step.wait: Forbidden: must be absent with write":     {Write: write, Wait: lasting(time.Second)},
		`step.wait: Invalid value: "0s"`:                      {Wait: lasting(0)},
		`step.wait: Invalid value: "2h0m0s"`:                  {Wait: lasting(2 * time.Hour)},
		"step.write.tag: Invalid":                             {Write: &physical.WriteStep{Tag: "a/"}},
		"step.write.value: Invalid":                           {Write: &physical.WriteStep{Tag: "a/b", Value: "\xff"}},
		"step.until.timeout: Required":                        {Until: &physical.UntilStep{TagCondition: low}},
		`step.until.timeout: Invalid value: "1s": must be longer than for`: {
			Until: &physical.UntilStep{TagCondition: low, Timeout: lasting(time.Second)},
		},
	} {
		assertOnlyError(t, want, scope{}.validateStep(&step, field.NewPath("step")))
	}
}

// Req: E-02
func TestWaitsOfHoldStopAbortAreLimited(t *testing.T) {
	steps := func(seconds time.Duration) []physical.Step {
		if seconds == 0 {
			return nil
		}
		until := &physical.UntilStep{TagCondition: physical.TagCondition{Tag: "a/b", In: []string{"1"}}, Timeout: lasting(5 * time.Second)}
		return []physical.Step{{Wait: lasting((seconds - 5) * time.Second)}, {Until: until}}
	}
	for _, tc := range []struct {
		hold, stop, abort time.Duration
		want              string
	}{
		{60, 60, 10, ""},
		{60, 10, 0, ""},
		{0, 10, 0, ""},
		{61, 60, 10, "spec.sequences.hold"},
		{60, 61, 10, "spec.sequences.stop"},
		{60, 60, 11, "spec.sequences.abort"},
		{0, 11, 10, "spec.sequences.stop"},
		{10, 11, 0, "spec.sequences.stop"},
	} {
		long := steps(600)
		spec := physical.UnitSpec{Sequences: &physical.Sequences{
			Hold: steps(tc.hold), Stop: steps(tc.stop), Abort: steps(tc.abort),
			Start: long, Restart: long, Complete: long, ResetSteps: long,
		}}
		assertOnlyError(t, tc.want, validateLogic(&spec, field.NewPath("spec")))
	}
}

// Req: E-05
func TestSafeWithinHasLimits(t *testing.T) {
	settled := []physical.TagCondition{{Tag: "drive/position", Below: new(1.), For: lasting(10 * time.Second)}}
	safeWhen := []physical.TagCondition{{Tag: "a/b", In: []string{"1"}}}
	for _, tc := range []struct {
		spec physical.UnitSpec
		want string
	}{
		{physical.UnitSpec{SafeWhen: safeWhen}, ""},
		{physical.UnitSpec{SafeWhen: safeWhen, SafeWithin: lasting(time.Second)}, ""},
		{physical.UnitSpec{SafeWhen: safeWhen, SafeWithin: lasting(10 * time.Minute)}, ""},
		{physical.UnitSpec{SafeWhen: safeWhen, SafeWithin: lasting(time.Second - 1)}, "spec.safeWithin: Invalid"},
		{physical.UnitSpec{SafeWhen: safeWhen, SafeWithin: lasting(10*time.Minute + 1)}, "spec.safeWithin: Invalid"},
		{physical.UnitSpec{SafeWhen: settled, SafeWithin: lasting(11 * time.Second)}, ""},
		{physical.UnitSpec{SafeWhen: settled}, "spec.safeWithin: Invalid"},
		{physical.UnitSpec{SafeWithin: lasting(time.Second)}, ""},
		{physical.UnitSpec{SafeWithin: lasting(time.Hour)}, "spec.safeWithin: Invalid"},
	} {
		assertOnlyError(t, tc.want, validateLogic(&tc.spec, field.NewPath("spec")))
	}
}

func TestStartNeedsRestartUnlessStoredWithout(t *testing.T) {
	steps := []physical.Step{{Wait: lasting(time.Second)}}
	unit := func(sequences *physical.Sequences) *physical.Unit {
		spec := physical.UnitSpec{Sequences: sequences}
		return &physical.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Spec: spec}
	}
	const required = "spec.sequences.restart: Required"
	onlyStart := unit(&physical.Sequences{Start: steps})
	both := unit(&physical.Sequences{Start: steps, Restart: steps})
	assertOnlyError(t, required, ValidateUnit(onlyStart))
	assertOnlyError(t, "", ValidateUnit(both))
	assertOnlyError(t, "", ValidateUnit(unit(&physical.Sequences{Restart: steps})))
	assertOnlyError(t, required, ValidateUnitUpdate(onlyStart, both))
	assertOnlyError(t, required, ValidateUnitUpdate(onlyStart, unit(nil)))
	assertOnlyError(t, "", ValidateUnitUpdate(onlyStart, onlyStart))
}

// Req: E-09, E-10, E-11
func TestInterlocksAndCountersAreChecked(t *testing.T) {
	high := physical.TagCondition{Tag: "a/b", Above: new(1.)}
	interlock := func(i physical.Interlock) physical.UnitSpec {
		i.TagCondition = high
		return physical.UnitSpec{Interlocks: []physical.Interlock{i}}
	}
	counter := func(c physical.TagCondition) physical.UnitSpec {
		return physical.UnitSpec{CompleteWhen: &physical.CompleteWhen{TagCondition: c, Counter: physical.CounterBatch}}
	}
	timed := func(delay time.Duration, policy physical.AfterHoldPolicy, kind physical.CounterKind) physical.UnitSpec {
		when := &physical.CompleteWhen{TagCondition: high, AfterHold: policy, Counter: kind}
		if delay > 0 {
			when.For = lasting(delay)
		}
		return physical.UnitSpec{CompleteWhen: when}
	}
	trips := func(c physical.TagCondition) physical.UnitSpec {
		return physical.UnitSpec{Interlocks: []physical.Interlock{{TagCondition: c}}}
	}
	and := func(c physical.TagComparison) physical.TagCondition {
		return physical.TagCondition{Tag: "a/b", Above: new(1.), And: []physical.TagComparison{c}}
	}
	safeWhen := func(c physical.TagCondition) physical.UnitSpec {
		return physical.UnitSpec{SafeWhen: []physical.TagCondition{c}}
	}
	for _, tc := range []struct {
		spec physical.UnitSpec
		want string
	}{
		{interlock(physical.Interlock{Allows: []string{"a/drain"}}), ""},
		{interlock(physical.Interlock{Allows: []string{""}}), "spec.interlocks[0].allows[0]: Invalid"},
		{interlock(physical.Interlock{Armed: physical.ArmedRunning, Manual: physical.ManualIgnore}), ""},
		{interlock(physical.Interlock{Armed: physical.ArmedRunning, NeedsReset: true}), "spec.interlocks[0].needsReset: Forbidden"},
		{interlock(physical.Interlock{Instruction: " "}), "spec.interlocks[0].instruction: Invalid"},
		{interlock(physical.Interlock{Armed: physical.ArmedAlways, Manual: physical.ManualIgnore}), "spec.interlocks[0].manual: Invalid"},
		{trips(physical.TagCondition{Tag: "a/b", AboveTag: "a/c"}), ""},
		{trips(physical.TagCondition{Tag: "a/b", AboveTag: "c"}), "spec.interlocks[0].aboveTag: Invalid"},
		{trips(physical.TagCondition{Tag: "a/b", AboveTag: "a/b"}), "spec.interlocks[0].tag: Invalid"},
		{timed(time.Second, physical.AfterHoldContinue, ""), ""},
		{timed(time.Minute, physical.AfterHoldRepeat, physical.CounterTotal), ""},
		{timed(time.Minute, physical.AfterHoldContinue, physical.CounterTotal), "spec.completeWhen.afterHold: Invalid"},
		{timed(0, physical.AfterHoldRepeat, ""), "spec.completeWhen.afterHold: Forbidden"},
		{counter(physical.TagCondition{Tag: "a/b", AboveTag: "a/c"}), "spec.completeWhen.aboveTag: Forbidden"},
		{counter(physical.TagCondition{Tag: "a/b", Below: new(1.)}), "spec.completeWhen.counter: Forbidden"},
		{counter(physical.TagCondition{Tag: "a/b", In: []string{"1"}}), "spec.completeWhen.counter: Forbidden"},
		{counter(and(physical.TagComparison{Tag: "a/c", In: []string{"1"}})), ""},
		{counter(and(physical.TagComparison{Tag: "a/c"})), "spec.completeWhen.and[0]: Required"},
		{counter(and(physical.TagComparison{Tag: "a/c", BelowTag: "a/d"})), "spec.completeWhen.and[0].belowTag: Forbidden"},
		{safeWhen(and(physical.TagComparison{Tag: "a/c", In: []string{"1"}})), "spec.safeWhen[0].and: Forbidden"},
		{safeWhen(physical.TagCondition{Tag: "a/b", AboveTag: "a/c"}), "spec.safeWhen[0].aboveTag: Forbidden"},
		{safeWhen(physical.TagCondition{Tag: "a/b", BelowTag: "a/c"}), "spec.safeWhen[0].belowTag: Forbidden"},
	} {
		assertOnlyError(t, tc.want, validateLogic(&tc.spec, field.NewPath("spec")))
	}
}
