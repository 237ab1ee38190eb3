//go:build extended && robustness

package acceptance

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/talos/machines"
	"github.com/fieldplane/fieldplane/test/talos/qemu"
)

// A virtual machine with real Talos joins a control plane in a container. Only kubectl manages it. Its disk images and talosctl show the
// effects. Each step may write only to the disks that it names. make test-disks runs this test.
//
// Req: T-22, L-15
func TestOnlyApprovedDisksAreErased(t *testing.T) {
	require.Len(t, settings.Addresses, 1, "run make test-disks")
	pc := newPC(t)
	pc.PowerOn(t)
	for _, step := range []struct {
		name   string
		run    func(*testing.T)
		writes []*qemu.Disk
	}{
		{name: "control plane", run: pc.createCluster},
		{name: "discovery", run: pc.discover},
		{name: "swapped paths", run: pc.swapPaths},
		{name: "ambiguous disk role", run: pc.matchTwoDisks},
		{name: "installation", run: pc.install, writes: []*qemu.Disk{pc.system, pc.empty}},
		{name: "Talos upgrade", run: pc.upgrade, writes: []*qemu.Disk{pc.system, pc.empty}},
		{name: "volume in a cluster's patch", run: pc.patchVolume, writes: []*qemu.Disk{pc.system, pc.empty}},
		{name: "named disk", run: pc.nameDataDisk, writes: []*qemu.Disk{pc.system, pc.empty, pc.data}},
		{name: "role on a full disk", run: pc.selectFullDisk, writes: []*qemu.Disk{pc.system, pc.empty, pc.data}},
		{name: "another disk", run: pc.leaveFullDisk, writes: []*qemu.Disk{pc.system, pc.empty, pc.data, pc.large}},
		{name: "exchanged disk", run: pc.exchangeDisk, writes: []*qemu.Disk{pc.system, pc.empty, pc.data, pc.large}},
		{name: "erase", run: pc.reset, writes: []*qemu.Disk{pc.system, pc.spare, pc.data, pc.large}},
		{name: "unchanged manifest", run: pc.applyAgain},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			defer pc.explainFailure(t)
			defer pc.expectWritesOnlyTo(t, step.writes)()
			step.run(t)
		})
		if !passed {
			return
		}
	}
}

const (
	pcName = "talosmachine/" + qemu.UUID
	pcAPI  = "/apis/talos.fieldplane.dev/v1alpha1/namespaces/" + namespace

	// historyPartition is the name that Talos gives to the partition of the disk role.
	historyPartition = "u-history"
	// blockedTime is how long the test waits before it checks that a machine got no configuration. No event shows that nothing was sent.
	blockedTime = 20 * time.Second
)

// pcManifest takes spec.install and spec.diskRoles. It has no host name.
const pcManifest = `apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: ` + qemu.UUID + `}
spec:
  clusterRef: {name: plant}
  identity: {uuid: ` + qemu.UUID + `, serial: ` + qemu.Serial + `, macAddresses: ["` + qemu.MAC + `"]}
  endpoint: ` + qemu.Address + `
  approved: true
  role: worker
  install: %s
  diskRoles: %s
`

// pc is the virtual machine at a site.
type pc struct {
	*site
	*qemu.Machine

	system *qemu.Disk
	// data and empty are hard disks of one model and size.
	data, empty *qemu.Disk
	// small and large report the same WWID, as the disks in some enclosures do.
	small, large *qemu.Disk
	// full has a GPT without free space. spare is not connected until it replaces empty.
	full, spare *qemu.Disk

	// history is the partition of the disk role with that name.
	history qemu.Partition
}

func newPC(t *testing.T) *pc {
	const wwn = 0x5000c500a0000000
	p := &pc{
		site:   newSite(t),
		system: qemu.NewDisk(t, qemu.Disk{Name: "system", Model: "SSD-12", SizeBytes: 12 << 30, WWN: wwn + 1, SolidState: true}),
		data:   qemu.NewDisk(t, qemu.Disk{Name: "data", Model: "HDD-4", SizeBytes: 4 << 30, WWN: wwn + 2}),
		empty:  qemu.NewDisk(t, qemu.Disk{Name: "empty", Model: "HDD-4", SizeBytes: 4 << 30, WWN: wwn + 3}),
		small:  qemu.NewDisk(t, qemu.Disk{Name: "small", Model: "Enclosure", SizeBytes: 10 << 30, WWN: wwn + 4, SolidState: true}),
		large:  qemu.NewDisk(t, qemu.Disk{Name: "large", Model: "Enclosure", SizeBytes: 20 << 30, WWN: wwn + 4, SolidState: true}),
		full:   qemu.NewDisk(t, qemu.Disk{Name: "full", Model: "SSD-4", SizeBytes: 4 << 30, WWN: wwn + 5, SolidState: true}),
		spare:  qemu.NewDisk(t, qemu.Disk{Name: "spare", Model: "HDD-4", SizeBytes: 4 << 30, WWN: wwn + 6}),
	}
	p.full.FillGPT(t)
	p.data.StoreFiles(t, repository+"/README.md", repository+"/LICENSE")
	p.Machine = qemu.New(t, repository+"/_local/talos/qemu/medium.iso", repository+"/_local/log/talos/qemu/console.log",
		p.system, p.data, p.empty, p.small, p.large, p.full)
	return p
}

// createCluster names the installer of the previous release, so the cluster gets its contract. It declares no Talos version, because the
// control plane already runs the newest.
func (p *pc) createCluster(t *testing.T) {
	p.initWith(t, append(p.initFlags(t), "--talos-version=", "--install-image="+render.DefaultInstaller(previousTalos)))
	// The kernel of the virtual machine lacks the modules for kube-proxy.
	p.retry(t, "kubectl -n kube-system patch daemonset kube-proxy -p",
		`{"spec":{"template":{"spec":{"nodeSelector":{"node-role.kubernetes.io/control-plane":""}}}}}`)
}

func (p *pc) discover(t *testing.T) {
	p.retry(t, "kubectl patch taloscluster plant --type=merge -p", `{"spec":{"discovery":{"addresses":["`+qemu.Address+`"]}}}`)
	status := p.sweepUntil(t, func(status talos.TalosMachineStatus) string {
		return testkit.Unless(status.Phase == talos.MachinePending && len(status.Hardware.Disks) >= len(p.Disks), "disks are missing")
	})
	require.Len(t, status.Hardware.Disks, len(p.Disks), "the medium must not be listed")
	for _, disk := range p.Disks {
		found := reportOf(t, status, disk)
		assert.Equal(t, "sata", found.Transport, disk.Name)
		assert.Equal(t, disk.Model, found.Model, disk.Name)
		assert.Equal(t, !disk.SolidState, found.Rotational, disk.Name)
		assert.Empty(t, found.Serial, disk.Name)
		assert.False(t, found.System, disk.Name)
	}
}

// swapPaths approves the small disk by its path while the machine is off. At the next boot, the large disk has that path.
func (p *pc) swapPaths(t *testing.T) {
	path := p.pathOf(t, p.small)
	p.PowerOff()
	assert.Contains(t, p.apply(t, "{disk: "+path+"}", "[]"), "erases "+path+" (")
	p.Disks = []*qemu.Disk{p.system, p.data, p.empty, p.large, p.small, p.full}
	p.PowerOn(t)

	p.expectBlocked(t, talos.ReasonInstallDiskChanged, p.large)
	p.sweepUntil(t, func(status talos.TalosMachineStatus) string {
		return testkit.Unless(reportOf(t, status, p.large).Path == path, "the large disk is not %s", path)
	})
}

// matchTwoDisks declares a role for any hard disk. Talos would take the data disk, because it regards a disk with an MBR as empty.
func (p *pc) matchTwoDisks(t *testing.T) {
	assert.NotEmpty(t, p.apply(t, p.installByWWID(), "[{role: history, diskSelector: {type: hdd}}]"), "warnings")
	message := p.expectBlocked(t, talos.ReasonRoleDiskNotFound, p.data)
	for _, part := range []string{"history", p.pathOf(t, p.data), p.pathOf(t, p.empty), "wwid", p.data.WWID(), p.empty.WWID()} {
		assert.Contains(t, message, part)
	}
	assert.Contains(t, p.run(t, "kubectl get "+pcName), talos.ReasonRoleDiskNotFound)
}

func (p *pc) installByWWID() string { return "{diskSelector: {wwid: " + p.system.WWID() + "}}" }

// install follows the advice, and selects the empty disk by its WWID.
func (p *pc) install(t *testing.T) {
	warnings := p.apply(t, p.installByWWID(), roles(p.roleOn(t, "history", p.empty)))
	assert.Contains(t, warnings, "erases "+p.pathOf(t, p.system)+" (")
	assert.Contains(t, warnings, "may erase "+p.pathOf(t, p.empty)+" (")
	assert.Contains(t, warnings, p.empty.WWID())
	assert.NotContains(t, warnings, p.pathOf(t, p.data))

	p.expectSilentInstallation(t)
	status := p.awaitStatus(t, func(status talos.TalosMachineStatus) string {
		return testkit.Unless(meta.IsStatusConditionTrue(status.Conditions, "Ready") && status.NodeName != "", "it is not ready")
	})
	p.worker = pcMember(status.NodeName)
	p.expectRunning(t, previousTalos)
	assert.Equal(t, []string{"EFI", "EPHEMERAL", "META", "STATE"}, partitionNames(t, p.system))
	require.Equal(t, []string{historyPartition}, partitionNames(t, p.empty))
	p.history = p.empty.Partitions(t)[historyPartition]
}

// expectSilentInstallation waits until the installer begins. Without a host name, Talos closes its API until then. That is no fault.
func (p *pc) expectSilentInstallation(t *testing.T) {
	p.awaitStatus(t, func(status talos.TalosMachineStatus) string {
		return testkit.Unless(readyReason(status) == talos.ReasonLeavingMaintenance && !apiIsOpen(), "Talos has not closed its API")
	})
	p.awaitStatus(t, func(status talos.TalosMachineStatus) string {
		open := apiIsOpen()
		if len(p.system.Partitions(t)) > 0 {
			return ""
		}
		require.False(t, open, "Talos has opened its API before the installation")
		require.Equal(t, talos.MachineInstalling, status.Phase)
		require.Equal(t, talos.ReasonLeavingMaintenance, readyReason(status))
		return "the system disk has no partitions"
	})
}

func apiIsOpen() bool {
	connection, err := net.DialTimeout("tcp", net.JoinHostPort(qemu.Address, strconv.Itoa(constants.ApidPort)), dialLimit)
	if err == nil {
		connection.Close()
	}
	return err == nil
}

func pcMember(hostname string) *machine {
	return &machine{Machine: machines.Machine{Address: netip.MustParseAddr(qemu.Address)}, uuid: qemu.UUID, hostname: hostname}
}

// expectRunning waits until the machine is in service with a version of Talos that is on its disk.
func (p *pc) expectRunning(t *testing.T, version string) {
	p.expectInService(t)
	p.await(t, func() error { return p.checkNodes(t, []*machine{p.worker}, runsTalos(version)) })
	assert.Contains(t, p.system.Kernels(t), "Talos-"+version+".efi")
	p.run(t, "kubectl get nodes -o wide")
}

// upgrade brings the machine to the release of the control plane. The volume of the role must keep its file.
func (p *pc) upgrade(t *testing.T) {
	version := p.named[0].booted
	require.NotContains(t, p.system.Kernels(t), version)
	partitions := p.system.Partitions(t)
	contents := p.readHistory(t)
	require.NotEmpty(t, contents)
	p.run(t, "kubectl patch taloscluster plant --type=merge -p", `{"spec":{"upgrade":{"talosVersion":"`+version+`"}}}`)
	p.awaitStatus(t, func(status talos.TalosMachineStatus) string {
		require.Nil(t, status.Rollback)
		require.False(t, status.Operation.In(talos.StepFailed), "%+v", status.Operation)
		return testkit.Unless(status.TalosVersion == version && status.Operation == nil, "the upgrade has not ended")
	})
	p.run(t, "kubectl wait taloscluster/plant --for=jsonpath={.status.upgrade.talos.phase}=Complete --timeout="+p.single.String())
	p.expectRunning(t, version)
	assert.Equal(t, partitions, p.system.Partitions(t))
	assert.Equal(t, p.history, p.empty.Partitions(t)[historyPartition])
	assert.Equal(t, contents, p.readHistory(t))
}

// readHistory returns the random text that the machine's mkfs.xfs has stored in the volume of the role.
func (p *pc) readHistory(t *testing.T) string {
	return p.retry(t, talosctlOn(p.worker)+"read /var/mnt/history/contents")
}

// reset erases the machine's configuration and data. Talos stays on its disk, and so does the volume of the role.
func (p *pc) reset(t *testing.T) {
	p.post(t, "talosmachines/"+qemu.UUID+"/reset", `{"spec":{"confirm":"`+qemu.UUID+`"}}`)
	p.awaitStatus(t, func(status talos.TalosMachineStatus) string {
		return testkit.Unless(status.Phase == talos.MachinePending && status.Operation == nil, "the reset has not ended")
	})
	p.worker = nil
	p.sweepUntil(t, func(status talos.TalosMachineStatus) string {
		return testkit.Unless(reportOf(t, status, p.system).System, "no disk is the system disk")
	})
	assert.Equal(t, []string{"EFI", "META"}, partitionNames(t, p.system))
	assert.Equal(t, p.history, p.spare.Partitions(t)[historyPartition])
}

// applyAgain does what a GitOps tool does after the reset. The manifest still has approved: true.
func (p *pc) applyAgain(t *testing.T) {
	p.run(t, applyPC)
	p.post(t, "talosclusters/plant/discover", "{}")
	time.Sleep(blockedTime)
	status := p.status(t)
	assert.Equal(t, talos.MachinePending, status.Phase)
	assert.True(t, meta.IsStatusConditionTrue(status.Conditions, talos.ConditionApprovalLapsed), "%+v", status.Conditions)
	p.expectNoConfiguration(t)
}

const applyPC = "kubectl apply --server-side --force-conflicts -f pc.yaml"

// apply approves the machine with a manifest, and returns the warnings.
func (p *pc) apply(t *testing.T, install, diskRoles string) string {
	p.writeFile(t, "pc.yaml", fmt.Appendf(nil, pcManifest, install, diskRoles))
	_, warnings, err := p.tryWithWarnings(t, applyPC)
	require.NoError(t, err)
	t.Logf("$ %s # install: %s, diskRoles: %s\n%s", applyPC, install, diskRoles, warnings)
	return warnings
}

func (p *pc) post(t *testing.T, path, request string) {
	p.writeFile(t, "request.json", []byte(request))
	p.run(t, "kubectl create -f request.json --raw "+pcAPI+"/"+path)
}

// expectBlocked waits for a blocker, and returns its message. If the server sends the configuration, it waits for the damage instead.
func (p *pc) expectBlocked(t *testing.T, reason string, endangered *qemu.Disk) string {
	message := p.awaitBlocker(t, reason, endangered)
	time.Sleep(blockedTime)
	p.expectNoConfiguration(t)
	return message
}

func (p *pc) awaitBlocker(t *testing.T, reason string, endangered *qemu.Disk) (message string) {
	p.awaitStatus(t, func(status talos.TalosMachineStatus) string {
		require.Empty(t, partitionNames(t, endangered), "Talos has formatted the %s disk", endangered.Name)
		i := slices.IndexFunc(status.Blockers, func(blocker talos.Blocker) bool { return blocker.Reason == reason })
		if i < 0 {
			return "there is no blocker " + reason
		}
		message = status.Blockers[i].Message
		return ""
	})
	return message
}

// expectNoConfiguration asks Talos itself, because a slow machine writes to its disks minutes after it has got a configuration.
func (p *pc) expectNoConfiguration(t *testing.T) {
	_, err := pcMember("").fingerprint(t.Context())
	assert.NoError(t, err, "the machine has left maintenance mode")
}

// expectWritesOnlyTo compares all other disks and the medium when check is called.
func (p *pc) expectWritesOnlyTo(t *testing.T, allowed []*qemu.Disk) (check func()) {
	checksums := map[*qemu.Disk]string{}
	for _, disk := range append(slices.Clone(p.Disks), p.Medium) {
		if !slices.Contains(allowed, disk) {
			checksums[disk] = disk.Checksum(t)
		}
	}
	return func() {
		for disk, before := range checksums {
			if disk.Checksum(t) != before {
				t.Errorf("the %s disk has changed. Its GPT has the partitions %v", disk.Name, partitionNames(t, disk))
			}
		}
	}
}

func partitionNames(t *testing.T, disk *qemu.Disk) []string {
	return slices.Sorted(maps.Keys(disk.Partitions(t)))
}

func (p *pc) pathOf(t *testing.T, disk *qemu.Disk) string { return reportOf(t, p.status(t), disk).Path }

// reportOf returns a disk as the machine has reported it.
func reportOf(t *testing.T, status talos.TalosMachineStatus, disk *qemu.Disk) talos.MachineDisk {
	disks := status.Hardware.Disks
	i := slices.IndexFunc(disks, func(found talos.MachineDisk) bool {
		return found.WWID == disk.WWID() && found.SizeBytes == disk.SizeBytes
	})
	require.NotEqual(t, -1, i, "the %s disk is not among %+v", disk.Name, disks)
	return disks[i]
}

func (p *pc) status(t *testing.T) talos.TalosMachineStatus {
	var reported talos.TalosMachine
	p.await(t, func() error { return p.get(t, &reported, pcName) })
	return reported.Status
}

// sweepUntil requests sweeps until the status passes a check. Without a request, each sweep would take another minute.
func (p *pc) sweepUntil(t *testing.T, check func(talos.TalosMachineStatus) (problem string)) talos.TalosMachineStatus {
	p.awaitFingerprint(t, pcMember(""))
	var reported talos.TalosMachine
	within(p.single).Every(5*time.Second).Until(t, func() string {
		p.post(t, "talosclusters/plant/discover", "{}")
		reported = talos.TalosMachine{}
		if err := p.get(t, &reported, pcName); err != nil {
			return err.Error()
		}
		if reported.Status.Hardware == nil {
			return "the status has no hardware"
		}
		return check(reported.Status)
	})
	return reported.Status
}

// awaitStatus returns the first status that passes a check. It logs each state until then.
func (p *pc) awaitStatus(t *testing.T, check func(talos.TalosMachineStatus) (problem string)) (status talos.TalosMachineStatus) {
	t.Helper()
	began := time.Now()
	var logged string
	within(p.single).Until(t, func() string {
		status = p.status(t)
		if state := describe(status); state != logged {
			t.Logf("after %s: %s", time.Since(began).Round(time.Second), state)
			logged = state
		}
		return check(status)
	})
	return status
}

func describe(status talos.TalosMachineStatus) string {
	parts := []string{cmp.Or(string(status.Phase), "no phase"), readyReason(status)}
	blockers := status.Blockers
	if operation := status.Operation; operation != nil {
		parts = append(parts, fmt.Sprint(operation.Type, " ", operation.Step))
		blockers = slices.Concat(blockers, operation.Blockers)
	}
	for _, blocker := range blockers {
		parts = append(parts, blocker.Reason+": "+blocker.Message)
	}
	return strings.Join(parts, ", ")
}

func readyReason(status talos.TalosMachineStatus) string {
	if ready := meta.FindStatusCondition(status.Conditions, "Ready"); ready != nil {
		return ready.Reason
	}
	return ""
}
