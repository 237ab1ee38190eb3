package approvals

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

type events = []fmt.Stringer

func brokenRules(all events) (rules []string) {
	var history History
	for _, what := range all {
		history = append(history, Event{What: what})
	}
	for _, violation := range Check(history) {
		rules = append(rules, violation.Rule)
	}
	return rules
}

// withDisks returns a machine that has found the disks in this order.
func withDisks(disks ...Disk) Hardware {
	for i := range disks {
		disks[i].Path = fmt.Sprintf("/dev/sd%c", 'a'+i)
	}
	return Hardware{Disks: disks, Medium: Medium{Version: "v1.14.0"}}
}

func describe(disk Disk) string {
	return fmt.Sprintf("%s (%d GB, serial number %q, %s)", disk.Path, disk.Gigabytes, disk.Serial, disk.WWID)
}

// erases returns the warning of an approval of the first disk.
func erases(listed Hardware) string {
	return "this approves a worker at 192.0.2.2, and erases " + describe(cmp.Or(listed.Disks...))
}

func TestCheckerFindsBrokenPromises(t *testing.T) {
	small := Disk{Nameplate: Nameplate{Serial: "SMALL"}}
	data := Disk{Nameplate: Nameplate{Serial: "DATA"}}
	first := withDisks(small, data)
	swapped := withDisks(data, small)
	spec := Spec{Approved: true, Role: "worker", Endpoint: "192.0.2.2", Choice: Choice{Path: "/dev/sda"}}
	object := func(listed Hardware) Object { return Object{Spec: spec, UID: "1", Phase: "Approved", Listed: listed} }
	approve := func(listed Hardware) Write {
		return Write{Approver: true, After: object(listed), Warnings: []string{erases(listed)}}
	}
	review := Write{
		DryRun: true, After: object(swapped), Warnings: []string{erases(swapped)},
		Review: &Review{Hash: "h", Disk: swapped.Disks[0], Erases: true, Medium: first.Medium, Reasons: []string{"InstallDiskChanged"}},
	}
	renew := func(listed Hardware) Write {
		return Write{Approver: true, Subresource: "approval", Hash: "h", Before: object(listed), After: object(listed)}
	}
	receive := func(disk Disk) Received {
		return Received{Hardware: first, Role: "worker", Disk: disk, Installer: "installer:v1.14.0"}
	}
	otherMedium := Hardware{Disks: first.Disks, Medium: Medium{Version: "v1.14.1"}}
	refusedDeletion := Write{Approver: true, Deletes: true, Before: Object{Phase: "Pending"}, Refusal: "approved"}

	for name, c := range map[string]struct {
		events events
		broken []string
	}{
		"first":         {events{Promised{}, approve(first), receive(small)}, nil},
		"renewal":       {events{approve(first), receive(small), review, renew(swapped), receive(data)}, nil},
		"created again": {events{approve(first), receive(small), Write{Deletes: true}, approve(swapped), receive(data)}, nil},
		"no approval":   {events{receive(small)}, []string{"Approved", "Role", "Disk"}},
		"stranger":      {events{approve(first), Received{Stranger: true}}, []string{"Machine"}},
		"swapped disks": {events{approve(first), approve(swapped), receive(data)}, []string{"Disk"}},
		"second match":  {events{approve(Hardware{}), Listed{object(first)}, Booted{Hardware: swapped}, receive(data)}, []string{"Disk"}},
		"other medium":  {events{approve(otherMedium), approve(first), receive(small)}, []string{"Medium"}},
		"second sync":   {events{approve(first), receive(small), approve(first), receive(small)}, []string{"Once"}},
		"replayed hash": {events{review, renew(swapped), receive(data), renew(swapped), receive(data)}, []string{"Once"}},
		"outdated hash": {events{review, renew(first)}, []string{"Review"}},
		"dead end":      {events{Promised{}, approve(first)}, []string{"Way"}},
		"no warning":    {events{Write{Approver: true, After: object(first)}}, []string{"Warned"}},
		"editor":        {events{Write{After: object(first), Warnings: approve(first).Warnings}}, []string{"Permission"}},
		"noisy sync":    {events{Write{Before: object(first), After: object(first), Warnings: []string{"again"}}}, []string{"Quiet"}},
		"refused sync":  {events{Write{Manifest: &spec, Before: object(first), Refusal: "erased"}}, []string{"Applied"}},
		"undeletable":   {events{refusedDeletion}, []string{"Deleted"}},
	} {
		assert.Equal(t, c.broken, brokenRules(c.events), name)
	}
}
