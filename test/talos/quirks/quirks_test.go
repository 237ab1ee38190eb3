// Package quirks checks what Talos does after it has taken a configuration. The same checks run against the simulator and against real
// Talos, so that a difference fails a test. See the package machines for the flags. The checks erase the first machine and use no other.
// Simulated, it has an address in 127.0.129.0/24.
package quirks

import (
	"flag"
	"net/netip"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

var settings = machines.AddFlags(flag.CommandLine)

// Req: L-12, L-13
func TestQuirks(t *testing.T) {
	if !settings.Simulated() {
		checkQuirks(t, "", netip.Addr{})
		return
	}
	addresses := map[string]string{gendata.VersionTag: "127.0.129.1", "v1.14.1": "127.0.129.2", "v1.13.9": "127.0.129.3"}
	for version, address := range addresses {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			checkQuirks(t, version, netip.MustParseAddr(address))
		})
	}
}

// A real control plane boots for minutes. So the checks share one, and each begins where the previous one has ended. Version and address
// are those of a simulated machine.
func checkQuirks(t *testing.T, version string, address netip.Addr) {
	all, stop, err := settings.Start(machines.Simulation{
		First: address, Count: 1,
		Options: talosnode.Options{
			TalosVersion: version, Build: talosnode.Build{Schematic: schematic},
			PodDelay: 500 * time.Millisecond, PodStart: 50 * time.Millisecond,
		},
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
		{"SATA disks have a WWID", disks, m.sataDisksHaveWWID},
		{"maintenance mode shows the medium", true, m.maintenanceShowsMedium},
		{"a new machine takes a configuration", true, m.takesConfiguration},
		{"only 1.13 asks for a reboot", true, m.only113AsksForReboot},
		{"unknown and conflicting documents are refused", true, m.refusesDocuments},
		{"releases refuse different paths", m.documents, m.refusesPaths},
		{"a reset refuses other labels than partitions", true, m.resetRefusesLabels},
		{"etcd waits for a bootstrap", true, m.etcdWaitsForBootstrap},
		{"etcd crashes after an accepted bootstrap", true, m.etcdCrashesAfterBootstrap},
		{"a second bootstrap starts etcd", !m.managesEtcd, m.secondBootstrapStartsEtcd},
		{"a correction starts etcd", m.managesEtcd, m.correctionStartsEtcd},
		{"changes restart static pods late", true, m.changesRestartPodsLate},
		{"a reserved flag changes no pod", true, m.reservedFlagChangesNoPod},
		{"an unknown flag crashes the API server", true, m.unknownFlagCrashesAPIServer},
		{"an unknown flag crashes the kubelet", true, m.unknownFlagCrashesKubelet},
		{"the API does not restart etcd", true, m.apiDoesNotRestartEtcd},
		{"etcd keeps its flags", !m.managesEtcd, m.etcdKeepsItsFlags},
		{"new flags restart etcd", m.managesEtcd, m.newFlagsRestartEtcd},
		{"the end of a trial restores etcd", m.managesEtcd, m.trialRestoresEtcd},
		{"etcd ignores a foreign subnet", m.managesEtcd, m.etcdIgnoresForeignSubnet},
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
