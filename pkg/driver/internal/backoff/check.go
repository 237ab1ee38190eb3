package backoff

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A check is a small read that shows whether a device is alive. A working device may ignore just the address of that read, and would then
// look dead forever. So each driver offers several numbered checks, and the Tracker tries them in turn until the device responds to one.

// usualCheck is the number of the check that Tracker.Ask sends unless the device ignores it.
const usualCheck = 0

// Check implements driver.Device. After a check without a response, the next one asks for another address.
func (t *Tracker) Check(ctx context.Context) (driver.CheckResult, error) {
	t.mu.Lock()
	n := t.working + checkOffset(t.misses)
	t.mu.Unlock()
	response, err := t.Ask(ctx, n, 0)
	if recheck := t.recordCheck(ctx, n, err); recheck {
		// An alternative has worked. Try whether the usual check works again, and return to it if so.
		if usual, err := t.Ask(ctx, usualCheck, t.Timeout); err == nil {
			t.recordCheck(ctx, usualCheck, nil)
			return usual, nil
		}
	}
	return response, err
}

// checkOffset returns which check to send after a number of unanswered checks, counted from the check that worked last. Each round begins
// with that check, because it is the most likely to work when the device returns from an outage.
//
//	misses  0  1  2  3  4  5  6  7
//	offset  0  1  2  0  3  4  0  5
func checkOffset(misses int) int {
	if misses%checkRound == 0 {
		return 0
	}
	completedRounds := misses / checkRound
	return misses - completedRounds
}

// recordCheck records the result of the n-th check. It reports whether a trial of the usual check is due.
func (t *Tracker) recordCheck(ctx context.Context, n int, err error) (recheck bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.working = n
		t.misses = 0
		recheckDue := n != usualCheck && time.Since(t.recheckedAt) > recheckAfter
		recheck = recheckDue && !driver.OptionsOf(ctx).Hold
	} else if driver.IsUnusable(err) {
		t.misses++
	}
	if recheck {
		t.recheckedAt = time.Now()
	}
	return recheck
}

// WritesUnread reports whether a write is sent although the read that prepares it has failed with err. That applies to a hold if the device
// has responded to its last check. Such a device may ignore only the read.
func (t *Tracker) WritesUnread(ctx context.Context, err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	ignoresOnlyRead := driver.IsNoResponse(err) && t.misses == 0
	return driver.OptionsOf(ctx).Hold && ignoresOnlyRead
}
