package device

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// This file decides when to read the heartbeat. Readings are usually rare, because they take time on the line. They become frequent in two
// situations:
//
//   - A caller wants a proof of life.
//   - The value has stopped changing. Many equal readings are needed before the device counts as halted.
//
// The pauses vary randomly, because a bit that toggles exactly as fast as it is read would look constant.

const (
	// The mean pause between two readings is usually a quarter of the timeout, up to maxPause.
	// It is fastPause while a proof of life is wanted, for at most maxFastPolling.
	minPause       = 10 * time.Millisecond
	maxPause       = time.Second
	fastPause      = 150 * time.Millisecond
	maxFastPolling = 2 * time.Second
	// The pause is also at least the duration of the last reading times one of these factors, so that a slow connection has time left to
	// read tags.
	usualRest = 4
	fastRest  = 2
)

// due returns the time of the next reading. paced is the period of checks on an overloaded line, or 0.
//
// For example, for a bit with a timeout of 9 s on a fast line, the mean pause is:
//
//	1 s     usually
//	150 ms  while a proof of life is wanted (pollsFast)
//	100 ms  once the bit has been frozen for 4.5 s (uncertain), so that 30 readings take 3 s
func (h *heartbeat) due(paced time.Duration) time.Time {
	if h.Stopped == "" && h.unreadable.Open() {
		// Retry a failed reading after the usual pause. With a longer one, two short outages could look like one long outage.
		return h.ended.Add(h.usualPause())
	}
	took := h.ended.Sub(h.started)
	pause := max(h.usualPause(), usualRest*took, paced)
	if h.pollsFast() {
		pause = min(pause, max(fastPause, fastRest*took))
	}
	if h.uncertain() {
		// Shorten the pause, so that the required readings take a third of the timeout.
		perReading := h.timeout / 3 / time.Duration(h.requiredReadings())
		pause = min(pause, max(perReading, minPause, took))
		// Vary the pause from 0 to 200 %, because on a slow line only such a wide spread makes the readings independent of each other.
		return h.ended.Add(time.Duration(2 * h.jitter * float64(pause)))
	}
	// Vary the pause from 50 to 150 %.
	due := h.ended.Add(time.Duration((0.5 + h.jitter) * float64(pause)))
	if hasComparableValue := h.stillFor(0); hasComparableValue {
		// Read at half of the timeout at the latest, where the frequent readings begin. Otherwise a halt would be detected late.
		return times.Earlier(due, h.changedAt.Add(h.timeout/2))
	}
	return due
}

// usualPause returns the mean pause while the heartbeat changes normally.
func (h *heartbeat) usualPause() time.Duration { return min(max(h.timeout/4, minPause), maxPause) }

// readableAndNotHalted reports whether the last reading has succeeded, and the device is not halted.
func (h *heartbeat) readableAndNotHalted() bool { return h.Stopped == "" && !h.unreadable.Open() }

// stillFor reports whether the readings have shown the same value for a duration, although the device is not halted.
func (h *heartbeat) stillFor(d time.Duration) bool {
	unchanged := !h.changedAt.IsZero() && h.ended.Sub(h.changedAt) >= d
	return h.readableAndNotHalted() && unchanged
}

// uncertain reports whether the value has been frozen for half of the timeout. The readings then become frequent.
func (h *heartbeat) uncertain() bool { return h.stillFor(h.timeout / 2) }

// overdue reports whether the value has been frozen for the whole timeout, although the device is not halted yet. The readings then get
// priority over other requests, so that the decision is not delayed further.
func (h *heartbeat) overdue() bool { return h.stillFor(h.timeout) }

// pollsFast reports whether a proof of life was requested less than maxFastPolling before the last reading, and has not arrived yet.
func (h *heartbeat) pollsFast() bool {
	awaitsProof := h.aliveAt.Before(h.proofRequestedAt) && h.ended.Sub(h.proofRequestedAt) < maxFastPolling
	return h.readableAndNotHalted() && awaitsProof
}
