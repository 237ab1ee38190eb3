package view

import (
	"cmp"
	"fmt"
	"maps"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// Annunciator remembers the alarms that the user of one page has silenced.
type Annunciator struct {
	// waiting has the priority of each occurrence that was Unacknowledged at the last update. silenced has those of the last Silence.
	waiting, silenced map[Occurrence]int
}

// Update returns the annunciation of the alarms of a site.
func (n *Annunciator) Update(s *snapshot.Site) Annunciation {
	var out Annunciation
	var newest, mostUrgentActive *Alarm
	n.waiting = map[Occurrence]int{}
	for _, alarm := range sortedAlarms(s).list {
		if alarm.shelved() {
			out.Shelved++
			continue
		}
		if alarm.stage() == stageReturned {
			out.Returned[alarm.Priority-1]++
			continue
		}
		out.Active[alarm.Priority-1]++
		mostUrgentActive = cmp.Or(mostUrgentActive, alarm)
		if alarm.State != physical.AlarmUnacknowledged {
			continue
		}
		out.Banner = cmp.Or(out.Banner, alarm)
		out.Unacknowledged[alarm.Priority-1]++
		n.waiting[alarm.Occurrence] = alarm.Priority
		// An alarm that has become more urgent sounds again. 1 is the highest priority.
		if silencedAt, silenced := n.silenced[alarm.Occurrence]; out.Sound == 0 && (!silenced || alarm.Priority < silencedAt) {
			out.Sound = alarm.Priority
		}
		if newest == nil || alarm.Since > newest.Since {
			newest = alarm
		}
	}
	maps.DeleteFunc(n.silenced, func(occurrence Occurrence, _ int) bool { return n.waiting[occurrence] == 0 })
	out.Banner = cmp.Or(out.Banner, mostUrgentActive)
	if newest != nil {
		out.Newest = fmt.Sprintf("Priority %d: %s", newest.Priority, newest.Summary)
	}
	return out
}

// Silence stops the sound of the alarms of the last update.
func (n *Annunciator) Silence() { n.silenced = maps.Clone(n.waiting) }
