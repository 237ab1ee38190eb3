package stop

import (
	"maps"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// Due returns the devices whose stop commands must be sent now. It first records reconnects and safe periods, because both allow further
// repetitions. confirmed is true for a confirmed stop, which still counts as safe while values are missing.
func (a *Attempt) Due(check Check, confirmed bool) map[string]bool {
	// A runtime that took over a finished hold reads safeWhen before it sends any command. A stop command can briefly make safeWhen false,
	// so a later reading would not show whether the equipment was still running at the takeover.
	if a.lateTakeover && !check.Uncertain && !check.Met {
		return nil
	}
	// A false condition that was read before the last command could take effect is no reason to repeat that command.
	stale := check.Moves && check.MovedAt.Before(a.ReadAfter())
	uncertain := check.Uncertain && !stale
	ofUnit := delivery.Inputs{Now: check.Now, TimeToStop: check.TimeToStop, Safe: check.Met || confirmed, Unsafe: uncertain || a.expired}
	due := map[string]bool{}
	// refusing has the devices that wait for a retry after a refusal.
	refusing := map[string]bool{}
	retryIsDue := false
	for module, d := range a.devices {
		c := &d.commands
		link := check.Link(module)
		link.RecordIn(c)
		if !a.safeSince.IsZero() && !a.lacksSensor {
			c.RecordSafe(check.Now.Sub(a.safeSince))
		}
		in := ofUnit
		in.Lost = link.Lost
		if a.lacksSensor && !c.WasSafe && !c.PrecautionsDone() {
			// Repeat the commands as for unsafe equipment, because no sensor has shown their effect.
			in.Safe = false
			in.Unsafe = true
		}
		if c.Due(in) {
			due[module] = true
		}
		if c.AwaitsRetry(in) {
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

// record records the result of an attempt to send the stop commands of one device, unless the device has left.
func (a *Attempt) record(module string, result delivery.Result, now time.Time) {
	d := a.devices[module]
	if d == nil {
		return
	}
	c := &d.commands
	// Require new readings after the first attempt and after accepted commands. A failed retry leaves the readings valid.
	if c.Pending || result.Response == delivery.Accepted {
		a.wroteAt = now
		// If this only repeats accepted commands for equipment that is known to move, the next safe reading is a real change.
		a.effectVisible = a.moving && !c.Needed
	}
	// An accepted command can change the state of the equipment, so new readings must prove the safe state again. The exception is a
	// command that is repeated only as a precaution, because a sensor is missing.
	precaution := a.lacksSensor && c.Acceptances > 0
	if result.Response == delivery.Accepted && !precaution {
		a.safeSince = time.Time{}
	}
	c.Record(now, result)
}
