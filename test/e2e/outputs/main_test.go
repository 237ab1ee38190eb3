//go:build extended

// Package outputs tests with real processes that a Unit reports what its devices show. Each scenario runs over every protocol that it
// applies to, and is judged by the device's own record.
package outputs

import (
	"flag"
	"os"
	"testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// env is the cluster that all scenarios share.
var env *harness.Env

// maxParallel is the number of parallel scenarios. They mostly wait.
const maxParallel = "12"

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", maxParallel); err != nil {
		panic(err)
	}
	os.Exit(harness.Run(m, harness.Options{}, func(started *harness.Env) { env = started }))
}

// Req: E-08, E-09, S-13, S-14, S-15, S-16
func TestUnitReportsWhatDevicesShow(t *testing.T) {
	for _, scenario := range []struct {
		name string
		run  func(*site)
		// device has a protocol if the scenario applies only to that one.
		device devices.Options
	}{
		{name: "output changes while held", run: outputChangesWhileHeld},
		{name: "output changes behind the probe", run: outputChangesWhileHeld, device: devices.Options{OneConnection: true}},
		{name: "second writer", run: secondWriter},
		{name: "several Units", run: severalUnits, device: devices.Options{Protocol: v1alpha1.ProtocolModbus}},
		{name: "ignored writes", run: ignoredWrites},
		{name: "short reply", run: shortReply},
		{name: "declared order", run: declaredOrder},
		{name: "clamped safe value", run: clampedSafeValue},
		{name: "slow readback", run: slowReadback, device: devices.Options{Protocol: v1alpha1.ProtocolModbus}},
		{name: "unsafe tags after a latch", run: unsafeTagsAfterLatch, device: devices.Options{Protocol: v1alpha1.ProtocolModbus}},
		{name: "stop and abort in Idle", run: stopAndAbortInIdle},
		{name: "no safe values", run: noSafeValues},
		{name: "output lost", run: outputLost},
		{name: "setpoint lost", run: setpointLost},

		{name: "all reads fail", run: allReadsFail},
		{name: "all reads ignored", run: allReadsIgnored},
		{name: "one read ignored", run: oneReadIgnored, device: devices.Options{Protocol: v1alpha1.ProtocolModbus, Scattered: true}},
		{name: "replaced device", run: replacedDevice},
		{name: "new firmware", run: newFirmware},
		{name: "bad measurement", run: badMeasurement, device: devices.Options{Scattered: true}},
		{name: "reordered namespaces", run: reorderedNamespaces, device: devices.Options{Protocol: v1alpha1.ProtocolOPCUA, ByIndex: true}},

		{name: "deleted ControlModule", run: deletedControlModule},
		{name: "short timeout", run: shortTimeout},
		{name: "absent neighbours", run: absentNeighbours, device: devices.Options{Protocol: v1alpha1.ProtocolModbus, OneConnection: true}},
	} {
		for _, protocol := range devices.Protocols() {
			options := scenario.device
			if options.Protocol != "" && options.Protocol != protocol {
				continue
			}
			options.Protocol = protocol
			t.Run(scenario.name+"/"+string(protocol), func(t *testing.T) {
				t.Parallel()
				s := newSite(t, startDevice(t, options))
				defer s.explain()
				scenario.run(s)
			})
		}
	}
}
