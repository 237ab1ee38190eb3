package approvals

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// notice is what the approver of a write could read about the disks.
type notice struct {
	at     time.Duration
	listed Hardware
	choice Choice
	// headers are the Warning headers of the write, or those of the dry run whose hash it has.
	headers []string
	// review is nil for a write without a hash.
	review *Review
}

// says reports whether both the headers and the review have a warning that meets a condition.
func (n notice) says(condition func(warning string) bool) bool {
	return slices.ContainsFunc(n.headers, condition) && (n.review == nil || slices.ContainsFunc(n.review.Messages, condition))
}

// names reports whether a warning has a prefix and then a disk, with the path from the status and all that identifies it.
func (n notice) names(warning, prefix string, disk Disk) bool {
	return slices.ContainsFunc(n.listed.like(disk), func(listed Disk) bool {
		_, rest, _ := strings.Cut(warning, prefix+listed.Path+" (")
		details, _, _ := strings.Cut(rest, ")")
		parts := []string{fmt.Sprint(disk.Gigabytes, " GB"), disk.Model, disk.Serial, disk.WWID}
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(details, part) })
	})
}

// listsAsCandidate reports whether a warning names one of the disks among several that match spec.install.
func listsAsCandidate(warning string, disks []Disk) bool {
	isAboutInstall := strings.HasPrefix(warning, "spec.install") && strings.Contains(warning, "may be erased")
	return isAboutInstall && slices.ContainsFunc(disks, func(disk Disk) bool {
		return strings.Contains(warning, fmt.Sprintf(" %s (%d GB)", disk.Path, disk.Gigabytes))
	})
}

// noteDiskRoles gives a notice to each disk role that a write approves. A new install disk leaves other disks to all roles.
func (c *checker) noteDiskRoles(w Write, read notice) {
	all := read.review != nil || !w.Before.Approved || w.Before.Choice != w.After.Choice
	for i, selector := range w.After.DiskRoles {
		if all || selector != w.Before.DiskRoles[i] {
			c.roleNotices[DiskRoleName(i)] = read
		}
	}
}

// checkInstallNotice checks what the approver has read about a disk on which Talos installs.
func (c *checker) checkInstallNotice(disk Disk, read notice) {
	listed := read.listed.like(disk)
	// An approver who has seen Talos on the disk knows that it has no other data.
	if len(listed) == 0 || read.listed.System().Nameplate == disk.Nameplate {
		return
	}
	named := slices.ContainsFunc(read.headers, func(warning string) bool { return read.names(warning, "erases ", disk) })
	named = named || read.says(func(warning string) bool { return listsAsCandidate(warning, listed) })
	c.require(named && (read.review == nil || read.review.Erases),
		"Named", "Talos installs on %s, but the approval at %.3f s did not say that it erases this disk", disk, read.at.Seconds())
	warned := read.says(func(warning string) bool {
		// If spec.install matches the twins, there is no install disk yet. The warning then lists each twin.
		unlisted := func(twin Disk) bool { return !listsAsCandidate(warning, []Disk{twin}) }
		return strings.Contains(warning, "cannot be told apart") || !slices.ContainsFunc(listed, unlisted)
	})
	c.require(len(listed) == 1 || warned,
		"Twins", "Talos installs on %s, but the approval at %.3f s did not warn of its twin", disk, read.at.Seconds())
}

// checkVolumes checks the new disk roles of a configuration. Talos may format each matching disk, depending on its content.
func (c *checker) checkVolumes(volumes []Volume) {
	for _, volume := range volumes {
		c.require(len(volume.Matches) == 1, "Single", "the new disk role %s matches %v", volume.Role, volume.Matches)
		c.require(!volume.General, "Single", "the new disk role %s would match another disk of the same model", volume.Role)
		read := c.roleNotices[volume.Role]
		told := read.says(func(warning string) bool { return strings.Contains(warning, "disk role "+volume.Role+" may erase") })
		c.require(told,
			"Named", "the approval at %.3f s did not say that the disk role %s may erase a disk", read.at.Seconds(), volume.Role)
		for _, disk := range volume.Matches {
			named := read.says(func(warning string) bool {
				return strings.Contains(warning, volume.Role) && read.names(warning, "", disk)
			})
			// The approval records no disk for a role, so a disk may arrive later. It may even be a twin of the install disk.
			listed := read.listed.like(disk)
			arrivedLater := len(listed) == 0 || slices.Equal(listed, []Disk{cmp.Or(read.listed.System(), read.choice.only(read.listed))})
			c.require(!told || named || arrivedLater,
				"Named", "the disk role %s may erase %s, but the approval at %.3f s did not name it", volume.Role, disk, read.at.Seconds())
		}
	}
}

// checkReview checks that a review shows when its hash would approve another disk than the last approval.
func (c *checker) checkReview(w Write) {
	disk := w.Review.Disk
	// An approval that has lapsed without an installation was an adoption, which has no disk.
	wasAdopted := w.After.Approved && w.After.Phase == "Pending" && !c.consent.spent
	if disk == (Disk{}) || len(c.consent.disks) == 0 || c.consent.firstMatch || wasAdopted {
		return
	}
	known := slices.ContainsFunc(c.consent.disks, func(chosen chosenDisk) bool { return w.After.Listed.same(disk, chosen.Disk) })
	// A later choice without a hash renews nothing, so the approval of the installation may still be the last one.
	known = known || c.consent.spent && w.After.Listed.same(disk, c.consent.used)
	c.require(known || slices.Contains(w.Review.Reasons, "InstallDiskChanged"),
		"Changed", "the review does not say that %s is not the disk of the last approval", disk)
}
