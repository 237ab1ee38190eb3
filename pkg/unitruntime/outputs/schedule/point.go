package schedule

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// A device can drop a value that the runtime has written: it restarts, or someone switches a pump off at its panel. This file remembers
// what was written to each tag, and compares the readings with it.

// LostReadings is the number of Good readings in a row that must differ from a commanded value before it counts as lost.
const LostReadings = 2

// CauseEdit is the message for a commanded value that the runtime gives up after a change of the config. This happens to a tag that is
// refreshed but not read back, because the tag may now point to an address that never had the value.
const CauseEdit = "an edit has changed the tag or its IOModule"

// Point is a tag that the runtime writes, together with what the runtime knows about the tag's value at the device.
type Point struct {
	Tag *config.Tag
	// Hold has the attempts to give an Output its safe value. They begin again if a user repeats a command such as HOLD.
	Hold HeldOutput
	// Evidence is what the readings of an Output have shown during the whole hold.
	Evidence stopstate.Evidence
	// Commanded is the expected value of an Output or a Setpoint. It is nil if no particular value is expected.
	Commanded *CommandedValue
	// Written is true once this runtime has written the tag, or has begun to enforce its safe value. From then on, the value that the
	// server remembers from a previous runtime is outdated.
	Written bool
	// Pulse is set while a Command tag may be "pressed" and must still be set back. Otherwise it is nil.
	Pulse *Pulse
	// Watchdog is used only by a tag with the role Watchdog.
	Watchdog Watchdog
}

// HeldOutput is an Output while its safe value is enforced.
type HeldOutput struct {
	safevalue.History
	// Disconnects counts the writes of this Output after which the whole device stopped responding. See goesLast.
	Disconnects int
}

// CommandedValue is the value that a device is expected to have at one tag. Its lifecycle is:
//  1. Each write creates a new commanded value (RecordWrite). The runtime also creates commanded values without a write (Expect): for the
//     value that a previous runtime has written, and for the safe value of an Output that the run has not touched.
//  2. The device gets some time to show the new value. Until then, a reading of another value is no fault.
//  3. After that time, each reading of another value counts as a difference.
//  4. After LostReadings differences in a row, the commanded value is lost, and is no longer refreshed.
//  5. A reading that shows the value clears the differences and the loss, at any stage.
type CommandedValue struct {
	// Value is the expected value, in engineering units.
	Value string
	// writtenAt is when the commanded value was created. Earlier readings are ignored.
	writtenAt time.Time
	// Unwritten is true if no write is behind this commanded value: the run has not touched the Output, so its safe value is expected.
	Unwritten bool
	// changes lists the recently written values, with the expected value last. A slow device may still show an earlier entry.
	changes changes
	// Uncertain is true if the device may never have had the value, so that a difference is no loss. Either the write got no response, or
	// an unwritten Output was allowed to begin the run with another value, as in a manual run. A reading of the value clears the flag.
	Uncertain bool
	// previous is the last certain commanded value before a write without a response, or nil. It applies again if that write has not
	// arrived.
	previous *CommandedValue
	// readAt is the time of the last Good reading. shownAt is the time of the last Good reading that showed the expected value.
	readAt, shownAt time.Time
	// Differences counts the readings in a row that showed another value, although the device has had enough time.
	Differences int
	// Difference is the message for the first of these readings, such as "wrote 50, but the device reported 0".
	Difference string
	// Lost is the message that explains why the commanded value is lost. It is empty otherwise.
	Lost string
	// LostAt is when the commanded value was found to be lost.
	LostAt time.Time
	// RenewedAt is the start of the write, or of the last accepted refresh. The next refresh is due one refresh period later.
	// RetryAt is the earliest time for another attempt after a refresh has failed.
	RenewedAt, RetryAt time.Time
}

// reliable reports whether the device has accepted the commanded value, and has not lost it. v may be nil.
func (v *CommandedValue) reliable() bool {
	if v == nil {
		return false
	}
	return !v.Uncertain && v.Lost == ""
}

// AwaitsReadback reports whether the last reading showed another value, while the device still had time to show the expected value.
func (v *CommandedValue) AwaitsReadback() bool {
	return v.readAt.After(v.shownAt) && v.Differences == 0
}

// Pulse is a write of a Command tag that works like a push button: the runtime must release it by writing 0.
type Pulse struct {
	// EndAt is when the button is to be released.
	EndAt time.Time
	// StartedIn is set for a pulse that can start equipment. It is the activity (epoch), such as a start sequence, that pressed the button.
	// If a hold interrupts that activity, the button is released at once. It is nil for a stop button, which gets its full time.
	StartedIn Epoch
	// Tracker has the attempts to write the 0.
	delivery.Tracker
	// Precaution is true if a new runtime releases a button that cannot keep equipment running. A failure then casts no doubt on the stop.
	Precaution bool
}

// HasOpenPulse reports whether the tag's button may still be pressed.
func (p *Point) HasOpenPulse() bool { return p.Pulse != nil && !p.Pulse.Precaution }

// IsOutput reports whether the tag has the role Output.
func (p *Point) IsOutput() bool { return p.Tag.Role == v1alpha1.TagRoleOutput }

// Unwritten reports whether the safe value is expected because the run has not written the Output.
func (p *Point) Unwritten() bool { return p.Commanded != nil && p.Commanded.Unwritten }

// IsLost reports whether the device no longer has the commanded value.
func (p *Point) IsLost() bool { return p.Commanded != nil && p.Commanded.Lost != "" }

// WriteOnce reports whether the tag's onDifference (Report or Accept) tolerates other values at the device. The runtime then writes the
// safe value once without correcting it later, and a lost commanded value does not hold the Unit.
func (p *Point) WriteOnce() bool { return p.Tag.OnDifference != v1alpha1.DifferenceRewrite }

// goesLast reports whether the writes of an Output have repeatedly disconnected the device. Its safe value is then written last, so that it
// does not keep the other Outputs from getting theirs.
func (p *Point) goesLast() bool { return p.Hold.Disconnects > delivery.FailureThreshold }

// Compared reports whether the runtime compares the readings of the tag with its commanded value.
func (p *Point) Compared() bool {
	return p.Tag.Readable() && p.Tag.OnDifference != v1alpha1.DifferenceAccept
}

// AtSafeValue reports whether the commanded value is the safe value of an Output.
func (p *Point) AtSafeValue() bool {
	if p.Commanded == nil || p.Tag.SafeValue == nil {
		return false
	}
	return plantconfig.SameValue(p.Commanded.Value, *p.Tag.SafeValue)
}

// RefreshedWithoutReadback reports whether the tag is refreshed, and no reading would show that the device has lost its value.
func (p *Point) RefreshedWithoutReadback() bool { return p.Tag.RefreshPeriod > 0 && !p.Compared() }

// OpenLoop reports whether the runtime refreshes a value other than the safe value without reading it back. That needs care: if the
// equipment has stopped unnoticed, the next refresh starts it again.
func (p *Point) OpenLoop() bool {
	if p.Commanded == nil || !p.RefreshedWithoutReadback() {
		return false
	}
	return !p.AtSafeValue()
}

// Lose records that the device no longer has the commanded value. The first cause is kept.
func (p *Point) Lose(cause string, now time.Time) {
	if p.Commanded.Lost == "" {
		p.Commanded.Lost = cause
		p.Commanded.LostAt = now
	}
}

// Write is a value that was sent to a tag.
type Write struct {
	Value string
	Epoch Epoch
	// NeedsLease is true if the write can start equipment.
	NeedsLease bool
}

// RecordWrite creates a new commanded value or begins a pulse after a write that has, or may have, reached the device. The write began at
// sentAt and ended at now. faultTime is how long the device may take to show the value.
func (p *Point) RecordWrite(w Write, result delivery.Result, sentAt, now time.Time, faultTime time.Duration) {
	if result.Response != delivery.Accepted && !result.Uncertain() {
		return
	}
	switch {
	case p.Tag.RetainsValue():
		next := &CommandedValue{Value: w.Value, writtenAt: now, RenewedAt: sentAt, Uncertain: result.Uncertain()}
		// Keep counting the differences of the previous commanded value. Otherwise each write would reset the count, and a tag that is
		// written often would never be found lost.
		if p.Compared() && p.Commanded.reliable() {
			next.changes = p.Commanded.changes
			next.Differences = p.Commanded.Differences
			next.Difference = p.Commanded.Difference
		}
		next.changes = next.changes.with(w.Value, now.Add(faultTime))
		if next.Uncertain && p.Commanded != nil {
			next.keepFallback(p.Commanded)
		}
		p.Commanded = next
		p.Written = true
	case p.Tag.Pulse > 0 && !plantconfig.SameValue(w.Value, "0"):
		// The button is now pressed. The flags of the delivery mean that the write of 0 has been neither tried nor accepted yet.
		p.Pulse = &Pulse{EndAt: now.Add(p.Tag.Pulse), Tracker: delivery.Tracker{Pending: true, Needed: true}}
		if w.NeedsLease {
			p.Pulse.StartedIn = w.Epoch
		}
	}
}

// keepFallback prepares the commanded value of a write without a response for the case that the write has not arrived. It remembers the
// last certain commanded value, to which Observe returns if the readings differ. Such a write does not end an earlier loss either.
func (v *CommandedValue) keepFallback(replaced *CommandedValue) {
	v.previous = replaced
	if replaced.Uncertain {
		v.previous = replaced.previous
	}
	v.Lost = replaced.Lost
	v.LostAt = replaced.LostAt
}

// Expect sets a commanded value without a write. The time of the last refresh is unknown, so RenewedAt is backdated to make a refresh due
// at once.
func (p *Point) Expect(value string, now time.Time) {
	p.Commanded = &CommandedValue{Value: value, changes: changes{{value: value}}, writtenAt: now, RenewedAt: now.Add(-p.Tag.RefreshPeriod)}
}

// Observe compares a Good reading with the commanded value (stages 2 to 5 of its lifecycle). supervised is true for a Setpoint, and for an
// Output during a run. If it is false, as for an Output in Idle, differences are counted but the commanded value is not marked as lost.
func (p *Point) Observe(at time.Time, raw any, supervised bool) {
	v := p.Commanded
	if v == nil || !p.Compared() {
		return
	}
	// Ignore a reading from before the write, and a reading that is not newer than the last one.
	if at.Before(v.writtenAt) || !at.After(v.readAt) {
		return
	}
	v.readAt = at
	shows := func(value string) bool { return p.Tag.Shows(raw, value) }
	// explained is true if the device may only be slow to show the recent writes.
	explained := v.changes.explain(at, shows)
	switch {
	case shows(v.Value):
		v.recordShown(at)
	case explained:
		v.Differences = 0
	default:
		p.recordDifference(at, raw, supervised)
	}
}

// recordShown records a reading of the expected value, which ends the uncertainty, the differences and the loss.
func (v *CommandedValue) recordShown(at time.Time) {
	v.shownAt = at
	v.Uncertain = false
	v.previous = nil
	v.Differences = 0
	v.Difference = ""
	v.Lost = ""
	v.LostAt = time.Time{}
}

// recordDifference counts a reading of another value, and acts after LostReadings of them in a row.
func (p *Point) recordDifference(at time.Time, raw any, supervised bool) {
	v := p.Commanded
	v.Differences++
	if v.Differences == 1 {
		v.Difference = DescribeDifference(p.Tag, v.Value, raw, !v.Unwritten)
	}
	switch {
	case v.Differences < LostReadings:
		// Wait for another reading, because a single one may be wrong.
	case v.Uncertain && v.Unwritten:
		// The Output was allowed to begin the run with another value. It is supervised only after it has shown its safe value once.
	case v.Uncertain:
		// The readings show that the write without a response has not arrived. Expect the value from before that write again.
		p.Commanded = v.previous
	case supervised:
		p.Lose(v.Difference, at)
	}
}

// DescribeDifference returns the message for a raw reading that differs from wanted. If wanted was not written, it is the safe value.
func DescribeDifference(t *config.Tag, wanted string, raw any, written bool) string {
	verb := "expected the safe value"
	if written {
		verb = "wrote"
	}
	return fmt.Sprintf("%s %s, but the device reported %s", verb, physicalrules.Cut(wanted), describeReported(t, wanted, raw))
}

// describeReported returns a raw value in engineering units. It rounds the value, unless that would hide its difference from wanted.
func describeReported(t *config.Tag, wanted string, raw any) string {
	text := t.Display(raw)
	if short := digits.Shorten(text); !plantconfig.SameValue(short, wanted) {
		text = short
	}
	return physicalrules.Cut(text)
}

// Inherit expects the last value that a previous runtime has written.
func (p *Point) Inherit(last runtimeapi.WrittenValue, now time.Time) {
	p.Expect(last.Value, now)
	p.Commanded.Uncertain = last.Uncertain
	// The write may be very recent, so give the device delivery.SettleDelay to show the value.
	p.Commanded.changes = changes{{last.Value, now.Add(delivery.SettleDelay)}}
}

// EndRun makes an Output unwritten in Idle, so that its safe value is expected. If the safe value has already been written successfully,
// the commanded value is kept, because it records how much time the device still has to show that write.
func (p *Point) EndRun(now time.Time) {
	if !p.AtSafeValue() || !p.Commanded.reliable() {
		p.Expect(*p.Tag.SafeValue, now)
	}
	p.Commanded.Unwritten = true
}

// ResistsStop reports whether the device refuses, ignores or does not keep the write that stops this tag: its safe value or the end of its
// pulse.
func (p *Point) ResistsStop() bool {
	if p.HasOpenPulse() {
		return p.Pulse.Undeliverable(false /* lost */)
	}
	rejected := p.Hold.Response == delivery.Refused || p.Hold.MissedResponses >= delivery.FailureThreshold
	return rejected || p.Hold.Difference != ""
}

// HasShown reports whether v is still the point's commanded value, a reading at or after since has shown it, and no later reading has
// differed.
func (p *Point) HasShown(v *CommandedValue, since time.Time) bool {
	shown := v.Differences == 0 && !v.shownAt.Before(since)
	return shown && p.Commanded == v
}

// LoseIfInterrupted gives up the value of a tag that is refreshed but not read back, if the device may have fallen back to its own value.
// That ends the refreshes, which could otherwise restart equipment that has stopped unnoticed.
func (p *Point) LoseIfInterrupted(c *Inputs) {
	if !p.OpenLoop() || goalOfTag(p, *c) != keepCommanded {
		return
	}
	if interruption := cmp.Or(c.Lost, c.Halted); c.Link == LinkDown || interruption != (delivery.Problem{}) {
		p.Lose(cmp.Or(interruption.Message, "the device was lost"), c.Now)
	} else if c.Now.Sub(p.Commanded.RenewedAt) > safevalue.LapsePeriods*p.Tag.RefreshPeriod {
		p.Lose(safevalue.LapseCause(p.Tag.RefreshPeriod), c.Now)
	}
}
