package outputs

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// lostReadings is the number of Good readings in a row that must differ until a value is lost.
const lostReadings = 2

// causeEdit is why a value is lost that cannot be compared.
const causeEdit = "an edit has changed the tag or its IOModule"

// point is a tag that is written, and what the runtime knows about it. Its role decides which fields it uses.
type point struct {
	tag *config.Tag
	// hold is the history of an Output during the present round of a hold.
	hold     heldOutput
	evidence evidence
	// level is the expected value of an Output or a Setpoint, or nil. written is true once this runtime has written one.
	level   *level
	written bool
	// pulse is nil unless a pulse of a Command may have begun and not ended.
	pulse    *pulse
	watchdog watchdog
}

// heldOutput is an Output while its hold value is enforced.
type heldOutput struct {
	history
	// disconnects counts the writes after which the device no longer answered. If that repeats, the output is written last.
	disconnects int
}

// evidence is what Good readings have shown of an Output since the Unit began to hold. A repeated command does not erase it.
type evidence struct {
	wasSafe bool
	// leftAt is the first reading of another value after the hold value, or zero.
	leftAt time.Time
	// contradiction is the last reading, or nil if that does not count against the stop.
	contradiction *contradiction
}

// level is a value that a device must keep.
type level struct {
	// value is in engineering units. Only readings from writtenAt on can differ from it.
	value     string
	writtenAt time.Time
	// unwritten is true for the hold value of an Output that no run has written since Idle.
	unwritten bool
	// changes end with value. They explain the readings of a device that shows writes late.
	changes changes
	// uncertain is true if the write may not have arrived, until a reading shows the value. previous is then the last certain level, or
	// nil. It replaces this level if the readings keep differing.
	uncertain bool
	previous  *level
	// readAt is the time of the last Good reading, and shownAt that of the last one with the value. differences counts those in a
	// row that changes do not explain.
	readAt, shownAt time.Time
	differences     int
	// difference describes the first of them.
	difference string
	// lost is why the device no longer has the value since lostAt, or "".
	lost   string
	lostAt time.Time
	// renewedAt is the start of the last accepted write or refresh. retryAt is when a refresh that has failed since is due again.
	renewedAt, retryAt time.Time
}

// reliable reports whether the device has accepted the level, and has not lost it. l may be nil.
func (l *level) reliable() bool {
	if l == nil {
		return false
	}
	return !l.uncertain && l.lost == ""
}

// awaited reports whether the last reading has not shown the level, although the device still has time for that.
func (l *level) awaited() bool { return l.readAt.After(l.shownAt) && l.differences == 0 }

// pulse is a Command that must be set back.
type pulse struct {
	endAt time.Time
	// startedIn is the epoch of a pulse that can start something, or nil. Such a pulse ends with its epoch.
	startedIn *epoch
	delivery
}

func (p *point) isOutput() bool { return p.tag.Role == v1alpha1.TagRoleOutput }

func (p *point) unwritten() bool { return p.level != nil && p.level.unwritten }

func (p *point) isLost() bool { return p.level != nil && p.level.lost != "" }

// writeOnce reports whether an Output gets only the first write of its hold value, and holds nothing if it loses a value.
func (p *point) writeOnce() bool { return p.tag.OnDifference != v1alpha1.DifferenceRewrite }

// goesLast reports whether the writes of an Output have repeatedly disconnected the device.
func (p *point) goesLast() bool { return p.hold.disconnects > failureThreshold }

// compared reports whether readings show if the device has its level.
func (p *point) compared() bool {
	return p.tag.Readable() && p.tag.OnDifference != v1alpha1.DifferenceAccept
}

// atHoldValue reports whether the level is the hold value of an Output.
func (p *point) atHoldValue() bool {
	if p.level == nil || p.tag.HoldValue == nil {
		return false
	}
	return plantconfig.SameValue(p.level.value, *p.tag.HoldValue)
}

// refreshedUnseen reports whether the tag is refreshed, and no reading would show that the device has lost its value.
func (p *point) refreshedUnseen() bool { return p.tag.RefreshPeriod > 0 && !p.compared() }

// blind reports whether a refresh could start equipment again that has stopped unnoticed.
func (p *point) blind() bool {
	if p.level == nil || !p.refreshedUnseen() {
		return false
	}
	return !p.atHoldValue()
}

// lose records that the device no longer has the level.
func (p *point) lose(cause string, now time.Time) {
	if p.level.lost == "" {
		p.level.lost = cause
		p.level.lostAt = now
	}
}

// recordWrite records the result of a write that was sent at a time and has ended now.
func (p *point) recordWrite(r *request, result writeResult, sentAt, now time.Time, faultTime time.Duration) {
	if result.response != accepted && !result.uncertain() {
		return
	}
	switch {
	case p.tag.IsLevel():
		next := &level{value: r.value, writtenAt: now, renewedAt: sentAt, uncertain: result.uncertain()}
		// Carry the differences over, so that frequent writes do not hide that the device shows none of them.
		if p.compared() && p.level.reliable() {
			next.changes = p.level.changes
			next.differences = p.level.differences
			next.difference = p.level.difference
		}
		next.changes = next.changes.with(r.value, now.Add(faultTime))
		// The write may not have arrived. Remember the last certain level, to return to it if the readings differ.
		if next.uncertain && p.level != nil {
			next.previous = p.level
			if p.level.uncertain {
				next.previous = p.level.previous
			}
			next.lost = p.level.lost
			next.lostAt = p.level.lostAt
		}
		p.level = next
		p.written = true
	case p.tag.Pulse > 0 && !plantconfig.SameValue(r.value, "0"):
		// A pulse has begun, like a pressed button. The write of 0 that ends it is now owed.
		p.pulse = &pulse{endAt: now.Add(p.tag.Pulse), delivery: delivery{owed: true, needed: true}}
		if r.needsLease {
			p.pulse.startedIn = r.epoch
		}
	}
}

// expect sets a level that this runtime has not just written. Its refresh is due at once.
func (p *point) expect(value string, now time.Time) {
	p.level = &level{value: value, changes: changes{{value: value}}, writtenAt: now, renewedAt: now.Add(-p.tag.RefreshPeriod)}
}

// checksum identifies a tag and where and how it writes. A new runtime compares checksums to detect an edit since the last refresh.
func (p *point) checksum(d *values.Device) uint32 {
	if d == nil {
		return 0
	}
	module := d.Module()
	return crc32.ChecksumIEEE(fmt.Appendln(nil, p.tag.TagKey, p.tag.Channel, p.tag.Scaling, module.UID, probeapi.DeviceOf(&module.Spec)))
}

// observe compares a Good reading with the level. Differences lose the level only if it is supervised.
func (p *point) observe(r values.Reading, supervised bool) {
	l := p.level
	if l == nil || !p.compared() {
		return
	}
	if r.At.Before(l.writtenAt) || !r.At.After(l.readAt) {
		return
	}
	l.readAt = r.At
	shows := func(value string) bool { return p.tag.Shows(r.Raw, value) }
	// explained is true if the device may only be slow to show the recent writes.
	explained := l.changes.explain(r.At, shows)
	// If the device shows the value, clear the differences, the uncertainty and the loss.
	if shows(l.value) {
		*l = level{
			value: l.value, writtenAt: l.writtenAt, unwritten: l.unwritten, changes: l.changes,
			readAt: r.At, shownAt: r.At, renewedAt: l.renewedAt, retryAt: l.retryAt,
		}
		return
	}
	if explained {
		l.differences = 0
		return
	}
	l.differences++
	if l.differences == 1 {
		l.difference = l.describeDifference(p.tag, r.Raw)
	}
	switch {
	case l.differences < lostReadings:
		// Wait for another reading, because a single one may be wrong.
	case l.uncertain && l.unwritten:
		// The Output may differ until it has shown its hold value.
	case l.uncertain:
		// The uncertain write has not arrived.
		p.level = l.previous
	case supervised:
		p.lose(l.difference, r.At)
	}
}

func (l *level) describeDifference(t *config.Tag, raw any) string {
	if l.unwritten {
		return fmt.Sprintf("expected the hold value %s, but the device reported %s",
			physicalrules.Cut(l.value), physicalrules.Cut(t.Display(raw)))
	}
	return describeDifference(t, l.value, raw)
}

func describeDifference(t *config.Tag, wanted string, raw any) string {
	return fmt.Sprintf("wrote %s, but the device reported %s", physicalrules.Cut(wanted), physicalrules.Cut(t.Display(raw)))
}
