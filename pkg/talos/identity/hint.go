package identity

import (
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
)

// Board is what a machine reports about itself, with placeholders. A machine without SMBIOS reports none of it.
type Board struct {
	Manufacturer, Product, UUID string
}

// HowToSetUUID explains how a machine gets another UUID without its firmware. Maintenance mode does not allow writes to META.
const HowToSetUUID = "boot an image that sets Talos's META key 0x0f, as from imager --meta 0x0f=UUID, with a new UUID for each machine"

// Hint returns how a machine with a weak identity can be registered, for the event WeakIdentity and the list of weak
// candidates. It is empty for a strong identity.
func Hint(board Board, missing []Part) string {
	if len(missing) == 0 {
		return ""
	}
	hint := Repair(board, missing)
	if Sufficient(missing) {
		hint += ". Or create the TalosMachine yourself, with the UUID as its name and the identity from the cluster's status.discovery.weak"
	}
	return hint
}

// Repair returns how to set the missing parts of a weak identity.
func Repair(board Board, missing []Part) string {
	names := xslices.Map(missing, partName)
	hypervisors := hypervisorsOf(strings.ToLower(board.Manufacturer + " " + board.Product))
	if len(hypervisors) == 0 {
		return "Give it " + list(names, "and") + ": " + boardAdvice(board, missing)
	}
	var ways []string
	for _, h := range hypervisors {
		steps := slices.Compact(xslices.Map(missing, func(part Part) string { return h.steps[part] }))
		ways = append(ways, h.name+": "+strings.Join(steps, ", "))
	}
	return "Give the virtual machine " + list(names, "and") + ". " + strings.Join(ways, "; ")
}

func partName(part Part) string {
	switch part {
	case PartUUID:
		return "an SMBIOS UUID"
	case PartSerial:
		return "an SMBIOS serial number"
	default:
		return "a network card with a permanent MAC address"
	}
}

// hypervisor describes how to set the parts of a virtual machine's identity. The user replaces words in capitals.
type hypervisor struct {
	name  string
	steps map[Part]string
}

// hypervisorsOf returns the hypervisors on which such a machine may run, likely ones first. It returns none for a physical machine.
func hypervisorsOf(text string) []hypervisor {
	libvirt := hypervisor{"libvirt", map[Part]string{
		PartUUID: "the domain's <uuid>UUID</uuid>",
		PartSerial: "<os><smbios mode='sysinfo'/></os> and <sysinfo type='smbios'><system><entry " +
			"name='serial'>SERIAL</entry></system></sysinfo>",
		PartMAC: "<interface> with <mac address='MAC'/>",
	}}
	proxmox := hypervisor{"Proxmox", map[Part]string{
		// UUID and serial number have the same command, because --smbios1 removes the values that it does not contain.
		PartUUID:   "qm set ID --smbios1 uuid=UUID,serial=SERIAL-IN-BASE64,base64=1",
		PartSerial: "qm set ID --smbios1 uuid=UUID,serial=SERIAL-IN-BASE64,base64=1",
		PartMAC:    "qm set ID --net0 virtio=MAC,bridge=BRIDGE",
	}}
	kubevirt := hypervisor{"KubeVirt", map[Part]string{
		PartUUID:   "spec.template.spec.domain.firmware.uuid of the VirtualMachine",
		PartSerial: "spec.template.spec.domain.firmware.serial of the VirtualMachine",
		PartMAC:    "macAddress of its interface in spec.template.spec.domain.devices.interfaces",
	}}
	cloudHypervisor := hypervisor{"cloud-hypervisor", map[Part]string{
		// One option sets both values here too.
		PartUUID:   "--platform serial_number=SERIAL,uuid=UUID",
		PartSerial: "--platform serial_number=SERIAL,uuid=UUID",
		PartMAC:    "--net mac=MAC",
	}}
	virtualBox := hypervisor{"VirtualBox", map[Part]string{
		PartUUID: "VBoxManage modifyvm NAME --hardware-uuid UUID",
		PartSerial: "VBoxManage setextradata NAME VBoxInternal/Devices/FIRMWARE/0/Config/DmiSystemSerial SERIAL, " +
			"where FIRMWARE is pcbios or efi",
		PartMAC: "VBoxManage modifyvm NAME --macaddress1 MAC",
	}}
	for _, known := range []struct {
		keyword    string
		candidates []hypervisor
	}{
		{"kubevirt", []hypervisor{kubevirt}},
		{"harvester", []hypervisor{kubevirt}},
		{"cloud hypervisor", []hypervisor{cloudHypervisor}},
		{"cloud-hypervisor", []hypervisor{cloudHypervisor}},
		{"innotek", []hypervisor{virtualBox}},
		{"virtualbox", []hypervisor{virtualBox}},
		{"proxmox", []hypervisor{proxmox}},
		// libvirt, Proxmox and KubeVirt all use QEMU, and may not put their own name into SMBIOS. So show the steps for each.
		{"qemu", []hypervisor{libvirt, proxmox, kubevirt}},
		{"red hat", []hypervisor{libvirt, kubevirt}},
		{"kvm", []hypervisor{libvirt, proxmox, kubevirt}},
	} {
		if strings.Contains(text, known.keyword) {
			return known.candidates
		}
	}
	return nil
}

// boardAdvice returns the hint for a physical machine.
func boardAdvice(board Board, missing []Part) string {
	var steps []string
	switch {
	// Talos applies the META key only to the data that it has read from SMBIOS.
	case board == Board{} && slices.Contains(missing, PartSerial):
		steps = append(steps, "the board has no SMBIOS; use a boot loader that provides one")
	case slices.Contains(missing, PartUUID):
		steps = append(steps, writeSMBIOS, "For the UUID, you can also "+HowToSetUUID)
	case slices.Contains(missing, PartSerial):
		steps = append(steps, writeSMBIOS)
	}
	if slices.Contains(missing, PartMAC) {
		steps = append(steps, "USB networks of a BMC and virtual links do not count")
	}
	return strings.Join(steps, ". ")
}

const writeSMBIOS = "write the SMBIOS data of the board in the firmware's setup or with the vendor's tool"

// list joins words with commas and a conjunction.
func list(words []string, conjunction string) string {
	if n := len(words) - 1; n > 0 {
		return strings.Join(words[:n], ", ") + " " + conjunction + " " + words[n]
	}
	return words[0]
}
