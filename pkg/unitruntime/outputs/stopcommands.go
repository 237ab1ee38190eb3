package outputs

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/debt"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// This file decides which devices get their stop commands again, and which count as not taking them. All callers hold the lock.

// retryInputs returns what safeWhen means for the repetition of stop commands.
// safe and unsafe are not opposites: both are false while the runtime waits for a reading, and safe wins if both are true.
func (s *stop) retryInputs(check stopCheck, now time.Time) delivery.Inputs {
	// A false condition that was read before the last command could take effect is no reason to repeat that command.
	stale := check.contradiction != nil && check.contradiction.ReadAt.Before(s.attempt.readAfter())
	uncertain := check.uncertain && !stale
	// A confirmed stop still counts as safe while values are missing.
	safe := check.met || s.state.Phase() == stopstate.Confirmed
	return delivery.Inputs{Now: now, Safe: safe, Unsafe: uncertain || check.attemptExpired}
}

// dueCommands returns the devices whose stop commands must be sent now. s describes the whole Unit, and is adapted to each device.
// dueCommands first records reconnects and safe periods in each delivery, because both allow further repetitions.
func (a *stopAttempt) dueCommands(p *plan, s delivery.Inputs) map[string]bool {
	due := map[string]bool{}
	// refusing has the devices that wait for a retry after a refusal.
	refusing := map[string]bool{}
	retryIsDue := false
	s.TimeToStop = p.config.Logic.TimeToStop()
	for module, d := range a.deliveries {
		device := p.devices[module]
		recordRecovery(d, device)
		if !a.safeSince.IsZero() && !a.lacksSensor {
			d.RecordSafe(s.Now.Sub(a.safeSince))
		}
		ofDevice := s
		ofDevice.Lost = isLost(device)
		if a.lacksSensor && !d.WasSafe && !d.PrecautionsDone() {
			// Repeat the commands as for unsafe equipment, because no sensor has shown their effect.
			ofDevice.Safe = false
			ofDevice.Unsafe = true
		}
		if d.Due(ofDevice) {
			due[module] = true
		}
		if d.AwaitsRetry(ofDevice) {
			refusing[module] = true
			retryIsDue = retryIsDue || due[module]
		}
	}
	// Retry all refusals in one repetition, to keep the order of the steps. One switch may lock the pump and its valve.
	if retryIsDue {
		maps.Copy(due, refusing)
	}
	return due
}

// evaluateDeliveries returns a message for each device that refuses or does not respond to its stop commands. A device is exempt if
// safeWhen is true, and it has either accepted the commands earlier or its own sensor shows the standstill. If an exempt device has refused
// its commands, evaluateDeliveries marks them as no longer needed, unless it has refused its watchdog too.
func (a *stopAttempt) evaluateDeliveries(p *plan, safeWhenMet bool, feedback []conditions.Feedback) []string {
	var failures []string
	for _, module := range slices.Sorted(maps.Keys(a.deliveries)) {
		d := a.deliveries[module]
		if !d.Undeliverable(isLost(p.devices[module])) {
			continue
		}
		// Only a sensor of the device itself can prove that it has stopped without its command.
		hasOwnSensor := slices.ContainsFunc(feedback, func(f conditions.Feedback) bool { return moduleOf(f) == module })
		proven := hasOwnSensor && !a.lacksSensor
		mayStillRun := d.Needed && !proven
		switch {
		case !safeWhenMet, mayStillRun:
			failures = append(failures, describeUndelivered(module, d))
		case d.Refused() && p.writers[module].service.debt != debt.Command:
			// Accept the refusal, because the equipment is safe. Some PLCs refuse to stop equipment that has already stopped.
			d.Needed = false
		}
	}
	return failures
}

// describeUndelivered distinguishes a device that replies to its stop command with an error from one that does not reply.
func describeUndelivered(module string, d *delivery.Tracker) string {
	if d.Refused() || d.Failure.Refusal {
		return fmt.Sprintf("%s does not take its stop command (%s)", module, d.Failure)
	}
	return fmt.Sprintf("%s does not respond, so its stop command may not have arrived (%s)", module, d.Failure)
}

// recordRecovery records that a device has reconnected, or that its program runs again after a halt. The device may be nil.
func recordRecovery(d *delivery.Tracker, device *values.Device) {
	if device != nil {
		d.RecordResume(device.ResumedAt())
		d.RecordRecovery(device.RecoveredFrom())
	}
}
