package plantconfig

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// A device with a pending stop does not respond, so a wrong setting shows only when the device returns and keeps running. This file finds
// the edits of how a device is reached. It names the harmless fields, so a new field counts from the start.

// allDevices is the key in Effects.changedAccess for a change that concerns each device of the Unit.
const allDevices = "*"

// ChangedAccessToPendingStops describes how the edit changes the access to each device with a pending stop.
func (e *Effects) ChangedAccessToPendingStops(unit *v1alpha1.Unit) []string {
	var all []string
	for _, module := range unit.Status.PendingStops() {
		if fields := slices.Concat(e.changedAccess[module], e.changedAccess[allDevices]); len(fields) > 0 {
			listed := shortlist.JoinWith(fields, 3, ", ")
			all = append(all, fmt.Sprintf("the edit changes how the pending stop reaches %s (%s)", module, listed))
		}
	}
	return all
}

// changedAccess returns the changed fields that decide how a device is reached, by the name of the IOModule. It ignores a creation and a
// deletion, because they change all writes.
func (d *deviceEdit) changedAccess(before, after metav1.Object) map[string][]string {
	changed := map[string][]string{}
	if before == nil || after == nil {
		return changed
	}
	for name, module := range d.newModules {
		if controller, ok := after.(*v1alpha1.Controller); ok {
			// The heartbeat only simulates a node.
			changed[name] = difference.Fields(before.(*v1alpha1.Controller).Spec, controller.Spec, "heartbeat")
		} else if previous := d.oldModules[name]; previous != nil {
			changed[name] = accessChanges(&previous.Spec, &module.Spec)
		}
	}
	return changed
}

// accessChanges compares two specs that are merged with their profiles.
func accessChanges(before, after *v1alpha1.IOModuleSpec) []string {
	harmless := []string{
		// Effects.compareWrites compares their result for each write.
		"channels", "profileRef", "modbus.wordOrder", "modbus.addressing",
		// These change only the reads.
		"modbus.maxReadRegisters", "modbus.maxReadBits", "modbus.maxReadGap", "modbus.readBitsFromZero", "opcua.subscriptions",
		"s7.maxReadGap", "simulation.seed",
		// These change only what is shown, and when the device counts as failed. The runtime sends a stop to a failed device too.
		"description", "faultTime", "probe",
	}
	// A further identity lets a replacement take the stop.
	removed := func(identity v1alpha1.DeviceIdentity) bool {
		return !slices.Contains(after.AllowedIdentities, identity)
	}
	if !slices.ContainsFunc(before.AllowedIdentities, removed) {
		harmless = append(harmless, "allowedIdentities")
	}
	fields := difference.Fields(*before, *after, harmless...)
	if probeOf(after).Timeout.Duration < probeOf(before).Timeout.Duration {
		fields = append(fields, "probe.timeout")
	}
	return fields
}
