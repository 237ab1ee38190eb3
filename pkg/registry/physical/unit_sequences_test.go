package physical

import (
	"context"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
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
func TestOnlyParametersAreWrittenInIdleAndHeld(t *testing.T) {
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
	assert.ErrorContains(t, writeOnes(tags, "speed"), "(parameters of drive: size). To make it one, set role: Parameter")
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
func TestParameterOfTakenOutputIsRefused(t *testing.T) {
	r := &runtimes{}
	tags, _ := serve(in(physical.UnitIdle), r)
	drive := tags.plant.ControlModules.(getter)["drive"].(*physical.ControlModule)
	drive.Status.Conditions = []metav1.Condition{{Type: physical.ConditionOutputTaken, Status: metav1.ConditionTrue}}
	assert.ErrorContains(t, writeOnes(tags, "size"), "OutputTaken")
	assert.Empty(t, r.sent)
}

// Req: E-02
func TestCommandWithStepsListsNoHoldValues(t *testing.T) {
	steps := []physical.Step{{Write: &physical.WriteStep{Tag: "pump/limit", Value: "5"}}}
	for _, tc := range []struct {
		state     physical.UnitState
		command   physical.UnitCommandName
		sequences physical.Sequences
		want      int
	}{
		{physical.UnitIdle, physical.CommandStart, physical.Sequences{Start: steps}, 0},
		{physical.UnitIdle, physical.CommandStart, physical.Sequences{Restart: steps}, 1},
		{physical.UnitHeld, physical.CommandRestart, physical.Sequences{Restart: steps}, 0},
		{physical.UnitHeld, physical.CommandRestart, physical.Sequences{Start: steps}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			limit := value("pump", "limit", "0", driver.StatusGood)
			limit.BeforeHold = ptr.To("48")
			store := &memory{unit: in(tc.state), onRead: becomes(physical.CommandDone, "", physical.UnitRunning)}
			store.unit.Spec.Sequences = &tc.sequences
			r := &runtimes{tags: []runtimeapi.TagValue{limit}}
			command := &Command{units: store, status: store, journal: store, runtimes: r, clock: clock.RealClock{}}
			obj, err := command.Create(as("ada"), "mixer", send(physical.UnitCommandSpec{Command: tc.command}), admitted,
				&metav1.CreateOptions{})
			require.NoError(t, err)
			assert.Len(t, obj.(*physical.UnitCommand).Status.AtHoldValues, tc.want, tc.command)
		})
	}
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

// Req: E-07
func TestCommandsAndBoolsOfSequencesNeedOverride(t *testing.T) {
	sequences := reflect.TypeFor[physical.Sequences]()
	for i := range sequences.NumField() {
		for _, tc := range []struct {
			name, stepTag string
			holdValue     *string
			guarded       bool
		}{
			{"count", "drive/count", nil, true},
			{"count", "drive/count", ptr.To("0"), false},
			{"on", "drive/on", ptr.To("0"), true},
			{"on", "drive/count", nil, false},
			{"flow", "drive/flow", ptr.To("0"), true},
		} {
			unit := in(physical.UnitRunning)
			unit.Spec.Sequences = &physical.Sequences{}
			steps := []physical.Step{{}, {Write: &physical.WriteStep{Tag: tc.stepTag, Value: "0"}}}
			reflect.ValueOf(unit.Spec.Sequences).Elem().Field(i).Set(reflect.ValueOf(steps))
			r := &runtimes{}
			tags, _ := serve(unit, r)
			tags.plant.IOModules.(getter)["press"].(*physical.IOModule).Spec.Channels[0].DataType = physical.DataTypeBool
			declared := tags.plant.ControlModules.(getter)["drive"].(*physical.ControlModule).Spec.Tags
			declared[slices.IndexFunc(declared, func(tag physical.Tag) bool { return tag.Name == tc.name })].HoldValue = tc.holdValue
			request := writing("drive/speed", "1", "drive/"+tc.name, "1")
			send := func() error {
				admit := func(context.Context, runtime.Object, runtime.Object) error { return nil }
				_, _, err := tags.Update(as("ada"), "mixer", rest.DefaultUpdatedObjectInfo(request), nil, admit, false,
					&metav1.UpdateOptions{})
				return err
			}
			if err := send(); tc.guarded {
				assert.True(t, apierrors.IsConflict(err), "%s, %v: %v", sequences.Field(i).Name, tc, err)
				assert.ErrorContains(t, err, "write with override and a reason")
				assert.Empty(t, r.sent)
			} else {
				assert.NoError(t, err, tc)
				assert.False(t, r.override)
			}
			request.Override = true
			assert.NoError(t, send(), tc)
			assert.True(t, r.override)
		}
	}
}
