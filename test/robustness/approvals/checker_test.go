package approvals

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCheckerFindsBrokenPromises(t *testing.T) {
	medium := Medium{Version: "v1.14.0"}
	first := Hardware{Disks: []Disk{{Path: "/dev/sda", Serial: "SMALL"}, {Path: "/dev/sdb", Serial: "DATA"}}, Medium: medium}
	swapped := Hardware{Disks: []Disk{{Path: "/dev/sda", Serial: "DATA"}, {Path: "/dev/sdb", Serial: "SMALL"}}, Medium: medium}
	spec := Spec{Approved: true, Role: "worker", Endpoint: "192.0.2.2", Choice: Choice{Path: "/dev/sda"}}
	object := func(listed Hardware) Object { return Object{Spec: spec, UID: "1", Phase: "Approved", Listed: listed} }
	approve := func(listed Hardware) Write {
		return Write{Approver: true, After: object(listed), Warnings: []string{"worker 192.0.2.2 /dev/sda"}}
	}
	review := Write{DryRun: true, After: object(swapped), Review: &Review{Hash: "h", Disk: "DATA", Medium: medium}}
	renew := func(listed Hardware) Write {
		return Write{Approver: true, Subresource: "approval", Hash: "h", Before: object(listed), After: object(listed)}
	}
	receive := func(disk string) Received {
		return Received{Hardware: first, Role: "worker", Disk: disk, Installer: "installer:v1.14.0"}
	}
	otherMedium := Hardware{Disks: first.Disks, Medium: Medium{Version: "v1.14.1"}}
	refusedDeletion := Write{Approver: true, Deletes: true, Before: Object{Phase: "Pending"}, Refusal: "approved"}

	type events = []fmt.Stringer
	for name, c := range map[string]struct {
		events events
		broken []string
	}{
		"first":         {events{Promised{}, approve(first), receive("SMALL")}, nil},
		"renewal":       {events{approve(first), receive("SMALL"), review, renew(swapped), receive("DATA")}, nil},
		"created again": {events{approve(first), receive("SMALL"), Write{Deletes: true}, approve(swapped), receive("DATA")}, nil},
		"no approval":   {events{receive("SMALL")}, []string{"Approved", "Role", "Disk"}},
		"stranger":      {events{approve(first), Received{Stranger: true}}, []string{"Machine"}},
		"swapped disks": {events{approve(first), approve(swapped), receive("DATA")}, []string{"Disk"}},
		"second match":  {events{approve(Hardware{}), Listed{object(first)}, Booted{Hardware: swapped}, receive("DATA")}, []string{"Disk"}},
		"other medium":  {events{approve(otherMedium), approve(first), receive("SMALL")}, []string{"Medium"}},
		"second sync":   {events{approve(first), receive("SMALL"), approve(first), receive("SMALL")}, []string{"Once"}},
		"replayed hash": {events{review, renew(swapped), receive("DATA"), renew(swapped), receive("DATA")}, []string{"Once"}},
		"outdated hash": {events{review, renew(first)}, []string{"Review"}},
		"dead end":      {events{Promised{}, approve(first)}, []string{"Way"}},
		"no warning":    {events{Write{Approver: true, After: object(first)}}, []string{"Warned"}},
		"editor":        {events{Write{After: object(first), Warnings: approve(first).Warnings}}, []string{"Permission"}},
		"noisy sync":    {events{Write{Before: object(first), After: object(first), Warnings: []string{"again"}}}, []string{"Quiet"}},
		"refused sync":  {events{Write{Manifest: &spec, Before: object(first), Refusal: "erased"}}, []string{"Applied"}},
		"undeletable":   {events{refusedDeletion}, []string{"Deleted"}},
	} {
		var history History
		for _, what := range c.events {
			history = append(history, Event{What: what})
		}
		var broken []string
		for _, violation := range Check(history) {
			broken = append(broken, violation.Rule)
		}
		assert.Equal(t, c.broken, broken, name)
	}
}
