// Package quirks checks what Talos does after it has taken a configuration. The same checks run against the simulator and against real
// Talos, so that a difference fails a test. See the package machines for the flags. The checks erase the first machine and use no other.
// Simulated, it has the address 127.0.129.1.
package quirks

import (
	"flag"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

var settings = machines.AddFlags(flag.CommandLine)

// A real control plane boots for minutes. So the checks share one, and each begins where the previous one has ended.
//
// Req: L-12
func TestQuirks(t *testing.T) {
	all, stop, err := settings.Start(machines.Simulation{
		First: netip.MustParseAddr("127.0.129.1"), Count: 1,
		Options: talosnode.Options{PodDelay: 500 * time.Millisecond, PodStart: 50 * time.Millisecond},
	})
	require.NoError(t, err)
	t.Cleanup(stop)
	m := newMachine(t, all[0])

	disks := settings.Has(machines.Disks)
	reboot := settings.Has(machines.Reboot)
	for _, check := range []struct {
		name     string
		possible bool
		run      func(*testing.T)
	}{
		{"the root is listed as a disk", disks, m.rootIsListedAsDisk},
		{"a new machine takes a configuration", true, m.takesConfiguration},
		{"etcd crashes after an accepted bootstrap", true, m.etcdCrashesAfterBootstrap},
		{"a second bootstrap starts etcd", true, m.secondBootstrapStartsEtcd},
		{"changes restart static pods late", true, m.changesRestartPodsLate},
		{"a reserved flag changes no pod", true, m.reservedFlagChangesNoPod},
		{"an unknown flag crashes the API server", true, m.unknownFlagCrashesAPIServer},
		{"an unknown flag crashes the kubelet", true, m.unknownFlagCrashesKubelet},
		{"etcd keeps its flags", true, m.etcdKeepsItsFlags},
		{"a reboot gives etcd its flags", reboot, m.rebootGivesEtcdItsFlags},
		{"services wait for the time", reboot && settings.Has(machines.Clock), m.servicesWaitForTime},
		{"a new host name is a new Node", true, m.newHostNameIsNewNode},
		{"apid follows a rotation of the CA", true, m.apidFollowsRotation},
		{"an installed machine installs nothing", disks, m.installedMachineInstallsNothing},
	} {
		if !check.possible {
			t.Logf("not possible with this machine: %s", check.name)
		} else if !t.Run(check.name, check.run) {
			return
		}
	}
}
