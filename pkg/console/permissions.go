package console

import (
	"context"
	"maps"
	"slices"

	authorizationv1 "k8s.io/api/authorization/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// permission is a verb on a resource, for example create on units/command.
type permission struct{ group, verb, resource, subresource string }

// The permissions for which the page has buttons.
var (
	permissionCommand       = permission{physical.GroupName, "create", "units", "command"}
	permissionStart         = permission{physical.GroupName, "start", "units", "command"}
	permissionManual        = permission{physical.GroupName, "manual", "units", "command"}
	permissionOverride      = permission{physical.GroupName, "override", "units", "command"}
	permissionWrite         = permission{physical.GroupName, "update", "units", "tags"}
	permissionUnitOverrides = permission{physical.GroupName, "create", "units", "override"}
	permissionOutOfService  = permission{physical.GroupName, "create", "iomodules", "override"}
	permissionCreateModule  = permission{physical.GroupName, "create", "iomodules", ""}
	permissionChannels      = permission{physical.GroupName, "get", "iomodules", "channels"}
	permissionAcknowledge   = permission{physical.GroupName, "create", "alarms", "acknowledge"}
	permissionShelve        = permission{physical.GroupName, "create", "alarms", "shelve"}
	permissionApprove       = permission{talos.GroupName, "approve", "talosmachines", "approval"}
	permissionReboot        = permission{talos.GroupName, "create", "talosmachines", "reboot"}
)

// grant has the objects on which the user has a permission: all, or those with these names.
type grant struct {
	all   bool
	names []string
}

// permissions has the grant for each action of the user in a site.
type permissions map[permission]grant

// access is what a user may read and do in a site.
type access struct {
	// readable has the kinds that the user may list and watch, and unreadable the others.
	readable, unreadable []string
	permissions          permissions
}

func (r access) reads(resource string) bool { return slices.Contains(r.readable, resource) }

// allow reports whether the user has a permission on an object. Without a name, only a permission on all objects counts.
func (p permissions) allow(r permission, name string) bool {
	granted := p[r]
	named := name != "" && slices.Contains(granted.names, name)
	return granted.all || named
}

// allowCommand reports whether the user may send a command to a Unit.
func (p permissions) allowCommand(command, unit string) bool {
	if !p.allow(permissionCommand, unit) {
		return false
	}
	return physical.UnitCommandName(command).Stops() || p.allow(permissionStart, unit)
}

// plus returns the permissions of two users together.
func (p permissions) plus(other permissions) permissions {
	both := permissions{}
	maps.Copy(both, p)
	for r, granted := range other {
		both[r] = grant{all: p[r].all || granted.all, names: slices.Concat(p[r].names, granted.names)}
	}
	return both
}

// grantOf returns the objects on which RBAC rules give a permission.
func grantOf(rules []authorizationv1.ResourceRule, r permission) grant {
	matches := func(have []string, want ...string) bool {
		return slices.ContainsFunc(have, func(one string) bool { return one == "*" || slices.Contains(want, one) })
	}
	resources := []string{r.resource}
	if r.subresource != "" {
		resources = []string{r.resource + "/" + r.subresource, "*/" + r.subresource}
	}
	var granted grant
	for _, rule := range rules {
		coversResource := matches(rule.APIGroups, r.group) && matches(rule.Resources, resources...)
		if coversResource && matches(rule.Verbs, r.verb) {
			granted.all = granted.all || len(rule.ResourceNames) == 0
			granted.names = append(granted.names, rule.ResourceNames...)
		}
	}
	slices.Sort(granted.names)
	return granted
}

// permissionsOf returns the permissions that RBAC rules give.
func permissionsOf(rules []authorizationv1.ResourceRule) permissions {
	p := permissions{}
	for _, r := range []permission{
		permissionCommand, permissionStart, permissionManual, permissionOverride, permissionWrite, permissionUnitOverrides,
		permissionOutOfService, permissionCreateModule, permissionChannels, permissionAcknowledge, permissionShelve,
		permissionApprove, permissionReboot,
	} {
		p[r] = grantOf(rules, r)
	}
	return p
}

// readAccess reads the user's permissions in a namespace, and which of these kinds the user may read, with one request.
// It asks about each permission only if the cluster has an authorizer that cannot list its rules, such as a webhook.
func readAccess(ctx context.Context, live frontend.Live, namespace string, kinds []kind) (access, error) {
	rules, err := live.Rules(ctx, namespace)
	if err != nil {
		return access{}, err
	}
	// onAll reports whether the user has a permission on all objects. It stores the first failure in err, and skips all later
	// requests.
	onAll := func(r permission) (allowed bool) {
		if !rules.Incomplete {
			return grantOf(rules.ResourceRules, r).all
		}
		if err == nil {
			allowed, err = live.Allowed(ctx, authorizationv1.ResourceAttributes{
				Namespace: namespace, Group: r.group, Verb: r.verb, Resource: r.resource, Subresource: r.subresource,
			})
		}
		return allowed
	}
	user := access{permissions: permissionsOf(rules.ResourceRules)}
	for r, granted := range user.permissions {
		granted.all = granted.all || onAll(r)
		user.permissions[r] = granted
	}
	// For reading, do not trust incomplete rules, because a webhook may refuse what they allow. For the actions above that does no harm:
	// the server checks each action again. But pages read from the console's cache, so this is their only check.
	for _, kind := range kinds {
		if onAll(permission{kind.group, "list", kind.resource, ""}) && onAll(permission{kind.group, "watch", kind.resource, ""}) {
			user.readable = append(user.readable, kind.resource)
		} else {
			user.unreadable = append(user.unreadable, kind.resource)
		}
	}
	return user, err
}
