package units

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// States of an interlock. A bypass does not change them.
const (
	InterlockClear    = "clear"
	InterlockTripped  = "tripped"
	InterlockNotArmed = "not armed"
	InterlockUnknown  = "unknown"
)

// Interlock is an interlock of a Unit with its state. Bypass is nil if it has ended.
type Interlock struct {
	v1alpha1.Interlock
	State string
	// Trip is the entry in the Unit's status, or nil.
	Trip *v1alpha1.TrippedInterlock
}

// Urgent reports whether the interlock is tripped and not bypassed.
func (i Interlock) Urgent() bool { return i.Trip != nil && i.Bypass == nil }

// Interlocks returns the interlocks of a Unit, in the order of its spec.
func Interlocks(unit *v1alpha1.Unit, now time.Time) []Interlock {
	status := &unit.Status
	observed := meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionRuntimeReady) && UnresolvedReferences(unit) == nil
	running := status.State == v1alpha1.UnitRunning
	var all []Interlock
	for _, declared := range unit.Spec.Interlocks {
		interlock := Interlock{Interlock: declared, State: InterlockClear}
		if !declared.BypassedAt(now) {
			interlock.Bypass = nil
		}
		trip := slices.IndexFunc(status.Interlocks, func(trip v1alpha1.TrippedInterlock) bool { return trip.Name == declared.Name })
		switch {
		case trip >= 0:
			interlock.State = InterlockTripped
			interlock.Trip = &status.Interlocks[trip]
		case declared.Armed == v1alpha1.ArmedRunning && !running:
			interlock.State = InterlockNotArmed
		case !observed:
			interlock.State = InterlockUnknown
		}
		all = append(all, interlock)
	}
	return all
}

// UnresolvedReferences returns the condition ReferencesResolved if it is False.
func UnresolvedReferences(unit *v1alpha1.Unit) *metav1.Condition {
	return findCondition(unit, v1alpha1.ConditionReferencesResolved, metav1.ConditionFalse)
}

// describe returns a text such as "tripped 5m ago: tank/level is 93 %, above 90", without the bypass.
func (i Interlock) describe(now time.Time) string {
	if i.Trip != nil && i.Trip.TrippedAt != nil {
		return fmt.Sprintf("%s %s ago: %s", i.State, terminal.Age(now, *i.Trip.TrippedAt), i.Trip.Message)
	}
	if i.Trip != nil {
		return i.State + ": " + i.Trip.Message
	}
	text := i.State + "; trips if " + i.Describe()
	if i.Armed == v1alpha1.ArmedRunning {
		text += ", only while the Unit runs"
	}
	return text
}

func describeBypass(bypass *v1alpha1.InterlockBypass, now time.Time) string {
	return fmt.Sprintf("until %s (%s left): %s",
		bypass.Until.UTC().Format(time.RFC3339), terminal.Age(bypass.Until.Time, metav1.NewTime(now)), bypass.Reason)
}
