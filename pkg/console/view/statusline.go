package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/device/explain"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// leadingAlarm returns the index of the alarm that a Unit shows first, or -1. alarms are sorted by urgency. An unrelated alarm must hide
// neither unsafe equipment nor the cause of a hold. It hides the reason of a user's stop only if it is newer, and until it is acknowledged.
func leadingAlarm(alarms []*Alarm, unit *physical.Unit, notSafe bool) int {
	held := physical.AlarmSpec{Kind: isa18.KindUnit, Name: unit.Name, Reason: isa18.ReasonHeld}
	leads := func(alarm *Alarm) bool {
		switch {
		case alarm.stage() != stageActive:
			return false
		case notSafe:
			return alarm.NotSafe
		case firstHoldCause(unit) != nil:
			// The alarm of a failed device lists the hold as its consequence. TooManyAlarms lists holds too, but has not caused them.
			return alarm.source.Spec.Reason != physical.ReasonTooManyAlarms && slices.Contains(frontend.AlarmSources(alarm.source), held)
		default:
			stop := stoppingCommand(unit)
			isNew := alarm.State == physical.AlarmUnacknowledged && alarm.Since > milliseconds(stop.RequestedAt)
			return isNew || strings.TrimSpace(stop.Reason) == ""
		}
	}
	// The alarm of a bypass lasts for hours, and has a flag on the tile. So it leads only if no other alarm does.
	bypasses := []string{isa18.ReasonInterlockBypassed, isa18.ReasonSafeWhenBypassed}
	if i := slices.IndexFunc(alarms, func(a *Alarm) bool { return leads(a) && !slices.Contains(bypasses, a.source.Spec.Reason) }); i >= 0 {
		return i
	}
	return slices.IndexFunc(alarms, leads)
}

// stoppingCommand returns the last HOLD, STOP or ABORT that has kept a Unit in its state. It is empty for a hold that a fault has begun.
func stoppingCommand(unit *physical.Unit) physical.UnitCommandRecord {
	status := &unit.Status
	stopped := slices.Contains(
		[]physical.UnitState{physical.UnitStopping, physical.UnitStopped, physical.UnitAborting, physical.UnitAborted}, status.State)
	heldByOperator := firstHoldCause(unit) != nil && status.Hold.Cause() == physical.HoldCauseOperator
	if (stopped || heldByOperator) && status.LastCommand != nil {
		commands := slices.Concat([]physical.UnitCommandRecord{*status.LastCommand}, status.RecentCommands)
		i := slices.IndexFunc(commands, func(c physical.UnitCommandRecord) bool {
			return c.Outcome == physical.CommandDone && c.Command != physical.CommandClear
		})
		if i >= 0 && commands[i].Command.Stops() {
			return commands[i]
		}
	}
	return physical.UnitCommandRecord{}
}

// firstHoldCause returns why a Unit is Holding or Held, or nil.
func firstHoldCause(unit *physical.Unit) *physical.UnitHoldCause {
	status := &unit.Status
	held := status.State == physical.UnitHolding || status.State == physical.UnitHeld
	if !held || status.Hold == nil || len(status.Hold.Causes) == 0 {
		return nil
	}
	return &status.Hold.Causes[0]
}

// textWithoutAlarm returns the status line of a Unit that has no leading alarm. It reports the first that applies: the command that has
// stopped it, the cause of a hold, an unavailable device, or the state of the Unit.
//
// The page joins the two results into one sentence, for example "ada" and "held it: filter change." If subject is empty, rest is a
// whole sentence.
func textWithoutAlarm(s *snapshot.Site, unit *physical.Unit, now time.Time) (subject, rest string) {
	if command := stoppingCommand(unit); command.Actor != "" {
		verbs := map[physical.UnitCommandName]string{
			physical.CommandHold: "held it", physical.CommandStop: "stopped it", physical.CommandAbort: "aborted it",
		}
		return userLabel(command.Actor), prose.WithFullStop(frontend.JoinParts(verbs[command.Command], strings.TrimSpace(command.Reason)))
	}
	if cause := firstHoldCause(unit); cause != nil && cause.Message != "" {
		return "", "Cause – " + prose.WithFullStop(cause.Message)
	}
	if module, text := unavailableDevice(s, unit, now); module != "" {
		return module, text
	}
	return "", describeState(unit)
}

// unavailableDevice describes the first IOModule of a Unit that is out of service or not Online. Without one, the results are empty.
func unavailableDevice(s *snapshot.Site, unit *physical.Unit, now time.Time) (subject, rest string) {
	// s.Needs has the names of the IOModules of each Unit, and s.Parts has its ControlModules.
	for _, name := range s.Needs[unit.Name] {
		module := s.Modules[name]
		if module == nil {
			continue
		}
		switch out := module.OutOfServiceAt(now); {
		case out != nil:
			return name, "is out of service: " + prose.Sentence(out.Reason)
		case module.Status.State != physical.ModuleOnline:
			text := explain.Module(module).What + "."
			// If a required device stays Unknown, the server holds the Unit after a delay. Announce that hold. A device that is only
			// monitored causes no hold, and the delay does not apply to a device in the state Fault.
			required := slices.Contains(plantconfig.RequiredBy(unit, s.Parts[unit.Name]), name)
			holdIsDelayed := required && module.Status.State != physical.ModuleFault
			if after := unknownHoldAfter(unit); holdIsDelayed && after > 0 {
				text += fmt.Sprintf(" The Unit is held if this lasts longer than %s.", formatDuration(after))
			}
			return name, text
		}
	}
	return "", ""
}

// describeState returns whether a Unit is ready to start, or has ended its run.
func describeState(unit *physical.Unit) string {
	status := &unit.Status
	switch status.State {
	case physical.UnitIdle:
		if len(status.Blockers) > 0 {
			return "Not ready – " + firstBlocker(unit)
		}
		if !meta.IsStatusConditionTrue(status.Conditions, physical.ConditionReady) {
			return "Not ready yet."
		}
		// A Unit that only monitors its devices needs no START, so it gets no text.
		if !status.MonitorOnly {
			return "Ready to start."
		}
	case physical.UnitComplete:
		return "The run has ended."
	}
	return ""
}

// describeOnInIdle returns a sentence about the values of an Idle Unit that differ from its safe state, or "". The tags must be current.
// Such a value does not prove that equipment runs: a PLC may be in its own state Idle, while safeWhen asks for Stopped.
func describeOnInIdle(s *snapshot.Site, unit *physical.Unit, tags map[physical.TagReference]physical.TagValue, now time.Time) string {
	if unit.Status.State != physical.UnitIdle {
		return ""
	}
	declarations := s.Declarations(unit.Name)
	var found []string
	for key, tag := range tags {
		declared := declarations[key]
		module := s.Modules[declared.IOModule]
		if tag.Quality != physical.QualityGood || tag.Value == nil || module != nil && module.OutOfServiceAt(now) != nil {
			continue
		}
		contradicts := func(when physical.TagCondition) bool {
			return when.Tag == key.Tag && unit.BypassAt(when.Tag, now) == nil && isFalse(when, *tag.Value)
		}
		if declared.Differs(*tag.Value) || slices.ContainsFunc(unit.Spec.SafeWhen, contradicts) {
			value := valueOf(&tag, declared)
			found = append(found, key.Tag+" is "+cmp.Or(value.Text, strings.TrimSpace(digits.Shorten(value.Value)+" "+value.Unit)))
		}
	}
	if len(found) == 0 {
		return ""
	}
	slices.Sort(found)
	return "Outside the safe state: " + shortlist.Join(found, namedTags) + "."
}

// isFalse reports whether a value contradicts a condition of safeWhen, which has a fixed limit or a list of values.
func isFalse(when physical.TagCondition, value string) bool {
	switch number := numberIn(value); {
	case when.Above != nil:
		return number != nil && *number <= *when.Above
	case when.Below != nil:
		return number != nil && *number >= *when.Below
	default:
		return !slices.ContainsFunc(when.In, func(wanted string) bool { return snapshot.SameText(value, wanted) })
	}
}

// firstBlocker returns the first reason that prevents a start, with the number of further ones. The Unit must have a blocker.
func firstBlocker(unit *physical.Unit) string {
	first := strings.TrimSuffix(unit.Status.Blockers[0].Message, ".")
	return shortlist.AndMore(first, int(unit.Status.BlockerCount)-1) + "."
}

// unknownHoldAfter returns how long a device may be Unknown before the Unit is held. It returns 0 if no such hold will occur.
func unknownHoldAfter(unit *physical.Unit) time.Duration {
	// No hold is due while the Unit's own runtime still reads the equipment, or while the Unit is at rest.
	runtimeReads := meta.IsStatusConditionTrue(unit.Status.Conditions, physical.ConditionEquipmentHealthy)
	if runtimeReads || !isa88.Active(isa88.State(unit.Status.State)) {
		return 0
	}
	spec := unit.Spec
	physical.SetDefaults_UnitSpec(&spec)
	return spec.UnknownHoldAfter.Duration
}

// formatDuration returns a duration for the page: 90s is "1 min 30 s".
func formatDuration(d time.Duration) string {
	minutes := int(d.Minutes())
	seconds := int(d.Seconds()) % 60
	switch {
	case minutes == 0:
		return fmt.Sprintf("%d s", seconds)
	case seconds == 0:
		return fmt.Sprintf("%d min", minutes)
	default:
		return fmt.Sprintf("%d min %d s", minutes, seconds)
	}
}
