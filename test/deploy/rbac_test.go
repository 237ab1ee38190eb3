package deploy

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const shipped = "../../artifacts/deploy"

// rendered caches the objects of each kustomization, because many tests need the same one.
var rendered sync.Map

func render(t *testing.T, name string) (copies []runtime.Object) {
	t.Helper()
	objects, ok := rendered.Load(name)
	if !ok {
		var err error
		objects, err = Render(filepath.Join(shipped, name))
		require.NoError(t, err)
		rendered.Store(name, objects)
	}
	for _, object := range objects.([]runtime.Object) {
		copies = append(copies, object.DeepCopyObject())
	}
	return copies
}

// Req: A-10
func TestShippedRBACIsMinimal(t *testing.T) {
	dirs, err := Kustomizations(shipped)
	require.NoError(t, err)
	var names []string
	for _, dir := range dirs {
		names = append(names, filepath.Base(dir))
	}
	for _, name := range []string{"base", "ha", "local"} {
		assert.Contains(t, names, name)
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			objects := render(t, name)
			roles := 0
			for _, object := range objects {
				if _, ok := object.(*rbacv1.ClusterRole); ok {
					roles++
				}
			}
			assert.NotZero(t, roles, "no ClusterRole: nothing was looked at")
			for _, violation := range Violations(objects) {
				t.Error(violation)
			}
		})
	}
}

// The table lists all permissions of the shipped roles for machines.
//
// Req: A-10, T-13
func TestPermissionsOfMachineRoles(t *testing.T) {
	objects := render(t, "base")
	type granted map[string]string
	reads := "get list watch"
	for role, want := range map[string]granted{
		"fieldplane-approver": {
			"talosclusters": reads, "talosmachines": reads, "talosmachines/approval": "get update patch approve",
			"talosmachines/config": "get", "talosclusters/upgradeplan": "create",
		},
		"fieldplane-machine-remover": {
			"talosclusters": reads, "talosmachines": reads, "talosmachines/reset": "create", "talosmachines/replace": "create",
		},
		"fieldplane-talos-operator": {
			"talosclusters":          reads,
			"talosmachines":          reads,
			"talosclusters/discover": "create",
			"talosclusters/backup":   "create",
			"talosmachines/reboot":   "create",
			"talosmachines/consent":  "create",
			"talosmachines/config":   "get",
		},
		"fieldplane-kubeconfig":      {"talosclusters/kubeconfig": "create"},
		"fieldplane-talosconfig":     {"talosclusters/talosconfig": "create"},
		"fieldplane-access-escalate": {"talosclusters/kubeconfig": "escalate", "talosclusters/talosconfig": "escalate"},
	} {
		have := granted{}
		for _, rule := range find[rbacv1.ClusterRole](t, objects, role).Rules {
			assert.Equal(t, []string{talosGroup}, rule.APIGroups, role)
			assert.Empty(t, rule.ResourceNames, role)
			for _, resource := range rule.Resources {
				have[resource] = strings.Join(rule.Verbs, " ")
			}
		}
		assert.Equal(t, want, have, role)
	}
}

// The table lists all permissions of the shipped roles for Units and devices.
//
// Req: A-10, F-08, P-16a, P-16c
func TestPermissionsOfPhysicalRoles(t *testing.T) {
	objects := render(t, "base")
	type granted map[string]string
	reads := "get list watch"
	for role, want := range map[string]granted{
		"fieldplane-unit-operator": {
			"controllers": reads, "controlmodules": reads, "iomodules": reads, "units": reads,
			"units/command": "create start manual", "units/tags": "get watch update", "journalrecords": reads,
			"alarms": reads, "alarms/acknowledge": "create", "alarms/shelve": "create",
			"units/override": "create", "iomodules/override": "create",
		},
		"fieldplane-unit-stop": {
			"controllers": reads, "controlmodules": reads, "iomodules": reads, "units": reads,
			"units/command": "create", "units/tags": "get watch", "alarms": reads,
		},
		"fieldplane-unit-override":  {"units/command": "override", "units/override": "create", "iomodules/override": "create"},
		"fieldplane-device-scanner": {"devicescans": "get list watch create delete scan"},
		"fieldplane-journal-reader": {"journalrecords": reads},
	} {
		have := granted{}
		for _, rule := range find[rbacv1.ClusterRole](t, objects, role).Rules {
			assert.Equal(t, []string{physicalGroup}, rule.APIGroups, role)
			assert.Empty(t, rule.ResourceNames, role)
			for _, resource := range rule.Resources {
				have[resource] = strings.Join(rule.Verbs, " ")
			}
		}
		assert.Equal(t, want, have, role)
	}
}

// The table lists all permissions of the role. With units/override, a commit could unlock a running Unit.
//
// Req
func TestGitOpsRoleOnlyDeclares(t *testing.T) {
	want := map[string]string{"alarms": "get list watch", "units/command": "override", "units/tags": "watch"}
	const declared = "controllers controlmodules deviceprofiles devicescans iomodules units talosclusters talosmachines"
	for kind := range strings.FieldsSeq(declared) {
		want[kind] = "get list watch create update patch delete"
	}
	role := find[rbacv1.ClusterRole](t, render(t, "base"), "fieldplane-gitops")
	have := map[string]string{}
	for _, rule := range role.Rules {
		for _, resource := range rule.Resources {
			have[resource] += strings.Join(rule.Verbs, " ")
		}
	}
	assert.Equal(t, want, have)
}

// Each case adds one permission to the shipped manifests.
//
// Req: A-10
func TestExcessivePermissionsAreReported(t *testing.T) {
	rule := func(groups, resources, verbs string, names ...string) rbacv1.PolicyRule {
		return rbacv1.PolicyRule{
			APIGroups:     strings.Split(groups, " "),
			Resources:     strings.Split(resources, " "),
			Verbs:         strings.Split(verbs, " "),
			ResourceNames: names,
		}
	}
	const (
		server   = "fieldplane-apiserver"
		edit     = "fieldplane-edit"
		view     = "fieldplane-view"
		approver = "fieldplane-approver"
	)
	for _, tc := range []struct {
		name string
		role string
		add  rbacv1.PolicyRule
		want string
	}{
		{
			name: "get on every Secret",
			role: server,
			add:  rule("", "secrets", "get"),
			want: "ClusterRole fieldplane-apiserver grants get on secrets without resourceNames",
		},
		{
			name: "list and watch beside an innocent resource",
			role: server,
			add:  rule(" apps", "configmaps secrets", "list watch create"),
			want: "ClusterRole fieldplane-apiserver grants list, watch on secrets",
		},
		{name: "any verb", role: server, add: rule("", "secrets", "*"), want: "grants get, list, watch on secrets"},
		{name: "any resource", role: server, add: rule("", "*", "get"), want: "grants get on secrets"},
		{name: "any group", role: server, add: rule("*", "secrets", "watch"), want: "grants watch on secrets"},
		{name: "everything", role: server, add: rule("*", "*", "*"), want: "grants get, list, watch on secrets"},
		{
			name: "Secrets through a user's role",
			role: view,
			add:  rule("", "secrets", "list"),
			want: "ClusterRole fieldplane-view grants list on secrets",
		},
		{name: "a named Secret is fine", role: server, add: rule("", "secrets", "get list watch", "fieldplane-tls")},
		{name: "creating Secrets is fine", role: server, add: rule("", "secrets", "create update")},
		{name: "another group's secrets are fine", role: server, add: rule("example.dev", "secrets", "get")},

		{name: "approve for editors", role: edit, add: rule(talosGroup, "talosmachines/approval", "update approve"),
			want: "ClusterRole fieldplane-edit grants approve, update on talosmachines/approval and is aggregated into admin, edit"},
		{
			name: "approval without the verb for editors",
			role: edit,
			add:  rule(talosGroup, "talosmachines/approval", "patch"),
			want: "grants patch on talosmachines/approval",
		},
		{
			name: "any verb on machines for editors",
			role: edit,
			add:  rule(talosGroup, "talosmachines", "*"),
			want: "grants approve on talosmachines",
		},
		{
			name: "endpoint for editors",
			role: edit,
			add:  rule(talosGroup, "talosmachines/endpoint", "update"),
			want: "grants update on talosmachines/endpoint",
		},
		{
			name: "rendered configuration for viewers",
			role: view,
			add:  rule(talosGroup, "talosmachines/config", "get"),
			want: "ClusterRole fieldplane-view grants get on talosmachines/config and is aggregated into admin, edit, view",
		},
		{
			name: "sweeps for editors",
			role: edit,
			add:  rule(talosGroup, "talosclusters/discover", "create"),
			want: "grants create on talosclusters/discover",
		},
		{
			name: "reboots for editors",
			role: edit,
			add:  rule(talosGroup, "talosmachines/reboot", "create"),
			want: "grants create on talosmachines/reboot",
		},
		{name: "resets for editors", role: edit, add: rule(talosGroup, "*/reset", "create"), want: "create on talosmachines/reset"},
		{
			name: "a machine's status for editors",
			role: edit,
			add:  rule(talosGroup, "talosmachines/status", "update"),
			want: "grants update on talosmachines/status",
		},
		{
			name: "a cluster's status for editors",
			role: edit,
			add:  rule(talosGroup, "talosclusters/status", "patch"),
			want: "grants patch on talosclusters/status",
		},
		{
			name: "commands for editors",
			role: edit,
			add:  rule(physicalGroup, "units/command", "create"),
			want: "grants create on units/command",
		},
		{
			name: "override for editors",
			role: edit,
			add:  rule(physicalGroup, "units/command", "override"),
			want: "grants override on units/command",
		},
		{name: "start for editors", role: edit, add: rule(physicalGroup, "units/command", "start"), want: "grants start on units/command"},
		{name: "scans for editors", role: edit, add: rule(physicalGroup, "devicescans", "scan"), want: "grants scan on devicescans"},
		{
			name: "writing tags for editors",
			role: edit,
			add:  rule(physicalGroup, "units/tags", "get update"),
			want: "grants update on units/tags",
		},
		{name: "a subresource of everything", role: edit, add: rule("*", "*/command", "create"), want: "grants create on units/command"},
		{name: "everything of a group for editors", role: edit, add: rule(talosGroup, "*", "*"), want: "talosmachines/config"},
		{
			name: "a Unit's status for editors",
			role: edit,
			add:  rule(physicalGroup, "units/status", "patch"),
			want: "grants patch on units/status",
		},
		{name: "reading tags is fine for viewers", role: view, add: rule(physicalGroup, "units/tags", "get watch")},
		{
			name: "approve is fine in a role that is not aggregated",
			role: approver,
			add:  rule(talosGroup, "talosmachines/approval", "approve"),
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			objects := render(t, "base")
			role := find[rbacv1.ClusterRole](t, objects, tc.role)
			role.Rules = append(role.Rules, tc.add)
			got := Violations(objects)
			if tc.want == "" {
				assert.Empty(t, got)
				return
			}
			assert.True(t, slices.ContainsFunc(got, func(violation string) bool { return strings.Contains(violation, tc.want) }),
				"want %q, got %q", tc.want, got)
		})
	}

	t.Run("the approver's role made aggregated", func(t *testing.T) {
		objects := render(t, "base")
		role := find[rbacv1.ClusterRole](t, objects, approver)
		metav1.SetMetaDataLabel(&role.ObjectMeta, "rbac.authorization.k8s.io/aggregate-to-admin", "true")
		got := strings.Join(Violations(objects), "\n")
		assert.Contains(t, got,
			"ClusterRole fieldplane-approver grants approve, update, patch on talosmachines/approval and is aggregated into admin")
	})
	t.Run("a role that the cluster fills in", func(t *testing.T) {
		objects := render(t, "base")
		role := find[rbacv1.ClusterRole](t, objects, server)
		role.AggregationRule = &rbacv1.AggregationRule{}
		got := Violations(objects)
		require.Len(t, got, 1)
		assert.Contains(t, got[0], "is filled in by the cluster")
	})
	t.Run("a binding to cluster-admin", func(t *testing.T) {
		objects := render(t, "base")
		binding := find[rbacv1.ClusterRoleBinding](t, objects, server)
		binding.RoleRef.Name = "cluster-admin"
		got := Violations(objects)
		require.Len(t, got, 1)
		assert.Contains(t, got[0], "ClusterRoleBinding fieldplane-apiserver binds ClusterRole/cluster-admin")
	})
}
