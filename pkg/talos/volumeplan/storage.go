package volumeplan

import (
	"math"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/siderolabs/gen/xslices"
	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/protobuf/proto"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

const (
	byID = "/dev/disk/by-id/"
	// byMapperName begins the link of a device of the device mapper, and logicalVolume is the kind of such a device that LVM creates.
	byMapperName  = byID + "dm-name-"
	logicalVolume = "lvm"
)

// device is a disk or a partition, with the values that a selector reads.
type device struct {
	// MachineDisk has the values for messages. System is also true for the disk on which Talos will be installed.
	v1alpha1.MachineDisk
	// usable is false for a disk that no role may get, such as the install medium.
	usable bool
	// disk is empty for a partition.
	disk        *blockpb.DiskSpec
	volume      *blockpb.DiscoveredVolumeSpec
	isPartition bool
	// volumeID is set for the partition of a volume that the configuration declares.
	volumeID string
}

// newDisk returns a disk with the properties that a machine's status has.
func newDisk(disk v1alpha1.MachineDisk, usable bool) device {
	size := uint64(max(disk.SizeBytes, 0))
	return device{
		MachineDisk: disk,
		// An iSCSI disk is usually the volume of a pod, as with Longhorn.
		usable: usable && disk.Transport != "iscsi",
		disk: &blockpb.DiskSpec{
			DevPath: disk.Path, Size: size, Model: disk.Model, Serial: disk.Serial, Wwid: disk.WWID, BusPath: disk.BusPath,
			Transport: disk.Transport, Rotational: disk.Rotational,
		},
		volume: &blockpb.DiscoveredVolumeSpec{DevPath: disk.Path, Size: size, Type: "disk"},
	}
}

func newPartition(volume *blockpb.DiscoveredVolumeSpec, system bool) device {
	size := int64(min(volume.GetSize(), math.MaxInt64))
	return device{
		MachineDisk: v1alpha1.MachineDisk{Path: volume.GetDevPath(), SizeBytes: size, System: system},
		disk:        &blockpb.DiskSpec{}, volume: volume, isPartition: true,
	}
}

// withDeclared returns the devices that selectors can match once a machine has a configuration. It adds the partitions, arrays and logical
// volumes that do not exist yet. Like Talos, it leaves out the partitions of volumes that are no longer declared.
func withDeclared(present []device, config []byte, volumes []Volume) []device {
	ids := xslices.Map(volumes, Volume.id)
	var devices []device
	for _, d := range present {
		label := d.volume.GetPartitionLabel()
		prefixes := []string{constants.UserVolumePrefix, constants.RawVolumePrefix, constants.SwapVolumePrefix}
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(label, prefix) }) {
			d.volumeID = label
		}
		if d.volumeID == "" || slices.Contains(ids, label) {
			devices = append(devices, d)
		}
	}
	for _, volume := range volumes {
		if id := volume.id(); id != "" && volume.Kind != systemKind {
			planned := newPartition(&blockpb.DiscoveredVolumeSpec{Type: "partition", PartitionLabel: id}, false)
			planned.volumeID = id
			devices = append(devices, planned)
		}
	}
	for _, links := range declaredLinks(config) {
		if !slices.ContainsFunc(present, func(d device) bool { return slices.Contains(d.disk.GetSymlinks(), links[0]) }) {
			planned := newDisk(v1alpha1.MachineDisk{Path: links[0], BusPath: "/virtual"}, false)
			planned.disk.Symlinks = links
			if name, ok := strings.CutPrefix(links[0], byMapperName); ok {
				planned.disk.DeviceMapperName = name
				planned.disk.DeviceMapperKind = logicalVolume
			}
			devices = append(devices, planned)
		}
	}
	return devices
}

// declaredLinks returns the links of each array and logical volume of a configuration.
func declaredLinks(config []byte) [][]string {
	settings, _ := setting.List(config)
	var links [][]string
	for _, s := range settings {
		switch field := s.Field(); field.Kind + "." + field.Path {
		case "RAIDArrayConfig.level":
			// Talos creates the first link, and documents the second.
			links = append(links, []string{byID + "md-name-talos:" + s.Name, byID + "md-name-" + s.Name})
		case "LVMLogicalVolumeConfig.provisioning.volumeGroup":
			escape := strings.NewReplacer("-", "--").Replace
			links = append(links, []string{byMapperName + escape(s.Value) + "-" + escape(s.Name)})
		}
	}
	return links
}

// lookalikes returns two devices that could replace d. Each differs from it only in the first or the last character of what identifies it.
func (d device) lookalikes(all []device) []device {
	isUnique := func(identifier func(*blockpb.DiskSpec) string) bool {
		sharing := xslices.Filter(all, func(other device) bool { return identifier(other.disk) == identifier(d.disk) })
		return identifier(d.disk) != "" && len(sharing) == 1
	}
	hasSerial := isUnique((*blockpb.DiskSpec).GetSerial)
	hasWWID := isUnique((*blockpb.DiskSpec).GetWwid)
	onlyPlace := !hasSerial && !hasWWID
	// The by-id links are made of the identifiers. Those of an array or a logical volume have its name.
	sharesLinks := onlyPlace && d.Serial+d.WWID != ""

	var copies []device
	for _, last := range []bool{false, true} {
		varyIf := func(identifies bool, text *string) {
			if identifies && *text != "" {
				*text = vary(*text, last)
			}
		}
		other := device{disk: proto.CloneOf(d.disk), volume: proto.CloneOf(d.volume), isPartition: d.isPartition}
		varyIf(hasSerial, &other.disk.Serial)
		varyIf(hasWWID, &other.disk.Wwid)
		varyIf(isUnique((*blockpb.DiskSpec).GetUuid), &other.disk.Uuid)
		varyIf(isUnique((*blockpb.DiskSpec).GetDeviceMapperUuid), &other.disk.DeviceMapperUuid)
		// Other names, such as mpatha, depend on the order in which the disks appear.
		varyIf(d.disk.GetDeviceMapperKind() == logicalVolume, &other.disk.DeviceMapperName)
		varyIf(onlyPlace, &other.disk.BusPath)
		varyIf(true, &other.volume.Uuid)
		varyIf(true, &other.volume.PartitionUuid)
		for i, link := range other.disk.GetSymlinks() {
			directory, name := path.Split(link)
			varyIf(directory == byID && !sharesLinks || directory == "/dev/disk/by-path/" && onlyPlace, &name)
			other.disk.Symlinks[i] = directory + name
		}
		copies = append(copies, other)
	}
	return copies
}

// vary replaces the first or the last character by one that no real identifier has. A digit could give the next disk of the same batch.
func vary(text string, last bool) string {
	characters := []rune(text)
	i := 0
	if last {
		i = len(characters) - 1
	}
	characters[i] = unicode.MaxASCII
	return string(characters)
}
