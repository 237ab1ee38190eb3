// Package access has the permissions of a user of the console. They decide which kinds a page shows, and which buttons.
package access

import (
	"maps"
	"slices"

	authorizationv1 "k8s.io/api/authorization/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Permission is a verb on a resource, for example create on units/command.
type Permission struct{ Group, Verb, Resource, Subresource string }

// The permissions for which the page has buttons.
var (
	Command       = Permission{physical.GroupName, "create", "units", "command"}
	Start         = Permission{physical.GroupName, "start", "units", "command"}
	Manual        = Permission{physical.GroupName, "manual", "units", "command"}
	Override      = Permission{physical.GroupName, "override", "units", "command"}
	Write         = Permission{physical.GroupName, "update", "units", "tags"}
	UnitOverrides = Permission{physical.GroupName, "create", "units", "override"}
	OutOfService  = Permission{physical.GroupName, "create", "iomodules", "override"}
	CreateModule  = Permission{physical.GroupName, "create", "iomodules", ""}
	Channels      = Permission{physical.GroupName, "get", "iomodules", "channels"}
	Acknowledge   = Permission{physical.GroupName, "create", "alarms", "acknowledge"}
	Shelve        = Permission{physical.GroupName, "create", "alarms", "shelve"}
	Approve       = Permission{talos.GroupName, "approve", "talosmachines", "approval"}
	Reboot        = Permission{talos.GroupName, "create", "talosmachines", "reboot"}
)

// Grant has the objects on which the user has a permission: all, or those with these names.
type Grant struct {
	All   bool
	Names []string
}

// Permissions has the grant for each action of the user in a site.
type Permissions map[Permission]Grant

// User is what a user may read and do in a site.
type User struct {
	// Readable has the kinds that the user may list and watch, and Unreadable the others.
	Readable, Unreadable []string
	Permissions          Permissions
}

// Reads reports whether the user may list and watch a kind.
func (u User) Reads(resource string) bool { return slices.Contains(u.Readable, resource) }

// Allow reports whether the user has a permission on an object. Without a name, only a permission on all objects counts.
func (p Permissions) Allow(perm Permission, name string) bool {
	granted := p[perm]
	named := name != "" && slices.Contains(granted.Names, name)
	return granted.All || named
}

// AllowCommand reports whether the user may send a command to a Unit.
// All commands except HOLD, STOP and ABORT also need the verb start.
func (p Permissions) AllowCommand(command, unit string) bool {
	if !p.Allow(Command, unit) {
		return false
	}
	return physical.UnitCommandName(command).Stops() || p.Allow(Start, unit)
}

// Plus returns the permissions of two users together.
func (p Permissions) Plus(other Permissions) Permissions {
	both := Permissions{}
	maps.Copy(both, p)
	for perm, granted := range other {
		both[perm] = Grant{All: p[perm].All || granted.All, Names: slices.Concat(p[perm].Names, granted.Names)}
	}
	return both
}

// GrantOf returns the objects on which RBAC rules give a permission.
func GrantOf(rules []authorizationv1.ResourceRule, perm Permission) Grant {
	matches := func(have []string, want ...string) bool {
		return slices.ContainsFunc(have, func(one string) bool { return one == "*" || slices.Contains(want, one) })
	}
	resources := []string{perm.Resource}
	if perm.Subresource != "" {
		resources = []string{perm.Resource + "/" + perm.Subresource, "*/" + perm.Subresource}
	}
	var granted Grant
	for _, rule := range rules {
		coversResource := matches(rule.APIGroups, perm.Group) && matches(rule.Resources, resources...)
		if coversResource && matches(rule.Verbs, perm.Verb) {
			granted.All = granted.All || len(rule.ResourceNames) == 0
			granted.Names = append(granted.Names, rule.ResourceNames...)
		}
	}
	slices.Sort(granted.Names)
	return granted
}

// PermissionsOf returns the permissions that RBAC rules give.
func PermissionsOf(rules []authorizationv1.ResourceRule) Permissions {
	p := Permissions{}
	for _, perm := range []Permission{
		Command, Start, Manual, Override, Write, UnitOverrides, OutOfService, CreateModule, Channels, Acknowledge, Shelve, Approve, Reboot,
	} {
		p[perm] = GrantOf(rules, perm)
	}
	return p
}
