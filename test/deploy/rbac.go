package deploy

import (
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const (
	physicalGroup = "physical.fieldplane.dev"
	talosGroup    = "talos.fieldplane.dev"
)

// permission is a set of verbs on a resource or subresource.
type permission struct {
	group, resource string
	verbs           []string
}

// readSecrets returns the permission that no ClusterRole may grant without resourceNames. A ClusterRoleBinding would apply
// it to every namespace.
func readSecrets() permission {
	return permission{group: "", resource: "secrets", verbs: []string{"get", "list", "watch"}}
}

// neverAggregated returns the permissions that start machines or move equipment. The roles view, edit and admin must not
// include them, because users get these roles for other purposes.
func neverAggregated() []permission {
	write := []string{"create", "update", "patch", "delete"}
	all := append([]string{"get", "list", "watch", "approve", "override", "start", "manual", "escalate"}, write...)
	return []permission{
		{group: talosGroup, resource: "talosmachines", verbs: []string{"approve"}},
		{group: talosGroup, resource: "talosmachines/approval", verbs: append([]string{"approve"}, write...)},
		{group: talosGroup, resource: "talosmachines/endpoint", verbs: all},
		{group: talosGroup, resource: "talosmachines/config", verbs: all},
		{group: talosGroup, resource: "talosmachines/reboot", verbs: all},
		{group: talosGroup, resource: "talosmachines/consent", verbs: all},
		{group: talosGroup, resource: "talosmachines/reset", verbs: all},
		{group: talosGroup, resource: "talosmachines/replace", verbs: all},
		{group: talosGroup, resource: "talosclusters/upgradeplan", verbs: all},
		{group: talosGroup, resource: "talosclusters/discover", verbs: all},
		{group: talosGroup, resource: "talosclusters/backup", verbs: all},
		{group: talosGroup, resource: "talosclusters/kubeconfig", verbs: all},
		{group: talosGroup, resource: "talosclusters/talosconfig", verbs: all},
		{group: physicalGroup, resource: "devicescans", verbs: []string{"scan"}},
		{group: physicalGroup, resource: "units", verbs: []string{"override"}},
		{group: physicalGroup, resource: "units/command", verbs: all},
		{group: physicalGroup, resource: "units/override", verbs: all},
		{group: physicalGroup, resource: "iomodules/override", verbs: all},
		{group: physicalGroup, resource: "units/tags", verbs: write},
		{group: physicalGroup, resource: "alarms/acknowledge", verbs: all},
		{group: physicalGroup, resource: "alarms/shelve", verbs: all},
		// Only the server's own controllers write status.
		{group: physicalGroup, resource: "alarms", verbs: write},
		{group: physicalGroup, resource: "units/status", verbs: write},
		{group: physicalGroup, resource: "iomodules/status", verbs: write},
		{group: talosGroup, resource: "talosclusters/status", verbs: write},
		{group: talosGroup, resource: "talosmachines/status", verbs: write},
	}
}

// hostRoles returns the roles of the host cluster that the manifests may bind.
func hostRoles() []string {
	return []string{"ClusterRole/system:auth-delegator", "Role/extension-apiserver-authentication-reader"}
}

// Violations returns one line for each permission that A-10 forbids, with the role and the verbs.
func Violations(objects []runtime.Object) []string {
	var violations []string
	shippedRoles := map[string]bool{}
	for _, object := range objects {
		switch role := object.(type) {
		case *rbacv1.Role:
			shippedRoles["Role/"+role.Name] = true
		case *rbacv1.ClusterRole:
			shippedRoles["ClusterRole/"+role.Name] = true
			violations = append(violations, clusterRoleViolations(role)...)
		}
	}
	for _, object := range objects {
		var name string
		var ref rbacv1.RoleRef
		switch binding := object.(type) {
		case *rbacv1.RoleBinding:
			name = "RoleBinding " + binding.Name
			ref = binding.RoleRef
		case *rbacv1.ClusterRoleBinding:
			name = "ClusterRoleBinding " + binding.Name
			ref = binding.RoleRef
		default:
			continue
		}
		if key := ref.Kind + "/" + ref.Name; !shippedRoles[key] && !slices.Contains(hostRoles(), key) {
			violations = append(violations, fmt.Sprintf("%s binds %s, which is not among the shipped roles", name, key))
		}
	}
	return violations
}

func clusterRoleViolations(role *rbacv1.ClusterRole) []string {
	var violations []string
	if role.AggregationRule != nil {
		violations = append(violations, fmt.Sprintf("ClusterRole %s is filled in by the cluster: its permissions are unknown", role.Name))
	}
	var aggregated []string
	for label, value := range role.Labels {
		if to, ok := strings.CutPrefix(label, "rbac.authorization.k8s.io/aggregate-to-"); ok && value == "true" {
			aggregated = append(aggregated, to)
		}
	}
	slices.Sort(aggregated)
	for _, rule := range role.Rules {
		secrets := readSecrets()
		if verbs := granted(rule, secrets); len(verbs) > 0 && len(rule.ResourceNames) == 0 {
			violations = append(violations,
				fmt.Sprintf("ClusterRole %s grants %s on secrets without resourceNames", role.Name, strings.Join(verbs, ", ")))
		}
		if len(aggregated) == 0 {
			continue
		}
		for _, permission := range neverAggregated() {
			if verbs := granted(rule, permission); len(verbs) > 0 {
				violations = append(violations, fmt.Sprintf("ClusterRole %s grants %s on %s and is aggregated into %s",
					role.Name, strings.Join(verbs, ", "), permission.resource, strings.Join(aggregated, ", ")))
			}
		}
	}
	return violations
}

// granted returns the verbs of the permission that the rule grants.
func granted(rule rbacv1.PolicyRule, permission permission) []string {
	var verbs []string
	for _, verb := range permission.verbs {
		if Grants(rule, permission.group, permission.resource, verb) {
			verbs = append(verbs, verb)
		}
	}
	return verbs
}

// Grants reports whether the rule grants the verb on the resource or subresource, as the RBAC authorizer decides. "*"
// matches every group, verb or resource, including subresources. "*/sub" matches that subresource of every resource.
// Grants ignores resourceNames.
func Grants(rule rbacv1.PolicyRule, group, resource, verb string) bool {
	_, subresource, isSub := strings.Cut(resource, "/")
	return matches(rule.APIGroups, group) && matches(rule.Verbs, verb) &&
		(matches(rule.Resources, resource) || (isSub && slices.Contains(rule.Resources, "*/"+subresource)))
}

func matches(list []string, wanted string) bool {
	return slices.Contains(list, wanted) || slices.Contains(list, rbacv1.ResourceAll)
}
