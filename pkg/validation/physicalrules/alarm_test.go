package physicalrules

import (
	"math"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

// Req: U-01
func TestAlarms(t *testing.T) {
	const todo = "Close valve V7."
	high := new(80.0)
	banded := func(dataType physical.DataType, low *float64, deadband float64) physical.Tag {
		return physical.Tag{DataType: dataType, Alarm: &physical.TagAlarm{Low: low, High: high, Deadband: &deadband, Instruction: todo}}
	}
	reported := func(access physical.Access, role physical.TagRole) physical.Tag {
		return physical.Tag{Access: access, Role: role, OnDifference: "Report"}
	}
	changed := func(change func(*physical.TagAlarm)) physical.Tag {
		alarm := &physical.TagAlarm{LowLow: new(5.0), Low: new(10.0), High: high, HighHigh: new(90.0), Instruction: todo}
		change(alarm)
		return physical.Tag{Alarm: alarm}
	}
	state := func(dataType physical.DataType, high *float64, in ...string) physical.Tag {
		return physical.Tag{DataType: dataType, Alarm: &physical.TagAlarm{High: high, In: in, Instruction: todo}}
	}
	perLimit := []physical.AlarmLimitSettings{{Limit: physical.LimitHighHigh, Priority: physical.AlarmHigh}}
	for _, tc := range []struct {
		name  string
		tag   physical.Tag
		field string
	}{
		{"one limit", physical.Tag{Alarm: &physical.TagAlarm{High: high, Instruction: todo}}, ""},
		{"four limits", changed(func(a *physical.TagAlarm) { a.PerLimit = perLimit }), ""},
		{"highHigh at high", changed(func(a *physical.TagAlarm) { a.HighHigh = high }), "alarm.highHigh"},
		{"lowLow above low", changed(func(a *physical.TagAlarm) { a.LowLow = new(11.0) }), "alarm.lowLow"},
		{"highHigh without high", changed(func(a *physical.TagAlarm) { a.High = nil }), "alarm.highHigh"},
		{"lowLow is no number", changed(func(a *physical.TagAlarm) { a.LowLow = new(math.NaN()) }), "alarm.lowLow"},
		{"highHigh of a bool", physical.Tag{DataType: physical.DataTypeBool, Alarm: &physical.TagAlarm{
			HighHigh: new(0.5), Instruction: todo,
		}}, "alarm.highHigh"},
		{
			"settings of a missing limit", physical.Tag{Alarm: &physical.TagAlarm{High: high, Instruction: todo, PerLimit: perLimit}},
			"alarm.perLimit[0].limit",
		},
		{"blank instruction of a limit", changed(func(a *physical.TagAlarm) {
			a.PerLimit = []physical.AlarmLimitSettings{{Limit: physical.LimitLow, Instruction: " "}}
		}), "alarm.perLimit[0].instruction"},
		{"a limit of a bool", state(physical.DataTypeBool, high), "alarm.high"},
		{"a fault bit", state(physical.DataTypeBool, nil, "true"), ""},
		{"both values of a bool", state(physical.DataTypeBool, nil, "1", "False"), "alarm.in"},
		{"a status word", state("", nil, "8", "9"), ""},
		{"in with a limit", state("", high, "9"), "alarm.high"},
		{"texts of a string", state(physical.DataTypeString, nil, "FAULT"), ""},
		{"blank summary", changed(func(a *physical.TagAlarm) { a.Summary = " " }), "alarm.summary"},
		{"deadband of one limit", banded("", nil, 100), ""},
		{"deadband between limits", banded("", new(70.0), 9), ""},
		{"no deadband between equal limits", banded("", high, 0), ""},
		{"deadband too wide", banded("", new(70.0), 10), "alarm.deadband"},
		{"negative deadband", banded("", nil, -1), "alarm.deadband"},
		{"infinite deadband", banded("", nil, math.Inf(1)), "alarm.deadband"},
		{"deadband is no number", banded("", nil, math.NaN()), "alarm.deadband"},
		{"difference of a Setpoint", reported(physical.AccessReadWrite, physical.TagRoleSetpoint), ""},
		{"difference of an input", reported(physical.AccessRead, ""), "onDifference"},
		{"difference of a watchdog", reported(physical.AccessReadWrite, physical.TagRoleWatchdog), "onDifference"},
		{"no limit", physical.Tag{Alarm: &physical.TagAlarm{Instruction: todo}}, "alarm.high"},
		{"no instruction", physical.Tag{Alarm: &physical.TagAlarm{High: high, Instruction: " "}}, "alarm.instruction"},
		{
			"no value between the limits", physical.Tag{Alarm: &physical.TagAlarm{Low: new(81.0), High: high, Instruction: todo}},
			"alarm.low",
		},
		{
			"long delay",
			physical.Tag{Alarm: &physical.TagAlarm{High: high, Instruction: todo, Delay: &scalar.Duration{Duration: 2 * time.Hour}}},
			"alarm.delay",
		},
		{"a limit of a text", state(physical.DataTypeString, high), "alarm.high"},
		{
			"a tag that is never read",
			physical.Tag{Access: physical.AccessWrite, SafeValue: new("0"), Alarm: &physical.TagAlarm{High: high, Instruction: todo}},
			"alarm",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.tag.Name = "level"
			tc.tag.Channel = "level"
			module := &physical.ControlModule{
				ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: physical.ControlModuleSpec{Tags: []physical.Tag{tc.tag}},
			}
			want := ""
			if tc.field != "" {
				want = "spec.tags[0]." + tc.field
			}
			check(t, ValidateControlModule(module), want)
		})
	}
}
