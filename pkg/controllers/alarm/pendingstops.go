package alarm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// A device that is off can wait for its pending stop for weeks, without an alarm. These rules raise NotSafe if the equipment may run
// meanwhile: the device does not accept the stop, or fieldplane cannot deliver it.

// obstacle is why fieldplane cannot deliver a stop.
type obstacle struct {
	cause, todo string
	// wait is how long the obstacle can last in normal operation.
	wait time.Duration
}

// addPendingStops adds the alarm NotSafe for the most urgent problem of a pending stop.
func (e *evaluation) addPendingStops(unit *v1alpha1.Unit) {
	source := ofUnit(unit, v1alpha1.ReasonNotSafe)
	for _, device := range unit.Status.OutOfService {
		f := finding{priority: v1alpha1.AlarmHigh, summary: summarize(title(unit), "NOT SAFE: NAME may not have stopped")}
		switch device.PendingStop {
		case v1alpha1.PendingStopOverdue:
			f.details = e.describeOverdueStop(unit, device.Name)
			f.instruction = plantconfig.MakeSafeLocally + " Then send STOP, with the device in service."
			e.raise(source, f)
		case v1alpha1.PendingStopPending:
			// The obstacles change without an event of the Unit.
			e.recheckIn(detectionDelay)
			switch found, known := e.obstacleTo(unit, device.Name); {
			case found != nil:
				f.details = "The pending stop of " + device.Name + " cannot be delivered: " + found.cause + "."
				f.instruction = plantconfig.MakeSafeLocally + " " + found.todo
				f.wait = found.wait
				e.raise(source, f)
			case !known:
				e.leaveAsIs(source)
			}
		}
	}
}

func (e *evaluation) describeOverdueStop(unit *v1alpha1.Unit, device string) string {
	details := "The device " + device + " responds, but does not accept the stop that it has missed."
	for _, c := range e.Contacts(work.Key(unit)) {
		for _, refusal := range c.Reported.Refusals {
			if c.InContact && refusal.IOModule == device {
				return details + " It refuses " + refusal.Message
			}
		}
	}
	return details
}

// obstacleTo returns what keeps the stop from a device, or nil. known is false until the runtime has tried to reach the device.
func (e *evaluation) obstacleTo(unit *v1alpha1.Unit, device string) (found *obstacle, known bool) {
	contacts := e.Contacts(work.Key(unit))
	active := slices.IndexFunc(contacts, func(c runtimelink.Contact) bool { return hasReliableAlarms(&c, unit) })
	if active < 0 {
		return &obstacle{"the Unit has no working runtime", "Check the runtime pod and its node.", startGrace}, true
	}
	connections := contacts[active].Reported.Modules
	i := slices.IndexFunc(connections, func(c runtimeapi.ModuleConnection) bool { return c.Name == device })
	if i < 0 {
		return &obstacle{"the runtime does not have its IOModule", "Restore the IOModule, or remove its tags.", startGrace}, true
	}
	c := &connections[i]
	// The runtime keeps the previous settings of a deleted IOModule.
	module := cmp.Or(e.Modules.Get(e.namespace, device), &v1alpha1.IOModule{})
	return obstacleAt(module, c), c.Known
}

// obstacleAt returns what keeps the runtime from a device, or nil if it reaches the device, or if the device may be off.
func obstacleAt(module *v1alpha1.IOModule, c *runtimeapi.ModuleConnection) *obstacle {
	lost := c.Known && !c.Connected && !c.Responds
	if !lost && c.Problem != runtimeapi.DeviceReplaced {
		return nil
	}
	explanation := explainConnection(module, c, lost)
	found := &obstacle{
		cause: strings.TrimPrefix(c.Reason+": the device "+explanation.What, ": "),
		todo:  cmp.Or(explanation.Todo, "Check the IOModule."), wait: settleDelay,
	}
	switch reason := driver.Reason(c.Reason); {
	case c.Problem == runtimeapi.DeviceReplaced:
		// The device at the address gets no writes.
	case reason == driver.ReasonProbeUnavailable, reason == driver.ReasonNotMeasured:
		found.wait = startGrace
	case !mayBeDeviceFault(reason):
		// The runtime cannot try, or the device rejects it.
	case module.Status.State == v1alpha1.ModuleOnline:
		found.cause = "the probe reaches the device, but the runtime does not (" + c.Reason + ")"
		found.todo = "Check the network of the runtime's node, and the maxConnections of the IOModule."
		// A slow probe notices later than the runtime that the device is off.
		if probe := module.Spec.Probe; probe != nil && probe.Period != nil {
			found.wait += 2 * probe.Period.Duration
		}
	case hostResponds(module, reason) && meta.IsStatusConditionTrue(module.Status.Conditions, v1alpha1.ConditionConnectionUnproven):
		found.cause = "its host responds, but the device has never done so with these connection settings (" + c.Reason + ")"
		found.todo = "Check the last edit of the IOModule. " + found.todo
	default:
		return nil
	}
	return found
}

// mayBeDeviceFault reports whether a device that is off, unplugged or out of order can fail in this way. Its gateway may still respond.
func mayBeDeviceFault(reason driver.Reason) bool {
	return slices.Contains([]driver.Reason{
		driver.ReasonHostUnreachable, driver.ReasonTimeout, driver.ReasonRefused, driver.ReasonConnectionLost,
		driver.ReasonUnitNotResponding, driver.ReasonPathRejected, driver.ReasonServerNotRunning, driver.ReasonProgramStopped,
		driver.ReasonDeviceFailure, driver.ReasonDeviceBusy,
	}, reason)
}

// hostResponds reports whether the host of an endpoint accepts or refuses connections. reason is that of the runtime. Only the probe
// distinguishes an absent host from one that ignores requests.
func hostResponds(module *v1alpha1.IOModule, reason driver.Reason) bool {
	if reason == driver.ReasonTimeout {
		return module.Status.State == v1alpha1.ModuleFault && module.Status.Reason != string(driver.ReasonHostUnreachable)
	}
	return reason != driver.ReasonHostUnreachable
}
