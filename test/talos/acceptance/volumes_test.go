//go:build extended && robustness

package acceptance

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/talos/qemu"
)

// This file has the steps of TestOnlyApprovedDisksAreErased that change the volumes of the running machine.

// reportLimit is the time in which the server must show what Talos reports.
const reportLimit = 2 * time.Minute

// usualVolume takes the first disk that has room.
const usualVolume = `apiVersion: v1alpha1
kind: UserVolumeConfig
name: cache
provisioning: {diskSelector: {match: "!system_disk"}, minSize: 1GiB}
`

// patchVolume adds a volume to the patches of the cluster. Talos would format the data disk for it.
func (p *pc) patchVolume(t *testing.T) {
	patch := fmt.Sprintf(`[{"op":"add","path":"/spec/configPatches/-","value":{"role":"worker","inline":%q}}]`, usualVolume)
	for _, dryRun := range []string{"server", "none"} {
		require.Empty(t, partitionNames(t, p.data))
		_, warnings, err := p.tryWithWarnings(t, "kubectl patch taloscluster plant --type=json --dry-run="+dryRun+" -p", patch)
		require.NoError(t, err)
		t.Logf("$ kubectl patch taloscluster plant --dry-run=%s\n%s", dryRun, warnings)
		assert.Contains(t, warnings, "nothing is sent to")
		assert.Contains(t, warnings, p.worker.hostname)
		assert.NotContains(t, warnings, p.controlPlanes[0].hostname)
	}
	p.awaitBlocker(t, talos.ReasonRoleDiskNotFound, p.data)
	time.Sleep(blockedTime)
	assert.NotContains(t, p.run(t, talosctlOn(p.worker)+"get volumestatus"), "u-cache")
}

// nameDataDisk gives the machine the patch that its status prints, with the selector for the data disk.
func (p *pc) nameDataDisk(t *testing.T) {
	message := p.awaitBlocker(t, talos.ReasonRoleDiskNotFound, p.data)
	t.Log(message)
	template := regexp.MustCompile(`\{apiVersion: .*SELECTOR\}\}\}`).FindString(message)
	selector := regexp.MustCompile(`'[^']*` + p.data.WWID() + `"'`).FindString(message)
	patch := fmt.Sprintf(`{"spec":{"configPatches":[{"inline":%q}]}}`, strings.Replace(template, "SELECTOR", selector, 1))
	p.run(t, "kubectl patch "+pcName+" --type=merge -p", patch)
	p.awaitVolume(t, "cache", "ready")
	p.await(t, func() error {
		_, err := p.try(t, talosctlOn(p.worker)+"get mountstatus u-cache")
		return err
	})
	assert.Equal(t, []string{"u-cache"}, partitionNames(t, p.data))
	p.awaitCondition(t, talos.ConditionUpToDate)
}

// selectFullDisk adds a role for which Talos finds no space.
func (p *pc) selectFullDisk(t *testing.T) {
	p.apply(t, p.installByWWID(), roles(p.roleOn(t, "history", p.empty), p.roleOn(t, "logs", p.full)))
	p.expectFailedRole(t, "logs", "1 have not enough space")
}

// leaveFullDisk follows the advice for a role that has no volume.
func (p *pc) leaveFullDisk(t *testing.T) {
	history := p.roleOn(t, "history", p.empty)
	p.moveRoles(t, roles(history), roles(history, p.roleOn(t, "logs", p.large)))
	p.awaitVolume(t, "logs", "ready")
	assert.Equal(t, []string{"u-logs"}, partitionNames(t, p.large))
}

// exchangeDisk follows the advice for the role history, whose disk has failed. It also selects another disk for the role logs, but leaves
// its old disk connected. Talos then keeps using that one.
func (p *pc) exchangeDisk(t *testing.T) {
	p.PowerOff()
	p.Disks[slices.Index(p.Disks, p.empty)] = p.spare
	p.PowerOn(t)
	p.expectFailedRole(t, "history", "no disks matched selector")

	logs := p.large.Partitions(t)["u-logs"]
	p.moveRoles(t, roles(), roles(p.roleOn(t, "history", p.spare), p.roleOn(t, "logs", p.small)))
	p.awaitVolume(t, "history", "ready")
	require.Equal(t, []string{historyPartition}, partitionNames(t, p.spare))
	p.history = p.spare.Partitions(t)[historyPartition]
	assert.Contains(t, p.run(t, talosctlOn(p.worker)+"mounts"), "/var/mnt/history")
	assert.Equal(t, strings.ToLower(logs.UUID), p.awaitVolume(t, "logs", "ready").PartitionUUID)
}

// moveRoles tries to change the selectors of roles, and then does what the refusal says. remaining are the roles that do not change.
func (p *pc) moveRoles(t *testing.T, remaining, wanted string) {
	p.writeFile(t, "pc.yaml", fmt.Appendf(nil, pcManifest, p.installByWWID(), wanted))
	assert.Contains(t, p.refused(t, applyPC), "remove the role, reboot")

	p.apply(t, p.installByWWID(), remaining)
	p.awaitCondition(t, talos.ConditionRebootRequired)
	p.post(t, "talosmachines/"+qemu.UUID+"/reboot", "{}")
	p.awaitStatus(t, func(status talos.TalosMachineStatus) string {
		require.False(t, status.Operation.In(talos.StepFailed), "%+v", status.Operation)
		return testkit.Unless(status.Operation == nil, "the reboot has not ended")
	})
	p.awaitCondition(t, talos.ConditionUpToDate)

	assert.Contains(t, p.apply(t, p.installByWWID(), wanted), "may erase")
	p.awaitCondition(t, talos.ConditionUpToDate)
	assert.Empty(t, p.status(t).Warnings)
}

// expectFailedRole checks that the status, cluster status and an Event show Talos's error about a role, and that the machine stays Ready.
func (p *pc) expectFailedRole(t *testing.T, role, cause string) {
	require.Contains(t, p.awaitVolume(t, role, "failed").ErrorMessage, cause)
	p.awaitCondition(t, talos.ConditionUpToDate)
	p.awaitCondition(t, talos.ConditionReady)
	var status talos.TalosMachineStatus
	assert.Eventually(t, func() bool {
		status = p.status(t)
		return len(status.Warnings) > 0
	}, reportLimit, 3*time.Second, "the status has no warning")
	assert.True(t, meta.IsStatusConditionTrue(status.Conditions, talos.ConditionReady))
	for source, text := range map[string]string{
		"status":         strings.Join(talos.Messages(status.Warnings), " "),
		"cluster status": p.run(t, "kubectl fieldplane cluster status plant"),
		"Events":         p.run(t, "kubectl get events --field-selector type=Warning,involvedObject.name="+qemu.UUID),
	} {
		for _, part := range []string{"disk role " + role, cause, "remove the role, reboot"} {
			assert.Contains(t, strings.Join(strings.Fields(text), " "), part, source)
		}
	}
}

func (p *pc) awaitCondition(t *testing.T, condition string) {
	p.retry(t, "kubectl wait "+pcName+" --timeout=1m --for=condition="+condition)
}

// volumeStatus has a part of Talos's resource with that name.
type volumeStatus struct{ Phase, ErrorMessage, PartitionUUID string }

// awaitVolume asks Talos until a user volume is in a phase.
func (p *pc) awaitVolume(t *testing.T, name, phase string) volumeStatus {
	var volume struct{ Spec volumeStatus }
	within(p.single).Until(t, func() string {
		output, err := p.try(t, talosctlOn(p.worker)+"get volumestatus -o json u-"+name)
		if err != nil {
			return err.Error()
		}
		volume.Spec = volumeStatus{}
		require.NoError(t, json.Unmarshal([]byte(output), &volume), output)
		return testkit.Unless(volume.Spec.Phase == phase, "the volume %s is %+v", name, volume.Spec)
	})
	t.Logf("Talos reports the volume %s as %+v", name, volume.Spec)
	return volume.Spec
}

// roleOn returns an entry of spec.diskRoles. Two disks share their WWID, so only their bus paths name them.
func (p *pc) roleOn(t *testing.T, role string, disk *qemu.Disk) string {
	if disk == p.small || disk == p.large {
		return fmt.Sprintf(`{role: %s, diskSelector: {busPath: %q}}`, role, reportOf(t, p.status(t), disk).BusPath)
	}
	return fmt.Sprintf(`{role: %s, diskSelector: {wwid: %s}}`, role, disk.WWID())
}

func roles(entries ...string) string { return "[" + strings.Join(entries, ", ") + "]" }
