package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// harmlessRefusal is the refusal of HOLD, STOP or ABORT by a Unit that needs no stop.
type harmlessRefusal struct{ error }

func (r harmlessRefusal) Unwrap() error { return r.error }

// needsNoStop reports whether a Unit is at rest or already stops, and has no unsafe equipment. In case of doubt, it returns false.
func needsNoStop(unit *physical.Unit) bool {
	if frontend.Unsafe(unit) != nil {
		return false
	}
	// The state may be out of date while a command waits for the controller.
	if last := unit.Status.LastCommand; last != nil && last.Outcome == physical.CommandAccepted {
		return false
	}
	state := isa88.State(unit.Status.State)
	// The steps of Completing may still move equipment.
	stops := isa88.Holds(state) && state != isa88.Completing
	return stops || state == isa88.Idle
}

// checkRefusedStop reads the Unit to find out what the refusal of a stop means. It returns nil if the stop was executed.
func checkRefusedStop(ctx context.Context, c frontend.Command, refusal error) error {
	unit, err := frontend.GetUnit(ctx, c.Target, c.Unit)
	if err != nil {
		return refusal
	}
	// A person and their station send the same id, and the server refuses the one that comes second.
	switch record := unit.CommandRecord(c.Spec.ID); {
	case record != nil && (record.Outcome == physical.CommandDone || record.Outcome == physical.CommandAccepted):
		return errorOf(&physical.UnitCommand{Status: physical.UnitCommandStatus{Record: record}})
	case needsNoStop(unit):
		return harmlessRefusal{refusal}
	default:
		return refusal
	}
}

// execute sends a command, and returns an error unless the server has executed it. It does not wait for the new state.
func execute(ctx context.Context, c frontend.Command) error {
	response, err := c.Send(ctx, func(error) {})
	if c.Spec.Command.Stops() && apierrors.IsConflict(err) {
		return checkRefusedStop(ctx, c, err)
	}
	if err != nil {
		return err
	}
	// Poll for the outcome of a start, which stays Accepted until the runtime has checked its conditions. Do not poll for a stop command,
	// because a user whose HOLD is late must know that at once.
	mayWait := !c.Spec.Command.Stops()
	for started := c.Clock.Now(); mayWait && frontend.IsAccepted(response); {
		if c.Clock.Since(started) >= c.Timeout || c.Pause(ctx, frontend.FollowEvery) != nil {
			break
		}
		if stored, err := c.Stored(ctx); err == nil && stored != nil {
			response = stored
		}
	}
	return errorOf(response)
}

// errorOf returns an error unless the server has executed a command.
func errorOf(response *physical.UnitCommand) error {
	record := response.Status.Record
	if record == nil || frontend.IsAccepted(response) {
		return frontend.NewUnfinished("the server has stored the command, but has not executed it", "Watch the Unit.")
	}
	if record.Outcome == physical.CommandDone {
		return nil
	}
	err := frontend.NotExecuted(record.Command, record, response.Status.State, "Its page shows the next step.")
	if record.Outcome == physical.CommandExpired {
		return outcomeError{err, OutcomeExpired}
	}
	return err
}

// recall is execute for a command that was sent earlier. Without a record, the outcome stays unknown: the command may still arrive.
func recall(ctx context.Context, c frontend.Command) error {
	response, err := c.Stored(ctx)
	if err != nil || response == nil {
		return newOutcomeError(OutcomeUnknown, "no record of the command was found")
	}
	return errorOf(response)
}

// acknowledgeAtOnce limits the parallel requests of one acknowledgement, so that a HOLD does not queue behind a flood.
const acknowledgeAtOnce = 8

// acknowledge acknowledges occurrences of alarms. It returns an error if an alarm has begun again, or has not got the note.
func acknowledge(ctx context.Context, t frontend.Target, seen []view.Occurrence, note string) error {
	var begunAgain, gone int
	var failure error
	// changed is true once an alarm may have been acknowledged.
	changed := false
	alarms := t.Client.PhysicalV1alpha1().Alarms(t.Namespace)
	for some := range slices.Chunk(seen, acknowledgeAtOnce) {
		results := make([]error, len(some))
		var requests sync.WaitGroup
		for i, occurrence := range some {
			request := &physical.AlarmAcknowledgeRequest{
				Spec: physical.AlarmAcknowledgeRequestSpec{OccurrenceID: occurrence.ID, Reason: note},
			}
			requests.Go(func() { _, results[i] = alarms.Acknowledge(ctx, occurrence.Name, request, metav1.CreateOptions{}) })
		}
		requests.Wait()
		for i, err := range results {
			switch {
			case err == nil:
				changed = true
			case apierrors.IsConflict(err):
				begunAgain++
			case frontend.NotFound(err, some[i].Name):
				gone++
			default:
				failure = cmp.Or(failure, err)
				changed = changed || frontend.OutcomeUnknown(err)
			}
		}
		if failure != nil {
			return &frontend.Error{Problem: frontend.FirstLine(failure), Cause: failure, Unfinished: changed}
		}
	}
	var problems []string
	if begunAgain > 0 {
		problems = append(problems, "Still unacknowledged: "+prose.Count(begunAgain, "alarm")+" began again. Look at the list again")
	}
	if gone > 0 && note != "" {
		problems = append(problems,
			fmt.Sprintf("Your note is not recorded for %s that another user has acknowledged after the return to normal",
				prose.Count(gone, "alarm")))
	}
	if len(problems) == 0 {
		return nil
	}
	outcome := OutcomeRefused
	if reached := len(seen) - begunAgain - gone; reached > 0 {
		outcome = OutcomeFailed
		problems = append(problems, "You have acknowledged "+prose.Count(reached, "other alarm"))
	}
	return newOutcomeError(outcome, strings.Join(problems, ". "))
}

// shelve shelves an alarm. Without a duration, it unshelves the alarm.
func shelve(ctx context.Context, t frontend.Target, alarm, reason string, duration time.Duration) error {
	request := &physical.AlarmShelveRequest{Spec: physical.AlarmShelveRequestSpec{Unshelve: true}}
	if duration != 0 {
		request.Spec = physical.AlarmShelveRequestSpec{Duration: &metav1.Duration{Duration: duration}, Reason: reason}
	}
	_, err := t.Client.PhysicalV1alpha1().Alarms(t.Namespace).Shelve(ctx, alarm, request, metav1.CreateOptions{})
	if frontend.NotFound(err, alarm) {
		return frontend.NewError("the alarm has returned to normal, and is acknowledged. Nothing was recorded", "")
	}
	return frontend.WriteError(err)
}

func reject(ctx context.Context, t frontend.Target, name, reason string) error {
	if err := frontend.RequireRejectionReason(reason); err != nil {
		return err
	}
	machine, err := frontend.GetMachine(ctx, t, name)
	if err != nil {
		return err
	}
	if talos.SpecApproves(machine) {
		return frontend.NewError("the machine is approved, so it cannot be rejected. Nothing was recorded", "")
	}
	return frontend.Reject(ctx, t, machine, reason)
}

// reboot requests the reboot of a machine, unless a user has done that already.
func reboot(ctx context.Context, t frontend.Target, name string) error {
	machine, err := frontend.GetMachine(ctx, t, name)
	if err != nil || frontend.RebootPending(machine) {
		return err
	}
	const acceptQuorumLoss = false
	preview, err := frontend.RequestReboot(ctx, t, machine, acceptQuorumLoss, metav1.DryRunAll)
	if err != nil {
		return err
	}
	if err := frontend.RequireQuorum(preview); err != nil {
		return err
	}
	_, err = frontend.RequestReboot(ctx, t, machine, acceptQuorumLoss)
	return err
}

// recoverUnit sends a RESTART and waits for the end of its sequence, so that the page can then restart the next Unit.
func recoverUnit(ctx context.Context, c frontend.Command) error {
	if err := execute(ctx, c); err != nil {
		return err
	}
	unknown := frontend.NewUnfinished("RESTART was executed, but it is unknown whether the Unit runs", "Watch the Unit.")
	for started := c.Clock.Now(); ; {
		unit, err := frontend.GetUnit(ctx, c.Target, c.Unit)
		if err != nil {
			return unknown
		}
		switch state := unit.Status.State; state {
		case physical.UnitRunning, physical.UnitCompleting, physical.UnitComplete:
			return nil
		case physical.UnitRestarting:
		default:
			return newOutcomeError(OutcomeFailed, "the Unit did not reach Running: it is "+string(state))
		}
		limit := c.Timeout + unit.Spec.Sequences.TotalWait(physical.SequenceRestart)
		if c.Clock.Since(started) >= limit || c.Pause(ctx, frontend.FollowEvery) != nil {
			return unknown
		}
	}
}

// trendTime is the time that the page shows.
const trendTime = "1h"

// Interval has the beginning of an interval in milliseconds, and the lowest, highest and last value in it.
type Interval [4]float64

// readTrends returns the last hour of some tags of a Unit, in the time of its runtime. The page then continues them with the live values.
func readTrends(ctx context.Context, t frontend.Target, unit string, tags []string) (map[string][]Interval, error) {
	trends := map[string][]Interval{}
	for some := range slices.Chunk(tags, runtimeapi.MaxPatterns) {
		read, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).ListTags(ctx, unit,
			physical.TagListOptions{Since: trendTime, Tags: some})
		if err != nil {
			return nil, err
		}
		for _, tag := range read.Items {
			trend := make([]Interval, len(tag.Trend))
			for i, one := range tag.Trend {
				trend[i] = Interval{float64(one.StartedAt.UnixMilli()), one.Min, one.Max, one.Last}
			}
			trends[tag.Tag] = trend
		}
	}
	return trends, nil
}
