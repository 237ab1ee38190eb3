// Package approvals has the history of a machine's approvals, and its checker. It knows only the promises of docs/reference/machines.md,
// and imports nothing from the product.
package approvals

import (
	"fmt"
	"strings"
	"time"
)

// History is what users sent and read, what the machine did, and what machines received.
type History []Event

// Event is a Write, Listed, Booted, Received, Reconfigured or Promised at a time after the start.
type Event struct {
	At   time.Duration
	What fmt.Stringer
}

func (h History) String() string {
	var out strings.Builder
	for _, event := range h {
		fmt.Fprintf(&out, "%9.3f s  %s\n", event.At.Seconds(), event.What)
	}
	return out.String()
}

// Medium is a boot medium. The zero value is an unknown one.
type Medium struct{ Version, Schematic string }

func (m Medium) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %.4s", m.Version, m.Schematic))
}

// Hardware is what a machine has, or what its TalosMachine lists.
type Hardware struct {
	Disks       []Disk
	Medium      Medium
	Fingerprint string
}

func (h Hardware) String() string {
	return fmt.Sprintf("disks %v, Talos on %q, medium %q, fingerprint %.4q", h.Disks, h.System().Path, h.Medium, h.Fingerprint)
}

// Unverified is the trust mode that accepts each certificate.
const Unverified = "Unverified"

// Spec has the fields that the users change.
type Spec struct {
	Approved, Rejected, Wipe bool
	Role, Endpoint, Label    string
	// Choice is that of the install disk.
	Choice    Choice
	DiskRoles DiskRoles
	// Fingerprint is Unverified for that trust mode, and empty without spec.trust.
	Fingerprint string
}

func (s Spec) String() string {
	return fmt.Sprintf("approved=%t rejected=%t role=%s disk=%s diskRoles=%q wipe=%t endpoint=%s fingerprint=%.4s label=%s",
		s.Approved, s.Rejected, s.Role, s.Choice, s.DiskRoles, s.Wipe, s.Endpoint, s.Fingerprint, s.Label)
}

// Object is a TalosMachine as a user reads it. Its UID is empty if it does not exist.
type Object struct {
	Spec
	UID, Phase string
	Listed     Hardware
	// RoleOrder has the names of the disk roles in their stored order. Another order is a change of the spec.
	RoleOrder string
	// Status explains the state to the reader of a history. The checker does not use it.
	Status string
}

// Review is what the dry run of an approval has shown.
type Review struct {
	Hash string
	// Disk is the install disk. Erases is true if Talos will be installed on it.
	Disk   Disk
	Erases bool
	Medium Medium
	// Reasons and Messages are those of the warnings and blockers.
	Reasons, Messages []string
}

// Write is a user's request and its response.
type Write struct {
	// Title describes the request for the reader of a history.
	Title            string
	Approver, DryRun bool
	Deletes          bool
	// Subresource is empty for the main resource.
	Subresource string
	// Manifest is set if a GitOps tool applies it.
	Manifest *Spec
	Hash     string

	Before, After Object
	// Refusal is empty if the request has succeeded.
	Refusal  string
	Warnings []string
	Review   *Review
}

func (w Write) String() string {
	const newLine = "\n                 "
	var out strings.Builder
	out.WriteString(w.Title)
	if w.Hash != "" {
		out.WriteString(fmt.Sprintf(", with the hash %.6s", w.Hash))
	}
	switch {
	case w.Refusal != "":
		out.WriteString(newLine + "refused: " + w.Refusal)
	case w.Review != nil:
		out.WriteString(
			newLine + fmt.Sprintf("review %.6s: disk %s, medium %q, %v", w.Review.Hash, w.Review.Disk, w.Review.Medium, w.Review.Reasons),
		)
	case w.After.UID != "":
		out.WriteString(fmt.Sprintf("%s%s: %s", newLine, w.After.Phase, w.After.Spec))
	}
	for _, warning := range w.Warnings {
		out.WriteString(newLine + "warning: " + warning)
	}
	return out.String()
}

// Listed is the TalosMachine after a change.
type Listed struct{ Object }

func (l Listed) String() string {
	return fmt.Sprintf("  the status shows %s %s, %s", l.Phase, l.Status, l.Listed)
}

// Booted is the true state of the machine after a change.
type Booted struct {
	Hardware
	Title, Address string
	Configured     bool
}

func (b Booted) String() string {
	return fmt.Sprintf("the machine %s: at %s, configured=%t, %s", b.Title, b.Address, b.Configured, b.Hardware)
}

// Received is a configuration that a machine has received in maintenance mode.
type Received struct {
	// Stranger is true for a machine that no user has approved.
	Stranger bool
	Hardware Hardware
	Role     string
	// Disk is the disk that Talos uses with this configuration.
	Disk      Disk
	Installer string
	Volumes   []Volume
}

func (r Received) String() string {
	return fmt.Sprintf("RECEIVED: role %s, disk %s, volumes %v, installer %s, stranger=%t",
		r.Role, r.Disk, r.Volumes, r.Installer, r.Stranger)
}

// Volume is a user volume that is new for a machine, with the disks that its selector matches there.
type Volume struct {
	Role    string
	Matches []Disk
	// General is true if the selector would match one of the disks with other identifiers too.
	General bool
}

// Reconfigured is a later configuration that a machine has received.
type Reconfigured struct{ Volumes []Volume }

func (r Reconfigured) String() string { return fmt.Sprintf("RECONFIGURED: new volumes %v", r.Volumes) }

// Promised means that an approver now follows the documentation. Nothing else happens until the machine is installed, or Patience ends.
type Promised struct{}

// Patience covers the 20 minutes of a failed installation or removal, and the discovery of a wiped machine.
const Patience = 40 * time.Minute

func (Promised) String() string { return "an approver follows the documentation" }
