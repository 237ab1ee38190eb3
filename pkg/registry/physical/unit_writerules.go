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

// This file decides when a user may write a tag manually:
//   - A Setpoint, such as a target temperature, can be written in Idle, Held and Running.
//   - All other tags can move equipment, so they can be written only in Running.
//   - In an automatic run, users may not write those other tags if one of the Unit's sequences writes them.
//   - In a manual run, the user operates the equipment and may write them, unless an interlock forbids it.

// declaredWrite is a user's write with the declaration of its tag.
type declaredWrite struct {
	physical.TagWrite
	role      physical.TagRole
	safeValue *string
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
		// If the Setpoint gets its value from a parameter of the run, the new value must also be valid for that parameter.
		_, rule := plantconfig.ParameterSetBy(unit, write.TagWrite)
		return rule
	case state == physical.UnitIdle:
		return "is not a Setpoint, so it can only be written in state Running. To move equipment manually, use start --manual"
	case state == physical.UnitHeld:
		return "is not a Setpoint, so it can only be written in state Running. To move equipment manually, use restart --manual"
	case plantconfig.ManualRun(&unit.Status) != nil:
		return brokenInterlockRule(unit, write, now)
	}
	for _, name := range physical.SequenceNames() {
		if plantconfig.WritesTag(unit.Spec.Sequences.Declared(name), write.Tag) {
			return fmt.Sprintf("is written by the %s sequence, so you can write it only in a manual run. Use hold, then restart --manual",
				name)
		}
	}
	return ""
}

// brokenInterlockRule returns why a tripped interlock forbids a write in a manual run, or "".
//
// A manual run can continue despite tripped interlocks, which status.run.manual.tolerated lists. The user may then switch anything off, but
// may switch on only the tags that each of these interlocks allows. For example, an overfill interlock allows the drain valve, but not the
// inlet pump. An interlock that a user has bypassed forbids nothing.
func brokenInterlockRule(unit *physical.Unit, write declaredWrite, now time.Time) string {
	if plantconfig.StartsNothing(write.TagWrite, write.safeValue, unit.Spec.Sequences) {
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
