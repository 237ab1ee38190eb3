package v1alpha1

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

// Active reports whether the cause of the alarm lasts.
func (a *Alarm) Active() bool { return a.Status.ReturnedAt == nil }

// AwaitsAcknowledgement reports whether the alarm waits for an operator, also if it has ended.
func (a *Alarm) AwaitsAcknowledgement() bool {
	return a.Status.State == AlarmUnacknowledged || a.Status.State == AlarmReturned
}
