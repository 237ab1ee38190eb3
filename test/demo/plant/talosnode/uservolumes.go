package talosnode

import (
	"cmp"
	"errors"
	"slices"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// Content is what a disk has before Talos writes to it.
type Content string

// The contents.
const (
	// ContentNone is an empty disk.
	ContentNone Content = ""
	// ContentMBR is an MBR partition table with files. Talos takes such a disk for empty.
	ContentMBR Content = "mbr"
	// ContentFileSystem is a file system on the whole disk. Talos recognizes it, so only an installation erases it.
	ContentFileSystem Content = "filesystem"
)

// Formatted returns the disks whose content an installation or a volume has replaced, in order, with their paths at that time.
func (n *Node) Formatted() []Disk {
	n.mu.Lock()
	defer n.mu.Unlock()

	return slices.Clone(n.formatted)
}

func (n *Node) formatLocked(devPath string) {
	if i := slices.IndexFunc(n.hardware.Disks, func(d Disk) bool { return d.Path == devPath }); i >= 0 {
		n.formatted = append(n.formatted, n.hardware.Disks[i])
	}
}

// provisionUserVolumesLocked creates the missing user volumes. That needs no reboot, and a volume without a disk does not stop the boot.
func (n *Node) provisionUserVolumesLocked() {
	for _, volume := range n.active.UserVolumeConfigs() {
		id := constants.UserVolumePrefix + volume.Name()
		if _, exists := n.partitions[id]; !exists && typeOf(volume) != block.VolumeTypeDirectory {
			n.system.volumeErrors[id] = n.provisionUserVolumeLocked(id, volume)
		}
	}
}

func typeOf(volume config.UserVolumeConfig) block.VolumeType {
	return volume.Type().ValueOr(block.VolumeTypePartition)
}

// provisionUserVolumeLocked takes the first matching disk that has room.
func (n *Node) provisionUserVolumeLocked(id string, volume config.UserVolumeConfig) error {
	provisioning := volume.Provisioning()

	disks, err := n.matchingDisksLocked(provisioning.DiskSelector().ValueOrZero())
	if err != nil {
		return err
	}

	if typeOf(volume) == block.VolumeTypeDisk && len(disks) > 1 {
		return errors.New("multiple disks matched locator for disk volume")
	}

	for _, disk := range disks {
		partitioned, full := n.usageLocked(disk.Path)
		recognized := disk.Content == ContentFileSystem && !slices.Contains(n.formatted, disk)

		if full || recognized || disk.SizeBytes < provisioning.MinSize().ValueOrZero() {
			continue
		}

		if !partitioned {
			n.formatLocked(disk.Path)
			n.logf("formatted %s for the volume %s", disk.Path, id)
		}

		n.partitions[id] = partition{disk: disk.Path, encrypted: volume.Encryption() != nil, fills: unlimited(provisioning)}

		return nil
	}

	return errors.New("no disks matched for volume: they have not enough space, or have wrong format")
}

// unlimited reports whether a partition takes the rest of its disk.
func unlimited(provisioning config.VolumeProvisioningConfig) bool {
	return cmp.Or(provisioning.MaxSize().ValueOrZero(), provisioning.RelativeMaxSize().ValueOrZero()) == 0
}

// usageLocked reports whether a disk has partitions of Talos, and whether one of them fills it.
func (n *Node) usageLocked(devPath string) (partitioned, full bool) {
	for _, p := range n.partitions {
		if p.disk == devPath {
			partitioned = true
			full = full || p.fills
		}
	}

	return partitioned, full
}

// userVolumeResourcesLocked returns the status of each user volume. Their partitions are numbered from firstIndex.
func (n *Node) userVolumeResourcesLocked(firstIndex int) []resource.Resource {
	var out []resource.Resource

	for i, volume := range n.active.UserVolumeConfigs() {
		id := constants.UserVolumePrefix + volume.Name()
		status := block.NewVolumeStatus(block.NamespaceName, id)
		*status.TypedSpec() = n.volumeStatusLocked(id, firstIndex+i)
		status.TypedSpec().Type = typeOf(volume)

		if typeOf(volume) == block.VolumeTypeDirectory {
			status.TypedSpec().Phase = block.VolumePhaseReady
		}

		out = append(out, status)
	}

	return out
}
