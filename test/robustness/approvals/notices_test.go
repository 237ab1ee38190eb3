package approvals

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func approval(listed Hardware, warnings ...string) Write {
	spec := Spec{Approved: true, Role: "worker", Endpoint: "192.0.2.2", Choice: Choice{Path: "/dev/sda"}}
	return Write{Approver: true, After: Object{Spec: spec, UID: "1", Phase: "Approved", Listed: listed}, Warnings: warnings}
}

// dryRunOf returns the dry run of an approval, whose review has some messages.
func dryRunOf(w Write, reason string, messages ...string) Write {
	listed := w.After.Listed
	w.DryRun = true
	w.Review = &Review{Hash: "h", Disk: listed.Disks[0], Erases: true, Medium: listed.Medium, Reasons: []string{reason}, Messages: messages}
	return w
}

func withHash(w Write) Write {
	return Write{Approver: true, Subresource: "approval", Hash: "h", Before: w.After, After: w.After}
}

// installation uses the first disk.
func installation(hardware Hardware, volumes ...Volume) Received {
	return Received{Hardware: hardware, Role: "worker", Disk: hardware.Disks[0], Installer: "installer:v1.14.0", Volumes: volumes}
}

// Req: T-22
func TestCheckerDemandsNameOfInstallDisk(t *testing.T) {
	small := Disk{Nameplate: Nameplate{WWID: "naa.1", Gigabytes: 120}, Bus: "1"}
	large := Disk{Nameplate: Nameplate{WWID: "naa.1", Gigabytes: 960}, Bus: "2"}
	twin := Disk{Nameplate: small.Nameplate, Bus: "2"}
	first := withDisks(small, large)
	swapped := withDisks(large, small)
	twins := withDisks(small, twin)
	approved := approval(first, erases(first))
	renewal := approval(swapped, erases(swapped))
	misleading := approval(swapped, erases(first), "the disk is now "+describe(swapped.Disks[0]))
	warned := approval(twins, erases(twins), "they cannot be told apart")
	manifest := approval(first, erases(first), "/dev/sdb")
	manifest.After.Choice.Path = "/dev/sdb"
	const candidates = "spec.install matches 2 disks. One may be erased: /dev/sda (120 GB), or /dev/sdb (960 GB)"
	const twinCandidates = "spec.install matches 2 disks. One may be erased: /dev/sda (120 GB), or /dev/sdb (120 GB)"
	const changed = "InstallDiskChanged"

	for name, c := range map[string]struct {
		events events
		broken []string
	}{
		"named":            {events{approved, installation(first)}, nil},
		"not yet reported": {events{approval(Hardware{}, erases(Hardware{})), Booted{Hardware: first}, installation(first)}, nil},
		"only the path":    {events{approval(first, "a worker at 192.0.2.2 erases /dev/sda"), installation(first)}, []string{"Named"}},
		"one of several":   {events{approval(first, erases(Hardware{}), candidates), installation(first)}, nil},
		"equal WWID":       {events{approved, installation(swapped)}, []string{"Disk"}},
		"honest dry run":   {events{approved, dryRunOf(renewal, changed), withHash(renewal), installation(swapped)}, nil},
		"wrong dry run":    {events{approved, dryRunOf(misleading, changed), withHash(renewal), installation(swapped)}, []string{"Named"}},
		"silent review":    {events{approved, dryRunOf(renewal, "")}, []string{"Changed"}},
		"lapsed choice":    {events{approved, installation(first), manifest, dryRunOf(approved, "")}, nil},
		"twins":            {events{warned, installation(twins)}, nil},
		"unmentioned twin": {events{approval(twins, erases(twins)), installation(twins)}, []string{"Twins"}},
		"listed twins":     {events{approval(twins, erases(twins), twinCandidates), installation(twins)}, nil},
		"one listed twin":  {events{approval(twins, erases(twins), candidates), installation(twins)}, []string{"Twins"}},
		"twin elsewhere":   {events{warned, installation(withDisks(twin, small))}, []string{"Disk"}},
	} {
		assert.Equal(t, c.broken, brokenRules(c.events), name)
	}
}

// Req: T-22
func TestCheckerDemandsOneNamedDiskForRole(t *testing.T) {
	pc := withDisks(Disk{Nameplate: Nameplate{Serial: "SMALL"}}, Disk{Nameplate: Nameplate{Serial: "DATA"}},
		Disk{Nameplate: Nameplate{Serial: "EMPTY"}})
	data := pc.Disks[1]
	empty := pc.Disks[2]
	const anyDisk = "disk role history may erase the one disk that matches its selector"
	named := "disk role history may erase " + describe(empty)
	approve := func(warnings ...string) Write {
		w := approval(pc, append(warnings, erases(pc))...)
		w.After.DiskRoles[0].Type = "hdd"
		return w
	}
	install := func(matches ...Disk) Received { return installation(pc, Volume{Role: "history", Matches: matches}) }
	plain := approval(pc, erases(pc))
	add := func(warnings ...string) Write {
		w := approve(warnings...)
		w.Before = plain.After
		return w
	}
	added := Reconfigured{Volumes: install(empty).Volumes}
	configured := Booted{Hardware: pc, Configured: true}
	label := withHash(approve())
	label.After.Label = "mixing"
	silent := dryRunOf(approve(), "")
	silent.After = label.After

	for name, c := range map[string]struct {
		events events
		broken []string
	}{
		"named":           {events{approve(named), install(empty)}, nil},
		"later disk":      {events{approve(named), install(Disk{Nameplate: Nameplate{Serial: "NEW"}})}, nil},
		"later twin":      {events{approve(anyDisk), install(Disk{Nameplate: pc.Disks[0].Nameplate, Bus: "9"})}, nil},
		"no warning":      {events{approve(), install(empty)}, []string{"Named"}},
		"vague warning":   {events{approve(anyDisk), install(empty)}, []string{"Named"}},
		"other disk":      {events{approve(named), install(data)}, []string{"Named"}},
		"two matches":     {events{approve(named), install(data, empty)}, []string{"Single", "Named"}},
		"no match":        {events{approve(anyDisk), install()}, []string{"Single"}},
		"reviewed":        {events{dryRunOf(approve(named), "", named), withHash(approve()), install(empty)}, nil},
		"silent review":   {events{dryRunOf(approve(named), ""), withHash(approve()), install(empty)}, []string{"Named"}},
		"silent headers":  {events{dryRunOf(approve(), "", named), withHash(approve()), install(empty)}, []string{"Named"}},
		"added":           {events{plain, installation(pc), add(named), added}, nil},
		"label":           {events{configured, add(named), silent, label, added}, nil},
		"label renews":    {events{add(named), silent, label, install(empty)}, []string{"Named"}},
		"added in secret": {events{plain, installation(pc), add(), added}, []string{"Named"}},
	} {
		assert.Equal(t, c.broken, brokenRules(c.events), name)
	}
}
