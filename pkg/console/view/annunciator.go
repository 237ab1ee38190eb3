package view

import (
	"cmp"
	"fmt"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// Annunciator remembers the alarms that the user of one page has silenced.
type Annunciator struct {
	// silenced has each occurrence that was Unacknowledged at the last update. Its value is true if the user has silenced it.
	silenced map[Occurrence]bool
}

// Update returns the annunciation of the alarms of a site.
func (n *Annunciator) Update(s *snapshot.Site) Annunciation {
	var out Annunciation
	var newest, mostUrgentActive *Alarm
	// Build a new map, to forget the occurrences that are no longer Unacknowledged.
	silenced := map[Occurrence]bool{}
	for _, alarm := range sortedAlarms(s).list {
		if alarm.shelved() {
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
		if out.Banner == nil {
			out.Banner = alarm
		}
		out.Unacknowledged[alarm.Priority-1]++
		silenced[alarm.Occurrence] = n.silenced[alarm.Occurrence]
		if out.Sound == 0 && !silenced[alarm.Occurrence] {
			out.Sound = alarm.Priority
		}
		if newest == nil || alarm.Since > newest.Since {
			newest = alarm
		}
	}
	n.silenced = silenced
	out.Banner = cmp.Or(out.Banner, mostUrgentActive)
	if newest != nil {
		out.Newest = fmt.Sprintf("Priority %d: %s", newest.Priority, newest.Summary)
	}
	return out
}

// Silence stops the sound of the alarms of the last update.
func (n *Annunciator) Silence() {
	for occurrence := range n.silenced {
		n.silenced[occurrence] = true
	}
}
