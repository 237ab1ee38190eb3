package conditions

import (
	"cmp"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// settleLimit is how long a new watch may observe a comparison that has always been true before it counts as decided.
	settleLimit = 5 * time.Second
	// Two readings leave a gap if they are more than gapPeriods apart, and more than minGap.
	gapPeriods = 3
	minGap     = 2 * time.Second
)

// watch follows one condition. The condition is met when its comparisons have been true for its delay. The passing of time is not enough:
// each tag needs a reading from the end of the delay or later.
//
//	comparisons  false | true .................... | false
//	delay              |--------|
//	met                         |~~~~~~~~~~~~~~~~~~|
//	since              ^        ^ due: an extra reading decides
type watch struct {
	condition   *v1alpha1.TagCondition
	comparisons []v1alpha1.TagComparison
	// inputs has each tag of the comparisons once. The first is the condition's own.
	inputs []input
	// countsGaps is true if time without readings counts for the delay.
	countsGaps bool
	// atLeast is true if the first input is a counted amount, which only has to reach its limit.
	atLeast bool
	// readAgain is true if an extra reading is due at once.
	readAgain bool
	// wasBlind is true if a tag has lost its usable value since readAt.
	wasBlind bool
	// polled is true if the tags are read at least once in each FeedbackPeriod, whatever their own periods are.
	polled bool
	// began is the time before which readings do not count.
	began time.Time
	// readAt is the time of the oldest value of the inputs. It is zero until each has had a usable one.
	readAt time.Time
	// since is the start of the delay, or zero: the first reading from which the comparisons have been true.
	// Gaps move it forward, and the delay of a previous runtime moves it back.
	since time.Time
	// wasFalse is true if a reading has shown that a comparison is false.
	wasFalse bool
	// falseSince is the first reading from which a comparison has been false, or zero.
	falseSince time.Time
	// falseAt is the last time at which a comparison was known to be false, or else began.
	falseAt time.Time
	// requestedAt is the time of the last extra reading.
	requestedAt time.Time
	// previous is the delay of a previous runtime until the next usable reading, or nil. continued is true after that reading.
	previous  *previousDelay
	continued bool
}

// input is a tag of a condition.
type input struct {
	key runtimeapi.TagKey
	// value is the last usable value, which was requested at readAt. unusable is true if a later reading was not usable.
	value    reading.Value
	readAt   time.Time
	unusable bool
	// failedAt is when the unusable reading was requested.
	failedAt time.Time
	period   time.Duration
}

func newWatch(condition *v1alpha1.TagCondition, now time.Time) watch {
	w := watch{condition: condition, comparisons: condition.Comparisons(), began: now, falseAt: now}
	for _, c := range w.comparisons {
		for _, tag := range []string{c.Tag, c.LimitTag()} {
			key := runtimeapi.ParseTagKey(tag)
			isNewTag := tag != "" && w.input(key) == nil
			// Always add the first tag, even if its name is empty, because callers rely on inputs[0].
			if len(w.inputs) == 0 || isNewTag {
				w.inputs = append(w.inputs, input{key: key})
			}
		}
	}
	return w
}

func newPolledWatch(condition *v1alpha1.TagCondition, now time.Time) watch {
	w := newWatch(condition, now)
	w.polled = true
	return w
}

// restart forgets all readings.
func (w *watch) restart(now time.Time) {
	next := newWatch(w.condition, now)
	next.countsGaps = w.countsGaps
	next.polled = w.polled
	next.atLeast = w.atLeast
	*w = next
}

// setLimits replaces the condition by one that differs only in its limits. They apply from the next reading on.
func (w *watch) setLimits(condition *v1alpha1.TagCondition) {
	w.condition = condition
	w.comparisons = condition.Comparisons()
}

// input returns the input for a tag, or nil.
func (w *watch) input(key runtimeapi.TagKey) *input {
	for i := range w.inputs {
		if w.inputs[i].key == key {
			return &w.inputs[i]
		}
	}
	return nil
}

// keys returns the tags of the inputs.
func (w *watch) keys() []runtimeapi.TagKey {
	keys := make([]runtimeapi.TagKey, len(w.inputs))
	for i := range w.inputs {
		keys[i] = w.inputs[i].key
	}
	return keys
}

// unusable reports whether the last reading of a tag was not usable.
func (w *watch) unusable() bool {
	return slices.ContainsFunc(w.inputs, func(in input) bool { return in.unusable })
}

// limit returns the limit of a comparison, or 0 if it has none or its tag has no value.
func (w *watch) limit(c v1alpha1.TagComparison) float64 {
	if limit := cmp.Or(c.Above, c.Below); limit != nil {
		return *limit
	}
	var number float64
	if in := w.input(runtimeapi.ParseTagKey(c.LimitTag())); in != nil {
		number, _ = in.value.Number()
	}
	return number
}

// usable reports whether a reading is Good, and fits each use of its tag.
func (w *watch) usable(r values.Reading) bool {
	for _, c := range w.comparisons {
		if runtimeapi.ParseTagKey(c.Tag) == r.Tag.TagKey {
			if _, typeFits := Compare(c, r.Value, 0); !typeFits {
				return false
			}
		}
		if runtimeapi.ParseTagKey(c.LimitTag()) == r.Tag.TagKey {
			if _, isNumber := r.Value.Number(); !isNumber || r.Tag.CheckRange(r.Value.Text(), r.Tag.Limits) != nil {
				return false
			}
		}
	}
	return r.Good
}

// record records the readings of one request. It returns false if none counts.
func (w *watch) record(readings []values.Reading) (counts bool) {
	for _, r := range readings {
		in := w.input(r.Tag.TagKey)
		if in == nil {
			continue
		}
		if outdated := r.At.Before(w.began) || r.At.Before(in.readAt); outdated {
			continue
		}
		counts = true
		// An unusable reading keeps the last usable value. A usable one replaces the whole input below, which clears these marks.
		in.unusable = true
		in.failedAt = r.At
		if w.usable(r) {
			*in = input{key: in.key, value: r.Value, readAt: r.At, period: r.Tag.Period}
		}
	}
	complete := !slices.ContainsFunc(w.inputs, func(in input) bool { return in.unusable || !in.value.Exists() })
	if counts && complete {
		w.evaluate()
	}
	return counts
}

// isGap reports whether a tag with a period was not observed between two readings.
func isGap(apart, period time.Duration) bool { return apart > max(gapPeriods*period, minGap) }

// matches reports whether all comparisons are true for the last values.
func (w *watch) matches() bool {
	for n, c := range w.comparisons {
		value := w.input(runtimeapi.ParseTagKey(c.Tag)).value
		isTrue, _ := Compare(c, value, w.limit(c))
		if n == 0 && w.atLeast {
			amount, _ := value.Number()
			isTrue = amount >= w.limit(c)
		}
		if !isTrue {
			return false
		}
	}
	return true
}

// evaluate compares the values of all inputs, and begins or ends the delay. The tags may have been read at different times. So the delay
// begins at the newest reading, and has elapsed only up to the oldest one.
func (w *watch) evaluate() {
	var oldest, newest time.Time
	var period time.Duration
	for _, in := range w.inputs {
		oldest = earliest(oldest, in.readAt)
		newest = times.Later(newest, in.readAt)
		period = max(period, in.period)
	}
	if w.polled {
		period = min(period, FeedbackPeriod)
	}
	matches := w.matches()
	gap := oldest.Sub(w.readAt)
	unobserved := w.wasBlind || isGap(gap, period)
	w.wasBlind = false
	switch {
	case !matches:
		w.since = time.Time{}
		w.falseAt = oldest
	case w.since.IsZero():
		w.since = newest
	case unobserved && !w.countsGaps:
		// Move the start of the delay forward by the time without readings.
		// For example, readings 10 s apart with a period of 1 s move it by 9 s.
		w.since = earliest(w.since.Add(max(gap-period, 0)), newest)
	}
	if matches {
		w.falseSince = time.Time{}
	} else if w.falseSince.IsZero() {
		w.falseSince = newest
	}
	w.wasFalse = w.wasFalse || !matches
	w.readAt = oldest
	w.continuePrevious()
}

// confirms records readings, and reports whether they end a step or a stop. A value that is not usable begins the delay again.
func (w *watch) confirms(readings []values.Reading) bool {
	if !w.record(readings) {
		return false
	}
	if w.unusable() {
		w.interrupt()
	}
	return w.met()
}

// interrupt begins the delay again, because a value is not observed.
func (w *watch) interrupt() { w.since = time.Time{} }

// isTrue and isFalse report what the last values show, without the delay. Without values, neither is true.
func (w *watch) isTrue() bool  { return !w.since.IsZero() }
func (w *watch) isFalse() bool { return !w.falseSince.IsZero() }

// met reports whether the comparisons have been true for their delay.
func (w *watch) met() bool { return w.isTrue() && w.readAt.Sub(w.since) >= w.condition.Delay() }

// decided reports whether the watch has observed its tags for long enough to have a result.
func (w *watch) decided(now time.Time) bool {
	if w.readAt.IsZero() {
		return false
	}
	hasResult := w.wasFalse || w.met()
	// Do not wait for the end of a long delay. After settleLimit, the result is "not met yet".
	return hasResult || now.Sub(w.began) >= settleLimit
}

// due returns when an extra reading is needed, or zero: for the first values, after an unusable one, and at the end of the delay.
// If such a reading fails, the next one is due after retry. With a retry of 0, none is due.
func (w *watch) due(retry time.Duration) time.Time {
	var due time.Time
	switch {
	case w.readAgain:
		// Any time in the past means at once.
		return w.began
	case w.readAt.IsZero():
		due = w.began
	case w.previous != nil:
		// The delay of a previous runtime is added only at a reading, so one is due from the moment when that delay arrived.
		due = w.previous.receivedAt
	case w.isTrue() && !w.met():
		due = w.since.Add(w.condition.Delay())
	}
	requested := !due.IsZero() && !w.requestedAt.Before(due)
	needsRetry := w.unusable() || requested
	switch {
	case retry > 0 && needsRetry:
		// Retry now and then, because the next scheduled reading may come only after the missing value has tripped the condition.
		return w.requestedAt.Add(retry)
	case requested:
		return time.Time{}
	default:
		return due
	}
}
