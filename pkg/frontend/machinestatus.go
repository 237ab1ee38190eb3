package frontend

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// SharedWith returns the warning that another machine has the same hardware, or "".
func SharedWith(machine *talos.TalosMachine) string {
	if found := TrueCondition(machine, talos.ConditionSharesHardware); found != nil {
		return cmp.Or(found.Message, "another machine has the same serial number or MAC address")
	}
	return ""
}

// Hostname returns the host name in the spec of a machine, or "".
func Hostname(machine *talos.TalosMachine) string {
	return ptr.Deref(machine.Spec.Network, talos.MachineNetwork{}).Hostname
}

// TrueCondition returns a condition if it is True, else nil.
func TrueCondition(machine *talos.TalosMachine, kind string) *metav1.Condition {
	if found := meta.FindStatusCondition(machine.Status.Conditions, kind); found != nil && found.Status == metav1.ConditionTrue {
		return found
	}
	return nil
}

// BackupFailure returns the condition that shows why a cluster was not backed up, or nil.
func BackupFailure(cluster *talos.TalosCluster) *metav1.Condition {
	found := meta.FindStatusCondition(cluster.Status.Conditions, talos.ConditionBackedUp)
	if !isFalse(found) || found.Reason == talos.ReasonFirstBackup {
		return nil
	}
	return found
}

func isFalse(condition *metav1.Condition) bool {
	return condition != nil && condition.Status == metav1.ConditionFalse
}

// HardwareOf returns the hardware of a machine. It is empty if it is not known.
func HardwareOf(machine *talos.TalosMachine) *talos.MachineHardware {
	return cmp.Or(machine.Status.Hardware, &talos.MachineHardware{})
}

// Product returns manufacturer and model of a machine.
func Product(machine *talos.TalosMachine) string {
	hardware := HardwareOf(machine)
	return strings.TrimSpace(hardware.Manufacturer + " " + hardware.Product)
}

// DiskSize returns a size such as "512 GB".
func DiskSize(bytes int64) string {
	return humanize.Bytes(uint64(max(bytes, 0)))
}

// DescribeDisk describes a disk by properties that do not change with its path.
func DescribeDisk(disk *talos.MachineDisk) string {
	parts := []string{strings.TrimSpace(DiskSize(disk.SizeBytes) + " " + Clean(disk.Model))}
	if disk.Serial != "" {
		parts = append(parts, "serial "+Clean(disk.Serial))
	}
	if disk.WWID != "" {
		parts = append(parts, "wwid "+Clean(disk.WWID))
	}
	if disk.System {
		parts = append(parts, "has Talos")
	}
	return fmt.Sprintf("%s (%s)", Clean(disk.Path), strings.Join(parts, ", "))
}
