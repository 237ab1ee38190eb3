package fast

import (
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/test/robustness/approvals"
)

func ssd(serial, wwid string, gigabytes int64) approvals.Nameplate {
	return approvals.Nameplate{Serial: serial, WWID: wwid, Model: "FLASH", Type: "ssd", Gigabytes: gigabytes}
}

func hdd(serial, wwid string, gigabytes int64) approvals.Nameplate {
	return approvals.Nameplate{Serial: serial, WWID: wwid, Model: "PLATTER", Type: "hdd", Gigabytes: gigabytes}
}

// firstDisks returns the disks with which the subject begins. Before 1.15, Talos reports no serial number for a SATA disk.
func (s *story) firstDisks() []approvals.Nameplate {
	return pick(s, [][]approvals.Nameplate{
		{ssd("SMALL", "", 120), hdd("DATA", "", 960)},
		{ssd("SMALL", "naa.a1", 120), hdd("DATA", "naa.b2", 960), hdd("EMPTY", "naa.c3", 500)},
		{ssd("", "naa.a1", 480), ssd("", "naa.b2", 480)},
		{ssd("", "naa.a1", 120), ssd("", "naa.a1", 480)},
		{ssd("", "", 480), ssd("", "", 480), hdd("", "", 960)},
	}...)
}

// anotherDisk returns a new disk, a twin of a machine's disk, or a larger one with its identifiers.
func (s *story) anotherDisk(c *computer) approvals.Nameplate {
	twin := pick(s, c.Disks...).Nameplate
	larger := twin
	larger.Gigabytes++
	return pick(s, ssd(fmt.Sprint("NEW", c.boots), "", 120), hdd("", fmt.Sprint("naa.d", c.boots), 960), twin, larger)
}

// selectors returns a selector for each property that a disk has.
func selectors(disk approvals.Disk) (choices []approvals.Choice) {
	for _, part := range []approvals.Nameplate{
		{Serial: disk.Serial}, {WWID: disk.WWID}, {Model: disk.Model}, {Type: disk.Type}, {Gigabytes: disk.Gigabytes},
	} {
		if part != (approvals.Nameplate{}) {
			choices = append(choices, approvals.Choice{Nameplate: part})
		}
	}
	return choices
}

func (s *story) chooseDisk(spec *approvals.Spec) {
	disk := pick(s, s.console().Disks...)
	spec.Choice = approvals.Choice{Path: disk.Path}
	if s.random.IntN(4) == 0 {
		spec.Choice = pick(s, selectors(disk)...)
	}
}

// setDiskRole selects any disk, so the role may match no other disk than the install disk, or several.
func (s *story) setDiskRole(spec *approvals.Spec) {
	disk := pick(s, slices.Concat(s.console().Disks, s.dataDisks(spec))...)
	spec.DiskRoles[s.random.IntN(len(spec.DiskRoles))] = pick(s, selectors(disk)...)
}

// dataDisks returns the disks that a spec leaves to its disk roles.
func (s *story) dataDisks(spec *approvals.Spec) []approvals.Disk {
	disks := s.console().Disks
	install := spec.Choice.Matches(disks)
	return slices.DeleteFunc(disks, func(disk approvals.Disk) bool { return disk.System || slices.Contains(install, disk) })
}

// editDiskRole is an editor's write before the approval, and an approver's afterwards.
func (s *story) editDiskRole() {
	user := editor
	if s.shown.Approved {
		user = approver
	}
	e := s.newEdit(user, "sets a disk role")
	s.setDiskRole(&e.spec)
	if user == approver && s.random.IntN(3) == 0 {
		e = s.reviewOf(e)
	}
	s.write(e)
}

// addDiskRole gives a configured machine time for a new role. Its disks may differ from those in the status.
func (s *story) addDiskRole() {
	s.steps(1, s.changeMachine)
	s.editDiskRole()
	s.wait(sweepTime)
}

// correctDiskRoles follows the advice for a role that does not name its disk: name one that matches, or remove the role.
func (s *story) correctDiskRoles(spec *approvals.Spec) {
	disks := s.dataDisks(spec)
	for i, role := range spec.DiskRoles {
		spec.DiskRoles[i] = approvals.Choice{}
		for _, disk := range role.Matches(disks) {
			for _, identifier := range []approvals.Nameplate{{Serial: disk.Serial}, {WWID: disk.WWID}} {
				if exact := (approvals.Choice{Nameplate: identifier}); len(exact.Matches(s.console().Disks)) == 1 {
					spec.DiskRoles[i] = exact
				}
			}
		}
	}
}
