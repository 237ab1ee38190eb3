package outputs

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// A device can drop a value that the runtime has written: it restarts, or someone switches a pump off at its panel. This file remembers
// what was written to each tag, and compares the readings with it.

// lostReadings is the number of Good readings in a row that must differ from a commanded value before it counts as lost.
const lostReadings = 2

// causeEdit is the message for a commanded value that the runtime gives up after a change of the config. This happens to a tag that is
// refreshed but not read back, because the tag may now point to an address that never had the value.
const causeEdit = "an edit has changed the tag or its IOModule"

// point is a tag that the runtime writes, together with what the runtime knows about the tag's value at the device.
type point struct {
	tag *config.Tag
	// hold has the attempts to give an Output its safe value. They begin again if a user repeats a command such as HOLD.
	hold heldOutput
	// evidence is what the readings of an Output have shown during the whole hold.
	evidence stopstate.Evidence
	// commanded is the expected value of an Output or a Setpoint. It is nil if no particular value is expected.
	commanded *commandedValue
	// written is true once this runtime has written the tag, or has begun to enforce its safe value. From then on, the value that the
	// server remembers from a previous runtime is outdated.
	written bool
	// pulse is set while a Command tag may be "pressed" and must still be set back. Otherwise it is nil.
	pulse *pulse
	// watchdog is used only by a tag with the role Watchdog.
	watchdog watchdog
}

// heldOutput is an Output while its safe value is enforced.
type heldOutput struct {
	safevalue.History
	// disconnects counts the writes of this Output after which the whole device stopped responding. See goesLast.
	disconnects int
}

// commandedValue is the value that a device is expected to have at one tag. Its lifecycle is:
//  1. Each write creates a new commanded value (recordWrite). The runtime also creates commanded values without a write (expect): for the
//     value that a previous runtime has written, and for the safe value of an Output that the run has not touched.
//  2. The device gets some time to show the new value. Until then, a reading of another value is no fault.
//  3. After that time, each reading of another value counts as a difference.
//  4. After lostReadings differences in a row, the commanded value is lost, and is no longer refreshed.
//  5. A reading that shows the value clears the differences and the loss, at any stage.
type commandedValue struct {
	// value is the expected value, in engineering units.
	value string
	// writtenAt is when the commanded value was created. Earlier readings are ignored.
	writtenAt time.Time
	// unwritten is true if no write is behind this commanded value: the run has not touched the Output, so its safe value is expected.
	unwritten bool
	// changes lists the recently written values, with the expected value last. A slow device may still show an earlier entry.
	changes changes
	// uncertain is true if the device may never have had the value, so that a difference is no loss. Either the write got no response, or
	// an unwritten Output was allowed to begin the run with another value, as in a manual run. A reading of the value clears the flag.
	uncertain bool
	// previous is the last certain commanded value before a write without a response, or nil. It applies again if that write has not
	// arrived.
	previous *commandedValue
	// readAt is the time of the last Good reading. shownAt is the time of the last Good reading that showed the expected value.
	readAt, shownAt time.Time
	// differences counts the readings in a row that showed another value, although the device has had enough time.
	differences int
	// difference is the message for the first of these readings, such as "wrote 50, but the device reported 0".
	difference string
	// lost is the message that explains why the commanded value is lost. It is empty otherwise.
	lost string
	// lostAt is when the commanded value was found to be lost.
	lostAt time.Time
	// renewedAt is the start of the write, or of the last accepted refresh. The next refresh is due one refresh period later.
	// retryAt is the earliest time for another attempt after a refresh has failed.
	renewedAt, retryAt time.Time
}

// reliable reports whether the device has accepted the commanded value, and has not lost it. v may be nil.
func (v *commandedValue) reliable() bool {
	if v == nil {
		return false
	}
	return !v.uncertain && v.lost == ""
}

// awaitsReadback reports whether the last reading showed another value, while the device still had time to show the expected value.
func (v *commandedValue) awaitsReadback() bool {
	return v.readAt.After(v.shownAt) && v.differences == 0
}

// pulse is a write of a Command tag that works like a push button: the runtime must release it by writing 0.
type pulse struct {
	// endAt is when the button is to be released.
	endAt time.Time
	// startedIn is set for a pulse that can start equipment. It is the activity (epoch), such as a start sequence, that pressed the button.
	// If a hold interrupts that activity, the button is released at once. It is nil for a stop button, which gets its full time.
	startedIn *epoch
	// Tracker has the attempts to write the 0.
	delivery.Tracker
}

func (p *point) isOutput() bool { return p.tag.Role == v1alpha1.TagRoleOutput }

func (p *point) unwritten() bool { return p.commanded != nil && p.commanded.unwritten }

func (p *point) isLost() bool { return p.commanded != nil && p.commanded.lost != "" }

// writeOnce reports whether the tag's onDifference (Report or Accept) tolerates other values at the device. The runtime then writes the
// safe value once without correcting it later, and a lost commanded value does not hold the Unit.
func (p *point) writeOnce() bool { return p.tag.OnDifference != v1alpha1.DifferenceRewrite }

// goesLast reports whether the writes of an Output have repeatedly disconnected the device. Its safe value is then written last, so that it
// does not keep the other Outputs from getting theirs.
func (p *point) goesLast() bool { return p.hold.disconnects > delivery.FailureThreshold }

// compared reports whether the runtime compares the readings of the tag with its commanded value.
func (p *point) compared() bool {
	return p.tag.Readable() && p.tag.OnDifference != v1alpha1.DifferenceAccept
}

// atSafeValue reports whether the commanded value is the safe value of an Output.
func (p *point) atSafeValue() bool {
	if p.commanded == nil || p.tag.SafeValue == nil {
		return false
	}
	return plantconfig.SameValue(p.commanded.value, *p.tag.SafeValue)
}

// refreshedWithoutReadback reports whether the tag is refreshed, and no reading would show that the device has lost its value.
func (p *point) refreshedWithoutReadback() bool { return p.tag.RefreshPeriod > 0 && !p.compared() }

// openLoop reports whether the runtime refreshes a value other than the safe value without reading it back. That needs care: if the
// equipment has stopped unnoticed, the next refresh starts it again.
func (p *point) openLoop() bool {
	if p.commanded == nil || !p.refreshedWithoutReadback() {
		return false
	}
	return !p.atSafeValue()
}

// lose records that the device no longer has the commanded value. The first cause is kept.
func (p *point) lose(cause string, now time.Time) {
	if p.commanded.lost == "" {
		p.commanded.lost = cause
		p.commanded.lostAt = now
	}
}

// recordWrite creates a new commanded value or begins a pulse after a write that has, or may have, reached the device. The write began at
// sentAt and ended at now. faultTime is how long the device may take to show the value.
func (p *point) recordWrite(r *request, result delivery.Result, sentAt, now time.Time, faultTime time.Duration) {
	if result.Response != delivery.Accepted && !result.Uncertain() {
		return
	}
	switch {
	case p.tag.RetainsValue():
		next := &commandedValue{value: r.value, writtenAt: now, renewedAt: sentAt, uncertain: result.Uncertain()}
		// Keep counting the differences of the previous commanded value. Otherwise each write would reset the count, and a tag that is
		// written often would never be found lost.
		if p.compared() && p.commanded.reliable() {
			next.changes = p.commanded.changes
			next.differences = p.commanded.differences
			next.difference = p.commanded.difference
		}
		next.changes = next.changes.with(r.value, now.Add(faultTime))
		if next.uncertain && p.commanded != nil {
			next.keepFallback(p.commanded)
		}
		p.commanded = next
		p.written = true
	case p.tag.Pulse > 0 && !plantconfig.SameValue(r.value, "0"):
		// The button is now pressed. The flags of the delivery mean that the write of 0 has been neither tried nor accepted yet.
		p.pulse = &pulse{endAt: now.Add(p.tag.Pulse), Tracker: delivery.Tracker{Pending: true, Needed: true}}
		// needsLease marks the writes that can start equipment, because only those need the lease.
		if r.needsLease {
			p.pulse.startedIn = r.epoch
		}
	}
}

// keepFallback prepares the commanded value of a write without a response for the case that the write has not arrived. It remembers the
// last certain commanded value, to which observe returns if the readings differ. Such a write does not end an earlier loss either.
func (v *commandedValue) keepFallback(replaced *commandedValue) {
	v.previous = replaced
	if replaced.uncertain {
		v.previous = replaced.previous
	}
	v.lost = replaced.lost
	v.lostAt = replaced.lostAt
}

// expect sets a commanded value without a write. The time of the last refresh is unknown, so renewedAt is backdated to make a refresh due
// at once.
func (p *point) expect(value string, now time.Time) {
	p.commanded = &commandedValue{value: value, changes: changes{{value: value}}, writtenAt: now, renewedAt: now.Add(-p.tag.RefreshPeriod)}
}

// checksum identifies a tag with its address, scaling and device. A runtime that takes over continues a refresh without readback only if
// the previous runtime has reported the same checksum, which shows that no edit came in between.
func (p *point) checksum(d *values.Device) uint32 {
	if d == nil {
		return 0
	}
	module := d.Module()
	return crc32.ChecksumIEEE(fmt.Appendln(nil, p.tag.TagKey, p.tag.Channel, p.tag.Scaling, module.UID, probeapi.DeviceOf(&module.Spec)))
}

// observe compares a Good reading with the commanded value (stages 2 to 5 of its lifecycle). supervised is true for a Setpoint, and for an
// Output during a run. If it is false, as for an Output in Idle, differences are counted but the commanded value is not marked as lost.
func (p *point) observe(r values.Reading, supervised bool) {
	v := p.commanded
	if v == nil || !p.compared() {
		return
	}
	// Ignore a reading from before the write, and a reading that is not newer than the last one.
	if r.At.Before(v.writtenAt) || !r.At.After(v.readAt) {
		return
	}
	v.readAt = r.At
	shows := func(value string) bool { return p.tag.Shows(r.Raw, value) }
	// explained is true if the device may only be slow to show the recent writes.
	explained := v.changes.explain(r.At, shows)
	switch {
	case shows(v.value):
		v.recordShown(r.At)
	case explained:
		v.differences = 0
	default:
		p.recordDifference(r, supervised)
	}
}

// recordShown records a reading of the expected value, which ends the uncertainty, the differences and the loss.
func (v *commandedValue) recordShown(at time.Time) {
	v.shownAt = at
	v.uncertain = false
	v.previous = nil
	v.differences = 0
	v.difference = ""
	v.lost = ""
	v.lostAt = time.Time{}
}

// recordDifference counts a reading of another value, and acts after lostReadings of them in a row.
func (p *point) recordDifference(r values.Reading, supervised bool) {
	v := p.commanded
	v.differences++
	if v.differences == 1 {
		v.difference = v.describeDifference(p.tag, r.Raw)
	}
	switch {
	case v.differences < lostReadings:
		// Wait for another reading, because a single one may be wrong.
	case v.uncertain && v.unwritten:
		// The Output was allowed to begin the run with another value. It is supervised only after it has shown its safe value once.
	case v.uncertain:
		// The readings show that the write without a response has not arrived. Expect the value from before that write again.
		p.commanded = v.previous
	case supervised:
		p.lose(v.difference, r.At)
	}
}

func (v *commandedValue) describeDifference(t *config.Tag, raw any) string {
	if v.unwritten {
		return fmt.Sprintf("expected the safe value %s, but the device reported %s",
			physicalrules.Cut(v.value), describeReported(t, v.value, raw))
	}
	return describeDifference(t, v.value, raw)
}

func describeDifference(t *config.Tag, wanted string, raw any) string {
	return fmt.Sprintf("wrote %s, but the device reported %s", physicalrules.Cut(wanted), describeReported(t, wanted, raw))
}

// describeReported returns a raw value in engineering units. It rounds the value, unless that would hide its difference from wanted.
func describeReported(t *config.Tag, wanted string, raw any) string {
	text := t.Display(raw)
	if short := digits.Shorten(text); !plantconfig.SameValue(short, wanted) {
		text = short
	}
	return physicalrules.Cut(text)
}
