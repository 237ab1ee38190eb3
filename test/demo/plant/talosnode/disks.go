package talosnode

import (
	"cmp"
	"fmt"
	"hash/crc32"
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
		out = append(out, d.resource())
	}

	root := Disk{Path: "/dev/loop0", SizeBytes: 83e6}.resource()
	root.TypedSpec().Readonly = true
	root.TypedSpec().BusPath = "/virtual"
	out = append(out, root, volumeOn(root, "squashfs", ""))

	medium := Disk{Path: "/dev/sr0", SizeBytes: 310e6, Model: "DVD-ROM", Transport: "sata"}.resource()
	medium.TypedSpec().CDROM = true

	if n.hardware.Medium != nil {
		medium = n.hardware.Medium.resource()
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

func (d Disk) resource() *block.Disk {
	disk := block.NewDisk(block.NamespaceName, path.Base(d.Path))
	disk.TypedSpec().DevPath = d.Path
	disk.TypedSpec().SetSize(d.SizeBytes)
	disk.TypedSpec().Model = d.Model
	disk.TypedSpec().Serial = d.Serial
	disk.TypedSpec().WWID = d.WWID
	disk.TypedSpec().Transport = d.Transport
	disk.TypedSpec().Rotational = d.Rotational

	if d.Transport == "sata" && d.Serial != "" {
		disk.TypedSpec().Serial = ""
		disk.TypedSpec().WWID = cmp.Or(d.WWID, fmt.Sprintf("naa.5000c500%08x", crc32.ChecksumIEEE([]byte(d.Serial))))
	}

	return disk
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
