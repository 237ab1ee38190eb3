package view

import (
	"cmp"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The stages of an alarm, in the order of the list.
const (
	stageActive = iota
	stageReturned
	stageShelved
)

func (a *Alarm) stage() int {
	switch {
	case a.shelved():
		return stageShelved
	case a.source.Active():
		return stageActive
	default:
		return stageReturned
	}
}

// byUrgency sorts active alarms before returned and shelved ones, then by priority (1 is the highest) and rank, and then the oldest first.
// Acknowledging an alarm does not move it.
func byUrgency(x, y *Alarm) int {
	return cmp.Or(cmp.Compare(x.stage(), y.stage()), cmp.Compare(x.Priority, y.Priority),
		cmp.Compare(frontend.AlarmRank(x.source), frontend.AlarmRank(y.source)), cmp.Compare(x.Since, y.Since), cmp.Compare(x.Name, y.Name))
}

// assignGroups finds alarms that report the same problem for different equipment, such as a low voltage at six pumps. It sets their Group
// to the first of them, so that the page can collapse them into one row. Alarms about unsafe equipment are never grouped, because they
// must stay visible.
func assignGroups(sorted []*Alarm) {
	type groupKey struct {
		kind, reason, tag, interlock string
		limit                        physical.AlarmLimit
		priority, stage              int
	}
	equal := map[groupKey][]*Alarm{}
	for _, alarm := range sorted {
		if spec := &alarm.source.Spec; spec.Reason != physical.ReasonNotSafe && !alarm.shelved() {
			key := groupKey{
				kind: spec.Kind, reason: spec.Reason, tag: runtimeapi.ParseTagKey(spec.Tag).Name, interlock: spec.Interlock,
				limit: spec.Limit, priority: alarm.Priority, stage: alarm.stage(),
			}
			equal[key] = append(equal[key], alarm)
		}
	}
	for _, all := range equal {
		if len(all) >= minGroupSize {
			for _, alarm := range all[1:] {
				alarm.Group = all[0].Name
			}
		}
	}
}
