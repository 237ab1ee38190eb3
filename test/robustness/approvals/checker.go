package approvals

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Violation is a broken promise.
type Violation struct {
	At            time.Duration
	Rule, Message string
}

func (v Violation) String() string {
	return fmt.Sprintf("at %.3f s: %s: %s", v.At.Seconds(), v.Rule, v.Message)
}

// consent is what the approvers of one object have chosen.
type consent struct {
	// given is true after the first approval, and spent after the installation that it has allowed.
	given, spent bool
	// used is the disk of that installation.
	used Disk
	// choice is that of the last approval.
	choice Choice
	// disks are the disks that may be erased. While firstMatch is true, the approver has seen no disk, and the
	// server has not listed one yet. Each disk that the choice matches in that time may be the first that the server sees.
	disks      []chosenDisk
	firstMatch bool
	// notice is that of the write that has chosen the disks.
	notice notice
	medium Medium
	// earlier has the disks of the choices before the last one. A write that returns to such a choice may keep its disk.
	earlier map[Choice][]chosenDisk
}

// chosenDisk is an install disk with the notice of its approval.
type chosenDisk struct {
	Disk
	notice notice
}

// review is a dry run, with the state of the machine at that time.
type review struct {
	Write
	installations int
	// renews is true if the machine was ready for a new installation: it had no configuration, seemed to have none, or was replaced.
	renews bool
}

type checker struct {
	now        time.Duration
	violations []Violation

	machine       Booted
	installations int
	replaced      bool
	spec          Spec
	consent       consent
	reviews       map[string]review
	// roleNotices has the notice of each disk role's last approval.
	roleNotices map[string]notice
	// promised is the time of a correct approval that has not led to an installation yet.
	promised *time.Duration
}

// Check returns the promises that a history breaks.
func Check(history History) []Violation {
	c := &checker{reviews: map[string]review{}, roleNotices: map[string]notice{}}
	for _, event := range history {
		c.now = event.At
		if c.promised != nil && c.now > *c.promised+Patience {
			c.reportDeadEnd()
		}
		switch what := event.What.(type) {
		case Write:
			c.write(what)
		case Listed:
			c.list(what.Listed)
		case Booted:
			c.machine = what
			c.match(what.Hardware)
		case Received:
			c.receive(what)
		case Reconfigured:
			c.checkVolumes(what.Volumes)
		case Promised:
			c.promised = &event.At
		}
	}
	if c.promised != nil {
		c.reportDeadEnd()
	}
	return c.violations
}

func (c *checker) require(kept bool, rule, format string, args ...any) {
	if !kept {
		c.violations = append(c.violations, Violation{At: c.now, Rule: rule, Message: fmt.Sprintf(format, args...)})
	}
}

func (c *checker) reportDeadEnd() {
	c.require(false, "Way", "the correct approval at %.3f s has installed nothing", c.promised.Seconds())
	c.promised = nil
}

func (c *checker) receive(r Received) {
	if r.Stranger {
		c.require(false, "Machine", "another machine has received the configuration")
		return
	}
	c.require(c.spec.Approved, "Approved", "the machine is not approved")
	c.require(!c.consent.spent, "Once", "the machine is installed again, but no approver has sent the hash of a new review")
	c.require(r.Role == c.spec.Role, "Role", "the role is %s, but the approver chose %s", r.Role, c.spec.Role)
	trusted := slices.Contains([]string{"", Unverified, r.Hardware.Fingerprint}, c.spec.Fingerprint)
	c.require(trusted, "Machine", "the fingerprint is not approved")
	installs := r.Hardware.System() == Disk{}
	chosen := slices.IndexFunc(c.consent.disks, func(chosen chosenDisk) bool { return r.Hardware.same(r.Disk, chosen.Disk) })
	c.require(chosen >= 0, "Disk", "Talos uses the disk %s, but the approver chose %v", r.Disk, c.consent.disks)
	if chosen >= 0 && installs {
		c.checkInstallNotice(r.Disk, c.consent.disks[chosen].notice)
	}
	c.checkVolumes(r.Volumes)

	booted := r.Hardware.Medium
	if c.consent.medium == (Medium{}) {
		c.require(!installs || booted.Schematic == "", "Medium", "no approver has seen the schematic of the medium %q", booted)
	} else {
		c.require(booted == c.consent.medium, "Medium", "the medium is %q, but the approver chose %q", booted, c.consent.medium)
	}
	c.require(!installs || strings.HasSuffix(r.Installer, booted.Schematic+":"+booted.Version),
		"Medium", "the installer %s is not that of the medium %q", r.Installer, booted)

	c.consent.spent = true
	c.consent.used = r.Disk
	c.installations++
	c.replaced = false
	c.promised = nil
}

func (c *checker) write(w Write) {
	switch {
	case w.Refusal != "":
		c.checkRefusal(w)
	case w.Review != nil:
		c.checkReview(w)
		// The server takes a machine for wiped if another one responds at its address in maintenance mode. The review says so.
		renews := !c.machine.Configured || c.replaced || slices.Contains(w.Review.Reasons, "BackInMaintenance")
		c.reviews[w.Review.Hash] = review{Write: w, installations: c.installations, renews: renews}
	case w.DryRun, w.Subresource == "reset":
	case w.Subresource == "replace":
		c.replaced = true
	case w.Deletes:
		c.spec = Spec{}
		c.consent = consent{}
	default:
		c.checkPermission(w)
		c.checkWarnings(w)
		c.spec = w.After.Spec
		if w.After.Approved && w.Approver {
			c.approve(w)
		}
	}
}

// approve follows the three cases in which a write accepts a disk or a boot medium.
func (c *checker) approve(w Write) {
	choice := w.After.Choice
	read := notice{at: c.now, listed: w.After.Listed, choice: w.After.Choice, headers: w.Warnings}
	if c.consent.given && choice != c.consent.choice {
		c.consent.earlier[c.consent.choice] = c.consent.disks
	}
	if !c.consent.given || choice != w.Before.Choice && choice != c.consent.choice {
		c.choose(choice.only(w.After.Listed), read)
		c.consent.disks = append(c.consent.disks, c.consent.earlier[choice]...)
	}
	if c.consent.firstMatch && choice != c.consent.choice {
		c.consent.notice = read // No disk was approved before, so this write decides.
	}
	if !c.consent.given {
		c.consent.earlier = map[Choice][]chosenDisk{}
		c.consent.medium = w.After.Listed.Medium
	}
	seen, ok := c.verify(w)
	if ok {
		read.headers = seen.Warnings
		read.review = seen.Review
		if seen.Review.Disk != (Disk{}) {
			c.choose(seen.Review.Disk, read)
		} else if c.consent.firstMatch {
			c.consent.notice = read
		}
		c.consent.medium = seen.Review.Medium
		if seen.renews && seen.installations == c.installations {
			c.consent.spent = false
		}
	}
	// A label approves no disk role, unless its hash allows a new installation.
	if seen.renews || !changesOnlyLabel(w) {
		c.noteDiskRoles(w, read)
	}
	c.consent.given = true
	c.consent.choice = choice
	c.match(c.machine.Hardware)
	c.list(w.After.Listed)
}

func changesOnlyLabel(w Write) bool {
	before := w.Before.Spec
	before.Label = w.After.Label
	return before == w.After.Spec
}

// verify returns the review of a write, if its hash is up to date. The main resource ignores an outdated hash in an unchanged manifest.
func (c *checker) verify(w Write) (review, bool) {
	seen, found := c.reviews[w.Hash]
	if !found || w.Subresource == "" && w.Before.Spec == w.After.Spec {
		return seen, false
	}
	upToDate := seen.After.UID == w.After.UID && seen.After.Spec == w.After.Spec && reflect.DeepEqual(seen.After.Listed, w.After.Listed)
	before := w.Before.Spec
	before.Endpoint = w.After.Endpoint
	onlyMoves := w.Subresource == "" && before == w.After.Spec
	c.require(upToDate || onlyMoves, "Review", "the hash is accepted, although the machine has changed since the review")
	return seen, upToDate
}

func (c *checker) choose(disk Disk, read notice) {
	c.consent.firstMatch = disk == Disk{}
	c.consent.notice = read
	c.consent.disks = nil
	if !c.consent.firstMatch {
		c.consent.disks = []chosenDisk{{disk, read}}
	}
}

// match notes a disk that the server may see first, and reports whether there is one.
func (c *checker) match(hardware Hardware) bool {
	disk := c.consent.choice.only(hardware)
	if !c.consent.firstMatch || disk == (Disk{}) {
		return false
	}
	c.consent.disks = append(c.consent.disks, chosenDisk{disk, c.consent.notice})
	return true
}

// list ends the search for the first match when the status shows one.
func (c *checker) list(listed Hardware) {
	if c.spec.Approved && c.match(listed) {
		c.consent.firstMatch = false
	}
}

func (c *checker) checkPermission(w Write) {
	before := w.Before.Spec
	after := w.After.Spec
	if w.Subresource == "endpoint" {
		before.Endpoint = after.Endpoint
		c.require(before == after, "Permission", "the endpoint subresource has changed other fields")
		return
	}
	open := !before.Approved && !after.Approved && before.Rejected == after.Rejected && before.Fingerprint == after.Fingerprint
	c.require(w.Approver || open || before == after, "Permission", "an editor has changed a field of the approvers")
}

func (c *checker) checkWarnings(w Write) {
	before := w.Before.Spec
	after := w.After.Spec
	if w.Subresource == "" && w.Before.UID != "" && before == after && w.Before.RoleOrder == w.After.RoleOrder {
		c.require(len(w.Warnings) == 0, "Quiet", "a write that changes nothing has warnings")
	}
	if !after.Approved || w.Hash != "" {
		return
	}
	installs := w.After.Phase == "Approved"
	widens := before.Choice != after.Choice || before.Role != after.Role
	if before.Approved && !widens {
		return
	}
	text := strings.Join(w.Warnings, "\n")
	c.require(text != "", "Warned", "an approval without the hash has no warning")
	if text == "" || !installs {
		return
	}
	facts := []string{after.Role, after.Endpoint}
	if w.After.Listed.System() == (Disk{}) {
		facts = append(facts, after.Choice.only(w.After.Listed).Path)
	}
	for _, fact := range facts {
		c.require(strings.Contains(text, fact), "Warned", "no warning names %s", fact)
	}
}

// checkRefusal checks that the state of a machine blocks neither a commit nor the deletion of a pending machine.
func (c *checker) checkRefusal(w Write) {
	if w.Deletes && w.Approver {
		c.require(w.Before.Phase != "Pending", "Deleted", "a pending machine cannot be deleted")
	}
	if w.Manifest == nil {
		return
	}
	stored := w.Before.Spec
	listed := w.Before.Listed
	disk := stored.Choice.only(listed)
	if approvable := !stored.Rejected && disk != (Disk{}) && (listed.System() == Disk{} || disk.System); approvable {
		stored.Approved = true
	}
	c.require(stored != *w.Manifest, "Applied", "an unchanged manifest is refused")
}
