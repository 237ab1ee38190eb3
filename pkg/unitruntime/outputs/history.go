package outputs

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// observation is what a reading shows of an output. noReading means that there is no reading, or that the read has failed.
type observation uint8

const (
	noReading observation = iota
	safeValue
	otherValue
)

// history has the writes and readings of one output while the Unit holds.
// The function compare derives from it the state of the output, and when to write or read again. The lifecycle is:
//  1. In the zero value, response is delivery.NotSent, which makes the first write due.
//  2. recordWrite stores the response, and discards the last reading, because only a later reading can show the effect.
//  3. recordReading stores the readings. The safe value confirms the output. Another value is a difference.
//  4. A difference makes a rewrite due, which leads back to stage 2. There is a budget of delivery.MaxRewrites rewrites.
//
// Refreshes do not use up the budget.
type history struct {
	// response and failure belong to the last write, which ended at wroteAt.
	response delivery.Response
	failure  delivery.Problem
	wroteAt  time.Time
	// writes counts the writes that the device has accepted or refused.
	// missedResponses counts the writes in a row that got no response.
	writes, missedResponses int
	// interrupted is true if the value is unknown after a reconnect: the device may have restarted, and the output can neither be read nor
	// be written a second time.
	interrupted bool
	// firstWriteAt is the end of the first write.
	firstWriteAt time.Time
	// refreshedAt is the end of the last refresh, successful or not. The next refresh is timed from it.
	// renewedAt is the end of the last accepted write or refresh, or else of the first write. If it is too old, the device may fall back.
	refreshedAt, renewedAt time.Time

	// readback is what the newest reading since the last write has shown. readAt is when that reading was requested.
	readback observation
	readAt   time.Time
	// askedAt is when the newest read since the last write was requested, even if it brought no value.
	askedAt time.Time
	// readFailures counts the failed reads in a row.
	readFailures int
	// wasRead is true once any read has brought a value, which proves that the output is readable.
	// wasConfirmed is true once a reading has shown the safe value. A rewrite resets neither flag.
	wasRead, wasConfirmed bool

	// difference is the message for the first reading of another value, or "". Later readings do not update the text, because each update
	// would rewrite the Unit's status.
	difference string
	// differedAt is the time of the newest reading of another value.
	differedAt time.Time
}

// dependsOnRequest reports whether the state of the output rests only on the device's response to the write, and not on a reading. An edit
// of the write settings makes such a state invalid, because the device may respond differently to the new request.
func (h *history) dependsOnRequest() bool {
	if h.readback == safeValue {
		return false
	}
	return h.response == delivery.Refused || !h.wasRead
}

// restoreBudget allows all rewrites again, by counting only the first write.
func (h *history) restoreBudget() { h.writes = 1 }

// responded reports whether the device has accepted or refused the last write.
func (h *history) responded() bool {
	return h.response == delivery.Accepted || h.response == delivery.Refused
}

// recordWrite records the first write or a rewrite. at is its end.
func (h *history) recordWrite(at time.Time, r delivery.Response, failure delivery.Problem) {
	h.response = r
	h.failure = failure
	h.wroteAt = at
	h.firstWriteAt = cmp.Or(h.firstWriteAt, at)
	h.interrupted = false
	h.readback = noReading
	h.askedAt = time.Time{}
	if r == delivery.Accepted || h.renewedAt.IsZero() {
		h.renewedAt = at
	}
	if r == delivery.NoResponse {
		h.missedResponses++
		return
	}
	h.missedResponses = 0
	h.writes++
}

// recordRefresh records a refresh. at is its end. Unlike recordWrite it keeps the last reading, because a confirmed output would otherwise
// become unconfirmed in each refresh period.
func (h *history) recordRefresh(at time.Time, r delivery.Response) {
	h.refreshedAt = at
	// A refresh does not replace the first write, which is due again (delivery.NotSent) after a user has repeated a command.
	if r != delivery.Accepted || h.response == delivery.NotSent {
		return
	}
	h.renewedAt = at
	h.response = delivery.Accepted
	// The accepted refresh has delivered the safe value, so it counts as the first write if the device has responded to no other.
	h.writes = max(h.writes, 1)
	h.missedResponses = 0
	h.interrupted = false
}

// recordReading records the result of a read. at is when the read was requested. difference is the message for the result otherValue.
func (h *history) recordReading(at time.Time, readback observation, difference string) {
	outdated := at.Before(h.wroteAt) || at.Before(h.askedAt)
	if h.response == delivery.NotSent || outdated {
		return
	}
	h.askedAt = at
	if readback == noReading {
		h.readFailures++
		return
	}
	h.readFailures = 0
	h.wasRead = true
	// Ignore another value just after the write, because a PLC shows the new one only after its next scan.
	settling := h.readback == noReading && at.Sub(h.wroteAt) < delivery.SettleDelay
	if readback == otherValue && settling {
		return
	}
	h.readback = readback
	h.readAt = at
	if readback == safeValue {
		h.confirm(at)
		return
	}
	// Blame the device for the difference only if the write is known to have reached it.
	if h.response != delivery.NoResponse {
		h.difference = cmp.Or(h.difference, difference)
		h.differedAt = at
	}
}

// confirm records that the output shows its safe value.
func (h *history) confirm(at time.Time) {
	if h.response == delivery.NoResponse {
		// The write has arrived, and only its response was lost.
		h.response = delivery.Accepted
		h.missedResponses = 0
		h.writes++
	}
	// A difference before the first confirmation was only a slow reaction, so drop it at once. Keep a later one for showDifferenceFor, so
	// that it reaches the Unit's status and its alarm.
	if !h.wasConfirmed || at.Sub(h.differedAt) >= showDifferenceFor {
		h.difference = ""
	}
	h.wasConfirmed = true
	// Restore the budget if no rewrite was necessary for delivery.QuietPeriod. The exception is an output that differed even after the last
	// rewrite of its budget: rewrites have not helped there, so the runtime does not begin them again.
	exhausted := h.writes > delivery.MaxRewrites && h.differedAt.After(h.wroteAt)
	if !exhausted && at.Sub(h.wroteAt) >= delivery.QuietPeriod {
		h.restoreBudget()
	}
}

// recordReconnect records that the device responds again, and so may have restarted and lost the safe value. failedAt is the end of the
// failure. writeOnce is true if the tag's configuration forbids rewrites.
func (h *history) recordReconnect(failedAt time.Time, writeOnce bool) {
	switch {
	case h.wroteAt.After(failedAt):
		// The last write came after the failure, so it still counts.
	case writeOnce && h.response == delivery.Accepted:
		// The output must not be written again. If it cannot be read either, its value is now unknown.
		h.interrupted = !h.wasRead
	case h.response == delivery.Accepted && h.wasRead:
		// Allow all rewrites again. The next reading shows whether one is needed.
		h.restoreBudget()
		h.readFailures = 0
	default:
		// The write was not accepted, or no reading can show whether the value has survived. Return to stage 1, to write it again.
		*h = history{wasRead: h.wasRead}
	}
}
