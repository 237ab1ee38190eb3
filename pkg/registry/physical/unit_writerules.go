package physical

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// declaredWrite is a user's write with the declaration of its tag.
type declaredWrite struct {
	physical.TagWrite
	role      physical.TagRole
	holdValue *string
}

// checkAllowed returns why the state or the mode of a Unit refuses a request to write, or nil.
func checkAllowed(unit *physical.Unit, writes []declaredWrite, now time.Time) error {
	state := isa88.State(unit.Status.State)
	switch {
	case unit.DeletionTimestamp != nil:
		return refuseCommand(unit, "the Unit is being deleted: its tags can no longer be written")
	case state != isa88.Running && !isa88.AcceptsSetpoints(state):
		return refuseCommand(unit, "tags can only be written in state Running, Setpoints also in Idle and Held; %s", allowedCommands(unit))
	}
	for _, write := range writes {
		if rule := brokenRule(unit, write, now); rule != "" {
			return refuseCommand(unit, "%s %s", write.Tag, rule)
		}
	}
	return nil
}

// brokenRule returns why a user must not make a write while the Unit is Idle, Held or Running, or "".
func brokenRule(unit *physical.Unit, write declaredWrite, now time.Time) string {
	state := unit.Status.State
	switch {
	case write.role == physical.TagRoleSetpoint:
		_, rule := plantconfig.ParameterSetBy(unit, write.TagWrite)
		return rule
	case state == physical.UnitIdle:
		return "is not a Setpoint, so it can only be written in state Running. To move equipment by hand, use start --manual"
	case state == physical.UnitHeld:
		return "is not a Setpoint, so it can only be written in state Running. To move equipment by hand, use restart --manual"
	case plantconfig.ManualRun(&unit.Status) != nil:
		return toleranceRule(unit, write, now)
	}
	for _, name := range physical.SequenceNames() {
		if plantconfig.WritesTag(unit.Spec.Sequences.Declared(name), write.Tag) {
			return fmt.Sprintf("is written by the %s sequence, so you can write it only in a manual run. Use hold, then restart --manual",
				name)
		}
	}
	return ""
}

// toleranceRule returns which tripped interlock forbids a write in a manual run, or "". A manual run tolerates tripped interlocks, but
// users may then switch on only the tags that these interlocks allow.
func toleranceRule(unit *physical.Unit, write declaredWrite, now time.Time) string {
	if write.startsNothing(unit.Spec.Sequences) {
		return ""
	}
	for _, interlock := range unit.Spec.Interlocks {
		tripped := slices.Contains(unit.Status.Run.Manual.Tolerated, interlock.Name) && unit.BypassAt(interlock.Name, now) == nil
		if tripped && !slices.Contains(interlock.Allows, write.Tag) {
			return fmt.Sprintf("cannot be switched on while interlock %s is tripped. %s",
				interlock.Name, cmp.Or(unit.Status.Advice.Describe(), "It allows only "+shortList(interlock.Allows)))
		}
	}
	return ""
}

// startsNothing reports whether the write cannot switch equipment on. If the tag has a hold value (its safe value), only that value
// counts. For other tags, 0 counts, because it ends a pulse. So does a value that a stopping sequence writes, such as a stop Command.
func (w declaredWrite) startsNothing(sequences *physical.Sequences) bool {
	switch {
	case w.holdValue != nil:
		return plantconfig.SameValue(w.Value, *w.holdValue)
	case plantconfig.SameValue(w.Value, "0"):
		return true
	}
	isWrite := func(step physical.Step) bool {
		writesTag := step.Write != nil && step.Write.Tag == w.Tag
		return writesTag && plantconfig.SameValue(step.Write.Value, w.Value)
	}
	return slices.ContainsFunc(physical.SequenceNames(), func(name physical.SequenceName) bool {
		return name.Stops() && slices.ContainsFunc(sequences.Declared(name), isWrite)
	})
}
