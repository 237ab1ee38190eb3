package physical

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// writeOnes writes 1 to tags of the ControlModule drive.
func writeOnes(tags *Tags, names ...string) error {
	request := &physical.UnitTags{}
	for _, name := range names {
		request.Writes = append(request.Writes, physical.TagWrite{Tag: "drive/" + name, Value: "1"})
	}
	admit := func(context.Context, runtime.Object, runtime.Object) error { return nil }
	_, _, err := tags.Update(as("ada"), "mixer", rest.DefaultUpdatedObjectInfo(request), nil, admit, false, &metav1.UpdateOptions{})
	return err
}

// Req: E-02
func TestOnlySetpointsAreWrittenInIdleAndHeld(t *testing.T) {
	for _, state := range isa88.States() {
		for _, tc := range []struct {
			names []string
			want  bool
		}{
			{[]string{"size"}, state == isa88.Running || state == isa88.Idle || state == isa88.Held},
			{[]string{"speed"}, state == isa88.Running},
			{[]string{"size", "speed"}, state == isa88.Running},
		} {
			r := &runtimes{}
			tags, _ := serve(in(physical.UnitState(state)), r)
			err := writeOnes(tags, tc.names...)
			assert.Equal(t, !tc.want, apierrors.IsConflict(err), "%v in %s: %v", tc.names, state, err)
			assert.Equal(t, tc.want, len(r.sent) == 1, "%v in %s: %v", tc.names, state, err)
		}
	}
	tags, _ := serve(in(physical.UnitIdle), &runtimes{})
	assert.ErrorContains(t, writeOnes(tags, "speed"), "start --manual")
}

// Req: E-02
func TestWritesCheckTheStateAgainWhenRecorded(t *testing.T) {
	for _, tc := range []struct {
		name     string
		from, to physical.UnitState
	}{
		{"speed", physical.UnitRunning, physical.UnitHeld},
		{"size", physical.UnitIdle, physical.UnitStarting},
		{"size", physical.UnitHeld, physical.UnitStopping},
	} {
		r := &runtimes{}
		tags, store := serve(in(tc.from), r)
		store.meanwhile = func(unit *physical.Unit) { unit.Status.State = tc.to }
		assert.True(t, apierrors.IsConflict(writeOnes(tags, tc.name)), tc)
		assert.Empty(t, r.sent, tc)
	}
}

// Req: E-02
func TestSetpointOfTakenOutputIsRefused(t *testing.T) {
	r := &runtimes{}
	tags, _ := serve(in(physical.UnitIdle), r)
	drive := tags.plant.ControlModules.(getter)["drive"].(*physical.ControlModule)
	drive.Status.Conditions = []metav1.Condition{{Type: physical.ConditionOutputTaken, Status: metav1.ConditionTrue}}
	assert.ErrorContains(t, writeOnes(tags, "size"), "OutputTaken")
	assert.Empty(t, r.sent)
}

// Req: E-01, E-02
func TestAdviceNamesInterlockAndStep(t *testing.T) {
	starting := in(physical.UnitStarting)
	starting.Status.Sequence = &physical.SequenceStatus{
		Name: physical.SequenceStart, Phase: physical.SequenceRunning, Step: 1, Steps: 2, Message: "wait 2s",
	}
	assert.Contains(t, allowedCommands(starting), "changes to Running after its sequence (start 1/2: wait 2s)")

	held := in(physical.UnitHeld)
	held.Status.Hold = &physical.UnitHold{
		Causes: []physical.UnitHoldCause{{Cause: physical.HoldCauseInterlock, Object: "door"}}, PreviousState: physical.UnitResetting,
	}
	held.Status.Blockers = []physical.UnitBlocker{{Reason: physical.ReasonNoRunToContinue}}
	assert.Equal(t, "allowed in state Held: HOLD, STOP, ABORT; held by Interlock(door)", allowedCommands(held))
}

// Req: E-11
func TestTagsOfStepsNeedAManualRun(t *testing.T) {
	sequences := reflect.TypeFor[physical.Sequences]()
	for i := range sequences.NumField() {
		for _, name := range []string{"count", "size"} {
			unit := in(physical.UnitRunning)
			unit.Spec.Sequences = &physical.Sequences{}
			steps := []physical.Step{{}, {Write: &physical.WriteStep{Tag: "drive/" + name, Value: "0"}}}
			reflect.ValueOf(unit.Spec.Sequences).Elem().Field(i).Set(reflect.ValueOf(steps))
			r := &runtimes{}
			tags, store := serve(unit, r)
			assert.ErrorContains(t, writeOnes(tags, "speed", name), "--manual", sequences.Field(i).Name)
			assert.Empty(t, r.sent)
			assert.NoError(t, writeOnes(tags, "speed"))

			store.unit.Status.Run = &physical.UnitRun{Manual: &physical.ManualRun{}}
			assert.NoError(t, writeOnes(tags, name))
			store.meanwhile = func(unit *physical.Unit) { unit.Status.Run.Manual = nil }
			assert.ErrorContains(t, writeOnes(tags, name), "--manual", "the run has become automatic")
		}
	}
}

// Req: E-11
func TestTrippedInterlocksLimitManualWrites(t *testing.T) {
	write := func(tag, value string, role physical.TagRole) declaredWrite {
		w := declaredWrite{TagWrite: physical.TagWrite{Tag: tag, Value: value}, role: role}
		if role == "" {
			w.holdValue = new("4")
		}
		return w
	}
	step := func(value string) []physical.Step {
		return []physical.Step{{Write: &physical.WriteStep{Tag: "word", Value: value}}}
	}
	unit := in(physical.UnitRunning)
	unit.Spec.Sequences = &physical.Sequences{Start: step("1"), Stop: step("2"), Abort: step("3"), Complete: step("4")}
	unit.Spec.Interlocks = []physical.Interlock{
		{Name: "full", Allows: []string{"drain", "vent"}},
		{Name: "hot", Allows: []string{"drain", "cooler"}},
		{Name: "cleared", Allows: []string{"inlet"}},
		{Name: "bypassed", Allows: []string{"inlet"}},
	}
	until := metav1.NewTime(now.Add(time.Hour))
	unit.Status.TimedOverrides = []physical.TimedOverride{{Type: physical.OverrideBypass, Subject: "bypassed", Until: until}}
	manual := &physical.ManualRun{}
	unit.Status.Run = &physical.UnitRun{Manual: manual}
	for _, tc := range []struct {
		write   declaredWrite
		allowed bool
	}{
		{write("drain", "1", ""), true},
		{write("vent", "1", ""), false},
		{write("inlet", "1", ""), false},
		{write("inlet", "0", ""), false},
		{write("inlet", "4.0", ""), true},
		{write("limit", "7", physical.TagRoleSetpoint), true},
		{write("word", "0", physical.TagRoleCommand), true},
		{write("word", "1", physical.TagRoleCommand), false},
		{write("word", "2", physical.TagRoleCommand), true},
		{write("word", "3", physical.TagRoleCommand), true},
		{write("word", "4", physical.TagRoleCommand), false},
		{write("button", "2", physical.TagRoleCommand), false},
	} {
		manual.Tolerated = []string{"bypassed", physical.ObjectCompleteWhen}
		assert.NoError(t, checkAllowed(unit, []declaredWrite{tc.write}, now), tc.write)
		manual.Tolerated = append(manual.Tolerated, "full", "hot")
		assert.Equal(t, tc.allowed, checkAllowed(unit, []declaredWrite{tc.write}, now) == nil, tc.write)
	}
}
