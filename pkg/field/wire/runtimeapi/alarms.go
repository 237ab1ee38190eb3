package runtimeapi

import (
	"encoding/json"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const (
	// MaxAlarms is the maximum number of alarms that a runtime sends in a ReportedState.
	MaxAlarms = 32
	// MaxListedAlarms and MaxAlarmListBytes limit an AlarmList. Users who can edit a namespace control its runtimes, and the server serves
	// all namespaces.
	MaxListedAlarms   = 20_000
	MaxAlarmListBytes = 8 << 20
)

// Alarm is a tag that is outside a limit or has a bad measurement, or an output that differs from what was written.
type Alarm struct {
	TagKey
	// Reason is the kind of the alarm, such as OutsideLimits.
	Reason string `json:"reason"`
	// Limit is the limit that the value exceeds, if the reason is OutsideLimits.
	Limit v1alpha1.AlarmLimit `json:"limit,omitempty"`
	// Message names the limit, for example "above 80 bar", or "true" for a bool. It does not follow the value: the controllers store it.
	Message string `json:"message"`
	// Priority is High, Medium or Low.
	Priority string `json:"priority"`
	// Instruction is what the operator does.
	Instruction string `json:"instruction"`
	// Since is when the value left the limit, by the runtime's clock, in whole seconds. Another time means another occurrence.
	Since time.Time `json:"since"`
}

// AlarmID identifies an alarm of a Unit in all its occurrences.
type AlarmID struct {
	TagKey
	Reason string
	Limit  v1alpha1.AlarmLimit
}

// ID returns the identity of the alarm.
func (a Alarm) ID() AlarmID { return AlarmID{a.TagKey, a.Reason, a.Limit} }

// AlarmList has the active alarms of a Unit, the most urgent first.
type AlarmList struct {
	// BootID is that of the runtime. Revision increases with every change of the list since its start.
	BootID   string  `json:"bootID,omitempty"`
	Revision int64   `json:"revision,omitempty"`
	Alarms   []Alarm `json:"alarms,omitempty"`
	// Count includes the alarms that do not fit into the list.
	Count int `json:"count,omitempty"`
}

// Fitted returns the list with the first alarms that fit into a message.
func (l AlarmList) Fitted() AlarmList {
	const otherFields = 1 << 10
	size := otherFields
	for i, alarm := range l.Alarms {
		// Encoding fails only for years above 9999, and then the whole message fails.
		text, _ := json.Marshal(alarm)
		if size += len(text) + len(","); size > MaxAlarmListBytes || i == MaxListedAlarms {
			l.Alarms = l.Alarms[:i]
			break
		}
	}
	return l
}
