package alarms

import (
	"cmp"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// serverDecisionTime is the time in which a server that is in contact raises or suppresses an alarm, also after its start.
const serverDecisionTime = 20 * time.Second

// provisional is an alarm of the Unit or of a device. Normally the server raises such alarms. While the server is unreachable, the
// runtime publishes them by MQTT in its place, so that operators still learn of holds and failed devices.
type provisional struct {
	since time.Time
	// missedAt is the last time at which the server was silent before it could decide about the alarm, or zero.
	missedAt time.Time
}

// provisionalAlarms returns the alarms of the Unit and its devices that the server may have missed, by name.
func (l *List) provisionalAlarms(unit string) map[string]runtimeapi.Alarm {
	now := l.options.Clock.Now()
	silence := l.options.Silence()
	next := map[string]provisional{}
	missed := map[string]runtimeapi.Alarm{}
	for name, a := range l.problems(unit) {
		p := l.provisional[name]
		p.since = cmp.Or(p.since, now)
		a.Since = p.since
		// inContactFor is how long the server was in contact while the problem existed. If the server fell silent before it had time to
		// decide, it may have missed the alarm.
		inContactFor := now.Sub(cmp.Or(p.missedAt, p.since)) - silence
		if silence > runtimeapi.Lease && inContactFor < serverDecisionTime {
			p.missedAt = now
		}
		next[name] = p
		// The server never suppresses NotSafe, so it is missing whenever it is not stored.
		mayBeMissed := now.Sub(p.missedAt) < serverDecisionTime || a.Reason == v1alpha1.ReasonNotSafe
		// The wait gives the server time to raise it first, and hides short interruptions.
		if mayBeMissed && now.Sub(a.Since) >= runtimeapi.Lease {
			missed[name] = a
		}
	}
	l.provisional = next
	held := isa18.Name(v1alpha1.AlarmSpec{Name: unit, Reason: isa18.ReasonHeld})
	if _, isMissed := missed[held]; isMissed && l.deviceSuppresses(held) {
		delete(missed, held)
	}
	return missed
}

// deviceSuppresses reports whether a failed device has caused the hold. As in the server, its alarm then replaces the alarm Held, whose
// name is the argument. An alarm Held that is already published is never suppressed.
func (l *List) deviceSuppresses(held string) bool {
	if published, exists := l.published[held]; exists && published.Active() {
		return false
	}
	return slices.ContainsFunc(l.options.Holding(), func(device string) bool {
		name := isa18.Name(v1alpha1.AlarmSpec{Name: device, Reason: isa18.ReasonNotOnline})
		_, failed := l.provisional[name]
		return failed && l.published[name].State != v1alpha1.AlarmShelved
	})
}

// problems returns what is wrong with the Unit and its devices now, by the names of their Alarms.
func (l *List) problems(unit string) map[string]runtimeapi.Alarm {
	standing := l.options.Standing()
	if !standing.IsActiveRuntime {
		return nil
	}
	byName := map[string]runtimeapi.Alarm{}
	add := func(object, reason string, priority v1alpha1.AlarmPriority, summary, instruction string) {
		name := isa18.Name(v1alpha1.AlarmSpec{Name: object, Reason: reason})
		byName[name] = runtimeapi.Alarm{Reason: reason, Priority: string(priority), Summary: summary, Instruction: instruction}
	}
	if standing.SafeState == "False" || standing.StopFailed {
		summary := sentence([]string{"NOT SAFE: " + unit, "NOT SAFE: the Unit"}, "may not have stopped")
		add(unit, v1alpha1.ReasonNotSafe, v1alpha1.AlarmHigh, summary, plantconfig.MakeSafeLocally)
	}
	if cause := standing.Cause.Cause; cause != "" && cause != v1alpha1.HoldCauseOperator {
		add(unit, isa18.ReasonHeld, v1alpha1.AlarmMedium, sentence([]string{unit}, "is held"), "Remove the cause of the hold.")
	}
	devices := l.options.Failed()
	for _, e := range l.entries {
		device := e.Cause.IOModule
		causedByDevice := e.Active() && device != ""
		if causedByDevice && !slices.Contains(devices, device) {
			devices = append(devices, device)
		}
	}
	for _, device := range devices {
		add(device, isa18.ReasonNotOnline, v1alpha1.AlarmMedium, sentence([]string{device}, "has failed"), "Check the device.")
	}
	return byName
}
