package console

import (
	"context"
	"maps"
	"slices"

	authorizationv1 "k8s.io/api/authorization/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// right is a verb on a resource, for example create on units/command.
type right struct{ group, verb, resource, subresource string }

// The rights for which the page has buttons.
var (
	rightCommand      = right{physical.GroupName, "create", "units", "command"}
	rightStart        = right{physical.GroupName, "start", "units", "command"}
	rightOverride     = right{physical.GroupName, "override", "units", "command"}
	rightWrite        = right{physical.GroupName, "update", "units", "tags"}
	rightEditModule   = right{physical.GroupName, "patch", "iomodules", ""}
	rightCreateModule = right{physical.GroupName, "create", "iomodules", ""}
	rightChannels     = right{physical.GroupName, "get", "iomodules", "channels"}
	rightAcknowledge  = right{physical.GroupName, "create", "alarms", "acknowledge"}
	rightShelve       = right{physical.GroupName, "create", "alarms", "shelve"}
	rightApprove      = right{talos.GroupName, "approve", "talosmachines", "approval"}
	rightReboot       = right{talos.GroupName, "create", "talosmachines", "reboot"}
)

// grant has the objects on which the user has a right: all, or those with these names.
type grant struct {
	all   bool
	names []string
}

// permissions are the rights of the user in a site.
type permissions map[right]grant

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

// permissionsOf returns the permissions that RBAC rules give.
func permissionsOf(rules []authorizationv1.ResourceRule) permissions {
	matches := func(have []string, want ...string) bool {
		return slices.ContainsFunc(have, func(one string) bool { return one == "*" || slices.Contains(want, one) })
	}
	p := permissions{}
	for _, r := range []right{
		rightCommand, rightStart, rightOverride, rightWrite, rightEditModule, rightCreateModule, rightChannels, rightApprove, rightReboot,
		rightAcknowledge, rightShelve,
	} {
		var granted grant
		resources := []string{r.resource}
		if r.subresource != "" {
			resources = []string{r.resource + "/" + r.subresource, "*/" + r.subresource}
		}
		for _, rule := range rules {
			if matches(rule.Verbs, r.verb) && matches(rule.APIGroups, r.group) && matches(rule.Resources, resources...) {
				granted.all = granted.all || len(rule.ResourceNames) == 0
				granted.names = append(granted.names, rule.ResourceNames...)
			}
		}
		slices.Sort(granted.names)
		p[r] = granted
	}
	return p
}

// readPermissions reads the user's permissions in a namespace with one request.
// It asks about each right only if the cluster has an authorizer that cannot list its rules, such as a webhook.
func readPermissions(ctx context.Context, live client.Live, namespace string) (permissions, error) {
	rules, err := live.Rules(ctx, namespace)
	if err != nil {
		return nil, err
	}
	p := permissionsOf(rules.ResourceRules)
	if !rules.Incomplete {
		return p, nil
	}
	for r, granted := range p {
		if granted.all {
			continue
		}
		if granted.all, err = live.Allowed(ctx, authorizationv1.ResourceAttributes{
			Namespace: namespace, Group: r.group, Verb: r.verb, Resource: r.resource, Subresource: r.subresource,
		}); err != nil {
			return nil, err
		}
		p[r] = granted
	}
	return p, nil
}
