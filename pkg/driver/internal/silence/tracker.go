// Package silence finds the addresses for which a device ignores requests, so that its other addresses can still be used. A closed
// connection and a malformed reply count as silence.
//
// A single timeout does not show whether the device or an address is silent. So that call fails at once, and a dead device is detected
// without delay. The search starts in a later call, when the device has responded again.
package silence

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/call"
)

const (
	// recheckAfter is the time between two trials of a silent Device.Check.
	recheckAfter = 30 * time.Second
	// While checks fail, one of checkRound uses the request that worked last.
	checkRound = 3
)

// Device has the plain calls of a driver.
type Device struct {
	Timeout time.Duration
	Read    func(context.Context, []driver.Channel) ([]driver.Sample, error)
	Check   Check
	// OtherCheck returns the n-th replacement for Check, from 0, or nil. wanted are the channels of the last failed read. It may be nil.
	OtherCheck func(n int, wanted []driver.Channel) Check
	// TrialLock belongs to the connection. It is nil if the connection has one request at a time.
	TrialLock TrialLock
}

// TrialLock separates the trials that may close a shared connection. A closed connection also fails other trials. The trials of two
// devices with the same period would always overlap, and a healthy address would stay Bad.
type TrialLock chan struct{}

// NewTrialLock returns the lock for one connection.
func NewTrialLock() TrialLock { return make(TrialLock, 1) }

// Check sends one request. It succeeds if the device responds.
type Check func(context.Context) (driver.Answer, error)

// Tracker reads and checks one device. It is safe for concurrent use.
type Tracker struct {
	device Device

	mu sync.Mutex
	// down is true from a failed call to the next successful check.
	down bool
	// latency is the duration of the last successful check. silentChecks is the number of checks without a response since then.
	latency      time.Duration
	silentChecks int
	// replacement is used instead of a silent Device.Check, which is tried again at recheckAt.
	replacement Check
	recheckAt   time.Time
	wanted      []driver.Channel
	searches    map[listKey]search
}

// NewTracker returns the tracker of a device.
func NewTracker(d Device) *Tracker { return &Tracker{device: d} }

// Check implements driver.Device. After a check without a response, it asks for another address.
func (t *Tracker) Check(ctx context.Context) (driver.Answer, error) {
	answer, replaced, err := t.check(ctx)
	if err != nil || !replaced || driver.IsForHold(ctx) {
		return answer, err
	}
	if hasTime(ctx, t.device.Timeout) && t.startRecheck() {
		if answer, err := t.device.Check(withTrial(ctx, t.device.Timeout)); err == nil {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.replacement = nil
			t.recheckAt = time.Time{}
			return answer, nil
		}
	}
	if answer.Reason == "" {
		answer.Message = "the device responds, but ignores the usual check: declare a channel that it answers as the first one"
	}
	return answer, nil
}

func (t *Tracker) startRecheck() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Now().Before(t.recheckAt) {
		return false
	}
	t.recheckAt = time.Now().Add(recheckAfter)
	return true
}

// check sends one check and records its result.
func (t *Tracker) check(ctx context.Context) (answer driver.Answer, replaced bool, err error) {
	check := t.device.Check
	replacement := t.nextReplacement()
	if replacement != nil {
		check = replacement
	}
	started := time.Now()
	answer, err = check(ctx)

	t.mu.Lock()
	defer t.mu.Unlock()
	t.down = err != nil
	if err == nil {
		t.latency = time.Since(started)
		t.silentChecks = 0
		t.replacement = replacement
	} else if unusable(err) {
		t.silentChecks++
	}
	return answer, replacement != nil, err
}

// nextReplacement returns the next check, or nil for Device.Check.
func (t *Tracker) nextReplacement() Check {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch n := t.silentChecks; {
	case n%checkRound == 0 || t.device.OtherCheck == nil:
		return t.replacement
	case n%(2*checkRound) == 2 && t.replacement != nil:
		return nil
	default:
		return t.device.OtherCheck(n-n/checkRound-1, t.wanted)
	}
}

// WritesUnread reports whether a write is sent although the read before it failed with err. That applies to holds of a device that
// has answered its last check: it may ignore only reads.
func (t *Tracker) WritesUnread(ctx context.Context, err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return driver.IsForHold(ctx) && driver.IsSilence(err) && t.silentChecks == 0
}

// unusable reports whether err means that a request has got no usable response. Its addresses may be the cause: some devices close the
// connection or send a malformed reply instead of a refusal.
func unusable(err error) bool {
	failure, ok := errors.AsType[*driver.Error](err)
	broken := ok && !failure.Answered && breaksConnection(failure.Reason)
	return broken || driver.IsSilence(err)
}

func breaksConnection(reason driver.Reason) bool {
	return reason == driver.ReasonConnectionLost || reason == driver.ReasonProtocolError
}

type trialKey struct{}

func withTrial(ctx context.Context, wait time.Duration) context.Context {
	return context.WithValue(ctx, trialKey{}, wait)
}

// IsTrial reports whether a call asks for addresses that may be silent. Its timeout says nothing about the device.
func IsTrial(ctx context.Context) bool { return ctx.Value(trialKey{}) != nil }

// Wait returns how long a request waits for its response, for the timeout of its IOModule.
func Wait(ctx context.Context, module time.Duration) time.Duration {
	if wait, ok := ctx.Value(trialKey{}).(time.Duration); ok {
		return wait
	}
	return call.Timeout(ctx, module)
}

// hasTime reports whether ctx leaves more than the given time.
func hasTime(ctx context.Context, needed time.Duration) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() == nil && (!limited || time.Until(deadline) > needed)
}
