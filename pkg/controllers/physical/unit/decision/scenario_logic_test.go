package decision

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// logicEvents returns the phrases for interlocks, sequences and completeWhen.
func logicEvents() []phrase[eventFunc] {
	level := v1alpha1.TagCondition{Tag: "tank/level", Above: new(90.0)}
	progress := func(s *scene, phase v1alpha1.SequencePhase) *runtimeapi.ReportedState {
		reported := &s.activeRuntime().Reported
		reported.Sequence = &v1alpha1.SequenceStatus{Name: s.unit.Status.State.Sequence(), Phase: phase, Step: 1, Steps: 1}
		return reported
	}
	equipment := func(state runtimeapi.EquipmentState) eventFunc {
		return func(s *scene, _ []string) {
			s.runtime().Reported.Equipment = &runtimeapi.Equipment{State: state, Message: "plc/state is not 11"}
		}
	}
	permissive := func(result *runtimeapi.Permissive) eventFunc {
		return func(s *scene, _ []string) { s.permissive = result }
	}
	return []phrase[eventFunc]{
		{"has an interlock", func(s *scene, _ []string) {
			s.unit.Spec.Interlocks = []v1alpha1.Interlock{{Name: "overfill", TagCondition: level}}
		}},
		{"has completeWhen", func(s *scene, _ []string) { s.unit.Spec.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: level} }},
		{"has sequences", func(s *scene, _ []string) {
			steps := []v1alpha1.Step{{Wait: &scalar.Duration{Duration: time.Minute}}}
			s.unit.Spec.Sequences = &v1alpha1.Sequences{
				Start: steps, Hold: steps, Restart: steps, Stop: steps, Abort: steps, Complete: steps, ResetSteps: steps,
			}
		}},
		{"interlock trips", func(s *scene, _ []string) {
			reported := &s.runtime().Reported
			reported.Interlocks = []v1alpha1.TrippedInterlock{
				{Name: "overfill", Message: "tank/level is 93, above 90", TrippedAt: at(s.now)},
			}
			reported.UndecidedInterlocks = nil
			if isa88.Holdable(StateOf(s.unit)) {
				reported.LocalDecision = localDecisionOf(v1alpha1.HoldCauseInterlock, reported.Interlocks[0].Message, "overfill")
			}
		}},
		{"interlock has no value", func(s *scene, _ []string) {
			s.runtime().Reported.Interlocks = []v1alpha1.TrippedInterlock{
				{Name: "overfill", TrippedAt: at(s.now), BadQualityTag: "tank/level"},
			}
		}},
		{"awaited value: TEXT", func(s *scene, args []string) { s.runtime().Reported.MissingValues.Awaited = args }},
		{"overdue value: TEXT", func(s *scene, args []string) { s.runtime().Reported.MissingValues.Overdue = args }},
		{"all values good", func(s *scene, _ []string) { s.runtime().Reported.MissingValues = runtimeapi.MissingValues{} }},
		{"interlock just became false", func(s *scene, _ []string) {
			s.runtime().Reported.Interlocks = nil
			s.runtime().Reported.RecentlyTrue = []string{"overfill"}
		}},
		{"interlock clears", func(s *scene, _ []string) {
			s.runtime().Reported.RecentlyTrue = nil
			s.runtime().Reported.Interlocks = nil
			s.runtime().Reported.Tolerated = nil
			s.runtime().Reported.UndecidedInterlocks = nil
		}},
		{"pump switched on at its panel", func(s *scene, _ []string) {
			reported := &s.runtime().Reported
			reported.IdleActivity = "pump/run is on"
			reported.Blockers = []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonOutputDiffers, Object: "pump/run", Message: "it is on"}}
		}},
		{"pump switched off at its panel", func(s *scene, _ []string) {
			s.runtime().Reported.IdleActivity = ""
			s.runtime().Reported.Blockers = nil
		}},
		{"interlock not read yet", func(s *scene, _ []string) { s.runtime().Reported.UndecidedInterlocks = []string{"overfill"} }},
		{"interlock bypassed for TIME", func(s *scene, args []string) {
			s.unit.Status.TimedOverrides = []v1alpha1.TimedOverride{
				{Type: v1alpha1.OverrideBypass, Subject: s.unit.Spec.Interlocks[0].Name, Until: *at(s.now + duration(args[0]))},
			}
		}},
		{"safeWhen bypassed for TIME", func(s *scene, args []string) {
			s.unit.Status.TimedOverrides = []v1alpha1.TimedOverride{
				{Type: v1alpha1.OverrideBypass, Subject: s.unit.Spec.SafeWhen[0].Tag, Until: *at(s.now + duration(args[0]))},
			}
		}},
		{"tag of the interlock missing", func(s *scene, _ []string) {
			s.invalid = []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonLogicInvalid, Message: "tank/level does not exist"}}
		}},
		{"logic unsafe", func(s *scene, _ []string) {
			s.invalid = []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonLogicUnsafe, Message: "give the tag a validRange"}}
		}},
		{"relies on plausibility", func(s *scene, _ []string) {
			s.invalid = []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonLogicUnsafe, Object: v1alpha1.ObjectRuntime, Message: "too old"}}
		}},
		{"runtime checks plausibility", func(s *scene, _ []string) { s.runtime().Reported.ChecksPlausibility = true }},
		{"completeWhen true", func(s *scene, _ []string) {
			s.activeRuntime().Reported.LocalDecision = &runtimeapi.LocalDecision{ID: "decision", Completion: "tank/level is 93, above 90"}
		}},
		{"completeWhen has no value", func(s *scene, _ []string) {
			s.activeRuntime().Reported.LocalDecision = localDecisionOf(v1alpha1.HoldCauseInterlock,
				"no good value for 4s", v1alpha1.ObjectCompleteWhen)
		}},
		{"has safeWhen", func(s *scene, _ []string) {
			s.unit.Spec.SafeWhen = []v1alpha1.TagCondition{{Tag: "plc/state", In: []string{"11"}}}
			s.holdPlan = "plan"
			s.runtime().Reported.HoldPlan = s.holdPlan
		}},
		{"equipment stops", equipment(runtimeapi.EquipmentPending)},
		{"equipment safe", equipment(runtimeapi.EquipmentSafe)},
		{"equipment not safe", equipment(runtimeapi.EquipmentNotSafe)},
		{"equipment unsupervised", equipment(runtimeapi.EquipmentUnsupervised)},
		{"permissive not read yet", permissive(nil)},
		{"permissive met", permissive(&runtimeapi.Permissive{})},
		{"permissive fails", permissive(&runtimeapi.Permissive{Blockers: []v1alpha1.UnitBlocker{
			{Reason: v1alpha1.ReasonPermissiveNotMet, Object: "safeWhen", Message: "safeWhen: tank/level has no good value"},
		}})},
		{"step runs", func(s *scene, _ []string) { progress(s, v1alpha1.SequenceRunning) }},
		{"steps done", func(s *scene, _ []string) { progress(s, v1alpha1.SequenceDone).Applied = true }},
		{"steps done, but not the safe values", func(s *scene, _ []string) { progress(s, v1alpha1.SequenceDone) }},
		{"step fails", func(s *scene, _ []string) {
			if reported := progress(s, v1alpha1.SequenceFailed); !reported.Sequence.Name.EndsWithSafeValues() {
				reported.LocalDecision = localDecisionOf(v1alpha1.HoldCauseSequence,
					reported.Sequence.Describe(), string(reported.Sequence.Name))
			}
		}},
	}
}

// logicExpectations returns the expectations for interlocks and sequences.
func logicExpectations() []phrase[expectationFunc] {
	steps := func(s *scene, _ []string) string {
		texts := map[runtimeapi.StepPolicy]string{
			runtimeapi.StepsNone: "no steps", runtimeapi.StepsExpired: "steps expired",
		}
		return cmp.Or(texts[s.runtime().Reported.Desired.Steps], "steps allowed")
	}
	return []phrase[expectationFunc]{
		{"steps allowed", steps},
		{"no steps", steps},
		{"steps expired", steps},
		{"sequence: TEXT", func(s *scene, _ []string) string {
			if sequence := s.unit.Status.Sequence; sequence != nil {
				return "sequence: " + string(sequence.Name) + " " + string(sequence.Phase)
			}
			return "sequence: none"
		}},
		{"run: TEXT", func(s *scene, _ []string) string {
			run := s.unit.Status.Run
			switch {
			case run == nil:
				return "run: none"
			case !regexp.MustCompile("^" + run.StartedAt.UTC().Format("20060102-150405") + "-[0-9a-f]{12}$").MatchString(run.ID):
				return "run: " + run.ID
			case records.OpenRun(s.unit) == "":
				return "run: finished"
			}
			return "run: " + cmp.Or(run.BatchID, "created")
		}},
		{"tripped: TEXT", func(s *scene, _ []string) string {
			var names []string
			for _, trip := range s.unit.Status.Interlocks {
				if trip.IdleActivity != "" {
					trip.Name += " while " + trip.IdleActivity
				}
				names = append(names, trip.Name)
			}
			return "tripped: " + cmp.Or(strings.Join(names, ", "), "none")
		}},
		{"first cause: TEXT", func(s *scene, args []string) string {
			if message := s.unit.Status.Hold.Causes[0].Message; !strings.Contains(message, args[0]) {
				return "first cause: " + message
			}
			return "first cause: " + args[0]
		}},
		{"active runtime: TEXT", func(s *scene, _ []string) string { return "active runtime: " + s.unit.Status.RuntimePodName }},
	}
}
