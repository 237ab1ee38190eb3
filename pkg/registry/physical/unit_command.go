package physical

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/util/dryrun"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/registry/precedence"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	// outcomeTimeout is how long a request waits for the outcome of its command. The command stays valid after it.
	outcomeTimeout = 3 * time.Second
	// pollInterval is the time between two checks of the outcome.
	pollInterval = 20 * time.Millisecond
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
	object.NoDestroy
	units   rest.Getter
	status  statusChanger
	journal journal.Recorder
	clock   clock.WithTicker
}

var _ rest.NamedCreater = &Command{}

// New returns an empty command.
func (*Command) New() runtime.Object { return &physical.UnitCommand{} }

// Create records a command and returns its outcome. If the ID is already known, it returns the outcome of the earlier command. If the
// command is refused, here or by the controller, it returns a 409 that lists the allowed commands.
func (c *Command) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	command, err := object.Request[*physical.UnitCommand]("UnitCommand", name, obj)
	if err != nil {
		return nil, err
	}
	command = command.DeepCopy()
	if command.Spec.ID == "" {
		command.Spec.ID = string(uuid.NewUUID())
	}
	if command.Spec.Command.Stops() {
		// The reason must never prevent a stop.
		command.Spec.Reason = physicalrules.CleanReason(command.Spec.Reason)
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
	record := unit.CommandRecord(spec.ID)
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
	repeated := unit.CommandRecord(command.Spec.ID) != nil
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
		latest := unit.CommandRecord(record.ID)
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
