package integration

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// secretsOfACluster returns the secrets bundle that all tests share.
var secretsOfACluster = sync.OnceValues(rendertest.GenerateBundle)

// bindClusterRole binds a user to a shipped ClusterRole in a namespace, and waits until the kube-apiserver applies it.
func bindClusterRole(t testing.TB, namespace, user, clusterRole, verb, resource string) versioned.Interface {
	t.Helper()
	_, err := env.Host().RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: clusterRole},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	harness.Within(20*time.Second).Until(t, func() string {
		if !isAllowed(t, namespace, user, verb, resource, nil) {
			return fmt.Sprintf("%s may not %s %s", user, verb, resource)
		}
		return ""
	})
	return env.As(t, user)
}

// Req: A-10, L-04, P-16a, P-16c, T-13, T-14, T-18a
func TestShippedRolesGrantExpectedPermissions(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	permissions := []struct{ verb, resource string }{
		{"list", "talosmachines"},
		{"create", "talosmachines"},
		{"approve", "talosmachines/approval"},
		{"update", "talosmachines/approval"},
		{"update", "talosmachines/endpoint"},
		{"update", "talosmachines/status"},
		{"get", "talosmachines/config"},
		{"create", "talosmachines/reboot"},
		{"create", "talosmachines/consent"},
		{"create", "talosmachines/reset"},
		{"create", "talosmachines/replace"},
		{"create", "talosclusters/upgradeplan"},
		{"create", "talosclusters/discover"},
		{"create", "talosclusters/backup"},
		{"create", "talosclusters/kubeconfig"},
		{"create", "talosclusters/talosconfig"},
		{"escalate", "talosclusters/kubeconfig"},
		{"escalate", "talosclusters/talosconfig"},
		{"patch", "talosclusters/status"},
		{"scan", "devicescans"},
		{"create", "units"},
		{"create", "units/command"},
		{"start", "units/command"},
		{"manual", "units/command"},
		{"override", "units/command"},
		{"create", "units/override"},
		{"create", "iomodules/override"},
		{"get", "units/tags"},
		{"watch", "units/tags"},
		{"update", "units/tags"},
		{"update", "units/status"},
	}
	for role, granted := range map[string]string{
		"view":  "list talosmachines, get units/tags, watch units/tags",
		"edit":  "list talosmachines, create talosmachines, create units, get units/tags, watch units/tags",
		"admin": "list talosmachines, create talosmachines, create units, get units/tags, watch units/tags",
		"fieldplane-approver": "list talosmachines, approve talosmachines/approval, update talosmachines/approval, " +
			"get talosmachines/config, create talosclusters/upgradeplan",
		"fieldplane-machine-remover": "list talosmachines, create talosmachines/reset, create talosmachines/replace",
		"fieldplane-talos-operator": "list talosmachines, get talosmachines/config, create talosmachines/reboot, " +
			"create talosmachines/consent, create talosclusters/discover, create talosclusters/backup",
		"fieldplane-kubeconfig":      "create talosclusters/kubeconfig",
		"fieldplane-talosconfig":     "create talosclusters/talosconfig",
		"fieldplane-access-escalate": "escalate talosclusters/kubeconfig, escalate talosclusters/talosconfig",
		"fieldplane-unit-operator": "create units/command, start units/command, manual units/command, " +
			"create units/override, create iomodules/override, get units/tags, watch units/tags, update units/tags",
		"fieldplane-unit-stop":      "create units/command, get units/tags, watch units/tags",
		"fieldplane-station":        "list talosmachines, create units/command, get units/tags, watch units/tags",
		"fieldplane-unit-override":  "override units/command, create units/override, create iomodules/override",
		"fieldplane-device-scanner": "scan devicescans",
	} {
		user := role + "." + namespace
		first, resource, _ := strings.Cut(strings.Split(granted, ", ")[0], " ")
		bindClusterRole(t, namespace, user, role, first, resource)
		harness.Within(20*time.Second).Until(t, func() string {
			var have []string
			for _, permission := range permissions {
				if isAllowed(t, namespace, user, permission.verb, permission.resource, nil) {
					have = append(have, permission.verb+" "+permission.resource)
				}
			}
			if have := strings.Join(have, ", "); have != granted {
				return fmt.Sprintf("%s grants %s, not %s", role, have, granted)
			}
			return ""
		})
	}
}

// Req: T-10, A-03, A-05
func TestDiscoveryRequestUsesItsOwnSubresource(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("TalosCluster")
	// No machine uses this address, so that sweeps find nothing.
	create(t, k, k.object(namespace, "cluster", fields{"paused": false, "discovery": fields{"addresses": []any{"127.0.69.254"}}}))
	create(t, k, k.object(namespace, "off", fields{"paused": false}))
	create(t, k, k.object(namespace, "paused", fields{"discovery": fields{"addresses": []any{"127.0.69.254"}}}))
	admin := env.Admin(t).TalosV1alpha1().TalosClusters(namespace)
	requestedAt := func() *metav1.Time {
		t.Helper()
		cluster, err := admin.Get(t.Context(), "cluster", metav1.GetOptions{})
		require.NoError(t, err)
		if cluster.Status.Discovery == nil {
			return nil
		}
		return cluster.Status.Discovery.RequestedAt
	}

	editor := bindClusterRole(t, namespace, "editor."+namespace, "edit", "update", "talosclusters").TalosV1alpha1().TalosClusters(namespace)
	_, err := editor.RequestDiscovery(t.Context(), "cluster", &v1alpha1.DiscoveryRequest{}, metav1.CreateOptions{})
	require.True(t, apierrors.IsForbidden(err), "by an editor: %v", err)
	assert.ErrorContains(t, err, "talosclusters/discover", "by an editor")
	operator := bindClusterRole(t, namespace, "operator."+namespace, "fieldplane-talos-operator", "create", "talosclusters/discover").
		TalosV1alpha1().TalosClusters(namespace)
	named := func(name string) *v1alpha1.DiscoveryRequest {
		return &v1alpha1.DiscoveryRequest{ObjectMeta: metav1.ObjectMeta{Name: name}}
	}
	for _, tc := range []struct {
		name, cluster, body string
		matches             func(error) bool
		message             string
	}{
		{"another's name in the body", "cluster", "off", apierrors.IsBadRequest, `"off"`},
		{"no cluster", "gone", "", apierrors.IsNotFound, "gone"},
		{"discovery that is off", "off", "", apierrors.IsConflict, "discovery is off"},
		{"discovery that is paused", "paused", "paused", apierrors.IsConflict, "spec.paused"},
	} {
		for _, dryRun := range [][]string{nil, {metav1.DryRunAll}} {
			_, err := operator.RequestDiscovery(t.Context(), tc.cluster, named(tc.body), metav1.CreateOptions{DryRun: dryRun})
			require.True(t, tc.matches(err), "%s, dry run %v: %v", tc.name, dryRun, err)
			assert.ErrorContains(t, err, tc.message, "%s, dry run %v", tc.name, dryRun)
		}
	}
	preview, err := operator.RequestDiscovery(t.Context(), "cluster", named(""), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	require.NoError(t, err, "dry run")
	require.NotNil(t, preview.Status.RequestedAt, "dry run")
	require.Nil(t, requestedAt(), "dry run")

	var last time.Time
	for i := range 2 {
		began := time.Now()
		answer, err := operator.RequestDiscovery(t.Context(), "cluster", named([]string{"", "cluster"}[i]), metav1.CreateOptions{})
		require.NoError(t, err)
		at := answer.Status.RequestedAt
		require.NotNil(t, at)
		require.False(t, at.Time.Before(began.Truncate(time.Second)), began)
		require.True(t, at.After(last), last)
		require.LessOrEqual(t, at.Time.Sub(began), time.Minute)
		require.Equal(t, "cluster", answer.Name)
		require.True(t, requestedAt().Equal(at))
		last = at.Time
	}
	harness.Within(20*time.Second).Until(t, func() string {
		cluster, err := admin.Get(t.Context(), "cluster", metav1.GetOptions{})
		require.NoError(t, err)
		if d := cluster.Status.Discovery; d.CompletedAt == nil || d.StartedAt.Time.Before(last) {
			return fmt.Sprintf("no sweep from %v on has ended: %+v", last, d)
		}
		return ""
	})

	// kubectl sends only the type of the request.
	path := k.url(namespace) + "/cluster/discover"
	body := `{"apiVersion":"` + k.gv.String() + `","kind":"DiscoveryRequest"}`
	harness.Within(20*time.Second).Until(t, func() string {
		// The server accepts two requests per second. Typed clients repeat a third one by themselves, kubectl does not.
		output, err := env.Kubectl(t, body, "create", "--raw", path, "-f", "-")
		if (err != nil && !strings.Contains(output, "TooManyRequests")) || (err == nil && !strings.Contains(output, "requestedAt")) {
			t.Fatalf("kubectl says %s", output)
		} else if err != nil {
			return output
		}
		return ""
	})
	kubectlFails(t, strings.Replace(body, "DiscoveryRequest", "TalosCluster", 1), []string{"create", "--raw", path, "-f", "-"},
		"DiscoveryRequest")
	kubectlFails(t, "", []string{"get", "--raw", path}, "MethodNotAllowed")
}

// Req: T-18a, A-03, A-05
func TestRebootRequestUsesItsOwnSubresource(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	operator := bindClusterRole(t, m.namespace, "operator."+m.namespace, "fieldplane-talos-operator", "create", "talosmachines/reboot").
		TalosV1alpha1().TalosMachines(m.namespace)
	approver := bindClusterRole(t, m.namespace, "approver."+m.namespace, "fieldplane-approver", "approve", "talosmachines/approval").
		TalosV1alpha1().TalosMachines(m.namespace)
	request := func(name, hash string) *v1alpha1.RebootRequest {
		return &v1alpha1.RebootRequest{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.RebootRequestSpec{Hash: hash}}
	}
	pending := m.pending(t)
	idle := m.approved(t)
	machine := m.approved(t)
	for _, waiting := range []*v1alpha1.TalosMachine{pending, machine} {
		writeStatus(t, m.kind, m.namespace, waiting.Name, fields{"pendingConfigHash": "h2"})
	}

	for _, tc := range []struct {
		name, machine string
		request       *v1alpha1.RebootRequest
		matches       func(error) bool
		message       string
	}{
		{"another's name in the body", machine.Name, request(idle.Name, ""), apierrors.IsBadRequest, idle.Name},
		{"no machine", m.kind.name(99), request("", ""), apierrors.IsNotFound, m.kind.name(99)},
		{"a machine that is not approved", pending.Name, request("", ""), apierrors.IsConflict, "not approved"},
		{"a machine without a configuration", idle.Name, request("", ""), apierrors.IsConflict, "has no configuration"},
		{"what no longer waits", machine.Name, request("", "h1"), apierrors.IsConflict, "h2"},
	} {
		for _, dryRun := range [][]string{nil, {metav1.DryRunAll}} {
			_, err := operator.RequestReboot(t.Context(), tc.machine, tc.request, metav1.CreateOptions{DryRun: dryRun})
			require.True(t, tc.matches(err), "%s, dry run %v: %v", tc.name, dryRun, err)
			assert.ErrorContains(t, err, tc.message, "%s, dry run %v", tc.name, dryRun)
		}
	}
	_, err := approver.RequestReboot(t.Context(), machine.Name, request("", ""), metav1.CreateOptions{})
	require.True(t, apierrors.IsForbidden(err), "by an approver: %v", err)
	assert.ErrorContains(t, err, "talosmachines/reboot", "by an approver")
	preview, err := operator.RequestReboot(t.Context(), machine.Name, request("", ""),
		metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	require.NoError(t, err, "dry run")
	require.Equal(t, "h2", preview.Status.Hash, "dry run")
	require.Nil(t, m.read(t, machine.Name).Status.Operation, "dry run")

	answer, err := operator.RequestReboot(t.Context(), machine.Name, request(machine.Name, "h2"), metav1.CreateOptions{})
	require.NoError(t, err)
	now := m.read(t, machine.Name)
	have := now.Status.Operation
	require.NotNil(t, have)
	assert.Equal(t, "h2", have.ConfigHash())
	assert.Equal(t, "operator."+m.namespace, have.RequestedBy)
	assert.Equal(t, have.ID, answer.Status.OperationID)
	assert.Equal(t, "h2", answer.Status.Hash)
	assert.Equal(t, machine.Name, answer.Name)
	assert.Equal(t, machine.Generation, now.Generation, "it has changed otherwise")
	assert.Equal(t, toJSON(machine.Spec), toJSON(now.Spec), "it has changed otherwise")
	assert.Equal(t, toJSON(machine.Status.Approval), toJSON(now.Status.Approval), "it has changed otherwise")
	// A repeated request by another user does not change the first one.
	again, err := m.admin.RequestReboot(t.Context(), machine.Name, request("", ""), metav1.CreateOptions{})
	require.NoError(t, err, "again")
	assert.Equal(t, answer.Status.OperationID, again.Status.OperationID, "again")
	assert.Equal(t, toJSON(now.Status.Operation), toJSON(m.read(t, machine.Name).Status.Operation), "again")
}

// Req: T-11, T-15, T-16, A-03
func TestConfigSubresourceHidesSecrets(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	data, err := secretsOfACluster()
	require.NoError(t, err)
	secrets := env.Host().CoreV1().Secrets(installation.Namespace)
	name := "bundle-" + m.namespace
	cluster := kindOf("TalosCluster")
	create(t, cluster, cluster.object(m.namespace, "line", fields{"secretsRef": fields{"name": name}}))
	m.made++
	machine := m.kind.object(m.namespace, m.kind.name(m.made), fields{
		"clusterRef": fields{"name": "line"},
		"install":    fields{"disk": "/dev/sda"},
		"network":    fields{"hostname": "w1"},
		"endpoint":   "127.0.69.253",
	})
	delete(machine.Object["spec"].(fields), "role")
	create(t, m.kind, machine)
	path := m.kind.url(m.namespace) + "/" + machine.GetName() + "/config"

	viewer := "viewer." + m.namespace
	approver := "approver." + m.namespace
	operator := "operator." + m.namespace
	bindClusterRole(t, m.namespace, viewer, "admin", "list", "talosmachines")
	bindClusterRole(t, m.namespace, approver, "fieldplane-approver", "approve", "talosmachines/approval")
	bindClusterRole(t, m.namespace, operator, "fieldplane-talos-operator", "get", "talosmachines/config")
	kubectlFails(t, "", []string{"get", "--raw", path, "--as=" + viewer}, "Forbidden", "talosmachines/config")
	kubectlFails(t, "", []string{"get", "--raw", path, "--as=" + approver}, "machine role is not set")
	refused := func(query string, message ...string) {
		t.Helper()
		kubectlFails(t, "", []string{"get", "--raw", path + query, "--as=" + operator}, message...)
	}
	refused("", "render: machine role is not set")
	_, err = m.admin.Patch(t.Context(), machine.GetName(), types.MergePatchType, []byte(`{"spec":{"role":"worker"}}`),
		metav1.PatchOptions{})
	require.NoError(t, err)
	refused("", "BundleNotFound", installation.Namespace+"/"+name)
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string][]byte{bundle.Key: data}}
	secret, err = secrets.Create(t.Context(), secret, metav1.CreateOptions{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = secrets.Delete(context.Background(), name, metav1.DeleteOptions{}) })
	refused("", "BundleNotForThisCluster")
	metav1.SetMetaDataLabel(&secret.ObjectMeta, bundle.ClusterLabel, m.namespace+".line")
	_, err = secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
	require.NoError(t, err)

	text := env.MustKubectl(t, "", "get", "--raw", path, "--as="+operator)
	for _, want := range []string{"type: worker", "hostname: w1", "disk: /dev/sda", "token: '***'"} {
		assert.Contains(t, text, want)
	}
	parsed, err := render.ParseBundle(data)
	require.NoError(t, err)
	public := map[string]bool{parsed.Cluster.ID: true}
	for _, certificate := range [][]byte{parsed.Certs.OS.Crt, parsed.Certs.K8s.Crt} {
		public[base64.StdEncoding.EncodeToString(certificate)] = true
	}
	for _, material := range render.BundleMaterial(parsed) {
		if strings.Contains(text, material) && !public[material] {
			t.Errorf("it holds a secret of %d characters", len(material))
		}
	}

	refused("?diff=yesterday", "diff=running")
	refused("?diff=running", "has no configuration yet")
	writeStatus(t, m.kind, m.namespace, machine.GetName(), fields{"configuration": fields{"appliedAt": "2026-01-01T00:00:00Z"}})
	began := time.Now()
	refused("?diff=running", "ServiceUnavailable", "127.0.69.253")
	assert.LessOrEqual(t, time.Since(began), 30*time.Second)
	kubectlFails(t, "", []string{"get", "--raw", strings.Replace(path, machine.GetName(), m.kind.name(99), 1), "--as=" + operator},
		"NotFound")
}

// Req: T-13, T-18
func TestSharedHardwareMustBeAcceptedForApproval(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	first := m.pending(t)
	m.made++
	twin := m.kind.object(m.namespace, m.kind.name(m.made))
	twin.Object["spec"].(fields)["identity"].(fields)["serial"] = first.Spec.Identity.Serial
	create(t, m.kind, twin)
	harness.Within(20*time.Second).Until(t, func() string {
		for _, condition := range m.read(t, twin.GetName()).Status.Conditions {
			if condition.Type == "SharesHardware" && condition.Status == metav1.ConditionTrue {
				return ""
			}
		}
		return "nothing says that it shares its serial"
	})
	for _, subresource := range [][]string{nil, {"approval"}} {
		_, err := m.admin.Patch(t.Context(), twin.GetName(), types.MergePatchType, []byte(approval), metav1.PatchOptions{}, subresource...)
		require.True(t, apierrors.IsForbidden(err), "approved %v: %v", subresource, err)
		assert.ErrorContains(t, err, first.Name, "approved %v", subresource)
		assert.ErrorContains(t, err, "spec.acceptSharedHardware", "approved %v", subresource)
	}
	accepting := strings.Replace(approval, `"approved":true`, `"approved":true,"acceptSharedHardware":true`, 1)
	now, err := m.admin.Patch(t.Context(), twin.GetName(), types.MergePatchType, []byte(accepting), metav1.PatchOptions{}, "approval")
	require.NoError(t, err, "accepting it")
	assert.True(t, now.Status.Approval.SharedHardware, "accepting it")
	assert.Equal(t, v1alpha1.RoleWorker, now.Status.Approval.Role, "accepting it")
	// The machine that was there first can be approved without accepting shared hardware.
	_, err = m.admin.Patch(t.Context(), first.Name, types.MergePatchType, []byte(approval), metav1.PatchOptions{}, "approval")
	assert.NoError(t, err, "approving the first")
}

// Req: T-13
func TestChangingClusterOfApprovedMachinesRequiresApproveVerb(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	alice := env.As(t, m.user).TalosV1alpha1().TalosClusters(m.namespace)
	m.grant(t, "create,update,patch", "talosclusters")
	patch := func(patch string, dryRun ...string) error {
		t.Helper()
		_, err := alice.Patch(t.Context(), "cluster", types.MergePatchType, []byte(patch), metav1.PatchOptions{DryRun: dryRun})
		return err
	}
	changes := map[string]string{
		"spec.controlPlaneEndpoint":           `{"spec":{"controlPlaneEndpoint":"https://192.0.2.2:6443"}}`,
		"spec.kubernetesVersion":              `{"spec":{"kubernetesVersion":"v1.36.2"}}`,
		"spec.discovery":                      `{"spec":{"discovery":{"addresses":["192.0.2.9"]}}}`,
		"spec.upgrade.pauseBeforeNextMachine": `{"spec":{"upgrade":{"pauseBeforeNextMachine":true}}}`,
	}
	for field, change := range changes {
		assert.NoError(t, patch(change, metav1.DryRunAll), "%s before anybody is approved", field)
	}
	machine := m.approved(t)
	// Approving one machine does not include the permission to change the configuration of all machines.
	m.grant(t, "approve", "talosmachines/approval", machine.Name)
	for field, change := range changes {
		for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
			m.checkForbidden(t, field, patch(change, dryRun...), field, serial(machine.Name))
		}
	}
	assert.NoError(t, patch(`{"metadata":{"labels":{"a":"b"}}}`), "labels")
	// Creating a cluster that approved machines refer to needs the same permission.
	m.made++
	waiting := m.kind.object(m.namespace, m.kind.name(m.made), fields{
		"clusterRef": fields{"name": "later"}, "approved": true, "install": fields{"disk": "/dev/sda"},
	})
	create(t, m.kind, waiting)
	k := kindOf("TalosCluster")
	later := &v1alpha1.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "later"}, Spec: v1alpha1.TalosClusterSpec{
		ControlPlaneEndpoint: "https://192.0.2.1:6443",
		SecretsRef:           v1alpha1.SecretReference{Name: "bundle"},
		VersionContract:      "v1.13",
		KubernetesVersion:    "v1.36.1",
		Paused:               true,
	}}
	_, err := alice.Create(t.Context(), later, metav1.CreateOptions{})
	m.checkForbidden(t, "creating the cluster of an approved machine", err, "later", serial(waiting.GetName()))
	later.Name = "other"
	_, err = alice.Create(t.Context(), later, metav1.CreateOptions{})
	assert.NoError(t, err, "creating another cluster")
	now := get(t, k, m.namespace, "cluster")
	assert.Equal(t, k.first, valueAt(now, k.path...), "it has changed all the same")

	m.grant(t, "approve", "talosmachines/approval")
	for field, change := range changes {
		assert.NoError(t, patch(change), "%s with approve", field)
	}
	later.Name = "later"
	_, err = alice.Create(t.Context(), later, metav1.CreateOptions{})
	assert.NoError(t, err, "creating the cluster with approve")
}

// Req: A-04, T-15
func TestIncompatibleVersionsAreRefused(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("TalosCluster")
	_, err := objects(t, k, namespace).Create(t.Context(), k.object(namespace, "old", fields{"kubernetesVersion": "v1.20.0"}),
		metav1.CreateOptions{})
	require.True(t, apierrors.IsInvalid(err), "created: %v", err)
	assert.ErrorContains(t, err, "spec.kubernetesVersion", "created")
	create(t, k, k.object(namespace, "cluster"))
	_, err = objects(t, k, namespace).Patch(t.Context(), "cluster", types.MergePatchType,
		[]byte(`{"spec":{"kubernetesVersion":"v1.99.0"}}`), metav1.PatchOptions{})
	require.True(t, apierrors.IsInvalid(err), "changed: %v", err)
	assert.ErrorContains(t, err, "v1.99.0", "changed")
}

// Req: T-06, T-13, T-18, T-18a
func TestApprovalRecordsDiskAndResetsOldStatus(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	machine := m.pending(t)
	disks := []any{
		fields{"path": "/dev/sda", "sizeBytes": int64(500e9), "serial": "D1", "transport": "sata"},
		fields{"path": "/dev/nvme0n1", "sizeBytes": int64(1000e9), "serial": "D2", "transport": "nvme"},
	}
	writeStatus(t, m.kind, m.namespace, machine.Name, fields{"hardware": fields{"disks": disks}})
	approve := func(install string) *v1alpha1.TalosMachine {
		t.Helper()
		patch := strings.Replace(approval, `{"disk":"/dev/sda"}`, install, 1)
		now, err := m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}, "approval")
		require.NoError(t, err)
		return now
	}
	for install, serial := range map[string]string{
		`{"disk":"/dev/sda","diskSelector":null}`:      "D1",
		`{"disk":null,"diskSelector":{"type":"nvme"}}`: "D2",
		`{"disk":null,"diskSelector":{"type":"ssd"}}`:  "",
	} {
		approval := approve(install).Status.Approval
		assert.Equal(t, serial == "", approval.InstallDisk == nil, install)
		if serial != "" {
			assert.Equal(t, serial, approval.InstallDisk.Serial, install)
		}
	}

	unlisted := []byte(`{"spec":{"install":{"diskSelector":null,"disk":"/dev/loop0"}}}`)
	_, err := m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, unlisted, metav1.PatchOptions{}, "approval")
	require.ErrorContains(t, err, "matches no disk that can hold Talos")

	_, err = m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, []byte(`{"spec":{"approved":false}}`), metav1.PatchOptions{},
		"approval")
	require.NoError(t, err)
	back := fields{
		"type":               "BackInMaintenance",
		"status":             "True",
		"reason":             "BackInMaintenance",
		"message":            "",
		"lastTransitionTime": "2026-01-01T00:00:00Z",
	}
	writeStatus(t, m.kind, m.namespace, machine.Name, fields{
		"phase": "Running", "configHash": "h1", "configuration": fields{"hash": "h1", "appliedAt": "2026-01-01T00:00:00Z"},
		"pendingConfigHash": "h2", "conditions": []any{back},
	})
	now := approve(`{"diskSelector":null,"disk":"/dev/sda"}`)
	assert.True(t, v1alpha1.IsWiped(now), "an approval without a hash has begun an installation")
	dryRun := metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}
	reviewed, err := m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, []byte("{}"), dryRun, "approval")
	require.NoError(t, err)
	renewal := fmt.Appendf(nil, `{"status":{"review":{"hash":%q}}}`, reviewed.Status.Review.Hash)
	now, err = m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, renewal, metav1.PatchOptions{}, "approval")
	require.NoError(t, err)
	status := now.Status
	assert.Equal(t, v1alpha1.MachineApproved, status.Phase)
	assert.Nil(t, status.Configuration)
	assert.Empty(t, status.ConfigHash)
	assert.Empty(t, status.PendingConfigHash)
	assert.Empty(t, status.Conditions)
	assert.NotNil(t, status.Hardware)
}

// Req: T-10, A-05. Users send requests at the same time, while a controller writes: no request is lost, none looks
// like another, and what the controller wrote stands.
func TestConcurrentDiscoveryRequestsAreAllRecorded(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("TalosCluster")
	create(t, k, k.object(namespace, "cluster", fields{"paused": false, "discovery": fields{"addresses": []any{"127.0.69.252"}}}))
	client := env.Admin(t).TalosV1alpha1().TalosClusters(namespace)
	writer := statusWriter(t, k, namespace)
	const (
		requests = 4
		writes   = 20
	)
	answers := make(chan time.Time, requests)
	failures := make(chan error, requests+writes)
	var running sync.WaitGroup
	for range requests {
		running.Go(func() {
			// The client itself repeats the request after a 429.
			answer, err := client.RequestDiscovery(t.Context(), "cluster", &v1alpha1.DiscoveryRequest{}, metav1.CreateOptions{})
			if err != nil {
				failures <- err
				return
			}
			answers <- answer.Status.RequestedAt.Time
		})
	}
	running.Go(func() {
		for n := range writes {
			status := fields{"conditions": []any{fields{
				"type":               "Tested",
				"status":             "True",
				"reason":             fmt.Sprintf("Write%d", n),
				"message":            "",
				"lastTransitionTime": "2026-01-01T00:00:00Z",
			}}}
			_, err := writer.Patch(t.Context(), "cluster", types.MergePatchType, []byte(toJSON(fields{"status": status})),
				metav1.PatchOptions{}, "status")
			if err != nil {
				failures <- err
			}
		}
	})
	running.Wait()
	close(answers)
	close(failures)
	for err := range failures {
		t.Error(err)
	}
	var last time.Time
	seen := map[int64]bool{}
	for at := range answers {
		assert.False(t, seen[at.Unix()], "two requests stand at %v", at)
		seen[at.Unix()] = true
		if at.After(last) {
			last = at
		}
	}
	cluster, err := client.Get(t.Context(), "cluster", metav1.GetOptions{})
	require.NoError(t, err)
	assert.Len(t, seen, requests)
	assert.True(t, cluster.Status.Discovery.RequestedAt.Time.Equal(last), "%v, %v", last, cluster.Status.Discovery.RequestedAt)
	assert.Contains(t, toJSON(cluster.Status.Conditions), fmt.Sprintf("Write%d", writes-1), "what was written meanwhile is lost")
}
