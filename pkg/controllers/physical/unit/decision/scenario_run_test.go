package decision

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// localDecisionOf returns a hold of the runtime with one cause for each object.
func localDecisionOf(cause v1alpha1.HoldCause, message string, objects ...string) *runtimeapi.LocalDecision {
	localDecision := &runtimeapi.LocalDecision{ID: "decision", At: begin()}
	for _, object := range objects {
		localDecision.Causes = append(localDecision.Causes, runtimeapi.HoldCause{Cause: cause, Object: object, Message: message})
	}
	return localDecision
}

// deviceDecision returns the hold of a runtime that has lost devices while the server was unavailable.
func deviceDecision(modules ...string) *runtimeapi.LocalDecision {
	return localDecisionOf(v1alpha1.HoldCauseDevice, "the runtime held the Unit: a device failed while the server was away", modules...)
}

// send stores a command, and returns it.
func (s *scene) send(name string) *v1alpha1.UnitCommandRecord {
	s.commanded = true
	if status := &s.unit.Status; status.LastCommand != nil {
		status.RecentCommands = append([]v1alpha1.UnitCommandRecord{*status.LastCommand}, status.RecentCommands...)
	}
	s.unit.Status.LastCommand = command(v1alpha1.UnitCommandName(name))
	s.unit.Status.LastCommand.RequestedAt = at(s.now)
	return s.unit.Status.LastCommand
}

// runEvents returns the phrases for failed stops, lost values, parameters and manual runs.
func runEvents() []phrase[eventFunc] {
	blocks := func(reason, object string) eventFunc {
		return func(s *scene, _ []string) {
			blockers := []v1alpha1.UnitBlocker{{Reason: reason, Object: object, Message: object + " has changed"}}
			s.runtime().Reported.Blockers = blockers
			s.permissive = &runtimeapi.Permissive{Blockers: blockers}
		}
	}
	reportsStop := func(stop runtimeapi.Stop) eventFunc {
		return func(s *scene, _ []string) { s.runtime().Reported.Stop = stop }
	}
	return []phrase[eventFunc]{
		{"stop fails", func(s *scene, _ []string) {
			s.failedStops++
			s.runtime().Reported.FailedStop = &v1alpha1.FailedStop{
				ID: strconv.Itoa(s.failedStops), Tag: "plc/state", Message: "plc/state is not 11",
			}
		}},
		{"runtime has no failed stop", func(s *scene, _ []string) { s.runtime().Reported.FailedStop = nil }},
		{"stop proven", func(s *scene, _ []string) { s.runtime().Reported.ProvenStop = s.unit.Status.FailedStop.ID }},
		{"watchdogs pause", reportsStop(runtimeapi.Stop{State: v1alpha1.StopOverdue, Paused: true})},
		{"machine moves", reportsStop(runtimeapi.Stop{State: v1alpha1.StopOverdue, Paused: true, Contradiction: "plc/state is not 11"})},
		{"machine stands still", reportsStop(runtimeapi.Stop{State: v1alpha1.StopOverdue, Paused: true, Safe: true})},
		{"stop confirmed", reportsStop(runtimeapi.Stop{State: v1alpha1.StopConfirmed, Safe: true})},
		{"values missing", func(s *scene, _ []string) {
			s.runtime().Reported.Equipment = &runtimeapi.Equipment{State: runtimeapi.EquipmentUnobserved}
		}},
		{"output lost", func(s *scene, _ []string) {
			s.runtime().Reported.LocalDecision = localDecisionOf(v1alpha1.HoldCauseOutput, "valve/open has lost its value", "valve/open")
		}},
		{"setpoint lost", blocks(v1alpha1.ReasonValueLost, "pump/limit")},
		{"counter begins at TEXT", func(s *scene, args []string) {
			count := v1alpha1.RunCount{Tag: s.unit.Spec.CompleteWhen.Tag, Phase: v1alpha1.CountCounting, Revision: 1}
			count.Base, _ = strconv.ParseFloat(args[0], 64)
			s.permissive = &runtimeapi.Permissive{Count: &count}
		}},
		{"has a timed dose", func(s *scene, _ []string) {
			pumps := v1alpha1.TagCondition{Tag: "pump/run", In: []string{"true"}, For: &scalar.Duration{Duration: 40 * time.Second}}
			s.unit.Spec.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: pumps, AfterHold: v1alpha1.AfterHoldContinue}
		}},
		{"dose pauses", pausesDose(false)},
		{"dose pauses unobserved", pausesDose(true)},
		{"counter falls", reportsCount(v1alpha1.RunCount{Phase: v1alpha1.CountPaused, Revision: 2, Amount: 36, Uncertain: true})},
		{"completeWhen gets another counter", func(s *scene, _ []string) {
			count := runtimeapi.Count{RunID: s.unit.Status.Run.ID, RunCount: *s.unit.Status.Run.Count}
			count.Phase = v1alpha1.CountPaused
			count.Revision++
			count.Uncertain = true
			s.runtime().Reported.Count = count
			s.unit.Spec.CompleteWhen.Tag = "tank/spare"
		}},
		{"counter overruns", reportsCount(v1alpha1.RunCount{Phase: v1alpha1.CountCounting, Revision: 1, Amount: 96, Exceeded: true})},
		{"has a parameter", func(s *scene, _ []string) {
			s.unit.Spec.Parameters = []v1alpha1.UnitParameter{
				{Name: "size", Default: new(60.), Range: &v1alpha1.ValueRange{Low: new(10.), High: new(80.)}},
			}
		}},
		{"interlock allows the drain", func(s *scene, _ []string) { s.unit.Spec.Interlocks[0].Allows = []string{"tank/drain"} }},
		{"interlock ignores manual runs", func(s *scene, _ []string) { s.unit.Spec.Interlocks[0].Manual = v1alpha1.ManualIgnore }},
		{"runtime reports a trip", func(s *scene, _ []string) {
			s.runtime().Reported.Interlocks = []v1alpha1.TrippedInterlock{{Name: "overfill", TrippedAt: at(s.now)}}
		}},
		{"permissive tolerates TEXT", func(s *scene, args []string) {
			s.permissive = &runtimeapi.Permissive{Tolerated: strings.Split(args[0], ", ")}
		}},
		{"manual COMMAND", func(s *scene, args []string) {
			command := s.send(args[0])
			command.Manual = true
			if beginsRun(command.Command) {
				command.ManualFor = &metav1.Duration{Duration: v1alpha1.DefaultManualFor}
			}
		}},
		{"COMMAND with size TEXT", func(s *scene, args []string) {
			size, _ := strconv.ParseFloat(args[1], 64)
			s.send(args[0]).Parameters = []v1alpha1.ParameterValue{{Name: "size", Value: size}}
		}},
	}
}

func reportsCount(count v1alpha1.RunCount) func(*scene, []string) {
	return func(s *scene, _ []string) {
		reported := runtimeapi.Count{RunID: s.unit.Status.Run.ID, RunCount: count}
		reported.Tag = s.unit.Spec.CompleteWhen.Tag
		s.runtime().Reported.Count = reported
	}
}

// pausesDose reports a timed dose that has run for 33 s.
func pausesDose(uncertain bool) eventFunc {
	return func(s *scene, args []string) {
		reportsCount(v1alpha1.RunCount{Phase: v1alpha1.CountPaused, Revision: 3, Amount: 33, Timed: true, Uncertain: uncertain})(s, args)
		s.permissive = &runtimeapi.Permissive{Count: new(s.runtime().Reported.Count.RunCount)}
	}
}

// runExpectations returns the expectations for failed stops, parameters and manual runs. They check what the runtime gets.
func runExpectations() []phrase[expectationFunc] {
	return []phrase[expectationFunc]{
		{"count: TEXT", func(s *scene, _ []string) string {
			count := s.runtime().Reported.Desired.Run.Count
			return fmt.Sprintf("count: %s %v from %v", count.Phase, count.Amount, count.Base)
		}},
		{"failed stop: TEXT", func(s *scene, _ []string) string {
			switch stop := s.runtime().Reported.Desired.FailedStop; {
			case stop == nil:
				return "failed stop: none"
			case stop.Latched():
				return "failed stop: latched"
			default:
				return "failed stop: cleared"
			}
		}},
		{"stop: TEXT", func(s *scene, _ []string) string {
			return "stop: " + cmp.Or(string(plantconfig.StopOf(s.unit).State), "none")
		}},
		{"clear: TEXT", func(s *scene, _ []string) string {
			return "clear: " + cmp.Or(string(plantconfig.StopOf(s.unit).Clear), "none")
		}},
		{"size: TEXT", func(s *scene, _ []string) string {
			return fmt.Sprint("size: ", s.runtime().Reported.Desired.Run.Parameters[0].Value)
		}},
		{"tolerated: TEXT", func(s *scene, _ []string) string {
			return "tolerated: " + cmp.Or(strings.Join(s.runtime().Reported.Desired.Run.Manual.Tolerated, ", "), "none")
		}},
	}
}
