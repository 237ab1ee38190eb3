package physical

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file decides whether a Unit accepts a command such as START or HOLD, and stores the command in the Unit's status.
//
// A Unit has no command queue. status.lastCommand has the only one that can be in progress, and its outcome is Accepted until the
// controller has executed it. Earlier commands move to status.recentCommands, so that the server still recognizes a repeated request.

// maxRecentCommands is the maximum length of status.recentCommands.
const maxRecentCommands = 15

// acceptCommand records a command in a Unit, or returns why it is refused. If the command is already recorded, it changes nothing.
func acceptCommand(unit *physical.Unit, spec physical.UnitCommandSpec, actor string, now time.Time) error {
	command := newCommandRecord(spec, actor)
	if known := unit.CommandRecord(spec.ID); known != nil {
		return checkRepeated(unit, known, command)
	}
	if unit.DeletionTimestamp != nil && !spec.Command.Stops() {
		return refuseCommand(unit, "the Unit is being deleted: only HOLD, STOP and ABORT are allowed")
	}
	status := &unit.Status
	last := status.LastCommand
	states := []isa88.State{isa88.State(status.State)}
	if last != nil && last.Outcome == physical.CommandAccepted {
		if !supersedes(spec.Command, last.Command) {
			return refuseCommand(unit,
				"%s by %s is still in progress, and %s has no priority over it: wait for its outcome in status.lastCommand",
				last.Command, userName(last.Actor), spec.Command)
		}
		// The controller may be executing the last command right now, so the state in the status may be outdated. For example, HOLD is not
		// allowed in Idle, but must be accepted if a START is in progress. So also consider the state to which the last command leads.
		if next, ok := plantconfig.NextState(isa88.State(status.State), last); ok {
			states = append(states, next)
		}
	}
	if err := checkCommand(unit, command, states); err != nil {
		return err
	}

	if last != nil {
		archiveLastCommand(status, command)
	}
	command.RequestedAt = &metav1.Time{Time: now}
	status.LastCommand = command
	return nil
}

// checkRepeated checks a request whose ID the Unit already knows. That is normal if a client repeats its request, for example after a
// timeout. But if the user or the content differs, it refuses the request, because the sender would receive the outcome of another command.
func checkRepeated(unit *physical.Unit, known, sent *physical.UnitCommandRecord) error {
	var other string
	switch {
	case known.Actor != sent.Actor:
		other = "a command by " + userName(known.Actor)
	case known.Command != sent.Command || known.Override != sent.Override:
		other = "another command, " + string(known.Command)
		if known.Override {
			other += " with override"
		}
	case known.BatchID != sent.BatchID:
		other = fmt.Sprintf("a START with the batchID %q", known.BatchID)
	case !sets.New(known.Parameters...).Equal(sets.New(sent.Parameters...)):
		other = fmt.Sprintf("a %s with other parameters", known.Command)
	case known.Manual != sent.Manual || !ptr.Equal(known.ManualFor, sent.ManualFor):
		other = fmt.Sprintf("a %s with another manual or manualFor", known.Command)
	default:
		return nil
	}
	return refuseCommand(unit, "spec.id %q belongs to %s: choose another id", sent.ID, other)
}

// supersedes reports whether a command has priority over one that is still in progress. A command that makes the plant
// safer never waits for one that does not.
func supersedes(command, pending physical.UnitCommandName) bool {
	// All other commands have the priority 0.
	priority := map[physical.UnitCommandName]int{physical.CommandHold: 1, physical.CommandStop: 2, physical.CommandAbort: 3}
	return priority[command] > priority[pending]
}

// checkCommand returns why a Unit refuses a command, or nil. It is enough if one of the states allows the command, because the controller
// checks it again.
func checkCommand(unit *physical.Unit, command *physical.UnitCommandRecord, states []isa88.State) error {
	allowed := slices.ContainsFunc(states, func(state isa88.State) bool {
		_, ok := plantconfig.NextState(state, command)
		return ok
	})
	switch name := command.Command; {
	case !allowed && command.ManualFor != nil:
		return refuseCommand(unit, "a manual %s is not allowed in state %s: use START in Idle, Stopped, Aborted and Complete, "+
			"and RESTART in Held", name, unit.Status.State)
	case !allowed:
		return refuseCommand(unit, "%s is not allowed in state %s; %s", name, unit.Status.State, advice(unit, name))
	case name == physical.CommandClear && !plantconfig.Clearable(unit):
		return refuseCommand(unit, "CLEAR has nothing to clear, such as a failed stop; %s", allowedCommands(unit))
	case name == physical.CommandStart, name == physical.CommandRestart:
		if errs := plantconfig.CheckRunParameters(unit, command); len(errs) > 0 {
			return apierrors.NewInvalid(physical.Kind("UnitCommand"), unit.Name, errs)
		}
	}
	return nil
}

func newCommandRecord(spec physical.UnitCommandSpec, actor string) *physical.UnitCommandRecord {
	command := &physical.UnitCommandRecord{
		ID: spec.ID, Command: spec.Command, Actor: actor, Reason: spec.Reason, Override: spec.Override, BatchID: spec.BatchID,
		Parameters: spec.Parameters, Manual: spec.Manual, Outcome: physical.CommandAccepted,
	}
	// A manual START or RESTART begins a manual run, which has a time limit. A manual RESET begins no run, so it gets no limit.
	if spec.Manual && spec.Command != physical.CommandReset {
		command.ManualFor = cmp.Or(spec.ManualFor, &metav1.Duration{Duration: physical.DefaultManualFor})
	}
	return command
}

// archiveLastCommand copies status.lastCommand to the front of status.recentCommands, before next replaces it. If the last command is
// still in progress, its copy gets the outcome Superseded.
func archiveLastCommand(status *physical.UnitStatus, next *physical.UnitCommandRecord) {
	earlier := shortRecord(status.LastCommand)
	if earlier.Outcome == physical.CommandAccepted {
		earlier.Outcome = physical.CommandSuperseded
		earlier.Message = fmt.Sprintf("%s by %s came before it was executed", next.Command, userName(next.Actor))
	}
	status.RecentCommands = append([]physical.UnitCommandRecord{earlier}, status.RecentCommands...)
	status.RecentCommands = status.RecentCommands[:min(len(status.RecentCommands), maxRecentCommands)]
}

// shortRecord returns the form in which status.recentCommands keeps a command. It has only the fields that are needed to respond to a
// repeated request with the same ID. The journal has the rest.
func shortRecord(command *physical.UnitCommandRecord) physical.UnitCommandRecord {
	kept := physical.UnitCommandRecord{
		ID: command.ID, Command: command.Command, Actor: command.Actor, Override: command.Override, BatchID: command.BatchID,
		Parameters: command.Parameters, Manual: command.Manual, ManualFor: command.ManualFor,
		RequestedAt: command.RequestedAt, Outcome: command.Outcome,
	}
	if command.Outcome != physical.CommandDone {
		kept.Message = command.Message
	}
	return kept
}
