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
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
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
	drive.Status.Conditions = []metav1.Condition{{Type: physical.ConditionOutputConflict, Status: metav1.ConditionTrue}}
	assert.ErrorContains(t, writeOnes(tags, "size"), "OutputConflict")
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
		unit := in(physical.UnitRunning)
		unit.Spec.Sequences = &physical.Sequences{}
		steps := []physical.Step{
			{}, {Write: &physical.WriteStep{Tag: "drive/count", Value: "0"}}, {Write: &physical.WriteStep{Tag: "drive/size", Value: "0"}},
		}
		reflect.ValueOf(unit.Spec.Sequences).Elem().Field(i).Set(reflect.ValueOf(steps))
		r := &runtimes{}
		tags, store := serve(unit, r)
		assert.ErrorContains(t, writeOnes(tags, "speed", "count"), "--manual", sequences.Field(i).Name)
		assert.Empty(t, r.sent)
		assert.NoError(t, writeOnes(tags, "speed"))
		assert.NoError(t, writeOnes(tags, "size"), "a Setpoint")

		store.unit.Status.Run = &physical.UnitRun{Manual: &physical.ManualRun{}}
		assert.NoError(t, writeOnes(tags, "count"))
		store.meanwhile = func(unit *physical.Unit) { unit.Status.Run.Manual = nil }
		assert.ErrorContains(t, writeOnes(tags, "count"), "--manual", "the run has become automatic")
	}
}

func TestWriteOfSetpointChangesItsParameter(t *testing.T) {
	type change func(*physical.Unit)
	enters := func(state physical.UnitState) change { return func(u *physical.Unit) { u.Status.State = state } }
	manual := func(u *physical.Unit) { u.Status.Run.Manual = &physical.ManualRun{} }
	newRun := func(u *physical.Unit) { u.Status.Run.ID = "next" }
	endsWithConstant := func(u *physical.Unit) {
		u.Spec.Sequences.Restart = []physical.Step{{Write: &physical.WriteStep{Tag: "drive/size", Value: "5"}}}
	}
	for name, tc := range map[string]struct {
		before, during change
		value, failure string
		deviceRefuses  bool
		want           float64
	}{
		"Running":               {value: "70", want: 70},
		"Held":                  {value: "70", before: enters(physical.UnitHeld), want: 70},
		"held during the write": {value: "70", during: enters(physical.UnitHolding), want: 70},
		"outside the range":     {value: "20", failure: "sets the parameter size of this run, so it must be from 30 to 100", want: 80},
		"refused by the device": {value: "70", deviceRefuses: true, failure: "refused", want: 80},
		"Idle":                  {value: "20", before: enters(physical.UnitIdle), want: 80},
		"a manual run":          {value: "20", before: manual, want: 80},
		"another run":           {value: "70", during: newRun, want: 80},
		"a later constant":      {value: "20", before: endsWithConstant, want: 80},
	} {
		t.Run(name, func(t *testing.T) {
			unit := in(physical.UnitRunning)
			limits := &physical.ValueRange{Low: new(30.), High: new(100.)}
			unit.Spec.Parameters = []physical.UnitParameter{{Name: "size", Default: new(50.), Range: limits}}
			step := physical.Step{Write: &physical.WriteStep{Tag: "drive/size", ValueParameter: "size"}}
			unit.Spec.Sequences = &physical.Sequences{Start: []physical.Step{step}}
			unit.Status.Run = &physical.UnitRun{Parameters: []physical.ParameterValue{{Name: "size", Value: 80}}}
			if tc.before != nil {
				tc.before(unit)
			}
			r := &runtimes{}
			tags, store := serve(unit, r)
			r.respond = func(writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
				store.unit = store.unit.DeepCopy()
				if tc.during != nil {
					tc.during(store.unit)
				}
				return []runtimeapi.WriteResult{{TagKey: writes[0].TagKey, Done: !tc.deviceRefuses}}
			}
			if err := put(t, tags, "ann", writing("drive/size", tc.value)); tc.failure == "" {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, tc.failure)
			}
			assert.Equal(t, []physical.ParameterValue{{Name: "size", Value: tc.want}}, store.unit.Status.Run.Parameters)
		})
	}
}

// Req: E-11
func TestTrippedInterlocksLimitManualWrites(t *testing.T) {
	write := func(tag, value string, role physical.TagRole) declaredWrite {
		w := declaredWrite{TagWrite: physical.TagWrite{Tag: tag, Value: value}, role: role}
		if role == "" {
			w.safeValue = new("4")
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
	unit.Status.Advice = &physical.UnitAdvice{Fallback: &physical.AdviceStep{Message: "Bypass hot."}}
	assert.ErrorContains(t, checkAllowed(unit, []declaredWrite{write("vent", "1", "")}, now), "is tripped. Bypass hot.")
}

// Req: E-13
func TestWriteToDeviceOutOfServiceIsRefused(t *testing.T) {
	r := &runtimes{}
	tags, _ := serve(in(physical.UnitRunning), r)
	drive := tags.plant.ControlModules.(getter)["drive"].(*physical.ControlModule)
	for i := range drive.Spec.Tags {
		drive.Spec.Tags[i].IOModuleRef.Name = "press"
	}
	tags.plant.IOModules.(getter)["press"].(*physical.IOModule).Status.TimedOverrides = []physical.TimedOverride{
		{Type: physical.OverrideOutOfService, Until: metav1.NewTime(tags.clock.Now().Add(time.Hour))},
	}
	assert.ErrorContains(t, writeOnes(tags, "speed"), "out of service")
	assert.ErrorContains(t, writeOnes(tags, "size"), "out of service")
	assert.Empty(t, r.sent)
}
