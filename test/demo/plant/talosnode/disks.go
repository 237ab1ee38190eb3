package talosnode

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// diskResourcesLocked returns the disks. Talos lists its own root and its boot medium among them.
func (n *Node) diskResourcesLocked() []resource.Resource {
	var out []resource.Resource

	for _, d := range n.hardware.Disks {
		out = append(out, d.resource(n.running), volumeOn(d.resource(n.running), n.formatOfLocked(d), ""))
	}

	out = append(out, n.partitionResourcesLocked()...)

	root := Disk{Path: "/dev/loop0", SizeBytes: 83e6}.resource(n.running)
	root.TypedSpec().Readonly = true
	root.TypedSpec().BusPath = "/virtual"
	out = append(out, root, volumeOn(root, "squashfs", ""))

	medium := Disk{Path: "/dev/sr0", SizeBytes: 310e6, Model: "DVD-ROM", Transport: "sata"}.resource(n.running)
	medium.TypedSpec().CDROM = true

	if n.hardware.Medium != nil {
		medium = n.hardware.Medium.resource(n.running)
	}

	label := "TALOS_" + strings.NewReplacer(".", "_", "-", "_").Replace(strings.ToUpper(n.medium.version))
	out = append(out, medium, volumeOn(medium, "iso9660", label))

	// The other machine of a takeover has no installation.
	if n.hasDiskLocked(n.systemDisk) && n.fault != FaultTakeover {
		disk := block.NewSystemDisk(block.NamespaceName, block.SystemDiskID)
		disk.TypedSpec().DevPath = n.systemDisk
		disk.TypedSpec().DiskID = path.Base(n.systemDisk)
		out = append(out, disk)
	}

	return out
}

// hasDiskLocked reports whether the node has a disk that can take an installation.
func (n *Node) hasDiskLocked(devPath string) bool {
	return slices.ContainsFunc(n.hardware.Disks, func(d Disk) bool { return d.Path == devPath })
}

func (d Disk) resource(talos release) *block.Disk {
	disk := block.NewDisk(block.NamespaceName, path.Base(d.Path))
	disk.TypedSpec().DevPath = d.Path
	disk.TypedSpec().SetSize(d.SizeBytes)
	disk.TypedSpec().Model = d.Model
	disk.TypedSpec().Serial = d.Serial
	disk.TypedSpec().WWID = d.WWID
	disk.TypedSpec().Transport = d.Transport
	disk.TypedSpec().Rotational = d.Rotational

	if d.Transport == "sata" && d.Serial != "" {
		disk.TypedSpec().WWID = cmp.Or(d.WWID, fmt.Sprintf("naa.5000c500%08x", crc32.ChecksumIEEE([]byte(d.Serial))))

		if !talos.since(15) {
			disk.TypedSpec().Serial = ""
		}
	}

	spec := disk.TypedSpec()
	spec.BusPath = "/pci0000:00/" + path.Base(d.Path)
	spec.Symlinks = []string{"/dev/disk/by-path/pci-0000:00-" + path.Base(d.Path)}

	if id := cmp.Or(spec.WWID, spec.Serial); id != "" {
		spec.Symlinks = append(spec.Symlinks, "/dev/disk/by-id/"+d.Transport+"-"+id)
	}

	return disk
}

// formatOfLocked returns what Talos recognizes on a disk. It does not recognize an MBR.
func (n *Node) formatOfLocked(d Disk) string {
	switch partitioned, _ := n.usageLocked(d.Path); {
	case partitioned, d.Content == ContentFullGPT:
		return "gpt"
	case d.Content == ContentFileSystem:
		return "ext4"
	}

	return ""
}

// partitionResourcesLocked returns the partitions of the connected disks. Talos lists them in maintenance mode too.
func (n *Node) partitionResourcesLocked() []resource.Resource {
	var out []resource.Resource

	add := func(label, disk string) {
		volume := block.NewDiscoveredVolume(block.NamespaceName, fmt.Sprint(path.Base(disk), "p", len(out)+1))
		volume.TypedSpec().DevPath = "/dev/" + volume.Metadata().ID()
		volume.TypedSpec().Type = "partition"
		volume.TypedSpec().ParentDevPath = disk
		volume.TypedSpec().PartitionLabel = label
		out = append(out, volume)
	}

	for _, label := range slices.Sorted(maps.Keys(n.partitions)) {
		if disk := n.partitions[label].disk; n.hasDiskLocked(disk) {
			add(label, disk)
		}
	}

	for _, p := range n.unlocated {
		if i := slices.IndexFunc(n.hardware.Disks, func(d Disk) bool { return d.withoutPath() == p.device }); i >= 0 {
			add(p.id, n.hardware.Disks[i].Path)
		}
	}

	return out
}

// volumeOn returns a file system that fills a disk.
func volumeOn(disk *block.Disk, format, label string) *block.DiscoveredVolume {
	volume := block.NewDiscoveredVolume(block.NamespaceName, disk.Metadata().ID())
	volume.TypedSpec().DevPath = disk.TypedSpec().DevPath
	volume.TypedSpec().Type = "disk"
	volume.TypedSpec().SetSize(disk.TypedSpec().Size)
	volume.TypedSpec().Name = format
	volume.TypedSpec().Label = label

	return volume
}
