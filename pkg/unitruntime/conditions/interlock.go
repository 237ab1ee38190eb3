package conditions

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// OffDelay is how long a condition still counts as recently true after it has become false. Without it, waves in a tank or noise would end
// and begin the condition many times.
const OffDelay = 5 * time.Second

// interlock is a protective condition, such as "tank/level is above 90 for 2 s". When it trips, the runtime holds the Unit. The embedded
// watch shows whether the condition is true, and whether it is met: true for its delay.
//
// An interlock can trip only while it is armed. A trip has this lifecycle:
//   - setTripped sets trip, because the condition is met, or because a tag has bad quality for too long.
//   - Monitor.Evaluate includes the trip in its result, and sets reported.
//   - Only then can the Monitor remove the trip, when the tags have values and the condition is not met. So a short trip is not lost.
//
// completeWhen, the condition that ends a run, also uses this type, but trips only on bad quality.
type interlock struct {
	watch
	name string
	// whileRunning is true if the interlock is armed only in the state Running.
	whileRunning bool
	// ignoredInManual is true if the interlock does not apply in a manual run.
	ignoredInManual bool
	// hasAllows is true if the interlock names the tags with which a manual run can clear it.
	hasAllows bool
	// tolerated is true if a manual run began with a true condition, for example to drain a full tank. The interlock then does not hold the
	// Unit, until its condition has once been false for OffDelay.
	tolerated bool
	// clearsAt is OffDelay after the last time at which the condition was true.
	clearsAt time.Time
	// badSince has the time at which each tag lost its usable value.
	badSince map[runtimeapi.TagKey]time.Time
	// known is true once the tags were observed for long enough to show whether the interlock is tripped.
	known bool
	// trip is nil unless the interlock is tripped.
	trip *v1alpha1.TrippedInterlock
	// tripAt is when the runtime noticed the trip.
	tripAt time.Time
	// onset is when the trip happened at the equipment.
	onset onset
	// reported is true once Monitor.Evaluate has returned the trip.
	reported bool
}

// onset is when an interlock has tripped at the equipment.
type onset struct {
	// since is the first reading at which the condition was true, before its delay.
	since time.Time
	// Tags are polled, so the exact time of the trip is unknown. It is between earliest and latest.
	earliest, latest time.Time
}

func newInterlock(name string, condition *v1alpha1.TagCondition, now time.Time) *interlock {
	i := &interlock{watch: newWatch(condition, now), name: name, badSince: map[runtimeapi.TagKey]time.Time{}}
	// Time without readings counts towards the delay of an interlock, so that it does not trip late. It does not count for completeWhen,
	// where it would shorten a soak time, for example.
	i.delayRunsInGaps = name != v1alpha1.ObjectCompleteWhen
	i.purpose = protects
	if name == v1alpha1.ObjectCompleteWhen {
		i.purpose = completes
	}
	return i
}

// armed reports whether the interlock can trip in the current state of the Unit.
func (i *interlock) armed(run Run) bool {
	if i.name == v1alpha1.ObjectCompleteWhen {
		// A completeWhen without a value holds only an automatic run. In a manual run, the operator decides when to stop.
		return isa88.Holdable(run.State) && run.Manual == nil
	}
	if !i.whileRunning {
		return true
	}
	ignored := run.Manual != nil && i.ignoredInManual
	return run.State == isa88.Running && !ignored
}

// mainComparisonIsTrue reports whether the last values meet the condition without its comparisons in "and".
func (i *interlock) mainComparisonIsTrue() bool {
	isTrue, _ := Compare(i.comparisons[0], i.inputs[0].value, i.limit(i.comparisons[0]))
	return isTrue
}

// metBySpike reports whether a value that an OPC UA subscription has reported between two readings meets the condition. That applies only
// to one comparison without a delay: a spike shows neither a duration nor the values of other tags at the same time.
func (i *interlock) metBySpike(change values.Reading) bool {
	hasOneComparison := len(i.inputs) == 1 && len(i.comparisons) == 1
	if !hasOneComparison || i.condition.Delay() != 0 {
		return false
	}
	// Ignore a spike from before the condition became false, because it would repeat a trip that has ended.
	happenedWhileFalse := i.isFalse() && !change.At.Before(i.falseSince)
	if change.Tag.TagKey != i.inputs[0].key || !happenedWhileFalse {
		return false
	}
	matches, typeFits := Compare(i.comparisons[0], change.Value, i.limit(i.comparisons[0]))
	return matches && typeFits
}

// followOffDelay postpones clearsAt while the condition is true. Once the condition has been false until clearsAt, the interlock is no
// longer tolerated, and protects the manual run again.
func (i *interlock) followOffDelay(now time.Time) {
	if i.isTrue() || i.trippedByValue() {
		i.clearsAt = now.Add(OffDelay)
	}
	if i.isFalse() && !i.recentlyTrue(now) {
		i.tolerated = false
	}
}

// recentlyTrue reports whether the condition has been true within the off delay.
func (i *interlock) recentlyTrue(now time.Time) bool { return i.isTrue() || now.Before(i.clearsAt) }

// trippedByValue reports whether the condition has tripped the interlock, and not a missing value.
func (i *interlock) trippedByValue() bool { return i.trip != nil && i.trip.BadQualityTag == "" }

// setTripped trips the interlock. badTag is the tag without a value, or "" if a value has met the condition. An existing trip stays, so
// that its message keeps the first value. The exception is a trip on bad quality, which a trip by a value replaces.
func (i *interlock) setTripped(now time.Time, at onset, message, badTag string) {
	isFirstTripByValue := badTag == "" && !i.trippedByValue()
	if i.trip == nil || isFirstTripByValue {
		since := metav1.NewTime(now).Rfc3339Copy()
		i.trip = &v1alpha1.TrippedInterlock{Name: i.name, Message: message, TrippedAt: &since, BadQualityTag: badTag}
		i.tripAt = now
		i.onset = at
		i.reported = false
	}
}
