package plant

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Req: E-01, E-02, E-03, E-05
func TestStatusShowsInterlocksAndSequence(t *testing.T) {
	type edits = []func(*physical.Unit)
	for name, changes := range map[string]edits{
		"running, and the bypass has ended": {plugintest.Bypassed(0)},
		"starting": {
			plugintest.InState(physical.UnitStarting), plugintest.AtStep(physical.SequenceStart, physical.SequenceRunning, 3),
		},
		"held": {
			plugintest.HeldByInterlock("overfill"), plugintest.Overfilled,
			plugintest.AtStep(physical.SequenceHold, physical.SequenceFailed, 1),
		},
		"held by a disarmed interlock": {plugintest.HeldByInterlock("dry-run")},

		"not safe": {plugintest.WithSafeWhen, plugintest.InState(physical.UnitStopped), plugintest.NotReached},
		"not supervised": {
			plugintest.InState(physical.UnitHeld),
			plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionUnknown, physical.ReasonNotSupervised,
				"equipment is not supervised: plc"),
		},
		"bypassed":   {plugintest.Overfilled, plugintest.Bypassed(time.Hour)},
		"unresolved": {plugintest.UnitCondition(physical.ConditionReferencesResolved, metav1.ConditionFalse, "TagInvalid", "no tank\x1b")},
		"with description and run": {func(u *physical.Unit) {
			u.Spec.Description = "Mixer of line 3"
			u.Status.Run = &physical.UnitRun{ID: "B-1", StartedAt: *plugintest.Ago(time.Hour)}
		}},
		"no runtime": {plugintest.UnitCondition(physical.ConditionRuntimeReady, metav1.ConditionFalse, "RuntimeUnreachable", "")},
	} {
		t.Run(name, func(t *testing.T) {
			newSession(plugintest.Mixer(append(edits{plugintest.WithLogic}, changes...)...)).Run(t, "status", "mixer").WantOK(t)
		})
	}
}

// Req: E-03
func TestStatusShowsTextsOfTagOrChannel(t *testing.T) {
	texts := map[string]string{"17": "Complete"}
	module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "packer", Namespace: "site-a"}}
	module.Spec.Protocol = physical.ProtocolModbus
	module.Spec.Channels = []physical.Channel{{Name: "state", Address: "holding:0", DataType: physical.DataTypeUint16, Texts: texts}}
	for _, tag := range []physical.Tag{{Channel: "state"}, {Address: "holding:1", DataType: physical.DataTypeUint16, Texts: texts}} {
		tag.Name = "state"
		tag.IOModuleRef.Name = module.Name
		plc := &physical.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "plc", Namespace: "site-a"}}
		plc.Spec.UnitRef.Name = "mixer"
		plc.Spec.Tags = []physical.Tag{tag}
		newSession(plugintest.Mixer(plugintest.WithLogic), plc, module).Run(t, "status", "mixer").WantOK(t)
	}
}

// Req: A-12
func TestStatusOfUnitSaysEachFactOnce(t *testing.T) {
	const fact = "door-is-open"
	blocked := func(u *physical.Unit, reason string) {
		plugintest.Blocked(physical.UnitBlocker{Reason: reason, Message: fact})(u)
	}
	for name, edit := range map[string]func(*physical.Unit){
		"failed stop": func(u *physical.Unit) {
			plugintest.StopFailed(u)
			u.Status.FailedStop.Message = fact
			u.Status.Stop = &physical.UnitStop{Clear: physical.ClearNeedsOverride, Message: fact}
			plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, physical.ReasonStopFailed, "failed: "+fact)(u)
			blocked(u, physical.ReasonStopFailed)
		},
		"not safe": func(u *physical.Unit) {
			u.Status.Stop = &physical.UnitStop{Clear: physical.ClearNeedsOverride, Message: fact}
			plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, physical.ReasonNotReached, fact)(u)
			blocked(u, physical.ReasonNotSafe)
		},
		"interlock": func(u *physical.Unit) {
			plugintest.HeldByInterlock("overfill")(u)
			u.Status.Hold.Causes[0].Message = fact
			u.Status.Interlocks = []physical.TrippedInterlock{{Name: "overfill", Message: fact}}
			blocked(u, physical.ReasonInterlockTripped)
		},
		"sequence": func(u *physical.Unit) {
			plugintest.HeldBySequence(physical.UnitStopping)(u)
			u.Status.Hold.Causes[0].Message = fact
			u.Status.Sequence = &physical.SequenceStatus{Name: physical.SequenceStop, Phase: physical.SequenceFailed, Message: fact}
		},
		"advice": func(u *physical.Unit) {
			u.Status.Advice = &physical.UnitAdvice{Steps: []physical.AdviceStep{{Action: physical.AdviceRepair, Message: fact}}}
		},
	} {
		unit := plugintest.Mixer(plugintest.WithLogic, plugintest.InState(physical.UnitHeld), edit)
		alarm := plugintest.TagAlarm("mixer", "tank/level", physical.AlarmMedium)
		alarm.Status.Instruction = plantconfig.AdvisedSteps(unit)
		out := newSession(unit, alarm).RunUnrecorded("status", "mixer").WantOK(t).Out
		assert.Equal(t, 1, strings.Count(out, fact), "%s:\n%s", name, out)
	}
}

func TestStatusShowsBlockers(t *testing.T) {
	unit := plugintest.Mixer(plugintest.Blocked(physical.UnitBlocker{Reason: "OfALaterVersion", Message: "the lid is open"}))
	unit.Status.BlockerCount = 40
	newSession(unit).Run(t, "status", "mixer").WantOK(t)
}
