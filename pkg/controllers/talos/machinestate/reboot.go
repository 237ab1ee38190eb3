package machinestate

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

const (
	// rebootTime is the time in which a machine must be back after a reboot.
	rebootTime = 10 * time.Minute
	// rebootSettling is the time after a request with an unknown result in which the machine may still reboot.
	rebootSettling = 2 * time.Minute
)

// A user requests a reboot for one configuration, and it happens once. The status has the progress, so that another process can
// continue:
//
//	update.rebootRequired  update.intendedAt  reboot.intendedAt
//	true                   –                  –                  the update waits for a request
//	true                   set                –                  the configuration is being staged
//	true                   set                set                the request is being sent, and may have arrived
//	false                  set                set                the request arrived and is not sent again
//	true                   –                  set                the machine is not back with the update: request it again

// rebooting reports whether a reboot for the current update was recorded and has not ended.
func rebooting(status *v1alpha1.TalosMachineStatus) bool {
	u := status.Update
	r := status.Reboot
	return underway(u) && r != nil && r.Hash == u.Hash && r.IntendedAt != nil && r.CompletedAt == nil &&
		!r.IntendedAt.Before(u.IntendedAt)
}

// settleReboot ends a request according to the running configuration.
func (d *decision) settleReboot() {
	if r := d.status.Reboot; r != nil && r.CompletedAt == nil && r.Hash != "" && r.Hash == d.observed.configHash {
		r.CompletedAt = d.stamp()
	}
}

// rebootSettles ends a reboot without a result.
func (d *decision) rebootSettles(u *v1alpha1.MachineUpdate) {
	began := d.status.Reboot.IntendedAt.Time
	if u.RebootRequired { // each attempt has a time of its own, and all have one end
		began = u.IntendedAt.Time
	}
	if d.observed.steady() && d.now.Sub(began) > rebootTime {
		d.releaseLock(true)
	}
}

// awaitReboot makes an update wait for its reboot, and starts the reboot when a user requests it.
func (d *decision) awaitReboot() {
	u := d.status.Update
	r := d.status.Reboot
	ask := "needs a reboot: " + d.command("reboot")
	switch {
	case r == nil || r.CompletedAt != nil:
		d.set(v1alpha1.ReasonRebootRequired, "the changed configuration "+ask)
	case r.Hash != u.Hash:
		d.set(v1alpha1.ReasonRebootRequired, "the requested reboot was for another configuration. The new one "+ask)
	case r.IntendedAt != nil:
		d.set(v1alpha1.ReasonRebootFailed,
			"the machine does not run the changed configuration after its reboot. Read its console. It still "+ask)
	case isOutdated(d.machine, u, r):
		d.set(v1alpha1.ReasonRebootRequired,
			"the reboot was requested before the last approval or change. The changed configuration "+ask)
	case d.mayUpdate(true):
		d.set(v1alpha1.ReasonRebooting,
			fmt.Sprintf("the server sends the configuration to %s for the reboot that %s requested", d.observed.address, r.RequestedBy))
		d.step = stepStage
	}
}

// isOutdated reports whether a request is older than the last approval or than the change that waits.
func isOutdated(m *v1alpha1.TalosMachine, u *v1alpha1.MachineUpdate, r *v1alpha1.MachineRebootStatus) bool {
	approval := m.Status.Approval
	return r.RequestedAt == nil || (approval != nil && r.RequestedAt.Before(&approval.ApprovedAt)) || r.RequestedAt.Before(u.DetectedAt)
}

// whileRebooting waits for the machine. If it is unknown whether the machine got the request and it shows no sign of a reboot, the request
// is sent again.
func (d *decision) whileRebooting(u *v1alpha1.MachineUpdate) {
	r := d.status.Reboot
	requestConfirmed := !u.RebootRequired
	noSign := d.observed.steady() && d.observed.configHash != "" && d.now.Sub(r.IntendedAt.Time) >= rebootSettling
	d.set(v1alpha1.ReasonRebooting, "the machine reboots with the changed configuration")
	if requestConfirmed || !noSign || !d.observed.atEndpoint {
		return
	}
	if d.desired.hash != u.Hash || isOutdated(d.machine, u, r) || d.status.Configuration.BundleHash != d.bundleHash {
		d.releaseLock(true)
		d.set(v1alpha1.ReasonRebootRequired, "the changed configuration waits")
		return
	}
	// The checks of the first request are minutes old.
	if d.status.Drift != "" && !d.driftAccepted() {
		d.status.Update = nil
		d.driftNotAccepted()
		return
	}
	if d.mayUpdate(true) {
		d.step = stepReboot
	}
}

// afterReboot handles the result of the reboot request.
func (d *decision) afterReboot(u *v1alpha1.MachineUpdate) {
	switch {
	case !d.rebootResult.failed:
		u.RebootRequired = false
		d.set(v1alpha1.ReasonRebooting, "the machine reboots with the changed configuration")
	case d.rebootResult.failure == changeUnknown:
		// The error may be a result of the reboot.
		u.RebootRequired = false
		d.set(v1alpha1.ReasonRebooting, "the machine got the reboot request, but the connection failed: "+d.rebootResult.message)
	case d.rebootResult.failure == changeNotMade:
		d.set(v1alpha1.ReasonRebooting, "the machine did not get the reboot request yet: "+d.rebootResult.message)
	default:
		d.releaseLock(true)
		d.set(v1alpha1.ReasonRebootFailed, "the machine refuses to reboot. Request it again: "+d.rebootResult.message)
	}
}

// rebootRequired sets the condition RebootRequired.
func (d *decision) rebootRequired() {
	if u := d.status.Update; u != nil && u.RebootRequired {
		d.condition(v1alpha1.ConditionRebootRequired, yes, v1alpha1.ReasonRebootRequired,
			"the changed configuration needs a reboot: "+d.command("reboot"))
		return
	}
	d.set(v1alpha1.ReasonNotRequired, "no change needs a reboot")
}

// command returns a command of the plugin for this machine, which a user can copy.
func (d *decision) command(verb string) string {
	return "kubectl fieldplane -n " + d.machine.Namespace + " " + verb + " machine " + d.machine.Name
}
