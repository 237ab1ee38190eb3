package safevalue

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// Observation is what a reading shows of an output. NoReading means that there is no reading, or that the read has failed.
type Observation uint8

// The possible observations.
const (
	NoReading Observation = iota
	SafeValue
	OtherValue
)

// History has the writes and readings of one output while the Unit holds.
// The function Compare derives from it the state of the output, and when to write or read again. The lifecycle is:
//  1. In the zero value, Response is delivery.NotSent, which makes the first write due.
//  2. RecordWrite stores the response, and discards the last reading, because only a later reading can show the effect.
//  3. RecordReading stores the readings. The safe value confirms the output. Another value is a difference.
//  4. A difference makes a rewrite due, which leads back to stage 2. There is a budget of delivery.MaxRewrites rewrites.
//
// Refreshes and refused writes do not use up the budget.
type History struct {
	// Response and Failure belong to the last write, which ended at WroteAt. A refusal stays in Failure after one unanswered write.
	Response delivery.Response
	Failure  delivery.Problem
	WroteAt  time.Time
	// WasRefused is true if the device has replied with an error since it last accepted a write.
	WasRefused bool
	// acceptances counts the writes that the device has accepted. responses adds those that it has refused since the last of them.
	// MissedResponses counts the writes in a row that got no response.
	responses, acceptances, MissedResponses int
	// interrupted is true if the value is unknown after a reconnect: the device may have restarted, and the output can neither be read nor
	// be written a second time.
	interrupted bool
	// firstWriteAt is the end of the first write.
	firstWriteAt time.Time
	// RefreshedAt is the end of the last refresh, successful or not. The next refresh is timed from it.
	// renewedAt is the end of the last accepted write or refresh, or else of the first write. If it is too old, the device may fall back.
	RefreshedAt, renewedAt time.Time

	// Readback is what the newest reading since the last write has shown. ReadAt is when that reading was requested.
	Readback Observation
	ReadAt   time.Time
	// AskedAt is when the newest read since the last write was requested, even if it brought no value.
	AskedAt time.Time
	// ReadFailures counts the failed reads in a row.
	ReadFailures int
	// wasRead is true once any read has brought a value, which proves that the output is readable.
	// wasConfirmed is true once a reading has shown the safe value. A rewrite resets neither flag.
	wasRead, wasConfirmed bool

	// Difference is the message for the first reading of another value, or "". Later readings do not update the text, because each update
	// would rewrite the Unit's status.
	Difference string
	// differedAt is the time of the newest reading of another value.
	differedAt time.Time
}

// DependsOnRequest reports whether the state of the output rests only on the device's response to the write, and not on a reading. An edit
// of the write settings makes such a state invalid, because the device may respond differently to the new request.
func (h *History) DependsOnRequest() bool {
	if h.Readback == SafeValue {
		return false
	}
	return h.Response == delivery.Refused || !h.wasRead
}

// restoreBudget allows all rewrites again, by counting only the first write.
func (h *History) restoreBudget() {
	h.responses = 1
	h.acceptances = min(h.acceptances, 1)
}

// countResponse counts a write that the device has accepted or refused.
func (h *History) countResponse() {
	h.MissedResponses = 0
	h.responses++
	if h.Response == delivery.Accepted {
		h.acceptances++
		h.responses = h.acceptances
	}
}

// Responded reports whether the device has accepted or refused the last write.
func (h *History) Responded() bool {
	return h.Response == delivery.Accepted || h.Response == delivery.Refused
}

// Wrote reports whether the device has acknowledged the last write. Response is also Accepted if only a reading suggests that.
func (h *History) Wrote() bool {
	return h.Response == delivery.Accepted && h.Failure == delivery.Problem{}
}

// RecordWrite records the first write or a rewrite. at is its end.
func (h *History) RecordWrite(at time.Time, r delivery.Response, failure delivery.Problem) {
	// One lost packet between two refusals must not change the status twice.
	lostOnce := r == delivery.NoResponse && !failure.Refusal && h.Response == delivery.Refused
	if !lostOnce {
		h.Failure = failure
	}
	h.WasRefused = r != delivery.Accepted && (h.WasRefused || failure.Refusal)
	h.Response = r
	h.WroteAt = at
	h.firstWriteAt = cmp.Or(h.firstWriteAt, at)
	h.interrupted = false
	h.Readback = NoReading
	h.AskedAt = time.Time{}
	if r == delivery.Accepted || h.renewedAt.IsZero() {
		h.renewedAt = at
	}
	if r == delivery.NoResponse {
		h.MissedResponses++
		return
	}
	h.countResponse()
}

// RecordRefresh records a refresh. at is its end. Unlike RecordWrite it keeps the last reading, because a confirmed output would otherwise
// become unconfirmed in each refresh period.
func (h *History) RecordRefresh(at time.Time, r delivery.Response) {
	h.RefreshedAt = at
	// A refresh does not replace the first write, which is due again (delivery.NotSent) after a user has repeated a command.
	if r != delivery.Accepted || h.Response == delivery.NotSent {
		return
	}
	h.renewedAt = at
	h.Response = delivery.Accepted
	h.Failure = delivery.Problem{}
	// The accepted refresh has delivered the safe value, so it counts as the first write if the device has accepted no other.
	h.responses = max(h.responses, 1)
	h.acceptances = max(h.acceptances, 1)
	h.MissedResponses = 0
	h.interrupted = false
}

// RecordReading records the result of a read. at is when the read was requested. difference is the message for the result OtherValue.
func (h *History) RecordReading(at time.Time, readback Observation, difference string) {
	outdated := at.Before(h.WroteAt) || at.Before(h.AskedAt)
	if h.Response == delivery.NotSent || outdated {
		return
	}
	h.AskedAt = at
	if readback == NoReading {
		h.ReadFailures++
		return
	}
	h.ReadFailures = 0
	h.wasRead = true
	// Ignore another value just after the write, because a PLC shows the new one only after its next scan.
	settling := h.Readback == NoReading && at.Sub(h.WroteAt) < delivery.SettleDelay
	if readback == OtherValue && settling {
		return
	}
	h.Readback = readback
	h.ReadAt = at
	if readback == SafeValue {
		h.confirm(at)
		return
	}
	// Blame the device for the difference only if the write is known to have reached it.
	if h.Response != delivery.NoResponse {
		h.Difference = cmp.Or(h.Difference, difference)
		h.differedAt = at
	}
}

// confirm records that the output shows its safe value.
func (h *History) confirm(at time.Time) {
	if h.Response == delivery.NoResponse {
		// The write has arrived, and only its response was lost.
		h.Response = delivery.Accepted
		h.countResponse()
	}
	// A difference before the first confirmation was only a slow reaction, so drop it at once. Keep a later one for showDifferenceFor, so
	// that it reaches the Unit's status and its alarm.
	if !h.wasConfirmed || at.Sub(h.differedAt) >= showDifferenceFor {
		h.Difference = ""
	}
	h.wasConfirmed = true
	// Restore the budget if no rewrite was necessary for delivery.QuietPeriod. The exception is an output that differed even after the last
	// rewrite of its budget: rewrites have not helped there, so the runtime does not begin them again.
	exhausted := h.acceptances > delivery.MaxRewrites && h.differedAt.After(h.WroteAt)
	if !exhausted && at.Sub(h.WroteAt) >= delivery.QuietPeriod {
		h.restoreBudget()
	}
}

// RecordReconnect records that the device responds again, and so may have restarted and lost the safe value. failedAt is the end of the
// failure. writeOnce is true if the tag's configuration forbids rewrites.
func (h *History) RecordReconnect(failedAt time.Time, writeOnce bool) {
	switch {
	case h.WroteAt.After(failedAt):
		// The last write came after the failure, so it still counts.
	case writeOnce && h.Response == delivery.Accepted:
		// The output must not be written again. If it cannot be read either, its value is now unknown.
		h.interrupted = !h.wasRead
	case h.Response == delivery.Accepted && h.wasRead:
		// Allow all rewrites again. The next reading shows whether one is needed.
		h.restoreBudget()
		h.ReadFailures = 0
	default:
		// The write was not accepted, or no reading can show whether the value has survived. Return to stage 1, to write it again.
		*h = History{wasRead: h.wasRead}
	}
}
