package physical

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/util/dryrun"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/registry/precedence"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	// outcomeTimeout is how long a request waits for the outcome of its command. The command stays valid after it.
	outcomeTimeout = 3 * time.Second
	// pollInterval is the time between two checks of the outcome.
	pollInterval = 20 * time.Millisecond
	// maxRecentCommands is the length of status.recentCommands.
	maxRecentCommands = 15
)

// statusChanger changes a stored Unit's status. *object.Subresource implements it.
type statusChanger interface {
	ChangeStatus(ctx context.Context, name string, dryRun []string, change func(obj runtime.Object) error) (runtime.Object, error)
}

var _ statusChanger = &object.Subresource{}

// Command serves units/command. POST records a command, which the controller executes, and waits a few seconds for its
// outcome.
//
// The server stores the command in status.lastCommand with the outcome Accepted, which means "in progress". A final outcome replaces it
// later: Done, Refused, Expired or Superseded.
type Command struct {
	units   rest.Getter
	status  statusChanger
	journal journal.Recorder
	clock   clock.WithTicker
}

var _ rest.NamedCreater = &Command{}

// New returns an empty command.
func (*Command) New() runtime.Object { return &physical.UnitCommand{} }

// Destroy does nothing: the store belongs to the main resource.
func (*Command) Destroy() {}

// Create records a command and returns its outcome. If the id is already known, it returns the outcome of the earlier
// command. If the command is refused, here or by the controller, it returns a 409 that lists the allowed commands.
func (c *Command) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	command, err := object.Request[*physical.UnitCommand]("UnitCommand", name, obj)
	if err != nil {
		return nil, err
	}
	if command.Spec.ID == "" {
		command = command.DeepCopy()
		command.Spec.ID = string(uuid.NewUUID())
	}
	dryRun := dryrun.IsDryRun(options.DryRun)
	unit, err := c.submit(ctx, name, command, validate, options)
	if err != nil {
		if !dryRun {
			c.recordUnstored(ctx, name, command.Spec, err)
		}
		return nil, err
	}
	spec := command.Spec
	record := findRecord(unit, spec.ID)
	inProgress := record != nil && record.Outcome == physical.CommandAccepted
	if inProgress && !dryRun {
		if unit, record, err = c.await(ctx, unit, record); err != nil {
			return nil, err
		}
	}
	result, err := resultOf(unit, record, spec)
	if err != nil {
		return nil, err
	}
	return result, nil
}

// submit checks a command, and returns the Unit in which it has stored it.
func (c *Command) submit(
	ctx context.Context, name string, command *physical.UnitCommand, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (*physical.Unit, error) {
	if errs := physicalrules.ValidateUnitCommand(command); len(errs) > 0 {
		return nil, apierrors.NewInvalid(physical.Kind("UnitCommand"), name, errs)
	}
	if err := validate(ctx, command.DeepCopy()); err != nil {
		return nil, err
	}
	if command.Spec.Command.Stops() {
		// Let HOLD, STOP and ABORT go before the other writes to this Unit.
		ctx = precedence.Urgent(ctx)
	}
	changed, err := c.status.ChangeStatus(ctx, name, options.DryRun, func(obj runtime.Object) error {
		unit := obj.(*physical.Unit)
		if err := checkUnchanged(unit, command); err != nil {
			return err
		}
		return acceptCommand(unit, command.Spec, actorOf(ctx), c.clock.Now())
	})
	if err != nil {
		return nil, err
	}
	return changed.(*physical.Unit), nil
}

// checkUnchanged refuses a new command whose resourceVersion is not that of the Unit. It never refuses HOLD, STOP and ABORT.
func checkUnchanged(unit *physical.Unit, command *physical.UnitCommand) error {
	if command.Spec.Command.Stops() {
		return nil
	}
	changed := command.ResourceVersion != "" && command.ResourceVersion != unit.ResourceVersion
	// Do not refuse a request that a client repeats, because its first attempt has itself changed the resourceVersion.
	repeated := findRecord(unit, command.Spec.ID) != nil
	if !changed || repeated {
		return nil
	}
	refusal := refuseCommand(unit, "the Unit has changed since it was read: check it, and send %s again", command.Spec.Command)
	refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: physical.CauseUnitChanged, Field: "metadata.resourceVersion"}}
	return refusal
}

// await polls the Unit until the command has an outcome, or until outcomeTimeout.
func (c *Command) await(
	ctx context.Context, unit *physical.Unit, record *physical.UnitCommandRecord,
) (*physical.Unit, *physical.UnitCommandRecord, error) {
	deadline := c.clock.NewTimer(outcomeTimeout)
	defer deadline.Stop()
	poll := c.clock.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		select {
		case <-deadline.C():
			return unit, record, nil
		case <-ctx.Done():
			return unit, record, nil
		case <-poll.C():
		}
		// Read from the cache, but no older version than the one with the command. Otherwise a thousand commands at once would
		// read the store a thousand times every 20 ms.
		obj, err := c.units.Get(ctx, unit.Name, &metav1.GetOptions{ResourceVersion: unit.ResourceVersion})
		switch {
		case ctx.Err() != nil:
			return unit, record, nil
		case storage.IsTooLargeResourceVersion(err):
			continue // the cache is not up to date yet
		case apierrors.IsNotFound(err):
			return nil, nil, refuseCommand(unit, "%s was recorded, but then the Unit was deleted", record.Command)
		case err != nil:
			return nil, nil, err
		}
		current := obj.(*physical.Unit)
		if current.UID != unit.UID {
			return nil, nil, refuseCommand(unit, "%s was recorded, but then the Unit was deleted and created again", record.Command)
		}
		unit = current
		// The status keeps only the latest commands. If newer ones have displaced this one, return its last known record.
		latest := findRecord(unit, record.ID)
		if latest == nil {
			return unit, record, nil
		}
		record = latest
		if record.Outcome != physical.CommandAccepted {
			return unit, record, nil
		}
	}
}

// resultOf returns the response to a command, or an error if it was refused.
func resultOf(unit *physical.Unit, record *physical.UnitCommandRecord, spec physical.UnitCommandSpec) (*physical.UnitCommand, error) {
	if record == nil {
		return nil, apierrors.NewInternalError(fmt.Errorf("command %s is not in the status of unit %s", spec.ID, unit.Name))
	}
	switch record.Outcome {
	case physical.CommandRefused, physical.CommandExpired, physical.CommandSuperseded:
		reason := cmp.Or(record.Message, "no reason was recorded")
		next := allowedCommands(unit)
		if record.Outcome == physical.CommandRefused {
			next = advice(unit, spec.Command)
		}
		refusal := refuseCommand(unit, "%s is %s: %s; %s", record.Command, strings.ToLower(string(record.Outcome)), reason, next)
		details := refusal.ErrStatus.Details
		for _, blocker := range record.Blockers {
			details.Causes = append(details.Causes, metav1.StatusCause{
				Type: metav1.CauseType(blocker.Reason), Field: blocker.Object, Message: blocker.Message,
			})
		}
		return nil, refusal
	}
	result := &physical.UnitCommand{
		ObjectMeta: metav1.ObjectMeta{Namespace: unit.Namespace, Name: unit.Name},
		Spec:       spec,
		Status:     physical.UnitCommandStatus{Record: record.DeepCopy(), State: unit.Status.State},
	}
	if unit.Status.Run != nil {
		result.Status.RunID = unit.Status.Run.ID
	}
	return result, nil
}

// findRecord returns the record of a command, or nil.
func findRecord(unit *physical.Unit, id string) *physical.UnitCommandRecord {
	if last := unit.Status.LastCommand; last != nil && last.ID == id {
		return last
	}
	for i := range unit.Status.RecentCommands {
		if record := &unit.Status.RecentCommands[i]; record.ID == id {
			return record
		}
	}
	return nil
}

// acceptCommand records a command in a Unit, or returns why it is refused. If the command is already recorded, it changes nothing.
func acceptCommand(unit *physical.Unit, spec physical.UnitCommandSpec, actor string, now time.Time) error {
	command := commandOf(spec, actor)
	if known := findRecord(unit, spec.ID); known != nil {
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
		// The controller may be executing the last command now. So also accept a command that is allowed in the state after it.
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

// archiveLastCommand copies status.lastCommand to the front of status.recentCommands, before next replaces it. If the last command is
// still in progress, its copy gets the outcome Superseded.
func archiveLastCommand(status *physical.UnitStatus, next *physical.UnitCommandRecord) {
	earlier := remembered(status.LastCommand)
	if earlier.Outcome == physical.CommandAccepted {
		earlier.Outcome = physical.CommandSuperseded
		earlier.Message = fmt.Sprintf("%s by %s came before it was executed", next.Command, userName(next.Actor))
	}
	status.RecentCommands = append([]physical.UnitCommandRecord{earlier}, status.RecentCommands...)
	status.RecentCommands = status.RecentCommands[:min(len(status.RecentCommands), maxRecentCommands)]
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
		return refuseCommand(unit, "CLEAR has nothing to clear: no failed stop, and no paused watchdog; %s", allowedCommands(unit))
	case name == physical.CommandStart, name == physical.CommandRestart:
		if errs := plantconfig.CheckRunParameters(unit, command); len(errs) > 0 {
			return apierrors.NewInvalid(physical.Kind("UnitCommand"), unit.Name, errs)
		}
	}
	return nil
}

func commandOf(spec physical.UnitCommandSpec, actor string) *physical.UnitCommandRecord {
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

// remembered returns the short form of a command for status.recentCommands: the fields that are needed to answer a repeated request with
// the same id. The journal has the rest.
func remembered(command *physical.UnitCommandRecord) physical.UnitCommandRecord {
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

// checkRepeated refuses an id that belongs to another user or another command.
// Otherwise the sender would receive the outcome of that command.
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
	case known.Manual != sent.Manual, !ptr.Equal(known.ManualFor, sent.ManualFor):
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

// allows reports whether a state allows a command.
func allows(state physical.UnitState, command physical.UnitCommandName) bool {
	_, ok := isa88.Next(isa88.State(state), isa88.Command(command))
	return ok
}

// advice returns what a user can do instead of a refused command.
func advice(unit *physical.Unit, refused physical.UnitCommandName) string {
	allowsStopInstead := allows(unit.Status.State, physical.CommandStop) && !allows(unit.Status.State, refused)
	if refused == physical.CommandHold && allowsStopInstead {
		return "send STOP to stop the equipment; " + allowedCommands(unit)
	}
	// Use the advice in the status, unless it recommends the command that was just refused. The status can be older than the refusal.
	next := unit.Status.Advice.Next()
	outdated := next.Command == refused && !next.Manual
	if next.Action != "" && !outdated {
		return plantconfig.AdvicePrefix + unit.Status.Advice.Describe()
	}
	return allowedCommands(unit, refused)
}

// allowedCommands lists the commands that the Unit's state allows, except the refused ones, and explains the state.
func allowedCommands(unit *physical.Unit, refused ...physical.UnitCommandName) string {
	state := unit.Status.State
	var commands []string
	for _, command := range plantconfig.AllowedCommands(state, unit) {
		if !slices.Contains(refused, physical.UnitCommandName(command)) {
			commands = append(commands, string(command))
		}
	}
	text := fmt.Sprintf("allowed in state %s: %s", state, strings.Join(commands, ", "))
	if next, ok := isa88.Completed(isa88.State(state)); ok && isa88.Transient(isa88.State(state)) {
		text += fmt.Sprintf("; %s automatically changes to %s", state, next)
		if step := currentStep(unit); step != "" {
			text += " after its sequence (" + step + ")"
		}
	}
	isHeld := state == physical.UnitHolding || state == physical.UnitHeld
	if hold := unit.Status.Hold; hold != nil && isHeld {
		text += fmt.Sprintf("; held by %s", firstCause(hold))
		// Also name the other devices among the causes of the hold, but do not repeat the one that the text already has.
		isFirst := func(module string) bool {
			return hold.Cause() == physical.HoldCauseDevice && module == firstObject(hold)
		}
		if later := slices.DeleteFunc(hold.Modules(), isFirst); len(later) > 0 {
			text += ", then by " + shortList(later)
		}
	}
	return text
}

// shortList formats names for a sentence. It shows at most five.
func shortList(names []string) string {
	return shortlist.Join(names, 5)
}

func userName(actor string) string {
	return cmp.Or(actor, "an unknown user")
}

func refuseCommand(unit *physical.Unit, format string, args ...any) *apierrors.StatusError {
	return apierrors.NewConflict(physical.Resource("units"), unit.Name, fmt.Errorf(format, args...))
}
