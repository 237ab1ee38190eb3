//go:build extended

package chain

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// statusText returns the status of the cluster and of a machine. Users read both.
func (f fleet) statusText(t *testing.T, name string) string {
	t.Helper()
	cluster, err := f.clusters.Get(t.Context(), clusterName, metav1.GetOptions{})
	require.NoError(t, err)
	text, err := json.Marshal([]any{cluster.Status, f.get(t, name).Status})
	require.NoError(t, err)
	return string(text)
}

func (f fleet) waitForStatusText(t *testing.T, name string, parts ...string) {
	t.Helper()
	harness.Within(runningLimit).Until(t, func() string {
		text := f.statusText(t, name)
		return testkit.Unless(containsAll(text, parts...), "the status lacks %q: %s", parts, text)
	})
}

// tryApproval returns the server's response to the approval of a control plane, in a dry run.
func (f fleet) tryApproval(t *testing.T, name string, edit func(*v1alpha1.TalosMachineSpec)) error {
	t.Helper()
	f.waitForPending(t, f.node(name))
	m := f.get(t, name)
	m.Spec.Approved = new(true)
	m.Spec.Role = v1alpha1.RoleControlPlane
	m.Spec.Trust = v1alpha1.NewFingerprintTrust(f.node(name).Fingerprint())
	m.Spec.Install = &v1alpha1.MachineInstall{Disk: talosDisk}
	edit(&m.Spec)
	_, err := f.machines.UpdateApproval(t.Context(), m.Name, m, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
	return err
}

func onDisk(path string) func(*v1alpha1.TalosMachineSpec) {
	return func(spec *v1alpha1.TalosMachineSpec) { spec.Install = &v1alpha1.MachineInstall{Disk: path} }
}

// Req: L-11
func TestOnlyDiskThatTalosUsesIsApproved(t *testing.T) {
	t.Parallel()
	const usedDisk, stick = "/dev/sda", "/dev/sdb"
	names := []string{"new", "used"}
	f := newFleetOf(t, newNodes(t, func(spec *plant.TalosSpec) {
		spec.Disks = append(spec.Disks, talosnode.Disk{Path: usedDisk, SizeBytes: 256e9, Serial: "SATA" + spec.Serial, Transport: "sata"})
		spec.Medium = &talosnode.Disk{Path: stick, SizeBytes: 32e9, Model: "Flash Drive", Transport: "usb"}
		if spec.Name == "used" {
			spec.InstalledOn = usedDisk
		}
	}, names...), names...)
	approve := func(name, disk string) (string, error) {
		return plugin(t, "machine", "approve", f.uuid(name), "-n", f.namespace, "--yes", "--role", "worker", "--install-disk", disk)
	}

	var listed []string
	for _, disk := range f.waitForPending(t, f.node("new")).Status.Hardware.Disks {
		listed = append(listed, disk.Path)
	}
	assert.ElementsMatch(t, []string{talosDisk, usedDisk}, listed)
	assert.NoError(t, f.tryApproval(t, "new", onDisk(talosDisk)))
	for _, disk := range []string{"/dev/loop0", stick} {
		require.ErrorContains(t, f.tryApproval(t, "new", onDisk(disk)), "spec.install", disk)
		output, err := approve("new", disk)
		require.Error(t, err, output)
	}

	assert.NoError(t, f.tryApproval(t, "used", onDisk(usedDisk)))
	require.ErrorContains(t, f.tryApproval(t, "used", onDisk(talosDisk)), usedDisk)
	output, err := approve("used", talosDisk)
	require.Error(t, err, output)
	assert.True(t, containsAll(output, usedDisk, "wipe"), output)
	expectNoConfiguration(t, f.node("new"), f.node("used"))
}

// Req: L-09
func TestAddressOfAnotherMachineIsRefusedEverywhere(t *testing.T) {
	t.Parallel()
	const used, free = "192.0.2.21", "192.0.2.22"
	f := newFleet(t, "first", "second")
	f.waitForPending(t, f.node("first"))
	f.waitForPending(t, f.node("second"))
	f.editCluster(t, `{"paused":true}`)
	f.approveAs(t, "first", v1alpha1.RoleControlPlane, func(spec *v1alpha1.TalosMachineSpec) {
		mac := f.node("first").Hardware().Links[0].MAC
		spec.Network.Links = []v1alpha1.MachineLinkConfig{{PermanentMAC: mac, Addresses: []string{used + "/24"}}}
	})

	for _, patch := range []string{
		"machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: ADDRESS}}]}}",
		"machine: {network: {interfaces: [{interface: eth0, vlans: [{vlanId: 7, addresses: [ADDRESS/24]}]}]}}",
		"machine: {network: {interfaces: [{interface: eth0, vlans: [{vlanId: 7, dhcp: true, vip: {ip: ADDRESS}}]}]}}",
		"apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: ADDRESS\nlink: eth0\n",
	} {
		try := func(address string) error {
			f.edit(t, "second", fmt.Sprintf(`{"configPatches":[{"inline":%q}]}`, strings.ReplaceAll(patch, "ADDRESS", address)))
			return f.tryApproval(t, "second", onDisk(talosDisk))
		}
		// The server checks against its cache, which may not have the first approval yet.
		harness.Within(onlineLimit).For(t, "the refusal of "+patch, func() bool { return try(used) != nil })
		assert.ErrorContains(t, try(used), f.uuid("first"), patch)
		assert.NoError(t, try(free), patch)
	}
}

// Req: L-11
func TestStatusExplainsInstallationAndCrashOfEtcd(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control")
	typo := document("EtcdMemberConfig", "extraArgs: {election-timout: '5000'}")
	require.NoError(t, f.patchCluster(t, v1alpha1.ConfigPatch{Role: v1alpha1.RoleControlPlane, Inline: typo}))
	conditions := record(t, clusterName, f.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
		return fmt.Sprint(cluster.Status.Conditions)
	})
	f.fault(t, "control", talosnode.FaultInstallerHangs)
	f.approveAs(t, "control", v1alpha1.RoleControlPlane)

	f.waitForStatusText(t, "control", "installs Talos")
	f.heal(t, "control")
	f.waitForStatusText(t, "control", "etcd", "exit code 2", "unknown flag --election-timout")
	assert.NotContains(t, strings.Join(conditions(), "\n"), "lstat")
}

// Req: L-11
func TestRunningControlPlaneShowsWhatIsInEffect(t *testing.T) {
	t.Parallel()
	// This is the last Talos whose etcd needs a reboot for a change.
	f := newFleetOf(t, newNodes(t, func(spec *plant.TalosSpec) { spec.Talos = "v1.14.9" }, "control"), "control")
	f.run(t, "control")
	f.waitForBootstrap(t)
	node := f.node("control")

	t.Run("a new host name is refused", func(t *testing.T) {
		rename := []byte(`{"spec":{"network":{"hostname":"renamed"}}}`)
		dryRun := metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}
		_, err := f.machines.Patch(t.Context(), f.uuid("control"), types.MergePatchType, rename, dryRun)
		assert.ErrorContains(t, err, "spec.network.hostname")
	})

	t.Run("a flag of etcd needs a reboot", func(t *testing.T) {
		require.NoError(t, f.patchCluster(t,
			v1alpha1.ConfigPatch{Role: v1alpha1.RoleControlPlane, Inline: "cluster: {etcd: {extraArgs: {snapshot-count: '9000'}}}"}))
		m := f.waitForCondition(t, runningLimit, "control", "RebootRequired", "True RebootRequired")
		assert.Equal(t, "False RebootRequired", condition(m.Status.Conditions, "UpToDate"))
		assert.Zero(t, node.Reboots())

		f.reboot(t, "control")
		flags, _ := node.Flags(talosnode.ProgramEtcd)
		assert.Equal(t, []string{"--snapshot-count=9000"}, flags)
	})

	t.Run("a reboot needs no change", func(t *testing.T) { f.reboot(t, "control") })

	t.Run("a wrong clock and a missing time server are named", func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		f.fault(t, "control", talosnode.FaultNoTime)
		require.NoError(t, node.PowerCycle())
		for _, step := range []struct {
			offset time.Duration
			ready  string
		}{
			{time.Until(time.Unix(0, 0)), "Unknown ClockSkew"}, {0, "False WaitingForTime"}, {10 * year, "Unknown ClockSkew"},
		} {
			require.NoError(t, node.SetClock(step.offset))
			f.wake(t)
			f.waitForCondition(t, changeLimit, "control", "Ready", step.ready)
		}
		f.heal(t, "control")
		f.wake(t)
		f.waitForRunning(t, "control")
	})

	t.Run("a crash of etcd shows its last log line", func(t *testing.T) {
		f.fault(t, "control", talosnode.FaultBrokenEtcd)
		f.wake(t)
		f.waitForStatusText(t, "control", "etcd", "exit code 1", "crc mismatch")
	})
}

// reboot reboots a machine with the plugin, and waits until it runs. These machines have no Kubernetes API, so that needs consent.
func (f fleet) reboot(t *testing.T, name string) {
	t.Helper()
	before := f.node(name).Reboots()
	mustPlugin(t, "machine", "reboot", f.uuid(name), "-n", f.namespace, "--accept-quorum-loss", "--yes")
	harness.Within(runningLimit).Until(t, func() string {
		operation := f.get(t, name).Status.Operation
		if operation == nil && f.node(name).Reboots() > before {
			return ""
		}
		var output string
		if operation != nil && len(operation.OverridableBlockers()) > 0 {
			// That fails if the operation has gone on meanwhile.
			output, _ = plugin(t, "machine", "consent", f.uuid(name), "-n", f.namespace, "--skip-drain", "--yes")
		}
		return fmt.Sprintf("the operation is %+v %s", operation, output)
	})
	f.waitForRunning(t, name)
	assert.Equal(t, before+1, f.node(name).Reboots())
}
