package outputs

import (
	"cmp"
	"time"
)

// response is how a device responded to a write.
type response uint8

const (
	notSent response = iota
	unanswered
	refused
	accepted
)

// observation is what a reading shows.
type observation uint8

const (
	nothing observation = iota
	holdValue
	otherValue
)

// history has the writes and readings of one output during one hold.
// compare derives from it whether the output has its hold value (its safe value), and when to write or read it again.
type history struct {
	// response and failure belong to the last write, which ended at wroteAt.
	response response
	failure  outputProblem
	wroteAt  time.Time
	// writes counts the answered writes, and silences the unanswered ones since then.
	writes, silences int
	// interrupted is true if the device may have restarted since the only write of an output that cannot be read.
	interrupted bool
	// firstWriteAt is the end of the first write.
	firstWriteAt time.Time
	// refreshedAt is the end of the last refresh. renewedAt is the end of the last accepted write or refresh, or else of the first write.
	refreshedAt, renewedAt time.Time

	// readback is the last value that was requested after the last write, at readAt.
	readback observation
	readAt   time.Time
	// askedAt is the time of the last read after the last write. readFailures counts the failed ones in a row.
	askedAt      time.Time
	readFailures int
	// wasRead is true if the output was read after a write. wasConfirmed is true if it has shown its hold value.
	wasRead, wasConfirmed bool

	// difference describes the first reading of another value, and differedAt is the time of the last one. The text is not updated,
	// because each update would rewrite the Unit's status.
	difference string
	differedAt time.Time
}

// dependsOnRequest reports whether the state of the output rests only on the device's response to the write, and not on a reading. An edit
// of the write settings makes such a state invalid, because the device may respond differently to the new request.
func (h *history) dependsOnRequest() bool {
	if h.readback == holdValue {
		return false
	}
	return h.response == refused || !h.wasRead
}

// answered reports whether the device has accepted or refused the last write.
func (h *history) answered() bool { return h.response == accepted || h.response == refused }

// recordWrite records a write that ended at a time.
func (h *history) recordWrite(at time.Time, r response, failure outputProblem) {
	h.response = r
	h.failure = failure
	h.wroteAt = at
	h.firstWriteAt = cmp.Or(h.firstWriteAt, at)
	h.interrupted = false
	h.readback = nothing
	h.askedAt = time.Time{}
	if r == accepted || h.renewedAt.IsZero() {
		h.renewedAt = at
	}
	if r == unanswered {
		h.silences++
		return
	}
	h.silences = 0
	h.writes++
}

// recordRefresh records a refresh that ended at a time. Readings stay valid, so that the state does not change in each period.
func (h *history) recordRefresh(at time.Time, r response) {
	h.refreshedAt = at
	// A refresh does not replace the first write, which is due again (notSent) after a user has repeated a command.
	if r != accepted || h.response == notSent {
		return
	}
	h.renewedAt = at
	h.response = accepted
	h.writes = max(h.writes, 1)
	h.silences = 0
	h.interrupted = false
}

// recordReading records a read that was requested at a time. difference describes an otherValue.
func (h *history) recordReading(at time.Time, readback observation, difference string) {
	outdated := at.Before(h.wroteAt) || at.Before(h.askedAt)
	if h.response == notSent || outdated {
		return
	}
	h.askedAt = at
	if readback == nothing {
		h.readFailures++
		return
	}
	h.readFailures = 0
	h.wasRead = true
	// Ignore another value just after the write, because a PLC shows the new one only after its next scan.
	settling := h.readback == nothing && at.Sub(h.wroteAt) < settleTime
	if readback == otherValue && settling {
		return
	}
	h.readback = readback
	h.readAt = at
	if readback == holdValue {
		h.confirm(at)
		return
	}
	// Blame the device for the difference only if the write is known to have reached it.
	if h.response != unanswered {
		h.difference = cmp.Or(h.difference, difference)
		h.differedAt = at
	}
}

// confirm records that the output shows its hold value.
func (h *history) confirm(at time.Time) {
	if h.response == unanswered {
		// The write has arrived, and only its response was lost.
		h.response = accepted
		h.silences = 0
		h.writes++
	}
	// A difference before the first confirmation was only a slow reaction, so drop it at once. Keep a later one for showTime, so that it
	// reaches the Unit's status and its alarm.
	if !h.wasConfirmed || at.Sub(h.differedAt) >= showTime {
		h.difference = ""
	}
	h.wasConfirmed = true
	// Allow all rewrites again after a quiet time, unless the output has differed even after the last allowed one.
	exhausted := h.writes > maxRewrites && h.differedAt.After(h.wroteAt)
	if !exhausted && at.Sub(h.wroteAt) >= quietTime {
		h.writes = 1
	}
}

// recordReconnect records that the device answers again after a failure that ended at a time. It may have restarted.
func (h *history) recordReconnect(failedAt time.Time, writeOnce bool) {
	switch {
	case h.wroteAt.After(failedAt):
		// The last write came after the failure, so it still counts.
	case writeOnce && h.response == accepted:
		// The output must not be written again. If it cannot be read either, its value is now unknown.
		h.interrupted = !h.wasRead
	case h.response == accepted && h.wasRead:
		// Allow all rewrites again. The next reading shows whether one is needed.
		h.writes = 1
		h.readFailures = 0
	default:
		// Forget the writes, so that the hold value is written again.
		*h = history{wasRead: h.wasRead}
	}
}
