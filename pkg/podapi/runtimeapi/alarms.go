package runtimeapi

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const (
	// MaxAlarms is the maximum number of alarms that a runtime sends in a ReportedState.
	MaxAlarms = 32
	// MaxListedAlarms limits the entries of an AlarmList. It protects the server, which all namespaces share, from a runtime that
	// a user of one namespace has manipulated.
	MaxListedAlarms = 20_000
	// MaxAlarmListBytes limits the size of an encoded AlarmList, for the same reason.
	MaxAlarmListBytes = 8 << 20
	// MaxStoredAlarmsBytes limits StoredAlarms, which can contain an AlarmList.
	MaxStoredAlarmsBytes = 2 * MaxAlarmListBytes
)

// Alarm is the last occurrence of an alarm of a tag. The runtime lists it until it has ended and the server has dismissed it.
type Alarm struct {
	TagKey
	// Reason is OutsideLimits, AbnormalState, BadMeasurement or ValueLost.
	Reason string `json:"reason"`
	// Limit is the limit that the value exceeds, if the reason is OutsideLimits.
	Limit v1alpha1.AlarmLimit `json:"limit,omitempty"`
	// Occurrence is status.occurrenceID. The next runtime keeps it. It has the form SERIES.NUMBER: an occurrence that replaces another one
	// in the list has the same series and the next number.
	Occurrence string `json:"occurrence"`
	// Priority is High, Medium or Low.
	Priority string `json:"priority"`
	// Summary, Instruction and Details are those of the Alarm. They do not change with the measured value, because each change would
	// cause a write of the Alarm object.
	Summary     string `json:"summary"`
	Instruction string `json:"instruction"`
	Details     string `json:"details,omitempty"`
	// Value is the value that crossed the limit, with its text or unit. It is for the journal: the Alarm has it in Details.
	Value string `json:"value,omitempty"`
	// Since is when the value left its normal range, and Until when it returned, by the runtime's clock. Neither includes the delay.
	// Until is zero while the alarm is active.
	Since time.Time `json:"since"`
	Until time.Time `json:"until,omitzero"`
	// Cause is set if the alarm is only the consequence of another problem.
	Cause AlarmCause `json:"cause,omitzero"`
}

// AlarmCause explains an alarm, which is then a consequence. At most one field is set.
type AlarmCause struct {
	// IOModule is the device of a bad measurement, if it delivers no values. The runtime usually knows that some seconds before the
	// device has an Alarm, and a short interruption raises none. The bad measurement ends as soon as the values return.
	IOModule string `json:"ioModule,omitempty"`
	// Limit is the outer limit of the same tag. It stays set if the value has returned from both limits, so the outer alarm may end first.
	Limit v1alpha1.AlarmLimit `json:"limit,omitempty"`
}

// Active reports whether the occurrence lasts.
func (a Alarm) Active() bool { return a.Until.IsZero() }

// IsConsequence reports whether the runtime knows a cause.
func (a Alarm) IsConsequence() bool { return a.Cause != AlarmCause{} }

// CountSince returns the number of occurrences after a stored one, up to and including this one. It is at least 1. stored may be empty.
func (a Alarm) CountSince(stored string) int32 {
	series, number := SplitOccurrence(a.Occurrence)
	if storedSeries, storedNumber := SplitOccurrence(stored); storedSeries == series {
		number -= storedNumber
	}
	return max(number, 1)
}

// SplitOccurrence returns the series and the number of an occurrence. The number is from 0 to 65535, also for invalid text.
func SplitOccurrence(occurrence string) (series string, number int32) {
	series, text, _ := strings.Cut(occurrence, ".")
	parsed, _ := strconv.ParseUint(text, 10, 16)
	return series, int32(parsed)
}

// AlarmID identifies an alarm of a Unit in all its occurrences.
type AlarmID struct {
	TagKey
	Reason string
	Limit  v1alpha1.AlarmLimit
}

// ID returns the identity of the alarm.
func (a Alarm) ID() AlarmID { return AlarmID{a.TagKey, a.Reason, a.Limit} }

// AlarmList has the alarms of a Unit's tags: the active ones before those that have ended, and the most urgent first.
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
		size += len(text) + len(",")
		if size > MaxAlarmListBytes || i == MaxListedAlarms {
			l.Alarms = l.Alarms[:i]
			break
		}
	}
	return l
}

// StoredAlarms is what the server knows about the alarms of a Unit. It sends them to the active runtime after each change.
type StoredAlarms struct {
	// Alarms are the Alarm objects of the Unit and of the devices that it requires, and their causes. The runtime publishes them.
	Alarms []StoredAlarm `json:"alarms,omitempty"`
	// Dismissed has the occurrences in the runtime's list that need no further write: they are suppressed, or their end is stored. The
	// runtime removes those that have ended from its list. Until then, the server must not raise them again.
	Dismissed []string `json:"dismissed,omitempty"`
	// Previous is the last list of the previous runtime, until this one reports AlarmsKnown. It also has the suppressed alarms.
	Previous []Alarm `json:"previous,omitempty"`
}

// AlarmNormal is the state that a runtime publishes for an alarm that no longer has an Alarm.
const AlarmNormal v1alpha1.AlarmState = "Normal"

// StoredAlarm is an Alarm object. Its tag is empty unless the source is a tag, and it has no cause.
type StoredAlarm struct {
	Alarm
	// AlarmName is the name of the object. TagKey has the name of the tag.
	AlarmName string              `json:"alarmName"`
	State     v1alpha1.AlarmState `json:"state"`
}
