package plugintest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

func Tag(controlModule, name, value string, quality v1alpha1.TagQuality, edits ...func(*v1alpha1.TagValue)) v1alpha1.TagValue {
	tag := v1alpha1.TagValue{
		Tag:             controlModule + "/" + name,
		Value:           &value,
		Quality:         quality,
		Status:          string(quality),
		EngineeringUnit: "1/min",
		SourceTimestamp: new(metav1.NewMicroTime(Now().Add(-time.Second))),
		IOModule:        "plc-1",
		Address:         "holding:7",
		Access:          v1alpha1.AccessReadWrite,
	}
	for _, edit := range edits {
		edit(&tag)
	}
	return tag
}

func MixerTags() *v1alpha1.UnitTags {
	return &v1alpha1.UnitTags{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "mixer"}, Items: []v1alpha1.TagValue{
		Tag("pump-3", "speed", "1450.5", v1alpha1.QualityGood),
		Tag("pump-3", "temp", "61", v1alpha1.QualityUncertain, func(t *v1alpha1.TagValue) {
			t.EngineeringUnit = "°C"
			t.Status = "Uncertain_LastUsableValue"
			t.SourceTimestamp = new(metav1.NewMicroTime(Now().Add(-7 * time.Second)))
		}),
		Tag("valve-1", "batch", " \x1b[2J", v1alpha1.QualityGood, func(t *v1alpha1.TagValue) {
			t.EngineeringUnit = ""
			t.SourceTimestamp = new(metav1.NewMicroTime(Now().Add(time.Minute)))
		}),
		Tag("valve-1", "open", "", v1alpha1.QualityBad, func(t *v1alpha1.TagValue) {
			t.EngineeringUnit = ""
			t.Value = nil
			t.Status = "Bad_NoCommunication"
			t.SourceTimestamp = nil
			t.Message = "connection refused\x07"
		}),
	}}
}

func Ago(d time.Duration) *metav1.Time { return new(metav1.NewTime(Now().Add(-d))) }

// Mixer returns a healthy, running Unit.
func Mixer(edits ...func(*v1alpha1.Unit)) *v1alpha1.Unit {
	unit := &v1alpha1.Unit{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "site-a", Name: "mixer", ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "fieldplane"}},
		},
		Status: v1alpha1.UnitStatus{
			State:              v1alpha1.UnitRunning,
			LastTransitionTime: Ago(2 * time.Hour),
			RuntimePodName:     "unit-runtime-mixer",
			Conditions: []metav1.Condition{
				{Type: v1alpha1.ConditionEquipmentHealthy, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonAsExpected},
				{Type: v1alpha1.ConditionRuntimeReady, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonAsExpected},
			},
		},
	}
	for _, edit := range edits {
		edit(unit)
	}
	return unit
}

func InState(state v1alpha1.UnitState) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) { u.Status.State = state }
}

func HeldByFault(modules ...string) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		u.Status.State = v1alpha1.UnitHeld
		u.Status.LastTransitionTime = Ago(5 * time.Minute)
		u.Status.Hold = &v1alpha1.UnitHold{PreviousState: v1alpha1.UnitRunning, StartedAt: Ago(5 * time.Minute)}
		for _, module := range modules {
			u.Status.Hold.Causes = append(u.Status.Hold.Causes, v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseDevice, Object: module})
		}
	}
}

func UnitCondition(kind string, status metav1.ConditionStatus, reason, message string) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		u.Status.Conditions = slices.DeleteFunc(u.Status.Conditions, func(c metav1.Condition) bool { return c.Type == kind })
		u.Status.Conditions = append(u.Status.Conditions, metav1.Condition{Type: kind, Status: status, Reason: reason, Message: message})
	}
}

// Recorded returns the record of the session's first command.
func Recorded(command v1alpha1.UnitCommandName, outcome v1alpha1.CommandOutcome, message string) *v1alpha1.UnitCommandRecord {
	return &v1alpha1.UnitCommandRecord{
		ID: "id-1", Command: command, Actor: "alice", Outcome: outcome, Message: message, RequestedAt: Ago(0),
	}
}

// HandleUnits handles commands and tags, which the fake clientset does not support.
func (s *Session) HandleUnits(
	command func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error), tags *v1alpha1.UnitTags, write error,
) *Session {
	s.Client.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if action.GetSubresource() != "command" {
			return false, nil, nil
		}
		response, err := command(action.(clienttesting.CreateActionImpl).Object.(*v1alpha1.UnitCommand).DeepCopy())
		if response == nil {
			return true, nil, err
		}
		return true, response, err
	})
	s.Client.PrependReactor("get", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if action.GetSubresource() != "tags" {
			return false, nil, nil
		}
		if tags == nil {
			return true, nil, write
		}
		return true, tags.DeepCopy(), nil
	})
	s.Client.PrependReactor("update", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "tags", &v1alpha1.UnitTags{}, write
	})
	return s
}

// Done reports a command as executed, with its new state.
func Done(state v1alpha1.UnitState) func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
	return RespondWith(v1alpha1.CommandDone, state)
}

func RespondWith(outcome v1alpha1.CommandOutcome, state v1alpha1.UnitState) func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
	return func(command *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
		command.Status = v1alpha1.UnitCommandStatus{State: state, Record: &v1alpha1.UnitCommandRecord{
			ID:       command.Spec.ID,
			Command:  command.Spec.Command,
			Actor:    "alice",
			Reason:   command.Spec.Reason,
			Override: command.Spec.Override,
			Outcome:  outcome,
		}}
		if command.Spec.BatchID != "" {
			command.Status.RunID = "run-of-" + command.Spec.BatchID
		}
		return command, nil
	}
}

// ThenUnit changes the mixer at the next pause.
func (s *Session) ThenUnit(t *testing.T, edits ...func(*v1alpha1.Unit)) *Session {
	s.Steps = append(s.Steps, func() {
		t.Helper()
		units := v1alpha1.SchemeGroupVersion.WithResource("units")
		stored, err := s.Client.Tracker().Get(units, "site-a", "mixer")
		require.NoError(t, err)
		unit := stored.DeepCopyObject().(*v1alpha1.Unit)
		for _, edit := range edits {
			edit(unit)
		}
		require.NoError(t, s.Client.Tracker().Update(units, unit, "site-a"))
	})
	return s
}

// Commands returns the sent commands.
func (s *Session) Commands() []v1alpha1.UnitCommandSpec {
	var sent []v1alpha1.UnitCommandSpec
	for _, action := range s.Client.Actions() {
		create, ok := action.(clienttesting.CreateActionImpl)
		if ok && action.Matches("create", "units/command") && create.Name == "mixer" && create.Namespace == "site-a" {
			sent = append(sent, create.Object.(*v1alpha1.UnitCommand).Spec)
		}
	}
	return sent
}

// WithLogic gives a Unit two interlocks, completeWhen, and the same three steps in each sequence. The steps wait up to a minute.
func WithLogic(u *v1alpha1.Unit) {
	steps := []v1alpha1.Step{
		{Write: &v1alpha1.WriteStep{Tag: "pump-3/speed", Value: "0"}},
		{Until: &v1alpha1.UntilStep{
			TagCondition: v1alpha1.TagCondition{Tag: "pump-3/flow", Below: new(1.0)},
			Timeout:      &scalar.Duration{Duration: 58 * time.Second},
		}},
		{Wait: &scalar.Duration{Duration: 2 * time.Second}},
	}
	u.Spec.Sequences = &v1alpha1.Sequences{
		Start: steps, Hold: steps, Restart: steps, Stop: steps, Abort: steps, Complete: steps, ResetSteps: steps,
	}
	u.Spec.Interlocks = []v1alpha1.Interlock{
		{Name: "overfill", TagCondition: v1alpha1.TagCondition{Tag: "tank/level", Above: new(90.0)}},
		{Name: "dry-run", TagCondition: v1alpha1.TagCondition{Tag: "pump-3/flow", Below: new(1.0)}, Armed: v1alpha1.ArmedRunning},
	}
	u.Spec.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: v1alpha1.TagCondition{Tag: "plc/state", In: []string{"17"}}}
}

// WithSafeWhen gives a Unit a safe state that its equipment reaches within five minutes.
func WithSafeWhen(u *v1alpha1.Unit) {
	u.Spec.SafeWhen = []v1alpha1.TagCondition{{Tag: "plc/state", In: []string{"2", "17"}}, {Tag: "pump-3/flow", Below: new(1.0)}}
	u.Spec.SafeWithin = &scalar.Duration{Duration: 5 * time.Minute}
}

// NotReached sets the condition with which a Unit reports that the safeWhen of WithSafeWhen is false.
func NotReached(u *v1alpha1.Unit) {
	UnitCondition(v1alpha1.ConditionSafeState, metav1.ConditionFalse, v1alpha1.ReasonNotReached, "plc/state is not 2 or 17")(u)
}

// AtStep sets the progress of a sequence of WithLogic.
func AtStep(name v1alpha1.SequenceName, phase v1alpha1.SequencePhase, step int32) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		message := u.Spec.Sequences.Steps(name)[step-1].Describe()
		u.Status.Sequence = &v1alpha1.SequenceStatus{Name: name, Phase: phase, Step: step, Steps: 3, Message: message}
	}
}

// Overfilled trips the interlock overfill of WithLogic.
func Overfilled(u *v1alpha1.Unit) {
	u.Status.Interlocks = []v1alpha1.TrippedInterlock{
		{Name: "overfill", Message: "tank/level is 93 %, above 90", TrippedAt: Ago(time.Minute)},
	}
}

// HeldBy holds a Unit that was in a state, for one cause.
func HeldBy(was v1alpha1.UnitState, cause v1alpha1.UnitHoldCause) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		u.Status.State = v1alpha1.UnitHeld
		u.Status.Hold = &v1alpha1.UnitHold{PreviousState: was, Causes: []v1alpha1.UnitHoldCause{cause}}
	}
}

// HeldByInterlock holds a running Unit for an interlock of WithLogic.
func HeldByInterlock(name string) func(*v1alpha1.Unit) {
	return HeldBy(v1alpha1.UnitRunning, v1alpha1.UnitHoldCause{
		Cause: v1alpha1.HoldCauseInterlock, Object: name, Message: "interlock " + name + ": the value is 91",
	})
}

// HeldBySequence holds a Unit because the sequence of a state has failed.
func HeldBySequence(state v1alpha1.UnitState) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		HeldBy(state, v1alpha1.UnitHoldCause{
			Cause: v1alpha1.HoldCauseSequence, Object: string(state.Sequence()),
			Message: string(state.Sequence()) + " sequence failed at step 2 of 3: timeout",
		})(u)
		if state == v1alpha1.UnitResetting {
			Blocked(v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonNoRunToContinue, Message: "it has no run to continue"})(u)
		}
	}
}

// Blocked adds blockers to a Unit.
func Blocked(blockers ...v1alpha1.UnitBlocker) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		u.Status.Blockers = append(u.Status.Blockers, blockers...)
		u.Status.BlockerCount += int32(len(blockers))
	}
}

// WithSize gives a Unit the parameter size, which ends its run.
func WithSize(u *v1alpha1.Unit) {
	u.Spec.Parameters = []v1alpha1.UnitParameter{
		{Name: "size", Default: new(60.0), Range: &v1alpha1.ValueRange{Low: new(10.0), High: new(80.0)}, EngineeringUnit: "l"},
	}
	u.Spec.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: v1alpha1.TagCondition{Tag: "pump-3/dosed", AboveParameter: "size"}}
}

// InRunOfSize gives a Unit of WithSize a run.
func InRunOfSize(size float64) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		parameters := []v1alpha1.ParameterValue{{Name: "size", Value: size}}
		u.Status.Run = &v1alpha1.UnitRun{ID: "B-1", StartedAt: *Ago(time.Minute), Parameters: parameters}
	}
}

// InManualRun puts a Unit into a manual run that ends in 14 minutes. The tolerated interlocks allow tank/drain.
func InManualRun(tolerated ...string) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		manual := &v1alpha1.ManualRun{CommandID: "id-1", Until: *Ago(-14 * time.Minute), Tolerated: tolerated}
		u.Status.State = v1alpha1.UnitRunning
		u.Status.Run = &v1alpha1.UnitRun{ID: "M-1", StartedAt: *Ago(time.Minute), Manual: manual, ManualOnly: true}
		for i := range u.Spec.Interlocks {
			if slices.Contains(tolerated, u.Spec.Interlocks[i].Name) {
				u.Spec.Interlocks[i].Allows = []string{"tank/drain"}
			}
		}
	}
}

// StillMoves latches a failed stop whose CLEAR needs override.
func StillMoves(u *v1alpha1.Unit) {
	StopFailed(u)
	u.Status.Stop = &v1alpha1.UnitStop{Clear: v1alpha1.ClearNeedsOverride, Message: "the equipment has not stopped"}
	u.Status.Advice = AdviceTo(v1alpha1.CommandHold)
	u.Status.Advice.Fallback = &v1alpha1.AdviceStep{
		Action: v1alpha1.AdviceCommand, Command: v1alpha1.CommandClear, Override: true, Message: "If it needs its watchdog, send CLEAR.",
	}
}

// StopFailed latches a failed stop.
func StopFailed(u *v1alpha1.Unit) {
	const message = "pump-3/flow is 12, not below 1"
	u.Status.FailedStop = &v1alpha1.FailedStop{ID: "f-1", DetectedAt: *Ago(time.Minute), Tag: "pump-3/flow", Message: message}
	u.Status.Stop = &v1alpha1.UnitStop{Clear: v1alpha1.ClearAllowed}
	UnitCondition(v1alpha1.ConditionSafeState, metav1.ConditionFalse, v1alpha1.ReasonStopFailed, message)(u)
	u.Status.Advice = AdviceTo(v1alpha1.CommandClear)
}
