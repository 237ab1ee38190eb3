package validation

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func lasting(d time.Duration) *metav1.Duration { return &metav1.Duration{Duration: d} }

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
	one := ptr.To(1.)
	for _, tc := range []struct {
		condition condition
		want      string
	}{
		{condition{Tag: "a/b", In: []string{"17", ""}, For: lasting(0)}, ""},
		{condition{Tag: "a/b", UnchangedFor: lasting(time.Second)}, ""},
		{condition{Tag: "a/b"}, ": Required value: set one of in, above, below, unchangedFor"},
		{condition{Tag: "a/b", Above: one, Below: one}, ".below: Forbidden: must be absent with above"},
		{condition{Tag: "a/b", Above: ptr.To(math.NaN())}, ".above: Invalid"},
		{condition{Tag: "a/b", Below: ptr.To(math.Inf(1))}, ".below: Invalid"},
		{condition{Tag: "a/b", Below: one, For: lasting(-1)}, ".for: Invalid"},
		{condition{Tag: "a/b", Below: one, For: lasting(25 * time.Hour)}, ".for: Invalid"},
		{condition{Tag: "a/b", UnchangedFor: lasting(0)}, ".unchangedFor: Invalid"},
		{condition{Tag: "a/b", UnchangedFor: lasting(time.Second), For: lasting(time.Second)}, ".for: Forbidden"},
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
			"spec.completeWhen":             {CompleteWhen: &tc.condition},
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
	low := physical.TagCondition{Tag: "a/b", Below: ptr.To(1.), For: lasting(time.Second)}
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
		assertOnlyError(t, want, validateStep(&step, field.NewPath("step")))
	}
}

// Req: E-02
func TestWaitsOfHoldStopAbortAreLimited(t *testing.T) {
	for wait, want := range map[time.Duration][]string{
		5 * time.Second:   nil,
		5*time.Second + 1: {"spec.sequences.hold", "spec.sequences.stop", "spec.sequences.abort"},
	} {
		until := &physical.UntilStep{TagCondition: physical.TagCondition{Tag: "a/b", In: []string{"1"}}, Timeout: lasting(5 * time.Second)}
		s := []physical.Step{{Wait: lasting(wait)}, {Until: until}}
		all := &physical.Sequences{Start: s, Hold: s, Restart: s, Stop: s, Abort: s, Complete: s, ResetSteps: s}
		spec := physical.UnitSpec{Sequences: all}
		var have []string
		for _, err := range validateLogic(&spec, field.NewPath("spec")) {
			have = append(have, err.Field)
		}
		assert.Equal(t, want, have)
	}
}

// Req: E-01
func TestBypassEndsWithinSevenDays(t *testing.T) {
	now := time.Unix(1e9, 0)
	bypassed := func(name string, remaining time.Duration) *physical.Unit {
		bypass := &physical.InterlockBypass{Reason: "sensor", Until: metav1.NewTime(now.Add(remaining))}
		return &physical.Unit{Spec: physical.UnitSpec{Interlocks: []physical.Interlock{{Name: name, Bypass: bypass}}}}
	}
	const invalid = "spec.interlocks[0].bypass.until: Invalid"
	assertOnlyError(t, "", ValidateBypasses(bypassed("a", 7*24*time.Hour), nil, now))
	assertOnlyError(t, invalid, ValidateBypasses(bypassed("a", 7*24*time.Hour+time.Second), nil, now))
	assertOnlyError(t, invalid, ValidateBypasses(bypassed("a", 0), nil, now))
	assertOnlyError(t, "", ValidateBypasses(bypassed("a", -time.Hour), bypassed("a", -time.Hour), now))
	assertOnlyError(t, invalid, ValidateBypasses(bypassed("b", -time.Hour), bypassed("a", -time.Hour), now))
}

// Req: E-02
func TestParameterIsWritableAndNothingElse(t *testing.T) {
	for want, tag := range map[string]physical.Tag{
		"":                                  {Access: physical.AccessWrite},
		"spec.tags[0].access: Invalid":      {Access: physical.AccessRead},
		"spec.tags[0].holdValue: Forbidden": {Access: physical.AccessWrite, HoldValue: ptr.To("0")},
	} {
		tag.Address = "holding:1"
		tag.Role = physical.TagRoleParameter
		assertOnlyError(t, want, validateTags([]physical.Tag{tag}))
	}
}

// Req: E-05
func TestSafeWithinNeedsSafeWhenAndHasLimits(t *testing.T) {
	settled := []physical.TagCondition{{Tag: "drive/position", UnchangedFor: lasting(10 * time.Second)}}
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
		{physical.UnitSpec{SafeWithin: lasting(time.Second)}, "spec.safeWithin: Forbidden: must be absent without safeWhen"},
	} {
		assertOnlyError(t, tc.want, validateLogic(&tc.spec, field.NewPath("spec")))
	}
}

// Req: E-07
func TestStartNeedsRestartUnlessStoredWithout(t *testing.T) {
	steps := []physical.Step{{Wait: lasting(time.Second)}}
	unit := func(sequences *physical.Sequences) *physical.Unit {
		spec := physical.UnitSpec{HoldOn: []physical.ModuleState{physical.ModuleFault}, Sequences: sequences}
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

// Req: E-07
func TestWriteWithOverrideNeedsReason(t *testing.T) {
	tags := &physical.UnitTags{Override: true, Writes: []physical.TagWrite{{Tag: "a/b"}}}
	assertOnlyError(t, "reason: Required", ValidateUnitTags(tags))
	tags.Reason = "test of the valve"
	assertOnlyError(t, "", ValidateUnitTags(tags))
}
