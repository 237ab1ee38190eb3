package outputs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// A refresh of a last value only keeps what the device has. If the device may have lost the value, another write could start equipment.
// So the refresh ends, and only a new write begins the next one. While the Unit holds, compare decides about refreshes of hold values.

const (
	// lapsePeriods is the number of refresh periods without an accepted write after which a device may have fallen back.
	lapsePeriods = 3

	changedByEdit = "an edit has changed the tag or its IOModule"

	refreshResponse     = "The device may use its own value now. Check the equipment, and write the value again if you still want it"
	holdRefreshResponse = "The device may leave its safe state. Check the equipment locally, and find out why it accepts no writes"
)

func lapseCause(period time.Duration) string {
	return fmt.Sprintf("the device has accepted no write for %s", lapsePeriods*period)
}

// refresh is the last value of a tag. Each accepted write replaces it. The lock of setpoints guards the fields from retryAt on.
type refresh struct {
	// value is in engineering units. writtenAt is the start of its write, or the time at which this runtime inherited it.
	value     string
	writtenAt time.Time
	// doubt is why only a reading can show that the device has the value, or "".
	doubt string
	// retryAt and failure belong to the last attempt that failed.
	retryAt time.Time
	failure string
	// cause is why the refresh has ended at endedAt, or "".
	cause   string
	endedAt time.Time
}

// hasEnded reports whether the refresh has ended. r may be nil.
func (r *refresh) hasEnded() bool { return r != nil && r.cause != "" }

// end ends the refresh, unless it has ended before. r may be nil.
func (r *refresh) end(cause string, now time.Time) {
	if r != nil && r.cause == "" {
		r.cause = cause
		r.endedAt = now
	}
}

func (r *refresh) alarm(t *config.Tag) runtimeapi.Alarm {
	return runtimeapi.Alarm{
		TagKey: t.TagKey, Reason: v1alpha1.ReasonRefreshFailed, Message: "no longer refreshed: " + r.cause,
		Priority: string(v1alpha1.AlarmHigh), Response: refreshResponse, Since: r.endedAt,
	}
}

// refreshCircumstances are the inputs for the refreshes of one device.
type refreshCircumstances struct {
	now    time.Time
	policy refreshPolicy
	// interruption is why the device may have lost its values, or "". resumedAt is the end of its last halt.
	interruption string
	resumedAt    time.Time
}

func (w *writer) refreshCircumstances(d *values.Device, m controlMode) refreshCircumstances {
	c := refreshCircumstances{now: w.options.Clock.Now(), resumedAt: d.ResumedAt()}
	c.policy = m.refreshPolicy(w.options.PodUID, d.OutOfService(), c.now)
	if err := cmp.Or(d.Exchanged(), d.Halted()); err != nil {
		c.interruption = driver.CauseOf(err)
	} else if knownLost(d) {
		c.interruption = "the device was lost"
	}
	return c
}

// causeOfEnd returns why the value must never be written again, or "".
func (r *refresh) causeOfEnd(t *config.Tag, c refreshCircumstances) string {
	lapsed := c.now.Sub(r.writtenAt) > lapsePeriods*t.RefreshPeriod()
	switch {
	case c.interruption != "":
		return c.interruption
	case c.resumedAt.After(r.writtenAt):
		return "the device was halted"
	case r.doubt != "" && !t.Readable():
		return r.doubt + ", and the tag cannot be read"
	case lapsed && c.policy == refreshNothing:
		return "the server was away, or has not confirmed that only this runtime writes"
	case lapsed && r.failure != "":
		return fmt.Sprintf("%s (%s)", lapseCause(t.RefreshPeriod()), r.failure)
	case lapsed:
		return lapseCause(t.RefreshPeriod())
	default:
		return ""
	}
}

// dueAt returns the time of the next attempt. A doubtful value is due at once, because the time of its last write is unknown.
func (r *refresh) dueAt(t *config.Tag) time.Time {
	switch {
	case !r.retryAt.IsZero():
		return r.retryAt
	case r.doubt != "":
		return r.writtenAt
	default:
		return r.writtenAt.Add(t.RefreshPeriod())
	}
}

// needsReading reports whether the device must show the value before it is written again.
func (r *refresh) needsReading(t *config.Tag, policy refreshPolicy) bool {
	compared := t.Readable() && t.OnDifference != v1alpha1.DifferenceAccept
	return compared || r.doubt != "" || policy == refreshShownValue
}

// refreshAttempt is one try to write a last value again.
type refreshAttempt struct {
	tag     *config.Tag
	refresh *refresh
	// began and policy are the time and the policy at its start.
	began  time.Time
	policy refreshPolicy
}

// refreshLastValues makes the attempt that is due first. It returns the time until its next call.
func (w *writer) refreshLastValues(ctx context.Context, d *values.Device, m controlMode) time.Duration {
	w.mu.Lock()
	tags := w.refreshed
	w.mu.Unlock()
	if len(tags) == 0 {
		return idleWait
	}
	s := w.gate.setpoints
	a := s.nextRefresh(tags, w.refreshCircumstances(d, m))
	if a == nil {
		return tick
	}
	limits, _ := d.KnownRange(a.tag)
	if err := checkRange(a.tag, a.refresh.value, slices.Concat(a.tag.Limits, limits)); err != nil {
		s.endRefresh(a, err.Error())
		return 0
	}
	result := writeResult{notSent, d.VerifyRecent(ctx)}
	if result.err == nil && a.refresh.needsReading(a.tag, a.policy) {
		if result.err = d.ReadNow(ctx, d.Driver, []*config.Tag{a.tag}); result.err == nil {
			result.err = s.checkReading(a)
		}
	}
	if result.err == nil {
		stillDue := func() bool { return s.isDue(a, w.options.Clock.Now()) }
		to := target{device: d, path: d.Driver, epoch: m.epoch, needsContact: !m.holds(), stillDue: stillDue}
		result = w.write(ctx, to, kindRefresh, a.tag, a.refresh.value)
	}
	switch {
	case result.response == accepted:
		return 0
	case ctx.Err() != nil, result.superseded():
		return tick
	default:
		s.recordFailedRefresh(a, result.outcome(), w.options.Clock.Now())
		return 0
	}
}

// nextRefresh ends the refreshes that must end. It returns the attempt that is due first, or nil.
func (s *setpoints) nextRefresh(tags []*config.Tag, c refreshCircumstances) *refreshAttempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	allowed := c.policy == refreshLastValue || (c.policy == refreshShownValue && s.showsSteps(c.now))
	var next *refreshAttempt
	for _, t := range tags {
		p := s.byKey[t.TagKey]
		if p == nil || p.tag != t || p.refresh == nil {
			continue
		}
		r := p.refresh
		if cause := r.causeOfEnd(t, c); cause != "" {
			r.end(cause, c.now)
		}
		possible := allowed && !r.hasEnded() && (t.Readable() || !r.needsReading(t, c.policy))
		first := next == nil || r.dueAt(t).Before(next.refresh.dueAt(next.tag))
		if possible && first && !r.dueAt(t).After(c.now) {
			next = &refreshAttempt{tag: t, refresh: r, began: c.now, policy: c.policy}
		}
	}
	return next
}

// showsSteps reports whether a reading that is requested at a time shows the effects of all steps. The caller holds the lock.
func (s *setpoints) showsSteps(at time.Time) bool { return at.Sub(s.steppedAt) >= settleTime }

// checkReading returns an error unless a reading since the start of an attempt shows its value. Another value ends the refresh.
func (s *setpoints) checkReading(a *refreshAttempt) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byKey[a.tag.TagKey]
	if p == nil || p.last == nil || p.lastAt.Before(a.began) {
		return &driver.Error{Reason: driver.Reason(runtimeapi.DeviceUnreadable)}
	}
	r := a.refresh
	if raw, err := a.tag.Scaling.Raw(r.value, driver.TypeOf(p.last)); err == nil && config.SameRaw(raw, p.last) {
		return nil
	}
	settled := p.lastAt.Sub(r.writtenAt) >= setpointSettles
	switch {
	case settled && r.doubt != "":
		r.end(r.doubt+", and the device does not show the expected value", p.lastAt)
	case settled:
		r.end(describeDifference(a.tag, r.value, p.last), p.lastAt)
	}
	return &driver.Error{Reason: runtimeapi.ReasonNotKept}
}

// isDue reports whether an attempt may still write.
func (s *setpoints) isDue(a *refreshAttempt, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byKey[a.tag.TagKey]
	current := p != nil && p.tag == a.tag && p.refresh == a.refresh && !a.refresh.hasEnded()
	// A step that stops may have switched the output off since the reading.
	outdated := a.policy == refreshShownValue && !s.showsSteps(a.began)
	return current && !outdated && now.Sub(a.refresh.writtenAt) <= lapsePeriods*a.tag.RefreshPeriod()
}

func (s *setpoints) endRefresh(a *refreshAttempt, cause string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.refresh.end(cause, a.began)
}

func (s *setpoints) recordFailedRefresh(a *refreshAttempt, failure string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.refresh.failure = failure
	a.refresh.retryAt = now.Add(min(retryDelay, a.tag.RefreshPeriod()/2))
}

// recordStep records that the write of a step has ended. The caller has the write lock.
func (s *setpoints) recordStep(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.steppedAt = now
}

// recordLastValue records the result of a write. The caller has the write lock, so the order is that of the device.
// It also records tags without a refresh period, because an edit may give them one.
func (s *setpoints) recordLastValue(t *config.Tag, to target, kind string, written *refresh, result writeResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byKey[t.TagKey]
	switch {
	case p == nil || to.epoch.number < s.firstEpoch:
	case result.response == accepted:
		p.refresh = written
	case result.uncertain() && kind != kindRefresh:
		written.doubt = "the last write got no response"
		p.refresh = written
	}
	if p != nil && !p.isFor(t, to.device) {
		p.refresh.end(changedByEdit, written.writtenAt)
	}
}

// inheritLastValues sets the values that a previous runtime has probably refreshed.
func (s *setpoints) inheritLastValues(writes map[runtimeapi.TagKey]*inheritedWrite, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, p := range s.byKey {
		p.refresh = &refresh{writtenAt: now, doubt: "a new runtime has taken over"}
		switch {
		case writes[key] != nil:
			p.refresh.value = writes[key].value
		case p.tag.HoldValue != nil:
			p.refresh.value = *p.tag.HoldValue
		default:
			p.refresh.end("a new runtime has taken over, and knows no value", now)
		}
	}
}

// forgetLastValues forgets the values of all writes before an epoch, including those that have not ended yet.
func (s *setpoints) forgetLastValues(firstEpoch uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.firstEpoch = firstEpoch
	for _, p := range s.byKey {
		p.refresh = nil
	}
}
