package conditions

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/reading"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// settleLimit is how long a new watch may observe a comparison that has always been true before it counts as decided.
	settleLimit = 5 * time.Second
	// Two readings leave a gap if they are more than gapPeriods apart, and more than minGap.
	gapPeriods = 3
	minGap     = 2 * time.Second

	// A bit that toggles as fast as it is read looks constant. So the end of unchangedFor, at most sampleWindow, gets irregular readings.
	sampleWindow    = 4 * time.Second
	samplesInWindow = 32
	minSamplePause  = 10 * time.Millisecond
	// lateSamplePause is the mean time between such readings after the delay has ended.
	lateSamplePause = time.Second
)

// watch follows one condition. Only a reading makes it true. The passing of time does not.
//
//	comparison   false | true .................... | false
//	delay              |--------|
//	met                         |~~~~~~~~~~~~~~~~~~|
//	since              ^        ^ due: an extra reading decides
type watch struct {
	condition *v1alpha1.TagCondition
	key       runtimeapi.TagKey
	// countsGaps is true if time without readings counts for the delay.
	countsGaps bool
	// polled is true if the tag is read at least once in each FeedbackPeriod, whatever its own period is.
	polled bool
	// began is the time before which readings do not count.
	began time.Time
	// value is the last usable value, which was requested at readAt. unusable is true if a later reading was not usable.
	value    reading.Value
	readAt   time.Time
	unusable bool
	// since is the start of the delay, or zero: the first reading from which the comparison has been true, or the value has not changed.
	// Gaps move it forward, and the delay of a previous runtime moves it back.
	since time.Time
	// wasFalse is true if a reading has shown that the comparison is false, or that the value has changed.
	wasFalse bool
	// falseSince is the first reading from which the comparison has been false, or zero.
	falseSince time.Time
	// requestedAt is the time of the last extra reading. requests counts them.
	requestedAt time.Time
	requests    int
	// previous is the delay of a previous runtime until the next usable reading, or nil. continued is true after that reading.
	previous  *previousDelay
	continued bool
}

func newWatch(condition *v1alpha1.TagCondition, now time.Time) watch {
	return watch{condition: condition, key: runtimeapi.ParseTagKey(condition.Tag), began: now}
}

func newPolledWatch(condition *v1alpha1.TagCondition, now time.Time) watch {
	w := newWatch(condition, now)
	w.polled = true
	return w
}

// restart forgets all readings.
func (w *watch) restart(now time.Time) {
	*w = watch{condition: w.condition, key: w.key, countsGaps: w.countsGaps, polled: w.polled, began: now}
}

// record records a reading. It returns false if the reading does not count.
func (w *watch) record(r values.Reading) bool {
	if r.Tag.TagKey != w.key || r.At.Before(w.began) || r.At.Before(w.readAt) {
		return false
	}
	matches, typeFits := compare(w.condition, r.Value)
	w.unusable = !r.Good || !typeFits
	if w.unusable {
		return true
	}
	changed := w.condition.UnchangedFor != nil && w.value.Exists() && r.Value != w.value
	period := r.Tag.Period
	if w.polled {
		period = min(period, FeedbackPeriod)
	}
	switch gap := r.At.Sub(w.readAt); {
	case !matches:
		w.since = time.Time{}
	case changed || w.since.IsZero():
		w.since = r.At
	case gap > max(gapPeriods*period, minGap) && !w.countsGaps:
		w.since = w.since.Add(gap - period)
	}
	if matches {
		w.falseSince = time.Time{}
	} else if w.falseSince.IsZero() {
		w.falseSince = r.At
	}
	w.wasFalse = w.wasFalse || !matches || changed
	w.value = r.Value
	w.readAt = r.At
	w.continuePrevious()
	return true
}

// confirms records a reading, and reports whether it ends a step or a run. A value that is not usable begins the delay again.
func (w *watch) confirms(r values.Reading) bool {
	if !w.record(r) {
		return false
	}
	if w.unusable {
		w.interrupt()
	}
	return w.met()
}

// interrupt begins the delay again, because the value is not observed.
func (w *watch) interrupt() {
	w.since = time.Time{}
	w.previous = nil
}

// met reports whether the comparison has been true for its delay.
func (w *watch) met() bool { return !w.since.IsZero() && w.readAt.Sub(w.since) >= w.condition.Delay() }

// decided reports whether the watch has observed the tag for long enough to have a result.
func (w *watch) decided(now time.Time) bool {
	return w.value.Exists() && (w.wasFalse || w.met() || now.Sub(w.began) >= settleLimit)
}

// due returns when an extra reading is needed, or zero: for the first value, after an unusable one, and at the end of the delay.
// If such a reading fails, the next one is due after retry. With a retry of 0, none is due.
func (w *watch) due(retry time.Duration) time.Time {
	var due time.Time
	switch {
	case !w.value.Exists():
		due = w.began
	case w.previous != nil:
		due = w.previous.receivedAt
	case w.condition.UnchangedFor != nil && !w.since.IsZero() && !w.unusable:
		return w.nextSample()
	case !w.since.IsZero() && !w.met():
		due = w.since.Add(w.condition.Delay())
	}
	requested := !due.IsZero() && !w.requestedAt.Before(due)
	switch {
	case retry > 0 && (w.unusable || requested):
		// The next scheduled reading may come after the fault time.
		return w.requestedAt.Add(retry)
	case requested:
		return time.Time{}
	default:
		return due
	}
}

// nextSample returns the time of the next irregular reading for unchangedFor.
func (w *watch) nextSample() time.Time {
	window := min(w.condition.Delay()/2, sampleWindow)
	end := w.since.Add(w.condition.Delay())
	last := w.requestedAt
	// Multiples of the golden ratio match no frequency.
	_, fraction := math.Modf(float64(w.requests) * math.Phi)
	after := func(mean time.Duration) time.Time { return last.Add(time.Duration(float64(mean) * (0.5 + fraction))) }
	if !last.Before(end) {
		return after(lateSamplePause)
	}
	next := after(max(window/samplesInWindow, minSamplePause))
	return earliest(times.Later(next, end.Add(-window)), end)
}

// compare applies in, above or below to a value. typeFits is false if the value has the wrong type.
func compare(c *v1alpha1.TagCondition, value reading.Value) (matches, typeFits bool) {
	number, isNumber := value.Number()
	switch {
	case !value.Exists():
		return false, false
	case c.UnchangedFor != nil:
		return true, true
	case c.Above != nil:
		return number > *c.Above, isNumber
	case c.Below != nil:
		return number < *c.Below, isNumber
	}
	for _, text := range c.In {
		equal, sameType := equals(value, text)
		matches = matches || equal
		typeFits = typeFits || sameType
	}
	return matches, typeFits
}

// equals compares a value with its text. Integers are compared with all their digits.
func equals(value reading.Value, text string) (equal, sameType bool) {
	const padding = " \x00"
	shown := value.Text()
	number, isNumber := value.Number()
	if !isNumber {
		return strings.TrimRight(shown, padding) == strings.TrimRight(text, padding), true
	}
	text = strings.TrimSpace(text)
	if shown == "true" || shown == "false" {
		wanted, err := strconv.ParseBool(strings.ToLower(text))
		return err == nil && wanted == (number != 0), err == nil
	}
	wanted, err := strconv.ParseFloat(text, 64)
	const exactIntegers = 1 << 53
	if (number >= exactIntegers || number <= -exactIntegers) && !strings.ContainsAny(shown+text, ".eE") {
		return shown == strings.TrimPrefix(text, "+"), err == nil
	}
	return err == nil && wanted == number, err == nil
}
