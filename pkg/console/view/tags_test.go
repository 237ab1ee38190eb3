package view

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// Req: U-02
func TestWatchdogIsTheLastDefaultKeyValue(t *testing.T) {
	watchdog := snapshot.Declaration{Role: physical.TagRoleWatchdog, Low: new(0.0), High: new(100.0)}
	plainBool := snapshot.Declaration{Type: physical.DataTypeBool}
	assert.Greater(t, snapshot.KeyRank(physical.TagValue{}, watchdog), snapshot.KeyRank(physical.TagValue{}, plainBool))
}

// Req: U-02
func TestKeyValuesAreThoseOfTheUnit(t *testing.T) {
	tags := map[physical.TagReference]physical.TagValue{}
	for _, tag := range plugintest.MixerTags().Items {
		tags[physical.TagReference{Tag: tag.Tag}] = tag
	}
	declared := map[physical.TagReference]snapshot.Declaration{{Tag: "valve-1/open"}: {Low: new(0.0), High: new(100.0)}}
	for name, test := range map[string]struct {
		chosen []string
		want   string
	}{
		"by default, those with a range first": {
			want: "[valve-1/open= Bad pump-3/speed=1450.5  pump-3/temp=61 Uncertain valve-1/batch= \x1b[2J ]",
		},
		"chosen, in this order": {
			[]string{"pump-3/temp", "pump-3/speed"}, "[pump-3/temp=61 Uncertain pump-3/speed=1450.5 ]",
		},
		"a tag that does not exist": {[]string{"pump-3/speeed"}, "[pump-3/speeed= Bad]"},
	} {
		t.Run(name, func(t *testing.T) {
			unit := mixer("mixing", func(u *physical.Unit) { u.Spec.KeyValues = test.chosen })
			have := fmt.Sprint(names(keyValuesOf(unit, tags, declared), func(v TagValue) string {
				return v.Name + "=" + v.Value + " " + v.Quality
			}))
			assert.Equal(t, test.want, have)
		})
	}
	have := keyValuesOf(mixer("mixing", func(u *physical.Unit) { u.Spec.KeyValues = []string{"pump-3/temp"} }), nil, declared)
	assert.Nil(t, have, "before the first report")
}

// Req: U-02
func TestOnlyAbnormalValuesAreMarked(t *testing.T) {
	part := wire("mixing", "value")
	part.Spec.Tags[0].Range = &physical.ValueRange{Low: new(0.0), High: new(100.0)}
	part.Spec.Tags[0].Alarm = &physical.TagAlarm{High: new(80.0), HighHigh: new(90.0)}
	part.Spec.Tags[0].DataType = physical.DataTypeFloat32
	part.Spec.Tags[0].WordOrder = physical.WordOrderABCD
	alarm := func(limit physical.AlarmLimit, edits ...func(*physical.Alarm)) *physical.Alarm {
		alarm := raised(string(limit), "Unit/mixing/mixing/value", physical.AlarmLow, edits...)
		alarm.Spec.Limit = limit
		return alarm
	}
	high := alarm(physical.LimitHigh)
	for name, test := range map[string]struct {
		value   string
		quality physical.TagQuality
		alarms  []metav1.Object
		want    string
	}{
		"normal":                   {"80", physical.QualityGood, nil, ""},
		"above the limit":          {"80.5", physical.QualityGood, []metav1.Object{high}, "high"},
		"within the deadband":      {"79", physical.QualityGood, []metav1.Object{high}, "high"},
		"during the delay":         {"91", physical.QualityGood, nil, "very high"},
		"above the second limit":   {"91", physical.QualityGood, []metav1.Object{high, alarm(physical.LimitHighHigh)}, "very high"},
		"the alarm is shelved":     {"81", physical.QualityGood, []metav1.Object{alarm(physical.LimitHigh, shelved)}, "high"},
		"the alarm has ended":      {"70", physical.QualityGood, []metav1.Object{alarm(physical.LimitHigh, returned)}, ""},
		"below the declared range": {"-1", physical.QualityGood, nil, "low"},
		"the value is old":         {"81", physical.QualityUncertain, []metav1.Object{high}, ""},
		"no number":                {"true", physical.QualityGood, nil, ""},
	} {
		s := plantOf(append(test.alarms, mixer("mixing"), part, device("value", "192.0.2.1:502", physical.ModuleOnline, ""))...)
		rows := judged(s, physical.TagValue{Tag: "mixing/value", Value: &test.value, Quality: test.quality})
		assert.Equal(t, test.want, rows[0].Outside, name)
	}
}

// judged returns the rows of the Unit mixing for some values.
func judged(s *snapshot.Site, values ...physical.TagValue) []TagValue {
	tags := map[physical.TagReference]physical.TagValue{}
	for _, value := range values {
		tags[tagReference(value.Tag)] = value
	}
	return annotate(s, sortedAlarms(s), s.Units["mixing"], tags, tagRows(tags, s.Declarations("mixing")), now)
}

func good(tag, value string) physical.TagValue {
	return physical.TagValue{Tag: tag, Value: &value, Quality: physical.QualityGood}
}

// Req: U-02
func TestValuesBeyondInterlocksAreMarked(t *testing.T) {
	type condition = physical.TagCondition
	pumpRuns := []physical.TagComparison{{Tag: "mixing/pump", In: []string{"true"}}}
	for name, test := range map[string]struct {
		when    condition
		tripped bool
		want    string
	}{
		"inside":                {condition{Above: new(98.0)}, false, "[98] false "},
		"before the trip":       {condition{Above: new(90.0)}, false, "[90] false guard"},
		"tripped":               {condition{Below: new(99.0)}, true, "[99] true guard"},
		"a parameter":           {condition{AboveParameter: "size"}, false, "[60] false guard"},
		"another tag":           {condition{BelowTag: "mixing/other"}, false, "[120] false guard"},
		"a tag without a value": {condition{BelowTag: "mixing/absent"}, false, "[] false "},
		"a further comparison":  {condition{Above: new(90.0), And: pumpRuns}, false, "[90] false "},
		"a state":               {condition{In: []string{"97.6"}}, true, "[] true guard"},
	} {
		test.when.Tag = "mixing/level"
		s := plantOf(mixer("mixing", func(u *physical.Unit) {
			u.Spec.Parameters = []physical.UnitParameter{{Name: "size", Default: new(60.0)}}
			u.Spec.Interlocks = []physical.Interlock{{Name: "guard", TagCondition: test.when}}
			if test.tripped {
				u.Status.Interlocks = []physical.TrippedInterlock{{Name: "guard"}}
			}
		}))
		level := judged(s, good("mixing/level", "97.6"), good("mixing/other", "120"))[0]
		limits := names(level.Limits, func(limit Limit) string { return fmt.Sprint(limit.Value) })
		assert.Equal(t, test.want, fmt.Sprintf("%v %t %s", limits, level.Tripped, level.Outside), name)
	}
}

// Req: U-02
func TestDisarmedCauseMarksNoValue(t *testing.T) {
	unit := mixer("mixing", func(u *physical.Unit) {
		dry := physical.TagCondition{Tag: "mixing/level", Below: new(1.0)}
		u.Spec.Interlocks = []physical.Interlock{{Name: "dry", TagCondition: dry, Armed: physical.ArmedRunning}}
		u.Status.State = physical.UnitHeld
		u.Status.Hold = &physical.UnitHold{Causes: []physical.UnitHoldCause{{Cause: physical.HoldCauseInterlock, Object: "dry"}}}
	})
	assert.Equal(t, "caused the hold", interlocksOf(unit, now)[0].State)
	assert.Empty(t, judged(plantOf(unit), good("mixing/level", "0"))[0].Outside, "the value is normal at rest")
}

// Req: U-02, U-04
func TestHaltedDeviceIsOneLine(t *testing.T) {
	part := wire("mixing", "a", "b")
	for i := range part.Spec.Tags {
		part.Spec.Tags[i].IOModuleRef.Name = "plc"
	}
	uncertain := func(tag string) physical.TagValue {
		return physical.TagValue{Tag: tag, Value: new("1"), Quality: physical.QualityUncertain}
	}
	halted := []LostDevice{{Name: "plc", Problem: "The device is halted, and may not update its values.", Message: "STOP", Tags: 2}}
	for _, test := range []struct {
		reason string
		health physical.ModuleHealth
		want   []LostDevice
	}{
		{"ProgramStopped", physical.HealthFunctionCheck, halted},
		{"ServerNotRunning", physical.HealthFunctionCheck, halted},
		{"DeviceFailure", physical.HealthFailure, halted},
		{"DeviceFailure", physical.HealthMaintenanceRequired, nil},
		{"Connected", physical.HealthFunctionCheck, nil},
	} {
		plc := device("plc", "192.0.2.1:502", physical.ModuleOnline, test.reason)
		plc.Status.Health = test.health
		plc.Status.Message = "STOP"
		rows := judged(plantOf(mixer("mixing"), part, plc), uncertain("mixing/a"), uncertain("mixing/b"))
		assert.Equal(t, test.want, lostDevicesOf(rows), test.reason)
	}
}

// Req: U-07
func TestTileFollowsOnlyTheTagsThatItNeeds(t *testing.T) {
	part := wire("mixing", "a", "b", "c", "d", "e", "f", "g")
	for i := range part.Spec.Tags {
		part.Spec.Tags[i].IOModuleRef.Name = "io"
		part.Spec.Tags[i].Range = nil
	}
	part.Spec.Tags[6].EngineeringUnit = "l"
	unit := mixer("mixing")
	unit.Spec.Interlocks = []physical.Interlock{{Name: "overfill", TagCondition: physical.TagCondition{Tag: "mixing/g"}}}
	unit.Spec.Interlocks[0].AboveTag = "mixing/f"
	followed := plantOf(unit, part, device("io", "192.0.2.1:502", physical.ModuleOnline, "")).Excerpt(unit, snapshot.KeyValues)
	assert.Equal(t, []string{"mixing/g", "mixing/a", "mixing/b", "mixing/c", "mixing/f"},
		names(followed, func(key physical.TagReference) string { return key.Tag }))
}

// Req: F-16
func TestImplausibleValueKeepsQualityAndGetsNote(t *testing.T) {
	tag := good("mixing/level", "-25")
	tag.Implausible = true
	level := judged(plantOf(mixer("mixing")), tag)[0]
	assert.Equal(t, "-25", level.Value)
	assert.Empty(t, level.Quality)
	assert.Equal(t, "implausible", level.Outside)
	assert.NotEmpty(t, level.Problem)
}
