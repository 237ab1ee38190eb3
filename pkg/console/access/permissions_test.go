package access

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	authorizationv1 "k8s.io/api/authorization/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

type rules = []authorizationv1.ResourceRule

func rule(group, verb, resource string, names ...string) authorizationv1.ResourceRule {
	return authorizationv1.ResourceRule{
		APIGroups: []string{group}, Verbs: []string{verb}, Resources: []string{resource}, ResourceNames: names,
	}
}

// Req: U-01
func TestEachPermissionNeedsItsOwnRule(t *testing.T) {
	needs := map[Permission]authorizationv1.ResourceRule{
		Command:       rule(physical.GroupName, "create", "units/command"),
		Start:         rule(physical.GroupName, "start", "units/command"),
		Manual:        rule(physical.GroupName, "manual", "units/command"),
		Override:      rule(physical.GroupName, "override", "units/command"),
		Write:         rule(physical.GroupName, "update", "units/tags"),
		UnitOverrides: rule(physical.GroupName, "create", "units/override"),
		OutOfService:  rule(physical.GroupName, "create", "iomodules/override"),
		CreateModule:  rule(physical.GroupName, "create", "iomodules"),
		Channels:      rule(physical.GroupName, "get", "iomodules/channels"),
		Acknowledge:   rule(physical.GroupName, "create", "alarms/acknowledge"),
		Shelve:        rule(physical.GroupName, "create", "alarms/shelve"),
		Approve:       rule(talos.GroupName, "approve", "talosmachines/approval"),
		Reboot:        rule(talos.GroupName, "create", "talosmachines/reboot"),
	}
	assert.ElementsMatch(t, slices.Collect(maps.Keys(needs)), slices.Collect(maps.Keys(PermissionsOf(nil))))
	for granted, needed := range needs {
		onAll := PermissionsOf(rules{needed})
		needed.ResourceNames = []string{"mixing"}
		onOne := PermissionsOf(rules{needed})
		for asked := range needs {
			for _, name := range []string{"mixing", "drying", ""} {
				assert.Equal(t, asked == granted, onAll.Allow(asked, name), "%v on all, asked %v on %q", granted, asked, name)
				assert.Equal(t, asked == granted && name == "mixing", onOne.Allow(asked, name),
					"%v on mixing, asked %v on %q", granted, asked, name)
			}
		}
	}
}

// Req: U-01
func TestRuleMustMatchInAllParts(t *testing.T) {
	// The values say whether the part of the rule covers Command.
	groups := map[string]bool{physical.GroupName: true, "*": true, talos.GroupName: false, "": false}
	verbs := map[string]bool{"create": true, "*": true, "update": false}
	resources := map[string]bool{
		"units/command": true, "*/command": true, "*": true, "units": false, "units/*": false, "units/tags": false, "*/tags": false,
	}
	for group, groupMatches := range groups {
		for verb, verbMatches := range verbs {
			for resource, resourceMatches := range resources {
				granted := GrantOf(rules{rule(group, verb, resource)}, Command)
				assert.Equal(t, Grant{All: groupMatches && verbMatches && resourceMatches}, granted, "%s %s in %q", verb, resource, group)
			}
		}
	}
}

// Req: U-01
func TestGrantsAddUp(t *testing.T) {
	onAll := rule("*", "*", "*")
	onMixing := rule("*", "*", "*", "mixing")
	onDrying := rule("*", "*", "*", "drying")
	for name, tc := range map[string]struct {
		first, second rules
		want          []string
	}{
		"nothing":          {},
		"only the first":   {rules{onMixing}, nil, []string{"mixing"}},
		"only the second":  {nil, rules{onDrying}, []string{"drying"}},
		"two names":        {rules{onMixing}, rules{onDrying}, []string{"mixing", "drying"}},
		"all, then a name": {rules{onAll}, rules{onDrying}, []string{"mixing", "drying", "filling", ""}},
		"a name, then all": {rules{onMixing}, rules{onAll}, []string{"mixing", "drying", "filling", ""}},
	} {
		first := PermissionsOf(tc.first)
		ofTwoUsers := first.Plus(PermissionsOf(tc.second))
		ofOneUser := PermissionsOf(slices.Concat(tc.first, tc.second))
		for _, unit := range []string{"mixing", "drying", "filling", ""} {
			assert.Equal(t, slices.Contains(tc.want, unit), ofTwoUsers.Allow(Command, unit), "%s: two users on %q", name, unit)
			assert.Equal(t, slices.Contains(tc.want, unit), ofOneUser.Allow(Command, unit), "%s: one user on %q", name, unit)
		}
		assert.Equal(t, PermissionsOf(tc.first), first, "%s: Plus has changed its receiver", name)
	}
}

// Req: U-01
func TestOnlyStopsWorkWithoutVerbStart(t *testing.T) {
	grants := []Grant{{}, {Names: []string{"drying"}}, {Names: []string{"mixing"}}, {All: true}}
	coversMixing := []bool{false, false, true, true}
	for command, stops := range map[string]bool{
		"HOLD": true, "STOP": true, "ABORT": true, "START": false, "RESTART": false, "RESET": false, "CLEAR": false, "unknown": false,
	} {
		for i, mayCommand := range coversMixing {
			for j, mayStart := range coversMixing {
				p := Permissions{Command: grants[i], Start: grants[j]}
				assert.Equal(t, mayCommand && (stops || mayStart), p.AllowCommand(command, "mixing"), "%s with %v", command, p)
			}
		}
	}
}

// Req: U-06
func TestUserReadsOnlyConfirmedKinds(t *testing.T) {
	user := User{Readable: []string{"units"}, Unreadable: []string{"alarms"}}
	for resource, want := range map[string]bool{"units": true, "alarms": false, "iomodules": false} {
		assert.Equal(t, want, user.Reads(resource), resource)
	}
}
