package alarm

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// One fault often raises many alarms. This file arranges the conditions of a namespace as trees of causes and consequences. Only the root
// of each tree gets an Alarm, which lists the consequences that it suppresses. For example:
//
//	a node is not ready → its devices are not measured → the pump is not Online → the Unit is held

const (
	// A group has conditions that probably share a fault, such as the devices behind one gateway. The first of them counts as the cause of
	// those that begin within groupWindow. A condition that begins later becomes another cause in the group.
	groupWindow = 30 * time.Second
	// maxGroupCauses limits the number of causes in one group, because each further condition is compared with all of them.
	maxGroupCauses = 100
)

// rootCause is an alarm condition and the conditions that it suppresses.
type rootCause struct {
	*alarmCondition
	consequences []*alarmCondition
	// urgency is the priority that the Alarm gets: the highest among the condition and its consequences. So a Low cause cannot hide a High
	// consequence.
	urgency v1alpha1.AlarmPriority
}

// addConsequence adds a consequence. A consequence that still waits may be a glitch, so it does not raise the urgency.
func (rc *rootCause) addConsequence(cond *alarmCondition) {
	rc.consequences = append(rc.consequences, cond)
	if cond.waitOver && cond.priority.Rank() < rc.urgency.Rank() {
		rc.urgency = cond.priority
	}
}

// rootCausesOf returns the root causes of a namespace, the most urgent first. It changes no condition.
func rootCausesOf(all alarmConditions) []*rootCause {
	sorted := slices.SortedFunc(maps.Values(all), compareConditions)
	parents := chooseParents(sorted, all)
	// getsAlarm has the conditions that get an Alarm if they are the root of a tree.
	getsAlarm := map[*alarmCondition]bool{}
	for _, cond := range sorted {
		getsAlarm[cond] = cond.due && all.needsAlarm(cond)
	}
	for _, cond := range sorted {
		// An immediate condition, such as a hold, must be visible now, but its root may still be waiting. So choose its parent again, and
		// give the resulting root an Alarm at once. Without a parent, the condition itself is that root.
		if cond.immediate && !cond.ended() {
			parents[cond] = all.visibleCause(cond, parents, getsAlarm)
			getsAlarm[rootOf(cond, parents)] = true
		}
	}
	rootCauses := groupByRoot(sorted, parents, getsAlarm)
	// The budget is allocated in this order. Exempt root causes come first.
	slices.SortStableFunc(rootCauses, func(a, b *rootCause) int {
		return cmp.Or(trueFirst(exempt(a.source), exempt(b.source)), a.urgency.Rank()-b.urgency.Rank())
	})
	return rootCauses
}

// groupByRoot returns a root cause for each root that gets an Alarm, with all other conditions of its tree as consequences. parents has the
// cause of each condition that is not a root.
func groupByRoot(sorted []*alarmCondition, parents map[*alarmCondition]*alarmCondition, getsAlarm map[*alarmCondition]bool) []*rootCause {
	byRoot := map[*alarmCondition]*rootCause{}
	var rootCauses []*rootCause
	for _, cond := range sorted {
		if parents[cond] == nil && getsAlarm[cond] {
			byRoot[cond] = &rootCause{alarmCondition: cond, urgency: cond.priority}
			rootCauses = append(rootCauses, byRoot[cond])
		}
	}
	for _, cond := range sorted {
		root := rootOf(cond, parents)
		// If the root still waits, so do its consequences.
		if rc := byRoot[root]; rc != nil && root != cond {
			rc.addConsequence(cond)
		}
	}
	return rootCauses
}

func rootOf(cond *alarmCondition, parents map[*alarmCondition]*alarmCondition) *alarmCondition {
	for parents[cond] != nil {
		cond = parents[cond]
	}
	return cond
}

// visibleCause returns the cause under which to list a condition that the operator must see at once, or nil if the condition needs its own
// Alarm. Take a Unit that a failed pump has held:
//   - If the tree of the pump gets an Alarm anyway, the hold is listed there.
//   - If the pump's condition still waits and the hold is new, the pump stays the cause, and the caller gives it an Alarm early. A fault
//     that has held a Unit is no harmless glitch.
//   - If the pump's condition still waits and the hold was shown before, the hold gets its own Alarm. The pump's finding may be left over
//     from a repair, and about to end. The same applies if the root of the tree is a mere symptom.
func (all alarmConditions) visibleCause(
	cond *alarmCondition, parents map[*alarmCondition]*alarmCondition, getsAlarm map[*alarmCondition]bool,
) *alarmCondition {
	for _, source := range cond.causes {
		if cause := all[source]; cause.suppresses(cond) && getsAlarm[rootOf(cause, parents)] {
			return cause
		}
	}
	if cond.handled || rootOf(cond, parents).symptomOnly {
		return nil
	}
	return parents[cond]
}

// needsAlarm reports whether a condition has an Alarm, or needs one unless a cause suppresses it.
func (all alarmConditions) needsAlarm(cond *alarmCondition) bool {
	return cond.hasActiveAlarm() || all.needsNewAlarm(cond)
}

// needsNewAlarm reports whether a condition without an active Alarm needs one if nothing suppresses it.
func (all alarmConditions) needsNewAlarm(cond *alarmCondition) bool {
	if cond.ended() {
		// A fault that is over needs an Alarm only if the operator has never seen it.
		return !cond.handled && !cond.symptomOnly
	}
	if !cond.symptomOnly {
		return true
	}
	// The condition is only a symptom. It needs an Alarm while its cause lasts without suppressing it, as a shelved cause does.
	isActive := func(source v1alpha1.AlarmSpec) bool { return all[source] != nil && !all[source].ended() }
	return slices.ContainsFunc(cond.causes, isActive)
}

// chooseParents returns the parent of each suppressed condition in its tree: the one cause under which the condition is listed.
func chooseParents(sorted []*alarmCondition, all alarmConditions) map[*alarmCondition]*alarmCondition {
	parents := map[*alarmCondition]*alarmCondition{}
	// The order decides which condition of a group becomes the cause: conditions with an active Alarm come first, then those that still
	// last, then the oldest. So the cause stays the same when a more urgent condition joins.
	bySeniority := slices.Clone(sorted)
	slices.SortStableFunc(bySeniority, func(a, b *alarmCondition) int {
		return cmp.Or(
			trueFirst(a.hasActiveAlarm(), b.hasActiveAlarm()),
			trueFirst(!a.ended(), !b.ended()),
			a.beganAt().Compare(b.beganAt()),
		)
	})
	// A condition takes the first of its declared causes that can suppress it. Without one, it joins a condition of its group (such as the
	// devices behind one gateway) that began at about the same time. Otherwise it is added to groupCauses, for later conditions to join.
	groupCauses := map[string][]*alarmCondition{}
	for _, cond := range bySeniority {
		explains := func(source v1alpha1.AlarmSpec) bool { return all[source].suppresses(cond) }
		beganWith := func(first *alarmCondition) bool {
			return first.suppresses(cond) && first.beganAt().Sub(cond.beganAt()).Abs() <= groupWindow
		}
		if i := slices.IndexFunc(cond.causes, explains); i >= 0 {
			parents[cond] = all[cond.causes[i]]
			continue
		}
		if cond.group == "" || !all.needsAlarm(cond) {
			continue
		}
		if i := slices.IndexFunc(groupCauses[cond.group], beganWith); i >= 0 {
			parents[cond] = groupCauses[cond.group][i]
		} else if len(groupCauses[cond.group]) < maxGroupCauses {
			groupCauses[cond.group] = append(groupCauses[cond.group], cond)
		}
	}
	return parents
}

// suppresses reports whether cond can stand for a consequence, so that the consequence needs no Alarm. cond is nil if the possible cause
// has no finding.
func (cond *alarmCondition) suppresses(consequence *alarmCondition) bool {
	switch {
	case cond == nil, cond.shelved(), consequence.shelved():
		// A shelved cause would silence its consequences too. A shelved consequence would lose its shelving if its Alarm were deleted.
		return false
	case consequence.hasActiveAlarm() && consequence.source.Reason == isa18.ReasonHeld:
		// Keep an existing Alarm Held. A hold outlasts its cause, so a suppressed Alarm would be raised again after the repair.
		return false
	case consequence.hasActiveAlarm():
		// The operator already sees the consequence. Replace its Alarm only with a cause that has proven to last.
		bothActive := !cond.ended() && !consequence.ended()
		return bothActive && cond.waitOver
	case consequence.ended():
		// An ended consequence must be shown once. A cause that has ended and was already shown gets no further write that could list it.
		causeCanShowIt := !cond.ended() || !cond.handled
		return causeCanShowIt && !consequence.handled
	default:
		// The consequence lasts and has no active Alarm. Any cause that lasts can list it.
		return !cond.ended()
	}
}

// compareConditions sorts by priority. Tags come after the alarms of whole objects.
func compareConditions(a, b *alarmCondition) int {
	return cmp.Or(a.priority.Rank()-b.priority.Rank(), compareSources(a.source, b.source))
}

func compareSources(a, b v1alpha1.AlarmSpec) int {
	return cmp.Or(strings.Compare(a.Tag, b.Tag), strings.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name),
		strings.Compare(a.Reason, b.Reason), strings.Compare(a.Interlock, b.Interlock), cmp.Compare(a.Limit, b.Limit))
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	default:
		return 1
	}
}
