package talosnode

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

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
	// ContentFullGPT is a GPT without free space.
	ContentFullGPT Content = "full-gpt"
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
	n.locateUserVolumesLocked()

	for _, volume := range n.active.UserVolumeConfigs() {
		id := constants.UserVolumePrefix + volume.Name()
		if _, exists := n.partitions[id]; !exists && typeOf(volume) != block.VolumeTypeDirectory {
			n.system.volumeErrors[id] = n.provisionUserVolumeLocked(id, volume)
		}

		if _, exists := n.partitions[id]; exists {
			n.system.volumeErrors[id] = n.openUserVolumeLocked(id, volume.Encryption())
		}
	}
}

// userPartition is the partition of a user volume with its label.
type userPartition struct {
	partition

	id string
}

// forgetUserVolumesLocked makes the node search for its user volumes again. Talos does that only at a boot, so it reports a volume as
// ready even if its disk has gone since.
func (n *Node) forgetUserVolumesLocked() {
	for id, p := range n.partitions {
		if strings.HasPrefix(id, constants.UserVolumePrefix) {
			n.unlocated = append(n.unlocated, userPartition{partition: p, id: id})
			delete(n.partitions, id)
		}
	}
}

// locateUserVolumesLocked finds user volumes by their labels on all connected disks, whatever their selectors match.
func (n *Node) locateUserVolumesLocked() {
	for _, disk := range slices.SortedFunc(slices.Values(n.hardware.Disks), byPath) {
		n.unlocated = slices.DeleteFunc(n.unlocated, func(p userPartition) bool {
			if _, exists := n.partitions[p.id]; exists || p.device != disk.withoutPath() {
				return false
			}

			p.disk = disk.Path
			n.partitions[p.id] = p.partition
			delete(n.system.volumeErrors, p.id)

			return true
		})
	}
}

func (d Disk) withoutPath() Disk {
	d.Path = ""

	return d
}

func byPath(a, b Disk) int { return cmp.Compare(a.Path, b.Path) }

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

	wrongFormat := 0

	for _, disk := range disks {
		partitioned, full := n.usageLocked(disk.Path)

		content := disk.Content
		if slices.Contains(n.formatted, disk) {
			content = ContentNone
		}

		if content == ContentFileSystem {
			wrongFormat++

			continue
		}

		if full || content == ContentFullGPT || disk.SizeBytes < provisioning.MinSize().ValueOrZero() {
			continue
		}

		if !partitioned {
			n.formatLocked(disk.Path)
			n.logf("formatted %s for the volume %s", disk.Path, id)
		}

		n.partitions[id] = partition{
			disk: disk.Path, device: disk.withoutPath(), encrypted: volume.Encryption() != nil, fills: unlimited(provisioning),
		}

		return nil
	}

	return fmt.Errorf("no disks matched for volume (%d matched selector): "+
		"%d have not enough space, %d have wrong format, 0 have other issues", len(disks), len(disks)-wrongFormat, wrongFormat)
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
