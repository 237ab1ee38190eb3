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

// right is a verb on a resource, for example create on units/command.
type right struct{ group, verb, resource, subresource string }

// The rights for which the page has buttons.
var (
	rightCommand       = right{physical.GroupName, "create", "units", "command"}
	rightStart         = right{physical.GroupName, "start", "units", "command"}
	rightManual        = right{physical.GroupName, "manual", "units", "command"}
	rightOverride      = right{physical.GroupName, "override", "units", "command"}
	rightWrite         = right{physical.GroupName, "update", "units", "tags"}
	rightUnitOverrides = right{physical.GroupName, "create", "units", "override"}
	rightOutOfService  = right{physical.GroupName, "create", "iomodules", "override"}
	rightCreateModule  = right{physical.GroupName, "create", "iomodules", ""}
	rightChannels      = right{physical.GroupName, "get", "iomodules", "channels"}
	rightAcknowledge   = right{physical.GroupName, "create", "alarms", "acknowledge"}
	rightShelve        = right{physical.GroupName, "create", "alarms", "shelve"}
	rightApprove       = right{talos.GroupName, "approve", "talosmachines", "approval"}
	rightReboot        = right{talos.GroupName, "create", "talosmachines", "reboot"}
)

// grant has the objects on which the user has a right: all, or those with these names.
type grant struct {
	all   bool
	names []string
}

// permissions are the rights of the user in a site.
type permissions map[right]grant

// rights are what a user may read and do in a site.
type rights struct {
	// readable has the kinds that the user may list and watch, and unreadable the others.
	readable, unreadable []string
	permissions          permissions
}

func (r rights) reads(resource string) bool { return slices.Contains(r.readable, resource) }

// allow reports whether the user has a right on an object. Without a name, only a right on all objects counts.
func (p permissions) allow(r right, name string) bool {
	granted := p[r]
	named := name != "" && slices.Contains(granted.names, name)
	return granted.all || named
}

// allowCommand reports whether the user may send a command to a Unit.
func (p permissions) allowCommand(command, unit string) bool {
	stops := physical.UnitCommandName(command).Stops()
	return p.allow(rightCommand, unit) && (stops || p.allow(rightStart, unit))
}

// plus returns the rights of two users together.
func (p permissions) plus(other permissions) permissions {
	both := permissions{}
	maps.Copy(both, p)
	for r, granted := range other {
		both[r] = grant{all: p[r].all || granted.all, names: slices.Concat(p[r].names, granted.names)}
	}
	return both
}

// grantOf returns the objects on which RBAC rules give a right.
func grantOf(rules []authorizationv1.ResourceRule, r right) grant {
	matches := func(have []string, want ...string) bool {
		return slices.ContainsFunc(have, func(one string) bool { return one == "*" || slices.Contains(want, one) })
	}
	resources := []string{r.resource}
	if r.subresource != "" {
		resources = []string{r.resource + "/" + r.subresource, "*/" + r.subresource}
	}
	var granted grant
	for _, rule := range rules {
		if matches(rule.Verbs, r.verb) && matches(rule.APIGroups, r.group) && matches(rule.Resources, resources...) {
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
	for _, r := range []right{
		rightCommand, rightStart, rightOverride, rightWrite, rightOutOfService, rightCreateModule, rightChannels, rightApprove, rightReboot,
		rightAcknowledge, rightShelve, rightManual, rightUnitOverrides,
	} {
		p[r] = grantOf(rules, r)
	}
	return p
}

// readRights reads the user's permissions in a namespace, and which of these kinds the user may read, with one request.
// It asks about each right only if the cluster has an authorizer that cannot list its rules, such as a webhook.
func readRights(ctx context.Context, live frontend.Live, namespace string, kinds []kind) (rights, error) {
	rules, err := live.Rules(ctx, namespace)
	if err != nil {
		return rights{}, err
	}
	onAll := func(r right) (allowed bool) {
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
	user := rights{permissions: permissionsOf(rules.ResourceRules)}
	for r, granted := range user.permissions {
		granted.all = granted.all || onAll(r)
		user.permissions[r] = granted
	}
	// A webhook may also refuse what the rules allow. The server checks each action again, but not what a page gets from the feed.
	for _, kind := range kinds {
		if onAll(right{kind.group, "list", kind.resource, ""}) && onAll(right{kind.group, "watch", kind.resource, ""}) {
			user.readable = append(user.readable, kind.resource)
		} else {
			user.unreadable = append(user.unreadable, kind.resource)
		}
	}
	return user, err
}
