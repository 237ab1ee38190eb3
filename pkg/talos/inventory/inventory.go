// Package inventory converts the hardware that a machine reports to API types, and verifies it against an approval.
package inventory

import (
	"cmp"
	"math"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// The limits of the stored identity. Without them a machine could make its object invalid.
const (
	maxUUID = 128
	maxMACs = 64
)

// MaxListed is the number of disks and of links that an object lists at most.
const MaxListed = 64

// minDiskSize is the size below which a disk cannot be an install disk. Talos's boot partitions alone need more.
const minDiskSize = 2 << 30

// Identity returns the identity of a machine without vendors' placeholders. If it has too many MAC addresses, the lowest ones count.
func Identity(read maintenance.Hardware) identity.Identity {
	id := read.Identity()
	id.MACs = id.MACs[:min(len(id.MACs), maxMACs)]
	return id
}

// Stored returns an identity as an API type.
func Stored(id identity.Identity) v1alpha1.MachineIdentity {
	return v1alpha1.MachineIdentity{UUID: id.UUID, Serial: id.Serial, MACAddresses: slices.Clone(id.MACs)}
}

// AsRead returns a reading as an API type, with placeholders and malformed values. A usable UUID is in lower case, so that users can
// copy the result into a TalosMachine.
func AsRead(read maintenance.Hardware) v1alpha1.MachineIdentity {
	return v1alpha1.MachineIdentity{
		UUID:         cmp.Or(identity.UUID(read.UUID), texts.CutBytes(read.UUID, maxUUID)),
		Serial:       read.Serial,
		MACAddresses: Identity(read).MACs,
	}
}

// Board returns the SMBIOS values that select the hint for a weak identity.
func Board(read maintenance.Hardware) identity.Board {
	return identity.Board{Manufacturer: read.Manufacturer, Product: read.Product, UUID: read.UUID}
}

// FromStored returns the identity of an object. A placeholder that a user has copied as its serial number counts as missing.
func FromStored(stored v1alpha1.MachineIdentity) identity.Identity {
	macs := slices.Clone(stored.MACAddresses)
	slices.Sort(macs)
	return identity.Identity{UUID: stored.UUID, Serial: identity.Serial(stored.Serial), MACs: macs}
}

// Equal reports whether a machine has the UUID, the serial number and the MAC addresses of an object. It accepts a machine
// without a serial number if a user registered it so. The UUID and one more part are always required.
func Equal(stored v1alpha1.MachineIdentity, read identity.Identity) bool {
	have := FromStored(stored)
	identifiable := identity.ValidUUID(read.UUID) && identity.Sufficient(read.Missing())
	return identifiable && identity.Compare(have, read) == identity.Match{UUID: true, Serial: true, MACs: identity.MACsEqual}
}

// Describe returns the hardware that an approver checks, in a fixed order.
func Describe(read maintenance.Hardware) *v1alpha1.MachineHardware {
	out := &v1alpha1.MachineHardware{
		Manufacturer: read.Manufacturer,
		Product:      read.Product,
		Fingerprint:  read.Fingerprint,
		BootMedium:   (*v1alpha1.BootMedium)(read.BootMedium).DeepCopy(),
	}
	disks := Disks(read)
	out.Disks = disks[:min(len(disks), MaxListed)]
	for _, link := range read.Links {
		if !link.Physical {
			continue
		}
		out.Links = append(out.Links, v1alpha1.MachineLink{
			Name:         link.Name,
			PermanentMAC: link.PermanentAddr,
			Driver:       link.Driver,
			Up:           link.Up,
		})
	}
	slices.SortStableFunc(out.Links, func(a, b v1alpha1.MachineLink) int { return cmp.Compare(a.Name, b.Name) })
	out.Links = out.Links[:min(len(out.Links), MaxListed)]
	return out
}

// Disks returns the disks that can hold Talos, by path. An object lists only the first of them.
func Disks(read maintenance.Hardware) []v1alpha1.MachineDisk { return disksThat(canHoldTalos, read) }

// Writable returns the disks that can hold Talos, and all others that Talos could write to.
func Writable(read maintenance.Hardware) (usable, unusable []v1alpha1.MachineDisk) {
	return Disks(read), disksThat(func(disk maintenance.Disk) bool { return isWritable(disk) && !canHoldTalos(disk) }, read)
}

// Plan returns the disks of an installation on a machine.
func Plan(install *v1alpha1.MachineInstall, read maintenance.Hardware) diskplan.Plan {
	usable, unusable := Writable(read)
	return diskplan.Of(install, usable, unusable)
}

func canHoldTalos(disk maintenance.Disk) bool {
	// Loop devices, device mappers and RAM disks are on no bus, so no firmware boots from them.
	virtual := disk.BusPath == "/virtual"
	tooSmall := disk.SizeBytes != 0 && disk.SizeBytes < minDiskSize
	erasable := isWritable(disk) && !disk.InstallMedium
	bootable := !virtual && !tooSmall
	usable := erasable && bootable
	return usable || disk.System
}

func isWritable(disk maintenance.Disk) bool { return !disk.ReadOnly && !disk.CDROM }

func disksThat(match func(maintenance.Disk) bool, read maintenance.Hardware) []v1alpha1.MachineDisk {
	var out []v1alpha1.MachineDisk
	for _, disk := range read.Disks {
		if !match(disk) {
			continue
		}
		out = append(out, v1alpha1.MachineDisk{
			Path:       disk.DevPath,
			SizeBytes:  int64(min(disk.SizeBytes, math.MaxInt64)),
			Model:      disk.Model,
			Serial:     disk.Serial,
			WWID:       disk.WWID,
			Transport:  disk.Transport,
			Rotational: disk.Rotational,
			BusPath:    disk.BusPath,
			System:     disk.System,
		})
	}
	slices.SortStableFunc(out, func(a, b v1alpha1.MachineDisk) int { return cmp.Compare(a.Path, b.Path) })
	return out
}
