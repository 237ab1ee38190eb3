// Package backoff keeps a device readable although it ignores some requests, for example those for an address that it does not have.
//
// Suppose that a read needs the requests A, B and C, and B gets no response:
//   - The first read fails at B. One timeout does not show whether B or the whole device is the cause, and a dead device must be reported
//     without delay.
//   - The next read sends A and C first, and then B as a trial. If a trial fails, only its own samples are Bad, and the read succeeds.
//   - While B keeps failing, most of its trials get a short timeout, and the pause between them grows. During a pause, the samples of B are
//     Bad without a request.
package backoff

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// The timeout of a trial is the slowest response time × latencyFactor, and at least minTrialTimeout. One trial in fullEvery gets the
	// full timeout.
	minTrialTimeout = 250 * time.Millisecond
	latencyFactor   = 4
	fullEvery       = 4
	// The pause after a failed trial is a multiple of the duration of that trial, which counts as at least one second. The factor grows
	// with each failure, up to maxPauseFactor.
	maxPauseFactor = 5
	// While checks fail, one check in checkRound asks for the address that worked last, and the others try alternatives. If an alternative
	// works, the usual check is tried again after recheckAfter.
	checkRound   = 3
	recheckAfter = 30 * time.Second
)

var errNoResponse = errors.New("the device responds, but not to all requests: find the faulty address with device doctor")

// Tracker reads and checks one device. It is safe for concurrent use.
type Tracker struct {
	Timeout time.Duration
	// Ask sends a check, which is a small request that shows whether the device responds. The driver numbers its possible checks: 0 is the
	// usual one, and the others are alternatives. An n beyond the last check wraps around. trialTimeout is as in Requests.Send.
	Ask func(ctx context.Context, n int, trialTimeout time.Duration) (driver.CheckResult, error)

	mu       sync.Mutex
	failures map[key]requestHistory
	// working is the last check that got a response. misses is the number of unanswered checks since then.
	working, misses int
	recheckedAt     time.Time
}

// Requests are the requests of one read, by their index.
type Requests struct {
	Count int
	// Key identifies a request by all its addresses.
	Key func(i int) string
	// Send stores the samples of a request, and returns errors of the link. If trialTimeout is not 0, the request is a trial, which the
	// device may ignore: Send waits at most that long for the response, and does not count a failure against the device.
	Send func(ctx context.Context, i int, trialTimeout time.Duration) error
	// Refuse makes the samples of a request Bad.
	Refuse func(i int, err *driver.Error)
}

// key identifies a request. The failures of holds, which write safe values, are counted separately, because holds have their own timeout.
type key struct {
	request string
	hold    bool
}

// requestHistory is what earlier reads have shown about a request. count is how often it has failed in a row:
//
//	0          working: it is sent first
//	1          suspect: the whole device may have been the cause, so it is tried again at once
//	2 or more  failing: it is sent last, and not before retryAt
type requestHistory struct {
	// index is that of the request in the current read.
	index   int
	count   int
	retryAt time.Time
}

// Read sends the requests. Those that failed last time go last, and pause between their trials.
func (t *Tracker) Read(ctx context.Context, r Requests) error {
	// A diagnosis ("device doctor") looks for faulty requests. So it sends each one with the full timeout, and records nothing.
	if driver.ReadOptionsOf(ctx).Purpose == driver.ForDiagnosis {
		for i := range r.Count {
			if err := r.Send(ctx, i, t.Timeout); err != nil {
				return err
			}
		}
		return nil
	}
	order, suspects, retryAt := t.plan(ctx, r)
	timeout := driver.RequestTimeout(ctx, t.Timeout)
	started := time.Now()
	// Working requests are sorted first. So if the first request has failed before, all have.
	allFailedBefore := r.Count > 0 && order[0].count > 0
	progress := readProgress{timeout: timeout, hasSuspects: suspects > 0}
	if suspects > 1 || allFailedBefore {
		// Check first whether the whole device is dead, which is quicker than many trials. Ignore a protocol error, so that a device that
		// garbles only its replies to checks stays readable.
		if _, err := t.Check(ctx); err != nil && driver.ReasonOf(err) != driver.ReasonProtocolError {
			return err
		}
		progress.responds = true
	}
	progress.slowest = time.Since(started)
	// All failing requests share one pause, which lasts until the latest of their retry times.
	pausing := started.Before(retryAt)
	for _, f := range order {
		if progress.wasted >= 2*timeout || f.skipsTrial(progress.wasted, pausing) {
			r.refuseUnanswered(f.index)
			continue
		}
		if err := t.sendRequest(ctx, r, f, &progress); err != nil {
			return err
		}
	}
	return nil
}

// readProgress is the state of one call of Read.
type readProgress struct {
	// timeout is the full timeout of one request.
	timeout time.Duration
	// hasSuspects is true if a request had failed exactly once before this read.
	hasSuspects bool
	// responds is true once the device has responded during this read.
	responds bool
	// slowest is the longest response time in this read. It begins with that of the check, if there was one.
	slowest time.Duration
	// wasted is the time that failed requests have cost this read. After two timeouts, the remaining requests are not sent.
	wasted time.Duration
}

// sendRequest sends one request and records its result. It returns an error only if the whole read must fail.
func (t *Tracker) sendRequest(ctx context.Context, r Requests, f requestHistory, progress *readProgress) error {
	trialTimeout := f.trialTimeout(progress.timeout, progress.slowest, progress.wasted)
	sent := time.Now()
	err := r.Send(ctx, f.index, trialTimeout)
	took := time.Since(sent)
	failedBefore := f.count > 0
	failedNow := driver.IsUnusable(err) && ctx.Err() == nil
	if failedBefore || failedNow {
		t.record(key{r.Key(f.index), driver.OptionsOf(ctx).Hold}, f.count, min(took, progress.timeout), err)
	}
	if err == nil {
		progress.responds = true
		progress.slowest = max(progress.slowest, took)
		return nil
	}
	if failedBefore || progress.toleratesFirstFailure(err) {
		// Charge a minimum, so that failures that come at once also use up the time allowed for this read.
		progress.wasted += max(took, minTrialTimeout)
		r.refuseUnanswered(f.index)
		return nil
	}
	return err
}

// toleratesFirstFailure reports whether the read continues after a request has failed for the first time. Normally it ends, because the
// device may be dead. But a device that has ignored another request last time, and has responded during this read, probably just ignores
// this request too.
func (p *readProgress) toleratesFirstFailure(err error) bool {
	ignoresSome := p.responds && p.hasSuspects
	return ignoresSome && driver.IsUnusable(err)
}

func (r Requests) refuseUnanswered(i int) {
	r.Refuse(i, &driver.Error{Reason: driver.ReasonTimeout, Err: errNoResponse})
}

// trialTimeout returns the timeout with which the request is sent as a trial, or 0 if it is sent as an ordinary request.
func (f requestHistory) trialTimeout(timeout, slowest, wasted time.Duration) time.Duration {
	switch {
	case f.count%fullEvery == 1:
		// After 1, 5, 9, ... failures, allow the full timeout, so that a request that is only slow can recover.
		return timeout
	case f.count > 0 || wasted > 0:
		// This request has failed before, or another one has already delayed this read. Wait only briefly.
		return min(timeout, max(minTrialTimeout, latencyFactor*slowest))
	default:
		return 0
	}
}

// skipsTrial reports whether a request that has failed before is left out of a read. A read that has already lost time tries no such
// request. A suspect is tried even during the pause.
func (f requestHistory) skipsTrial(wasted time.Duration, pausing bool) bool {
	if wasted > 0 {
		return f.count > 0
	}
	return f.count > 1 && pausing
}

// plan returns the requests in their order: working ones, suspects, and those that have failed repeatedly. retryAt is when the pause of the
// last group ends.
func (t *Tracker) plan(ctx context.Context, r Requests) (order []requestHistory, suspects int, retryAt time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	order = make([]requestHistory, r.Count)
	for i := range order {
		if len(t.failures) > 0 {
			order[i] = t.failures[key{r.Key(i), driver.OptionsOf(ctx).Hold}]
		}
		order[i].index = i
		if order[i].count == 1 {
			suspects++
		} else if order[i].retryAt.After(retryAt) {
			retryAt = order[i].retryAt
		}
	}
	// The groups are 0 for working requests, 1 for suspects, and 2 for all others.
	group := func(f requestHistory) int { return min(f.count, 2) }
	slices.SortStableFunc(order, func(a, b requestHistory) int { return cmp.Or(group(a)-group(b), a.retryAt.Compare(b.retryAt)) })
	return order, suspects, retryAt
}

// record records the result of a request that has failed count times before. It forgets requests that are no longer sent.
func (t *Tracker) record(k key, count int, took time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// Remove the old entry of this request, so that a success leaves none. Also remove entries that no read has renewed for a day.
	maps.DeleteFunc(t.failures, func(other key, f requestHistory) bool { return other == k || time.Since(f.retryAt) > 24*time.Hour })
	if t.failures == nil {
		t.failures = map[key]requestHistory{}
	}
	if err != nil {
		// For a request that takes 2 s to fail, the pauses are 0, 2, 4, 6, 8, 10, 10, ... seconds.
		pause := time.Duration(min(count, maxPauseFactor)) * max(took, time.Second)
		t.failures[k] = requestHistory{count: count + 1, retryAt: time.Now().Add(pause)}
	}
}
