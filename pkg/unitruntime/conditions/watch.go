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
	// settleLimit is how long a new watch stays undecided if its comparisons are true from the first reading on. See decided.
	settleLimit = 5 * time.Second
	// Two readings leave a gap if they are more than gapPeriods apart, and more than minGap.
	gapPeriods = 3
	minGap     = 2 * time.Second
)

// watch follows one condition, such as "tank/level is above 90 for 2 s". A condition has one or more comparisons, and a delay. It is true
// while all comparisons are true, and met when it has been true for the delay. The passing of time is not enough: each tag needs a reading
// from the end of the delay or later. So the watch asks for an extra reading then, outside the periods of its tags.
//
//	comparisons  false ... | true .................... | false
//	delay                  |--------|
//	met                             |~~~~~~~~~~~~~~~~~~|
//	             falseAt ^ ^ trueSince                 ^ falseSince
//
// A new watch is neither true nor false. Once each tag has a usable value, evaluate sets either trueSince or falseSince. An unusable
// reading, such as that of a broken sensor, leaves the last result in place. A gap is a time without usable readings. The time of a reading
// is always that of its request.
type watch struct {
	condition   *v1alpha1.TagCondition
	comparisons []v1alpha1.TagComparison
	// inputs has each tag of the comparisons once. inputs[0] is the tag of the first comparison.
	inputs []input
	// purpose decides what an implausible value does (implausible.go).
	purpose purpose
	// mayExplain is true for an interlock that explains an implausible value which meets its comparisons (implausible.go).
	mayExplain bool
	// delayRunsInGaps is true if a gap counts towards the delay. It does for an interlock, which must not trip late. For other conditions
	// the delay pauses, so that unobserved time does not shorten a soak time, for example.
	delayRunsInGaps bool
	// atLeast is true if inputs[0] is the amount that a meter has counted. The first comparison then uses >= instead of >.
	atLeast bool
	// readAgain is true if a meter's value needs a second reading at once, to confirm it.
	readAgain bool
	// hadBadQuality is true if a tag was without a usable value since the last evaluate. That time is a gap, however short it was.
	hadBadQuality bool
	// polled is true if the tags are read at least once in each FeedbackPeriod, whatever their own periods are.
	polled bool
	// began is when the watch was created or restarted. Earlier readings are ignored.
	began time.Time
	// readAt is the time up to which all tags are observed: that of the oldest value at the last evaluate. It is zero before the first.
	readAt time.Time
	// trueSince is the start of the delay. It is zero unless the condition is true. A gap in which the delay pauses makes it later, and
	// time that a previous runtime has observed makes it earlier.
	trueSince time.Time
	// firstTrueAt is the first reading of the present true period, by this runtime or the previous one.
	firstTrueAt time.Time
	// wasFalse is true if the condition has been false at any reading since began.
	wasFalse bool
	// falseSince is the first reading of the present false period. It is zero unless the condition is false.
	falseSince time.Time
	// falseAt is the last reading at which the condition was false, or else began. The condition became true after this time.
	falseAt time.Time
	// requestedAt is the time of the last extra reading.
	requestedAt time.Time
	// previous is the part of the delay that had elapsed in the runtime pod that this runtime replaces, or nil. The next evaluate applies
	// and clears it (progress.go).
	previous *previousDelay
	// continued is true once previous was applied, so that the same time is not added twice.
	continued bool
}

// input is a tag of a condition.
type input struct {
	key runtimeapi.TagKey
	// value is the last usable value, which was requested at readAt.
	value  reading.Value
	readAt time.Time
	// unusable is true if the last reading was not usable.
	unusable bool
	// implausible is true if value is far outside the range of the tag. explained is true if an interlock has tripped on that value.
	implausible, explained bool
	// failedAt is when the unusable or implausible reading was requested.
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
	next.purpose = w.purpose
	next.delayRunsInGaps = w.delayRunsInGaps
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

// unusable reports whether the last reading of a tag was not usable, or is doubted.
func (w *watch) unusable() bool {
	return slices.ContainsFunc(w.inputs, func(in input) bool { return in.unusable || w.doubts(in) })
}

// limit returns the threshold of a comparison: a constant, or the last value of another tag. It returns 0 if there is neither.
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

// usable reports whether a reading is Good, and suits each comparison with its tag. A compared value must have the right type. A value that
// serves as a threshold must be a number within the range of its tag.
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

// record stores the readings of one request, and evaluates the condition if all tags have usable values. It returns false if it has ignored
// all readings, because they are outdated or of other tags.
func (w *watch) record(readings []values.Reading) (recorded bool) {
	for _, r := range readings {
		in := w.input(r.Tag.TagKey)
		if in == nil {
			continue
		}
		if outdated := r.At.Before(w.began) || r.At.Before(in.readAt); outdated {
			continue
		}
		recorded = true
		if w.usable(r) {
			*in = input{key: in.key, value: r.Value, readAt: r.At, period: r.Tag.Period, implausible: r.Tag.Implausible(r.Value)}
		} else {
			// Keep the last usable value.
			in.unusable = true
		}
		if in.unusable || in.implausible {
			in.failedAt = r.At
		}
	}
	if recorded && w.canEvaluate() {
		w.evaluate()
	}
	return recorded
}

// isGap reports whether a tag with a period was not observed between two readings.
func isGap(apart, period time.Duration) bool { return apart > max(gapPeriods*period, minGap) }

// matches reports whether the last values make the condition true.
func (w *watch) matches() bool { return w.matchesAll() || slices.ContainsFunc(w.inputs, w.staysTrueBy) }

// matchesAll reports whether all comparisons are true for the last values.
func (w *watch) matchesAll() bool {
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
	if w.matches() {
		w.recordTrue(oldest, newest, period)
	} else {
		w.recordFalse(oldest, newest)
	}
	w.hadBadQuality = false
	w.readAt = oldest
	w.continuePrevious()
}

// recordTrue begins or continues the delay, after readings from oldest to newest at which the condition is true.
func (w *watch) recordTrue(oldest, newest time.Time, period time.Duration) {
	w.falseSince = time.Time{}
	if w.trueSince.IsZero() {
		w.trueSince = newest
		w.firstTrueAt = newest
		return
	}
	gap := oldest.Sub(w.readAt)
	unobserved := w.hadBadQuality || isGap(gap, period)
	if unobserved && !w.delayRunsInGaps {
		// Move the start of the delay forward by the time without readings.
		// For example, readings 10 s apart with a period of 1 s move it by 9 s.
		w.trueSince = earliest(w.trueSince.Add(max(gap-period, 0)), newest)
	}
}

// recordFalse ends the delay, after readings from oldest to newest at which the condition is false.
func (w *watch) recordFalse(oldest, newest time.Time) {
	w.trueSince = time.Time{}
	w.wasFalse = true
	w.falseAt = oldest
	if w.falseSince.IsZero() {
		w.falseSince = newest
	}
}

// confirms records readings, and reports whether they meet the condition. It is for conditions that serve as proof: that a step of a
// sequence is done, or that the equipment has stopped. A proof must be unbroken, so an unusable reading restarts the delay.
func (w *watch) confirms(readings []values.Reading) bool {
	if recorded := w.record(readings); !recorded {
		return false
	}
	if w.unusable() {
		w.interrupt()
	}
	return w.met()
}

// interrupt discards the elapsed delay. The next reading at which the condition is true starts the delay again.
func (w *watch) interrupt() { w.trueSince = time.Time{} }

// isTrue and isFalse report what the last values show, without the delay. Without values, neither is true.
func (w *watch) isTrue() bool  { return !w.trueSince.IsZero() }
func (w *watch) isFalse() bool { return !w.falseSince.IsZero() }

// met reports whether the comparisons have been true for their delay.
func (w *watch) met() bool { return w.isTrue() && w.readAt.Sub(w.trueSince) >= w.condition.Delay() }

// decided reports whether a new watch has observed its tags for long enough to have a result. If the condition is true from the first
// reading on, it may have been true long before, so "not met" is not reliable at first.
func (w *watch) decided(now time.Time) bool {
	if w.readAt.IsZero() {
		return false
	}
	hasResult := w.wasFalse || w.met()
	// Do not wait for the end of a long delay. After settleLimit, the result is "not met yet".
	return hasResult || now.Sub(w.began) >= settleLimit
}

// due returns when the watch needs an extra reading, or zero if it needs none. retry is the pause before a failed reading is repeated. A
// retry of 0 means no repetition, because the regular readings come soon enough.
func (w *watch) due(retry time.Duration) time.Time {
	if w.readAgain {
		// Any time in the past means at once.
		return w.began
	}
	due := w.readingNeededAt()
	// If the reading was already requested and is still needed, that request has failed.
	requested := !due.IsZero() && !w.requestedAt.Before(due)
	needsRetry := w.unusable() || requested
	switch {
	case retry > 0 && needsRetry:
		// Retry periodically, because the next scheduled reading may come only after the missing value has tripped the condition.
		return w.requestedAt.Add(retry)
	case requested:
		return time.Time{}
	default:
		return due
	}
}

// readingNeededAt returns the time from which a reading can advance the watch, or zero if the regular readings are enough.
func (w *watch) readingNeededAt() time.Time {
	switch {
	case w.readAt.IsZero():
		// The watch needs its first values at once.
		return w.began
	case w.previous != nil:
		// The delay of a previous runtime is added only at a reading, so one is due from the moment when that delay arrived.
		return w.previous.receivedAt
	case w.isTrue() && !w.met():
		// The delay is running, and only a reading at its end can meet the condition.
		return w.trueSince.Add(w.condition.Delay())
	default:
		return time.Time{}
	}
}
