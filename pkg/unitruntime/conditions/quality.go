package conditions

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// A tag of a condition has bad quality while it has no value on which the condition can rely (see problemOf). There are two kinds of cause:
//   - Its last reading was unusable: the quality was not Good, or the value had the wrong type, was out of range, or is doubted.
//   - It has no current value, for example because it was never read, or because its value has expired.
//
// A condition with such a tag cannot protect the equipment. So it trips, which holds the Unit, if the quality stays bad for too long:
//
//	since                                 tripsAt
//	|--- fault time ---|--- gracePeriod ---|
//
// interlock.badSince has the start of this timer for each tag. Two events reset timers:
//   - No tag of the condition has bad quality any longer. updateQualityTimers then resets all timers.
//   - A Good reading arrives. resetQualityTimers then resets the timer of that tag. This is needed on a slow link, where each value may
//     have expired by the time it arrives. The tag then always looks bad to updateQualityTimers, although every read succeeds.

// firstOutDelay delays the trip of a condition whose device has failed. The server can then name the device as the first cause of the
// hold, instead of the conditions that lack its values.
const firstOutDelay = time.Second

// badTag describes a tag with bad quality, and its timer. The zero value means that no tag has bad quality.
type badTag struct {
	// path is the name of the tag, such as tank/level. message is the text for the trip.
	path, message string
	// The tag has bad quality from since on, and trips the condition at tripsAt.
	since, tripsAt time.Time
}

// updateQualityTimers notes in i.badSince when the quality of each tag became bad, and clears these times when no tag has bad quality. It
// returns the bad tag that trips the condition first.
func (m *Monitor) updateQualityTimers(i *interlock, now time.Time) (first badTag) {
	for _, in := range i.inputs {
		problem := m.problemOf(&i.watch, in)
		if problem == "" {
			continue
		}
		i.hadBadQuality = true
		if i.badSince[in.key].IsZero() {
			i.badSince[in.key] = now
		}
		faultTime := v1alpha1.DefaultFaultTime
		_, d := m.source(in.key)
		if d != nil {
			faultTime = d.Tolerance().FaultTime
		}
		faultTimeEnd := i.badSince[in.key].Add(faultTime)
		tripsAt := faultTimeEnd.Add(m.gracePeriod(in, d, faultTimeEnd))
		if first.path == "" || tripsAt.Before(first.tripsAt) {
			message := fmt.Sprintf("%s had no good value for %s (%s)", in.key.Path(), faultTime, m.withReading(in.key, problem))
			first = badTag{path: in.key.Path(), message: message, since: i.badSince[in.key], tripsAt: tripsAt}
		}
	}
	if first.path == "" {
		clear(i.badSince)
	}
	return first
}

// gracePeriod returns how long the trip waits after the end of the fault time. The wait lets one more read finish, so that an outage that
// ends just within the fault time trips nothing. d is the tag's device, or nil.
func (m *Monitor) gracePeriod(in input, d *values.Device, faultTimeEnd time.Time) time.Duration {
	unusableAfterFaultTime := (in.unusable || in.implausible) && !in.failedAt.Before(faultTimeEnd)
	switch {
	case d == nil, unusableAfterFaultTime:
		// There is no read to wait for: the tag has no device, or the additional read has already returned an unusable reading.
		return 0
	case d.Failed():
		// The entire device has failed, not only this tag.
		return firstOutDelay
	case d.Subscribes() && m.store.Current(in.key).Waiting:
		// No read has failed yet. Allow the time that a new subscription may need for its first value.
		return max(d.CallTime(0), driver.MaxPending-d.Tolerance().FaultTime)
	default:
		// Allow the time limit of one request.
		return d.CallTime(0)
	}
}

// resetQualityTimers resets the timer of each tag that has a Good reading, even if the value has already expired.
//
// All timers keep running while the last reading of any tag of the condition is unusable. Otherwise two tags that are unusable in turn
// would never trip the condition, although it never has all its values.
func (i *interlock) resetQualityTimers(readings []values.Reading) {
	for _, r := range readings {
		if r.Good && !i.unusable() {
			delete(i.badSince, r.Tag.TagKey)
		}
	}
}
