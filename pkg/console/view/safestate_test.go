package view

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// Req: S-13
func TestUnsafeEquipmentIsShownWithoutItsAlarm(t *testing.T) {
	for _, state := range []physical.UnitState{physical.UnitHeld, physical.UnitStopped, physical.UnitAborted} {
		for reason, status := range map[string]metav1.ConditionStatus{
			"NotReached": metav1.ConditionFalse, "SafeValuesNotKept": metav1.ConditionFalse, "SafeValuesRefused": metav1.ConditionFalse,
			"SafeValuesUnreachable": metav1.ConditionFalse, "SafeValuesSkipped": metav1.ConditionFalse,
			"HoldPlanOutdated": metav1.ConditionFalse, "RuntimeUnreachable": metav1.ConditionUnknown,
		} {
			condition := plugintest.UnitCondition(physical.ConditionSafeState, status, reason, "see pump/speed")
			s := plantOf(mixer("mixing", heldByOperator, plugintest.InState(state), condition))
			head := unitHeadOf(s, alarmsOf(s), "mixing", now)
			tile := plantRows(s, alarmsOf(s), nil, now)[0]
			repeats := slices.ContainsFunc(head.Commands, func(c AllowedCommand) bool { return c.To == string(state) })
			assert.Regexp(t, `(NOT SAFE|Safe state not confirmed): see pump/speed\.$`, tile.What, "%s, %s", state, reason)
			assert.True(t, repeats, "%s, %s", state, reason)
			assert.Equal(t, status == metav1.ConditionFalse && reason != "HoldPlanOutdated", head.NotSafe, "%s, %s", state, reason)
		}
	}
}

// Req: E-05
func TestPageShowsSafeStateAsReported(t *testing.T) {
	const pending = "Safe state not confirmed: see plc."
	for reason, want := range map[string]struct {
		status     metav1.ConditionStatus
		page, tile string
		repeats    bool
	}{
		physical.ReasonConfirmed:     {metav1.ConditionTrue, "See plc.", "", false},
		physical.ReasonNothingToStop: {metav1.ConditionTrue, "See plc.", "See plc.", false},
		physical.ReasonPending:       {metav1.ConditionUnknown, pending, pending, false},
		physical.ReasonNotSupervised: {metav1.ConditionUnknown, "See plc.", "See plc.", true},
		physical.ReasonNotReached:    {metav1.ConditionFalse, "NOT SAFE: see plc.", "NOT SAFE: see plc.", true},
	} {
		condition := plugintest.UnitCondition(physical.ConditionSafeState, want.status, reason, "see plc")
		unit := withLogic(plugintest.WithSafeWhen, plugintest.InState(physical.UnitStopped), condition)
		unit.Spec.SafeWhen = unit.Spec.SafeWhen[:1]
		s := plantOf(unit)
		head := unitHeadOf(s, alarmsOf(s), "mixing", now)
		assert.Equal(t, &SafeState{
			Sentence: want.page, Message: "see plc",
			Open: want.status != metav1.ConditionTrue,
			When: []Condition{{Tag: "plc/state", Condition: "plc/state is 2 or 17"}}, Within: "5 min",
		}, head.SafeState, reason)
		assert.Empty(t, head.What, "%s: the page repeats the safe state", reason)
		assert.Equal(t, want.tile, plantRows(s, alarmsOf(s), nil, now)[0].What, reason)
		assert.Equal(t, want.repeats, slices.ContainsFunc(head.Commands, func(c AllowedCommand) bool { return c.Name == "STOP" }), reason)
	}
}

// Req: S-13, U-02
func TestEachUnsafeTagIsMarked(t *testing.T) {
	unit := mixer("mixing", plugintest.InState(physical.UnitHeld), plugintest.StopFailed)
	unit.Status.Advice = &physical.UnitAdvice{Steps: []physical.AdviceStep{{Action: physical.AdviceCheck, Object: "mixing/a"}}}
	marks := func() []bool {
		var marked []bool
		for _, value := range judged(plantOf(unit), good("mixing/a", "0"), good("mixing/b", "1"), good("mixing/c", "1")) {
			marked = append(marked, value.Unsafe)
		}
		return marked
	}
	assert.Equal(t, []bool{false, false, false}, marks())
	assert.Equal(t, "mixing/a", causeOfUnsafe(unit))
	unit.Status.UnsafeTags = []string{"mixing/b", "mixing/c"}
	assert.Equal(t, []bool{false, true, true}, marks())
	assert.Equal(t, "mixing/b, mixing/c", causeOfUnsafe(unit))
}

// Req: U-02
func TestIdleUnitShowsValuesOutsideTheSafeState(t *testing.T) {
	type fixture struct {
		unit   *physical.Unit
		module *physical.IOModule
		tag    *physical.Tag
		value  *physical.TagValue
	}
	output := func(dataType physical.DataType, safe string, policy physical.DifferencePolicy) func(fixture) {
		return func(f fixture) {
			f.tag.Access = physical.AccessReadWrite
			f.tag.DataType, f.tag.SafeValue, f.tag.OnDifference = dataType, &safe, policy
		}
	}
	sensor := func(when physical.TagCondition) func(fixture) {
		when.Tag = "saw/z"
		return func(f fixture) { f.unit.Spec.SafeWhen = append(f.unit.Spec.SafeWhen, when) }
	}
	override := func(kind physical.OverrideType, subject string) []physical.TimedOverride {
		return []physical.TimedOverride{plugintest.TimedOverride(kind, subject, "repair", time.Hour)}
	}
	var (
		reported   = output("uint16", "0", physical.DifferenceReport)
		stopped    = sensor(physical.TagCondition{In: []string{"0", "2"}})
		slow       = sensor(physical.TagCondition{Below: new(5.0)})
		cold       = sensor(physical.TagCondition{Above: new(5.0)})
		scaled     = func(f fixture) { f.tag.Scaling = &physical.Scaling{Factor: new(100.0 / 27648)} }
		unsure     = func(f fixture) { f.value.Quality = physical.QualityUncertain }
		running    = func(f fixture) { f.unit.Status.State = physical.UnitRunning }
		atRepair   = func(f fixture) { f.module.Status.TimedOverrides = override(physical.OverrideOutOfService, "") }
		bypassed   = func(f fixture) { f.unit.Status.TimedOverrides = override(physical.OverrideBypass, "saw/z") }
		tenPerCent = output("uint16", "10", physical.DifferenceReport)
	)
	for name, c := range map[string]struct {
		edits  []func(fixture)
		value  string
		notice bool
	}{
		"other tag":             {nil, "1", false},
		"Rewrite":               {[]func(fixture){output("uint16", "0", "")}, "1", true},
		"Report":                {[]func(fixture){reported}, "1", true},
		"Accept":                {[]func(fixture){output("uint16", "0", physical.DifferenceAccept)}, "1", false},
		"safe value":            {[]func(fixture){reported}, "0", false},
		"bool as a number":      {[]func(fixture){output("bool", "0", "")}, "false", false},
		"rounded safe value":    {[]func(fixture){tenPerCent, scaled}, "10.000723379629628", false},
		"scaled value":          {[]func(fixture){tenPerCent, scaled}, "50", true},
		"REAL as float64":       {[]func(fixture){output("float64", "25.1", "")}, "25.100000381469727", false},
		"Output out of service": {[]func(fixture){reported, atRepair}, "1", false},
		"Output in a run":       {[]func(fixture){reported, running}, "1", false},
		"in":                    {[]func(fixture){stopped}, "2", false},
		"not in":                {[]func(fixture){stopped}, "1", true},
		"below":                 {[]func(fixture){slow}, "4", false},
		"not below":             {[]func(fixture){slow}, "5", true},
		"above":                 {[]func(fixture){cold}, "6", false},
		"not above":             {[]func(fixture){cold}, "5", true},
		"second condition":      {[]func(fixture){stopped, cold}, "2", true},
		"uncertain value":       {[]func(fixture){stopped, unsure}, "1", false},
		"sensor bypassed":       {[]func(fixture){stopped, bypassed}, "1", false},
		"sensor out of service": {[]func(fixture){stopped, atRepair}, "1", false},
	} {
		t.Run(name, func(t *testing.T) {
			// The last tag is no key value.
			part := wire("saw", "a", "b", "c", "d", "z")
			part.Spec.Tags[4] = physical.Tag{
				Name: "z", IOModuleRef: physical.IOModuleReference{Name: "plc"}, Address: "holding:0", DataType: "uint16",
			}
			for i := range part.Spec.Tags {
				part.Spec.Tags[i].IOModuleRef.Name = "plc"
			}
			f := fixture{
				mixer("saw", plugintest.InState(physical.UnitIdle)), device("plc", "192.0.2.1:502", physical.ModuleOnline, ""),
				&part.Spec.Tags[4], new(good("saw/z", c.value)),
			}
			for _, edit := range c.edits {
				edit(f)
			}
			s := plantOf(f.unit, f.module, part)
			key := tagReference("saw/z")
			notice := describeOnInIdle(s, f.unit, map[physical.TagReference]physical.TagValue{key: *f.value}, now)
			if !c.notice {
				assert.Empty(t, notice)
				return
			}
			assert.Contains(t, notice, "saw/z is "+c.value)
			assert.Contains(t, s.Excerpt(f.unit, snapshot.KeyValues), key, "the tile does not follow the tag")
		})
	}
}
