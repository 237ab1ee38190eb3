package v1alpha1

import "time"

// MaxSummary is the maximum length of an alarm summary, in characters.
const MaxSummary = 60

// EffectiveDelay returns the delay, or its default. The server does not store the default, because it depends on
// whether the alarm has limits or a list of values, and an edit can change that.
func (a *TagAlarm) EffectiveDelay() time.Duration {
	switch {
	case a.Delay != nil:
		return a.Delay.Duration
	case len(a.In) > 0:
		return 0
	default:
		return 10 * time.Second
	}
}

// Rank returns the number of a priority in ISA-18.2: 1 for High, 2 for Medium, and 3 for Low and unknown ones.
func (p AlarmPriority) Rank() int {
	switch p {
	case AlarmHigh:
		return 1
	case AlarmMedium:
		return 2
	default:
		return 3
	}
}

// Shelvable reports whether users may shelve the alarm. NotSafe must stay on the screen. So must TooManyAlarms,
// because it is the only sign of the alarms that exceed the namespace's limit.
func (a *Alarm) Shelvable() bool {
	return a.Spec.Reason != ReasonNotSafe && a.Spec.Reason != ReasonTooManyAlarms
}

// Active reports whether the alarm condition is still present.
func (a *Alarm) Active() bool { return a.Status.ReturnedAt == nil }

// AwaitsAcknowledgement reports whether the alarm waits for an operator, even if it has ended.
func (a *Alarm) AwaitsAcknowledgement() bool {
	return a.Status.State == AlarmUnacknowledged || a.Status.State == AlarmReturned
}
