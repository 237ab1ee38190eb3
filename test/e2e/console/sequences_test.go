//go:build extended

package console

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// batchUnit adds a Unit with interlocks, completeWhen, sequences and a Setpoint.
func (s *site) batchUnit(t *testing.T, name string, state physical.UnitState, level string, edit func(*physical.Unit)) {
	condition := func(tag string) physical.TagCondition { return physical.TagCondition{Tag: name + "/" + tag} }
	overfill := physical.Interlock{Name: "overfill", TagCondition: condition("level")}
	overfill.Above = new(90.0)
	dryRun := physical.Interlock{Name: "dry-run", TagCondition: condition("flow"), Armed: physical.ArmedRunning}
	dryRun.Below = new(1.0)
	flows := physical.UntilStep{TagCondition: condition("flow"), Timeout: &scalar.Duration{Duration: time.Minute}}
	flows.Above = new(5.0)
	steps := []physical.Step{
		{Write: &physical.WriteStep{Tag: name + "/pump", Value: "60"}}, {Until: &flows},
		{Wait: &scalar.Duration{Duration: 2 * time.Second}},
	}
	batch := unit(name, state, 12*time.Second)
	batch.Spec = physical.UnitSpec{
		KeyValues:    []string{name + "/level"},
		Interlocks:   []physical.Interlock{overfill, dryRun},
		CompleteWhen: &physical.CompleteWhen{TagCondition: physical.TagCondition{Tag: name + "/level", Above: new(80.0)}},
		Sequences:    &physical.Sequences{Start: steps, Stop: steps, ResetSteps: steps},
	}
	edit(batch)
	part := s.equip(name, "plc", declared{name: "batch-size", value: "500", unit: "l", writable: true},
		declared{name: "flow", value: "3", unit: "l/min"}, declared{name: "level", value: level, unit: "%", high: 100},
		declared{name: "pump", value: "60", unit: "%", writable: true})
	part.Spec.Tags[0].Role = physical.TagRoleSetpoint
	part.Spec.Tags[0].SafeValue = nil
	s.add(t, batch, part)
}

// Req: A-13, E-01, E-02, E-03, E-05, U-05
func TestPagesShowSequencesAndInterlocks(t *testing.T) {
	s := newSite(device("plc", "192.0.2.90", physical.ModuleOnline, "Connected", time.Hour))
	progress := func(u *physical.Unit, name physical.SequenceName, phase physical.SequencePhase, result string) {
		message := u.Spec.Sequences.Start[1].Describe() + result
		u.Status.Sequence = &physical.SequenceStatus{
			Name: name, Phase: phase, Step: 2, Steps: 3, Message: message, ChangedAt: ago(9 * time.Second),
		}
	}
	s.batchUnit(t, "starts", physical.UnitStarting, "12", func(u *physical.Unit) {
		progress(u, physical.SequenceStart, physical.SequenceRunning, "")
	})
	s.batchUnit(t, "full", physical.UnitHeld, "93", func(u *physical.Unit) {
		const trip = "full/level was 93 %, above 90"
		u.Status.Interlocks = []physical.TrippedInterlock{{Name: "overfill", Message: trip}}
		u.Status.Blockers = []physical.UnitBlocker{{
			Reason: physical.ReasonInterlockTripped, Object: "overfill", Message: "interlock overfill: " + trip,
		}}
		u.Status.Hold = &physical.UnitHold{Causes: []physical.UnitHoldCause{{
			Cause: physical.HoldCauseInterlock, Object: "overfill", Message: "interlock overfill: " + trip, DetectedAt: ago(time.Minute),
		}}}
	})
	s.batchUnit(t, "serviced", physical.UnitRunning, "40", func(u *physical.Unit) {
		u.Status.TimedOverrides = []physical.TimedOverride{{
			Type: physical.OverrideBypass, Subject: "overfill", Actor: "ada", Reason: "the level sensor is replaced",
			Until: *ago(-2 * time.Hour),
		}}
	})
	s.batchUnit(t, "stuck", physical.UnitStopped, "40", func(u *physical.Unit) {
		progress(u, physical.SequenceStop, physical.SequenceFailed, ": it was 3 l/min")
	})
	s.batchUnit(t, "done", physical.UnitComplete, "81", func(*physical.Unit) {})
	s.batchUnit(t, "leaking", physical.UnitAborted, "40", func(u *physical.Unit) {
		u.Spec.SafeWhen = []physical.TagCondition{{Tag: "leaking/flow", Below: new(1.0)}}
		u.Status.Conditions = append(u.Status.Conditions, metav1.Condition{
			Type: physical.ConditionSafeState, Status: metav1.ConditionFalse, Reason: physical.ReasonNotReached,
			Message: "leaking/flow is not below 1", LastTransitionTime: *ago(time.Second),
		})
		u.Status.Blockers = []physical.UnitBlocker{{
			Reason: physical.ReasonNotSafe, Overridable: true, Message: "leaking/flow is not below 1",
		}}
	})
	s.batchUnit(t, "drains", physical.UnitRunning, "93", func(u *physical.Unit) {
		u.Spec.Interlocks[0].Allows = []string{"valves/drain"}
		u.Status.Interlocks = []physical.TrippedInterlock{{Name: "overfill"}}
		u.Status.Run = &physical.UnitRun{ID: "7", Manual: &physical.ManualRun{Until: *ago(-time.Hour), Tolerated: []string{"overfill"}}}
		u.Status.Writes = []physical.TagWriteRecord{{Tag: "valves/drain", Value: "true"}}
	})
	s.add(t, s.equipPart("drains", "valves", "plc",
		declared{name: "drain", value: "false", writable: true}, declared{name: "inlet", value: "false", writable: true}))
	s.client.PrependReactor("update", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		request := action.(clienttesting.UpdateAction).GetObject().(*physical.UnitTags)
		s.change.Store(new(func(tag *physical.TagValue) {
			if tag.Tag == request.Writes[0].Tag {
				tag.Value = &request.Writes[0].Value
			}
		}))
		return true, request, nil
	})
	s.add(t, alarm("Unit leaking NotSafe", physical.AlarmHigh, "NOT SAFE: leaking/flow is not below 1",
		"Make the equipment safe locally."))
	browser.Run(t, "sequences.mjs", s.serve(t), nil)
}
