package conditions

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// offDelay is how long a condition must be false before it has cleared. Waves and noise cross a limit many times.
const offDelay = 5 * time.Second

// interlock decides whether a condition that holds the Unit is tripped. It trips when the condition is met, or when one of its tags is
// blind for too long, which means without a usable value.
type interlock struct {
	watch
	name string
	// whileRunning is true if the interlock is armed only in the state Running.
	whileRunning bool
	// ignoredInManual is true if a manual run does not check the interlock.
	ignoredInManual bool
	// tolerated is true if a manual run began with a true condition, for example to drain a full tank. The interlock then does not hold
	// the Unit until it has cleared once.
	tolerated bool
	// clearsAt is the end of the off delay.
	clearsAt time.Time
	// blindSince has the time at which each blind tag lost its usable value.
	blindSince map[runtimeapi.TagKey]time.Time
	// known is true once the interlock was decided.
	known bool
	// trip is set while the interlock is tripped. It stays until a verdict has reported it, so that a short trip is not lost.
	trip     *v1alpha1.TrippedInterlock
	tripAt   time.Time
	onset    onset
	reported bool
}

// onset is when an interlock has tripped at the equipment.
type onset struct {
	// since is when its condition began.
	since time.Time
	// The exact time of the trip is between two readings: earliest and latest.
	earliest, latest time.Time
}

func newInterlock(name string, condition *v1alpha1.TagCondition, now time.Time) *interlock {
	i := &interlock{watch: newWatch(condition, now), name: name, blindSince: map[runtimeapi.TagKey]time.Time{}}
	// Time without readings must not shorten the delay of completeWhen, such as a soak time.
	i.countsGaps = name != v1alpha1.ObjectCompleteWhen
	return i
}

func (i *interlock) armed(run Run) bool {
	if !i.whileRunning {
		return true
	}
	ignored := run.Manual != nil && i.ignoredInManual
	return run.State == isa88.Running && !ignored
}

// missed reports whether a short spike, which a subscription has reported between two readings, meets the condition. That applies only to
// one comparison without a delay: a spike shows neither a duration nor the values of other tags at the same time.
func (i *interlock) missed(change values.Reading) bool {
	hasOneComparison := len(i.inputs) == 1 && len(i.comparisons) == 1
	if !hasOneComparison || i.condition.Delay() != 0 {
		return false
	}
	happenedWhileFalse := i.isFalse() && !change.At.Before(i.falseSince)
	if change.Tag.TagKey != i.inputs[0].key || !happenedWhileFalse {
		return false
	}
	matches, typeFits := Compare(i.comparisons[0], change.Value, i.limit(i.comparisons[0]))
	return matches && typeFits
}

// followOffDelay restarts the off delay while the condition is true, and ends the tolerance after that delay.
func (i *interlock) followOffDelay(now time.Time) {
	if i.isTrue() || i.trippedByValue() {
		i.clearsAt = now.Add(offDelay)
	}
	if i.isFalse() && !i.recentlyTrue(now) {
		i.tolerated = false
	}
}

// recentlyTrue reports whether the condition has been true within the off delay.
func (i *interlock) recentlyTrue(now time.Time) bool { return i.isTrue() || now.Before(i.clearsAt) }

// trippedByValue reports whether the condition has tripped the interlock, and not a missing value.
func (i *interlock) trippedByValue() bool { return i.trip != nil && i.trip.BlindTag == "" }

// setTripped trips the interlock, unless it already is. So the message keeps the first value. A trip by a value replaces a blind one.
func (i *interlock) setTripped(now time.Time, at onset, message, blindTag string) {
	isFirstTripByValue := blindTag == "" && !i.trippedByValue()
	if i.trip == nil || isFirstTripByValue {
		since := metav1.NewTime(now).Rfc3339Copy()
		i.trip = &v1alpha1.TrippedInterlock{Name: i.name, Message: message, TrippedAt: &since, BlindTag: blindTag}
		i.tripAt = now
		i.onset = at
		i.reported = false
	}
}
