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

// serverDecisionWindow is the time in which a server that is in contact raises or suppresses an alarm, also after its start.
const serverDecisionWindow = 20 * time.Second

// serverTimeout is the time without a request from the server after which the server counts as unreachable.
const serverTimeout = runtimeapi.Lease

// provisionalDelay is how long a problem must last until the runtime publishes its alarm. The delay lets the server raise the alarm
// first, and hides short interruptions.
const provisionalDelay = runtimeapi.Lease

// provisional is an alarm of the Unit or of a device. Normally the server raises such alarms. While the server is unreachable, the
// runtime publishes them by MQTT in its place, so that operators still learn of holds and failed devices.
//
// For example, the server stops responding at 0 s, and the runtime holds the Unit at 60 s. The runtime publishes the alarm Held a few
// seconds later. The server recovers at 300 s. The runtime keeps the alarm until 320 s, so that the server has time to raise its own.
type provisional struct {
	// since is when the runtime first saw the problem.
	since time.Time
	// missedAt is the last time at which the server was unresponsive before it could decide about the alarm, or zero.
	missedAt time.Time
}

// contactDuration returns how long the server has been in contact to decide about the alarm. That time begins with the problem, and begins
// again after each server outage that has interrupted the decision. It is negative if the server was already unresponsive then.
func (p provisional) contactDuration(now time.Time, sinceContact time.Duration) time.Duration {
	decisionBegan := p.since
	if !p.missedAt.IsZero() {
		decisionBegan = p.missedAt
	}
	lastContact := now.Add(-sinceContact)
	return lastContact.Sub(decisionBegan)
}

// advanced returns the new state of a problem that exists now. p is zero for a new problem.
func (p provisional) advanced(now time.Time, sinceContact time.Duration) provisional {
	p.since = cmp.Or(p.since, now)
	// If the server had enough time before it stopped responding, it has raised the alarm or suppressed it on purpose.
	serverHasDecided := p.contactDuration(now, sinceContact) >= serverDecisionWindow
	if sinceContact > serverTimeout && !serverHasDecided {
		p.missedAt = now
	}
	return p
}

// isDue reports whether the runtime publishes the alarm now.
func (p provisional) isDue(reason string, now time.Time) bool {
	if now.Sub(p.since) < provisionalDelay {
		return false
	}
	if reason == v1alpha1.ReasonNotSafe {
		return true // The server never suppresses this alarm on purpose.
	}
	// missedAt keeps advancing while the server is unresponsive, so the alarm stays until the returned server has had time to decide. If
	// the server has missed nothing, missedAt is zero, and the result is false.
	return now.Sub(p.missedAt) < serverDecisionWindow
}

// updateProvisional updates l.provisional, and returns the alarms of the Unit and its devices that the server may have missed, by name.
func (l *List) updateProvisional(unit string) map[string]runtimeapi.Alarm {
	now := l.options.Clock.Now()
	sinceContact := l.options.SinceContact()
	next := map[string]provisional{}
	missed := map[string]runtimeapi.Alarm{}
	for name, a := range l.problems(unit) {
		p := l.provisional[name].advanced(now, sinceContact)
		next[name] = p
		if p.isDue(a.Reason, now) {
			a.Since = p.since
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
		// If an operator has shelved (silenced) the device's alarm, it cannot stand in for Held.
		return failed && l.published[name].State != v1alpha1.AlarmShelved
	})
}

// problems returns what is wrong with the Unit and its devices now, by the names of their Alarms.
func (l *List) problems(unit string) map[string]runtimeapi.Alarm {
	status := l.options.UnitStatus()
	if !status.IsActiveRuntime {
		return nil
	}
	byName := map[string]runtimeapi.Alarm{}
	add := func(object, reason string, priority v1alpha1.AlarmPriority, summary, instruction string) {
		name := isa18.Name(v1alpha1.AlarmSpec{Name: object, Reason: reason})
		byName[name] = runtimeapi.Alarm{Reason: reason, Priority: string(priority), Summary: summary, Instruction: instruction}
	}
	inOffDelay := false
	if l.options.Moved() {
		_, inOffDelay = l.provisional[isa18.Name(v1alpha1.AlarmSpec{Name: unit, Reason: v1alpha1.ReasonNotSafe})]
	}
	// SafeState is the status of a condition. "Unknown" raises no alarm.
	if status.SafeState == "False" || status.StopFailed || inOffDelay {
		summary := sentence([]string{"NOT SAFE: " + unit, "NOT SAFE: the Unit"}, "may not have stopped")
		add(unit, v1alpha1.ReasonNotSafe, v1alpha1.AlarmHigh, summary, plantconfig.MakeSafeLocally)
	}
	if cause := status.Cause.Cause; cause != "" && cause != v1alpha1.HoldCauseOperator {
		add(unit, isa18.ReasonHeld, v1alpha1.AlarmMedium, sentence([]string{unit}, "is held"), "Remove the cause of the hold.")
	}
	devices := l.options.Failed()
	// Also add the devices that are the cause of an alarm of a tag, because such an alarm is not published itself.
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
