package plantconfig

import "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// InterlockReading is what the tags of an interlock show, without its delay.
type InterlockReading struct {
	// Blind is true if a tag has no good value. Otherwise True is the result of the condition.
	Blind, True bool
}

// RefusesStart reports whether an interlock without a bypass refuses START and RESTART.
// The runtime passes new readings for a command. The server passes the last ones for the status.
func RefusesStart(interlock *v1alpha1.Interlock, reading InterlockReading, manual bool) bool {
	switch {
	case manual && ExcusedInManual(interlock, reading.Blind):
		return false
	case reading.Blind:
		return true
	default:
		return reading.True && interlock.Armed != v1alpha1.ArmedRunning
	}
}

// ExcusedInManual reports whether a manual run can begin although an interlock is true or blind.
func ExcusedInManual(interlock *v1alpha1.Interlock, blind bool) bool {
	tolerated := len(interlock.Allows) > 0 && !blind
	return tolerated || interlock.Manual == v1alpha1.ManualIgnore
}
