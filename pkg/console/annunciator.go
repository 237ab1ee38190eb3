package console

import (
	"cmp"
	"fmt"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Annunciation is what every page shows and sounds of the alarms. Shelved alarms are not part of it.
type Annunciation struct {
	// Active and Returned count the alarms of each priority. Unacknowledged counts the active ones that wait for an operator.
	Active         [priorities]int `json:"active"`
	Returned       [priorities]int `json:"returned"`
	Unacknowledged [priorities]int `json:"unacknowledged"`
	// Sound is the priority that the page sounds, or 0.
	Sound int `json:"sound,omitempty"`
	// Newest is the newest unacknowledged alarm. Screen readers announce it.
	Newest string `json:"newest,omitempty"`
	// Banner is the most urgent unacknowledged alarm, else the most urgent one that is still active.
	Banner *Alarm `json:"banner,omitempty"`
}

// annunciator remembers the alarms that the user of one page has silenced.
type annunciator struct {
	// silenced has each occurrence that was Unacknowledged at the last update. Its value is true if the user has silenced it.
	silenced map[Occurrence]bool
}

// update returns the annunciation of alarms, which are sorted by urgency.
func (n *annunciator) update(sorted []*Alarm) Annunciation {
	var out Annunciation
	var newest, mostUrgentActive *Alarm
	// Build a new map, to forget the occurrences that are no longer Unacknowledged.
	silenced := map[Occurrence]bool{}
	for _, alarm := range sorted {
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

// silence stops the sound of the alarms of the last update.
func (n *annunciator) silence() {
	for occurrence := range n.silenced {
		n.silenced[occurrence] = true
	}
}
