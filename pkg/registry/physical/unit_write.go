package physical

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

const (
	// sendTimeout limits sending the values, recordTimeout recording the outcomes.
	sendTimeout   = 20 * time.Second
	recordTimeout = 5 * time.Second
	// earlierWriteTimeout is how long a Pending write delays later ones to its tag. A server that has crashed leaves its writes Pending.
	earlierWriteTimeout = 5 * time.Second
)

// Update serves PUT on units/tags, with which a user writes values to devices. It has these steps:
//   - Check the request. If one value is invalid, no value is sent.
//   - Store the writes in the Unit's status with the outcome Pending, so that a trace remains if the server crashes.
//   - Wait for earlier writes to the same tags, so that the status, the device and the journal have the same order.
//   - Send the values to the Unit's runtime pod, which writes them to the devices.
//   - Store the outcomes in the journal and in the status. An outcome is Done, Refused, or Uncertain if the device may have the value.
func (t *Tags) Update(ctx context.Context, name string, updated rest.UpdatedObjectInfo, _ rest.ValidateObjectFunc,
	validate rest.ValidateObjectUpdateFunc, _ bool, options *metav1.UpdateOptions,
) (runtime.Object, bool, error) {
	unit, err := t.unit(ctx, name)
	if err != nil {
		return nil, false, err
	}
	obj, err := updated.UpdatedObject(ctx, &physical.UnitTags{ObjectMeta: metaOf(unit)})
	if err != nil {
		return nil, false, err
	}
	request, ok := obj.(*physical.UnitTags)
	if !ok {
		return nil, false, apierrors.NewBadRequest(fmt.Sprintf("not UnitTags: %T", obj))
	}
	var outcomes []tagOutcome
	declared, err := t.check(ctx, unit, request, validate)
	if err == nil {
		outcomes, err = t.write(ctx, unit, request, declared, options.DryRun)
	}
	// The journal also records a refused request. outcomes is then nil, and err has the reason.
	if outcomes == nil && !dryrun.IsDryRun(options.DryRun) {
		t.recordWrites(ctx, unit, request, nil, err)
	}
	if err != nil {
		return nil, false, err
	}
	return &physical.UnitTags{ObjectMeta: metaOf(unit), Reason: request.Reason}, false, nil
}

// write stores the writes as Pending, and then sends them. It returns nil outcomes if it has sent nothing, as in a dry run.
func (t *Tags) write(
	ctx context.Context, unit *physical.Unit, request *physical.UnitTags, declared []declaredWrite, dryRun []string,
) ([]tagOutcome, error) {
	uid := unit.UID
	end, err := t.writing.begin(uid, len(request.Writes))
	if err != nil {
		return nil, err
	}
	defer end()
	var pendingAt metav1.MicroTime
	changed, err := t.status.ChangeStatus(ctx, unit.Name, dryRun, func(obj runtime.Object) error {
		stored := obj.(*physical.Unit)
		if stored.UID != uid {
			return refuseCommand(stored, "the Unit was deleted and created again")
		}
		// Check the state again, because the Unit may have been held or stopped since the first check.
		if err := checkAllowed(stored, declared, t.clock.Now()); err != nil {
			return err
		}
		var err error
		pendingAt, err = recordPending(stored, request, t.clock.Now())
		return err
	})
	if err != nil || dryrun.IsDryRun(dryRun) {
		return nil, err
	}
	// Continue even if the client disconnects, because the Pending writes must get their outcomes.
	return t.sendAndRecord(context.WithoutCancel(ctx), changed.(*physical.Unit), request, pendingAt)
}

// sendAndRecord sends the values to the runtime, and stores their outcomes in the status. unit is the Unit as it was stored with the
// Pending writes, and pendingAt is the timestamp that identifies these writes.
func (t *Tags) sendAndRecord(
	ctx context.Context, unit *physical.Unit, request *physical.UnitTags, pendingAt metav1.MicroTime,
) ([]tagOutcome, error) {
	sending, stop := context.WithTimeout(ctx, sendTimeout)
	defer stop()
	writes := make([]runtimeapi.TagWrite, 0, len(request.Writes))
	for _, write := range request.Writes {
		writes = append(writes, runtimeapi.TagWrite{
			TagKey: runtimeapi.ParseTagKey(write.Tag), Value: write.Value,
		})
	}
	t.awaitEarlierWrites(sending, unit, request, pendingAt)
	outcomes := outcomesOf(writes, t.runtimes.WriteTags(sending, unit, writes))
	// The journal comes first, because the outcome in the status releases the next write.
	t.recordWrites(ctx, unit, request, outcomes, nil)

	recording, stopRecording := context.WithTimeout(ctx, recordTimeout)
	defer stopRecording()
	var noDryRun []string
	_, err := t.status.ChangeStatus(recording, unit.Name, noDryRun, func(obj runtime.Object) error {
		recordOutcomes(obj.(*physical.Unit), pendingAt, outcomes)
		recordParameters(obj.(*physical.Unit), unit, pendingAt)
		return nil
	})
	// If both a write and its recording have failed, report the write, because that concerns the equipment.
	if failure := failureOf(unit, outcomes); failure != nil {
		return outcomes, failure
	}
	// Ignore NotFound: the values were written, and a deleted Unit has no status in which to record that.
	if err != nil && !apierrors.IsNotFound(err) {
		return outcomes, apierrors.NewInternalError(fmt.Errorf("the values were written, but the server could not record it: %w", err))
	}
	return outcomes, nil
}

// awaitEarlierWrites waits while status.writes has earlier Pending writes to the tags of a request. Other replicas may be sending them.
func (t *Tags) awaitEarlierWrites(ctx context.Context, unit *physical.Unit, request *physical.UnitTags, at metav1.MicroTime) {
	blocks := func(record physical.TagWriteRecord) bool {
		sameTag := slices.ContainsFunc(request.Writes, func(write physical.TagWrite) bool { return write.Tag == record.Tag })
		earlier := record.Outcome == physical.WritePending && record.RequestedAt.Before(&at)
		return sameTag && earlier && t.clock.Since(record.RequestedAt.Time) < earlierWriteTimeout
	}
	if !slices.ContainsFunc(unit.Status.Writes, blocks) {
		return
	}
	_ = wait.PollUntilContextTimeout(ctx, pollInterval, earlierWriteTimeout, false, func(ctx context.Context) (bool, error) {
		cached, err := t.units.Get(ctx, unit.Name, &metav1.GetOptions{ResourceVersion: unit.ResourceVersion})
		return err == nil && !slices.ContainsFunc(cached.(*physical.Unit).Status.Writes, blocks), nil
	})
}

// tagOutcome is the outcome of the write to one tag.
type tagOutcome struct {
	runtimeapi.TagKey
	outcome physical.WriteOutcome
	message string
	// previous is the value before the write, or "".
	previous string
}

// outcomesOf returns one outcome for each write. A write for which the runtime has returned no result is Uncertain.
func outcomesOf(writes []runtimeapi.TagWrite, results []runtimeapi.WriteResult) []tagOutcome {
	outcomes := make([]tagOutcome, 0, len(writes))
	for i, write := range writes {
		o := tagOutcome{
			TagKey:  write.TagKey,
			outcome: physical.WriteUncertain,
			message: "the runtime did not report whether the device accepted the value",
		}
		// A result counts only if it names the tag at the same position.
		if i < len(results) && results[i].TagKey == write.TagKey {
			o.previous = results[i].Previous
			switch result := results[i]; {
			case result.Uncertain:
				o.message = messageOf(result)
			case result.Done:
				o.outcome = physical.WriteDone
				o.message = ""
			default:
				o.outcome = physical.WriteRefused
				o.message = messageOf(result)
			}
		}
		outcomes = append(outcomes, o)
	}
	return outcomes
}

func messageOf(result runtimeapi.WriteResult) string {
	const maxLength = 512
	text := result.Message
	switch {
	case text == "" && result.Reason == "":
		text = "no reason was given"
	case text == "":
		text = result.Reason
	case result.Reason != "":
		text = result.Reason + ": " + text
	}
	return texts.CutBytes(text, maxLength)
}

// failureOf returns an error that lists the values that were not written, or nil.
func failureOf(unit *physical.Unit, outcomes []tagOutcome) error {
	var (
		failed    []string
		uncertain bool
	)
	for _, o := range outcomes {
		if o.outcome == physical.WriteDone {
			continue
		}
		uncertain = uncertain || o.outcome == physical.WriteUncertain
		failed = append(failed, fmt.Sprintf("%s/%s is %s: %s", o.ControlModule, o.Name, strings.ToLower(string(o.outcome)), o.message))
	}
	if failed == nil {
		return nil
	}
	text := fmt.Sprintf("%d of %d values were written: %s", len(outcomes)-len(failed), len(outcomes), strings.Join(failed, "; "))
	if uncertain {
		// Set no Retry-After (0 seconds), because an automatic retry could write the value twice.
		return apierrors.NewTimeoutError(fmt.Sprintf("unit %s: %s", unit.Name, text), 0)
	}
	return refuseCommand(unit, "%s", text)
}
