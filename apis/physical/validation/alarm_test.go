package validation

import (
	"math"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: U-01
func TestAlarms(t *testing.T) {
	const response = "Close valve V7."
	high := ptr.To(80.0)
	banded := func(dataType physical.DataType, low *float64, deadband float64) physical.Tag {
		return physical.Tag{DataType: dataType, Alarm: &physical.TagAlarm{Low: low, High: high, Deadband: &deadband, Instruction: response}}
	}
	reported := func(access physical.Access, role physical.TagRole) physical.Tag {
		return physical.Tag{Access: access, Role: role, OnDifference: "Report"}
	}
	changed := func(change func(*physical.TagAlarm)) physical.Tag {
		alarm := &physical.TagAlarm{LowLow: new(5.0), Low: new(10.0), High: high, HighHigh: new(90.0), Instruction: response}
		change(alarm)
		return physical.Tag{Alarm: alarm}
	}
	perLimit := []physical.AlarmLimitSettings{{Limit: physical.LimitHighHigh, Priority: physical.AlarmHigh}}
	for _, tc := range []struct {
		name  string
		tag   physical.Tag
		field string
	}{
		{"one limit", physical.Tag{Alarm: &physical.TagAlarm{High: high, Instruction: response}}, ""},
		{"four limits", changed(func(a *physical.TagAlarm) { a.PerLimit = perLimit }), ""},
		{"highHigh at high", changed(func(a *physical.TagAlarm) { a.HighHigh = high }), "alarm.highHigh"},
		{"lowLow above low", changed(func(a *physical.TagAlarm) { a.LowLow = new(11.0) }), "alarm.lowLow"},
		{"highHigh without high", changed(func(a *physical.TagAlarm) { a.High = nil }), "alarm.highHigh"},
		{"lowLow is no number", changed(func(a *physical.TagAlarm) { a.LowLow = new(math.NaN()) }), "alarm.lowLow"},
		{"highHigh of a bool", physical.Tag{DataType: physical.DataTypeBool, Alarm: &physical.TagAlarm{
			High: new(0.0), HighHigh: new(0.5), Instruction: response,
		}}, "alarm.highHigh"},
		{
			"settings of a missing limit", physical.Tag{Alarm: &physical.TagAlarm{High: high, Instruction: response, PerLimit: perLimit}},
			"alarm.perLimit[0].limit",
		},
		{"blank response of a limit", changed(func(a *physical.TagAlarm) {
			a.PerLimit = []physical.AlarmLimitSettings{{Limit: physical.LimitLow, Instruction: " "}}
		}), "alarm.perLimit[0].response"},
		{"a bool", physical.Tag{DataType: physical.DataTypeBool, Alarm: &physical.TagAlarm{High: ptr.To(0.0), Instruction: response}}, ""},
		{"deadband of one limit", banded("", nil, 100), ""},
		{"deadband between limits", banded("", ptr.To(70.0), 9), ""},
		{"no deadband between equal limits", banded("", high, 0), ""},
		{"deadband too wide", banded("", ptr.To(70.0), 10), "alarm.deadband"},
		{"negative deadband", banded("", nil, -1), "alarm.deadband"},
		{"infinite deadband", banded("", nil, math.Inf(1)), "alarm.deadband"},
		{"deadband is no number", banded("", nil, math.NaN()), "alarm.deadband"},
		{"deadband of a bool", banded(physical.DataTypeBool, nil, 1), "alarm.deadband"},
		{"difference of a Setpoint", reported(physical.AccessReadWrite, physical.TagRoleSetpoint), ""},
		{"difference of an input", reported(physical.AccessRead, ""), "onDifference"},
		{"difference of a watchdog", reported(physical.AccessReadWrite, physical.TagRoleWatchdog), "onDifference"},
		{"no limit", physical.Tag{Alarm: &physical.TagAlarm{Instruction: response}}, "alarm.high"},
		{"no response", physical.Tag{Alarm: &physical.TagAlarm{High: high, Instruction: " "}}, "alarm.response"},
		{
			"no value between the limits", physical.Tag{Alarm: &physical.TagAlarm{Low: ptr.To(81.0), High: high, Instruction: response}},
			"alarm.low",
		},
		{
			"long delay",
			physical.Tag{Alarm: &physical.TagAlarm{High: high, Instruction: response, Delay: &metav1.Duration{Duration: 2 * time.Hour}}},
			"alarm.delay",
		},
		{"a text", physical.Tag{DataType: physical.DataTypeString, Alarm: &physical.TagAlarm{High: high, Instruction: response}}, "alarm"},
		{
			"a tag that is never read",
			physical.Tag{Access: physical.AccessWrite, HoldValue: new("0"), Alarm: &physical.TagAlarm{High: high, Instruction: response}},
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
