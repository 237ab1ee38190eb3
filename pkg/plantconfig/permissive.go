package plantconfig

import "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// InterlockReading is what the tags of an interlock show, without its delay.
type InterlockReading struct {
	// BadQuality is true if a tag has no good value. Otherwise True is the result of the condition.
	BadQuality, True bool
}

// RefusesStart reports whether an interlock without a bypass refuses START and RESTART.
// The runtime passes new readings for a command. The server passes the last ones for the status.
func RefusesStart(interlock *v1alpha1.Interlock, reading InterlockReading, manual bool) bool {
	switch {
	case manual && ExcusedInManual(interlock, reading.BadQuality):
		return false
	case reading.BadQuality:
		return true
	default:
		// An interlock with "armed: Running" may be true before the start, so it does not refuse it.
		return reading.True && interlock.Armed != v1alpha1.ArmedRunning
	}
}

// ExcusedInManual reports whether a manual run can begin although an interlock is true or has bad quality. That is so if manual runs ignore
// the interlock, or if it has good values and lists in "allows" the tags with which an operator can clear it.
func ExcusedInManual(interlock *v1alpha1.Interlock, badQuality bool) bool {
	tolerated := len(interlock.Allows) > 0 && !badQuality
	return tolerated || interlock.Manual == v1alpha1.ManualIgnore
}
