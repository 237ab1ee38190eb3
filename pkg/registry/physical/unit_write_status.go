package physical

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file keeps track of users' tag writes in status.writes of a Unit. Each request changes the status twice: recordPending adds its
// writes before they are sent to the devices, and recordOutcomes sets their outcomes afterwards.
//
// Both trim the list with plantconfig.KeptWrites, which keeps the Pending writes, and for each tag the last write that was not refused.

const (
	// maxPending limits the Pending entries. They may be from this server, from other replicas, or from a server that has crashed.
	maxPending = 3 * maxWrites
	// pendingTimeout is the longest time that a write can be in progress. If an older one is still Pending, the server that sent it has
	// exited.
	pendingTimeout = time.Minute
)

// recordPending adds writes to status.writes before they are sent. It returns their timestamp, which differs from those of
// all other requests.
func recordPending(unit *physical.Unit, request *physical.UnitTags, now time.Time) (metav1.MicroTime, error) {
	earlier := slices.Clone(unit.Status.Writes)
	pending := len(request.Writes)
	for i := range earlier {
		write := &earlier[i]
		if write.Outcome != physical.WritePending {
			continue
		}
		age := now.Sub(ptr.Deref(write.RequestedAt, metav1.MicroTime{}).Time).Abs()
		// In a full list, the oldest writes give way once they delay no others. If their server still runs, it stores their outcomes later.
		givesWay := pending >= maxPending && age >= earlierWriteTimeout
		if age > pendingTimeout || givesWay {
			write.Outcome = physical.WriteUncertain
			continue
		}
		pending++
	}
	if pending > maxPending {
		return metav1.MicroTime{}, tooManyWrites(pending-len(request.Writes), maxPending)
	}

	stamp := metav1.MicroTime{Time: uniqueRequestTime(earlier, now)}
	var added []physical.TagWriteRecord
	for _, write := range request.Writes {
		added = append(added, physical.TagWriteRecord{
			Tag: write.Tag, Value: write.Value, RequestedAt: stamp.DeepCopy(), Outcome: physical.WritePending,
		})
	}
	unit.Status.Writes = plantconfig.KeptWrites(append(added, earlier...))
	return stamp, nil
}

// uniqueRequestTime returns the timestamp for a new request. Entries of status.writes have no ID, so recordOutcomes finds them by this
// timestamp. It is normally now. If a recorded write has the same or a later time, it is one microsecond after that write.
func uniqueRequestTime(recorded []physical.TagWriteRecord, now time.Time) time.Time {
	at := now.Truncate(time.Microsecond)
	for _, write := range recorded {
		if write.RequestedAt == nil || write.RequestedAt.Time.Before(at) {
			continue
		}
		// Ignore a timestamp far in the future, because it is from before the clock was set back.
		if write.RequestedAt.Sub(at) < pendingTimeout {
			at = write.RequestedAt.Add(time.Microsecond)
		}
	}
	return at
}

// recordOutcomes records the outcomes of the writes of one request.
func recordOutcomes(unit *physical.Unit, at metav1.MicroTime, outcomes []tagOutcome) {
	for i := range unit.Status.Writes {
		record := &unit.Status.Writes[i]
		if record.RequestedAt == nil || !record.RequestedAt.Time.Equal(at.Time) {
			continue
		}
		for _, o := range outcomes {
			if record.Tag == o.Path() {
				record.Outcome = o.outcome
			}
		}
	}
	// An earlier write to the same tag that is still Pending has had its turn, and its server has probably crashed. Whatever its outcome
	// is, the newer value replaces it.
	isReplaced := func(record physical.TagWriteRecord) bool {
		replaces := func(o tagOutcome) bool { return o.Path() == record.Tag && o.outcome == physical.WriteDone }
		return record.Outcome == physical.WritePending && record.RequestedAt.Before(&at) && slices.ContainsFunc(outcomes, replaces)
	}
	unit.Status.Writes = plantconfig.KeptWrites(slices.DeleteFunc(unit.Status.Writes, isReplaced))
}

// recordParameters keeps the parameters of the current run in line with a user's writes. For example, the start sequence has written the
// parameter speed = 40 to a Setpoint, and a user now writes 50 to that Setpoint. The parameter becomes 50, because a RESTART would
// otherwise write 40 again.
//
// at is the timestamp of the request, and before is the Unit when the request was accepted. Call recordOutcomes first, because it drops
// the writes that were refused or replaced by later ones.
func recordParameters(unit, before *physical.Unit, at metav1.MicroTime) {
	run := unit.Status.Run
	if run == nil {
		return
	}
	for _, record := range unit.Status.Writes {
		if !at.Equal(record.RequestedAt) {
			continue
		}
		// If there is a parameter, before has a run. Compare the IDs, because another run may have begun since the request.
		parameter, _ := plantconfig.ParameterSetBy(before, physical.TagWrite{Tag: record.Tag, Value: record.Value})
		if parameter != nil && before.Status.Run.ID == run.ID {
			run.Parameters = physical.ParameterValues(unit.Spec.Parameters, run.Parameters, []physical.ParameterValue{*parameter})
		}
	}
}
