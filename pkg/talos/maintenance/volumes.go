package maintenance

import (
	"context"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/proto"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
)

// diskContents has the paths of the disks with Talos on them, and what Talos has found on all disks.
type diskContents struct {
	systemDisk   string
	installMedia []string
	volumes      []*blockpb.DiscoveredVolumeSpec
}

func (c *diskContents) readSystemDisk(ctx context.Context, cosi state.State) error {
	disk, err := safe.StateGetByID[*block.SystemDisk](ctx, cosi, block.SystemDiskID)
	if err != nil {
		return ignoreNotProvided(err)
	}
	c.systemDisk = apid.Clean(disk.TypedSpec().DevPath)
	return nil
}

func (c *diskContents) readVolumes(ctx context.Context, cosi state.State) error {
	list, err := safe.StateListAll[*block.DiscoveredVolume](ctx, cosi)
	if err != nil {
		return ignoreNotProvided(err)
	}
	return list.ForEachErr(func(volume *block.DiscoveredVolume) error {
		spec := volume.TypedSpec()
		// Some tools copy the files of an ISO image to a FAT partition, and keep its label.
		isCopy := spec.Name == "vfat" && strings.HasPrefix(spec.Label, "TALOS_")
		if spec.Name == "iso9660" || isCopy {
			c.installMedia = append(c.installMedia, apid.Clean(spec.DevPath), apid.Clean(spec.ParentDevPath))
		}
		converted := &blockpb.DiscoveredVolumeSpec{}
		c.volumes = append(c.volumes, converted)
		return proto.ResourceSpecToProto(volume, converted)
	})
}

func (c *diskContents) mark(disks []Disk) {
	for i, disk := range disks {
		if disk.DevPath != "" {
			disks[i].System = disk.DevPath == c.systemDisk
			disks[i].InstallMedium = slices.Contains(c.installMedia, disk.DevPath)
		}
	}
}
