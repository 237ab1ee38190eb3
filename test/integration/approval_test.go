package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	client "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

const fingerprint = "MTIzNDU2Nzg5MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTI="

// approval is a merge patch that approves a worker, with all required fields.
const approval = `{"spec":{"approved":true,"role":"worker","install":{"disk":"/dev/sda"},"network":{"nameservers":["192.0.2.53"]}}}`

// machines is a namespace for approval tests. Its cluster is paused, so that the server does not configure machines.
type machines struct {
	namespace, user string
	kind            kind
	admin           client.TalosMachineInterface
	alice           client.TalosMachineInterface
	made            int
}

// newMachines creates the namespace, the cluster and the clients.
func newMachines(t *testing.T) *machines {
	t.Helper()
	m := &machines{namespace: env.Namespace(t), kind: kindOf("TalosMachine")}
	// Each test has its own user, so that tests do not share grants.
	m.user = "alice." + m.namespace
	m.admin = env.Admin(t).TalosV1alpha1().TalosMachines(m.namespace)
	m.alice = env.As(t, m.user).TalosV1alpha1().TalosMachines(m.namespace)
	create(t, kindOf("TalosCluster"), kindOf("TalosCluster").object(m.namespace, "cluster"))
	return m
}

// pending creates a machine that is not approved.
func (m *machines) pending(t *testing.T) *v1alpha1.TalosMachine {
	t.Helper()
	m.made++
	object := m.kind.object(m.namespace, m.kind.name(m.made), fields{"configPatches": []any{}})
	delete(object.Object["spec"].(fields), "role")
	create(t, m.kind, object)
	return m.read(t, object.GetName())
}

// approved creates a machine and approves it as administrator.
func (m *machines) approved(t *testing.T) *v1alpha1.TalosMachine {
	t.Helper()
	machine := m.pending(t)
	machine, err := m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, []byte(approval), metav1.PatchOptions{}, "approval")
	require.NoError(t, err)
	return machine
}

func (m *machines) read(t testing.TB, name string) *v1alpha1.TalosMachine {
	t.Helper()
	machine, err := m.admin.Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	return machine
}

func (m *machines) grant(t *testing.T, verbs, resources string, names ...string) (revoke func()) {
	t.Helper()
	return grant(t, m.namespace, m.user, rule(verbs, resources, names...))
}

// patch sends a merge patch as alice.
func (m *machines) patch(t *testing.T, name, patch string, subresource ...string) error {
	t.Helper()
	_, err := m.alice.Patch(t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}, subresource...)
	return err
}

// checkForbidden checks that the error is a 403 that names the verb, the resource and the user.
func (m *machines) checkForbidden(t testing.TB, what string, err error, texts ...string) {
	t.Helper()
	if !apierrors.IsForbidden(err) {
		t.Errorf("%s: %v", what, err)
		return
	}
	for _, text := range append(texts, `verb "approve"`, "talosmachines/approval", m.user) {
		assert.ErrorContains(t, err, text, what)
	}
}

// server returns a client with the server's identity. Only the server may write status.
func (m *machines) server(t testing.TB) client.TalosMachineInterface {
	t.Helper()
	server, err := versioned.NewForConfig(env.ServerConfig())
	require.NoError(t, err)
	return server.TalosV1alpha1().TalosMachines(m.namespace)
}

func isApproved(machine *v1alpha1.TalosMachine) bool { return ptr.Deref(machine.Spec.Approved, false) }

// approvalPath is one way to approve a machine. The user needs verb on resource in addition to the verb approve.
type approvalPath struct {
	name, verb, resource string
	try                  func(t *testing.T, m *machines, machine *v1alpha1.TalosMachine, dryRun []string) error
}

func approvalPaths() []approvalPath {
	set := func(machine *v1alpha1.TalosMachine) *v1alpha1.TalosMachine {
		machine = machine.DeepCopy()
		machine.Spec.Approved = new(true)
		machine.Spec.Role = v1alpha1.RoleWorker
		machine.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
		return machine
	}
	applied := func(machine *v1alpha1.TalosMachine) []byte {
		object := kindOf("TalosMachine").object(machine.Namespace, machine.Name, fields{
			"approved": true, "install": fields{"disk": "/dev/sda"},
		})
		return []byte(toJSON(object.Object))
	}
	return []approvalPath{
		{
			"update of the subresource", "update", "talosmachines/approval",
			func(t *testing.T, m *machines, machine *v1alpha1.TalosMachine, dryRun []string) error {
				_, err := m.alice.UpdateApproval(t.Context(), machine.Name, set(machine), metav1.UpdateOptions{DryRun: dryRun})
				return err
			},
		},
		{
			"patch of the subresource", "patch", "talosmachines/approval",
			func(t *testing.T, m *machines, machine *v1alpha1.TalosMachine, dryRun []string) error {
				_, err := m.alice.Patch(t.Context(), machine.Name, types.MergePatchType, []byte(approval),
					metav1.PatchOptions{DryRun: dryRun},
					"approval")
				return err
			},
		},
		{
			"server-side apply of the subresource", "patch", "talosmachines/approval",
			func(t *testing.T, m *machines, machine *v1alpha1.TalosMachine, dryRun []string) error {
				_, err := m.alice.Patch(t.Context(), machine.Name, types.ApplyPatchType, applied(machine),
					metav1.PatchOptions{DryRun: dryRun, FieldManager: "alice", Force: new(true)}, "approval")
				return err
			},
		},
		{
			"update of the main resource", "update", "talosmachines",
			func(t *testing.T, m *machines, machine *v1alpha1.TalosMachine, dryRun []string) error {
				_, err := m.alice.Update(t.Context(), set(machine), metav1.UpdateOptions{DryRun: dryRun})
				return err
			},
		},
		{
			"JSON patch of the main resource", "patch", "talosmachines",
			func(t *testing.T, m *machines, machine *v1alpha1.TalosMachine, dryRun []string) error {
				_, err := m.alice.Patch(t.Context(), machine.Name, types.JSONPatchType, []byte(
					`[{"op":"add","path":"/spec/approved","value":true},{"op":"add","path":"/spec/role","value":"worker"},{"op":"add",`+
						`"path":"/spec/install","value":{"disk":"/dev/sda"}}]`),
					metav1.PatchOptions{DryRun: dryRun})
				return err
			},
		},
		{
			"server-side apply of the main resource", "patch", "talosmachines",
			func(t *testing.T, m *machines, machine *v1alpha1.TalosMachine, dryRun []string) error {
				_, err := m.alice.Patch(t.Context(), machine.Name, types.ApplyPatchType, applied(machine), metav1.PatchOptions{
					DryRun: dryRun, FieldManager: "alice", Force: new(true),
				})
				return err
			},
		},
	}
}

// Req: T-13, A-03, A-05
func TestApprovalRequiresApproveVerbOnEveryPath(t *testing.T) {
	t.Parallel()
	for _, path := range approvalPaths() {
		t.Run(path.name, func(t *testing.T) {
			t.Parallel()
			m := newMachines(t)
			dryRun := []string{metav1.DryRunAll}
			try := func(machine *v1alpha1.TalosMachine, dryRun []string) error { return path.try(t, m, machine, dryRun) }
			checkUnchanged := func(machine *v1alpha1.TalosMachine) {
				t.Helper()
				now := m.read(t, machine.Name)
				assert.False(t, isApproved(now), "it is changed all the same: %+v", now.Spec)
				if assert.Nil(t, now.Status.Approval, "it is changed all the same") {
					assert.Equal(t, machine.Generation, now.Generation, "it is changed all the same")
				}
			}
			machine := m.pending(t)

			// The verb approve is not enough without the path's own verb.
			revoke := m.grant(t, "approve", "talosmachines/approval")
			err := try(machine, nil)
			require.True(t, apierrors.IsForbidden(err), "without %s on %s: %v", path.verb, path.resource, err)
			assert.ErrorContains(t, err, fmt.Sprintf("cannot %s resource %q", path.verb, path.resource),
				"without %s on %s", path.verb, path.resource)
			revoke()

			m.grant(t, path.verb, path.resource)
			m.checkForbidden(t, "without approve", try(machine, nil), "spec.approved")
			m.checkForbidden(t, "without approve, dry run", try(machine, dryRun), "spec.approved")
			checkUnchanged(machine)

			// Granting and revoking the verb must both take effect at the next request.
			for round := range 2 {
				revoke = m.grant(t, "approve", "talosmachines/approval")
				assert.NoError(t, try(machine, dryRun), "round %d, dry run", round)
				checkUnchanged(machine)
				assert.NoError(t, try(machine, nil), "round %d, granted", round)
				now := m.read(t, machine.Name)
				assert.True(t, isApproved(now), "round %d", round)
				assert.EqualValues(t, "worker", now.Spec.Role, "round %d", round)
				assert.NotNil(t, now.Spec.Install, "round %d", round)
				require.NotNil(t, now.Status.Approval, "round %d", round)
				assert.Equal(t, m.user, now.Status.Approval.User, "round %d", round)
				machine = m.pending(t)
				revoke()
				m.checkForbidden(t, fmt.Sprintf("round %d, revoked", round), try(machine, nil))
				checkUnchanged(machine)
			}
		})
	}
}

// Req: T-20
func TestManifestReplacesADiskSelector(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	name := m.pending(t).Name
	bySelector := `{"spec":{"install":{"disk":null,"diskSelector":{"capacity":">= 100GB"}}}}`
	_, err := m.admin.Patch(t.Context(), name, types.MergePatchType, []byte(bySelector), metav1.PatchOptions{})
	require.NoError(t, err)

	manifest := m.kind.object(m.namespace, name, fields{"install": fields{"disk": "/dev/sda"}})
	applied, err := m.admin.Patch(t.Context(), name, types.ApplyPatchType, []byte(toJSON(manifest.Object)),
		metav1.PatchOptions{FieldManager: "git", Force: new(true)})
	require.NoError(t, err)
	assert.Equal(t, &v1alpha1.MachineInstall{Disk: "/dev/sda"}, applied.Spec.Install)
}

// Req: T-13
func TestCreatingApprovedMachineRequiresApproveVerb(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.grant(t, "create,patch,get", "talosmachines")
	creations := map[string]func(name string, dryRun []string) error{
		"create": func(name string, dryRun []string) error {
			machine := &v1alpha1.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.TalosMachineSpec{
				ClusterRef: v1alpha1.ClusterReference{Name: "cluster"}, Identity: v1alpha1.MachineIdentity{UUID: name},
				Approved: new(true), Role: v1alpha1.RoleWorker, Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
			}}
			_, err := m.alice.Create(t.Context(), machine, metav1.CreateOptions{DryRun: dryRun})
			return err
		},
		"server-side apply": func(name string, dryRun []string) error {
			object := m.kind.object(m.namespace, name, fields{"approved": true, "install": fields{"disk": "/dev/sda"}})
			_, err := m.alice.Patch(t.Context(), name, types.ApplyPatchType, []byte(toJSON(object.Object)), metav1.PatchOptions{
				DryRun: dryRun, FieldManager: "alice",
			})
			return err
		},
	}
	for how, creation := range creations {
		m.made++
		name := m.kind.name(m.made)
		m.checkForbidden(t, how, creation(name, nil), "spec.approved")
		m.checkForbidden(t, how+", dry run", creation(name, []string{metav1.DryRunAll}))
		_, err := m.admin.Get(t.Context(), name, metav1.GetOptions{})
		assert.True(t, apierrors.IsNotFound(err), "%s: never dropped silently means that nothing is there: %v", how, err)
	}
	m.grant(t, "approve", "talosmachines/approval")
	for how, creation := range creations {
		m.made++
		name := m.kind.name(m.made)
		if err := creation(name, nil); err != nil {
			t.Errorf("%s with approve: %v", how, err)
			continue
		}
		now := m.read(t, name)
		assert.True(t, isApproved(now), "%s with approve", how)
		require.NotNil(t, now.Status.Approval, "%s with approve", how)
		assert.Equal(t, m.user, now.Status.Approval.User, "%s with approve", how)
		assert.Equal(t, v1alpha1.MachineApproved, now.Status.Phase, "%s with approve", how)
	}
}

// Req: T-13
func TestApproveVerbHonorsResourceNames(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	named := m.pending(t)
	other := m.pending(t)
	m.grant(t, "patch,update", "talosmachines,talosmachines/approval")
	m.grant(t, "create", "talosmachines")
	m.grant(t, "approve", "talosmachines/approval", named.Name, m.kind.name(99))
	for _, subresource := range [][]string{nil, {"approval"}} {
		m.checkForbidden(t, fmt.Sprintf("another machine %v", subresource), m.patch(t, other.Name, approval, subresource...))
	}
	// The server must check the name in the path, not the name in the body.
	disguised := named.DeepCopy()
	disguised.Spec.Approved = new(true)
	_, err := m.alice.UpdateApproval(t.Context(), other.Name, disguised, metav1.UpdateOptions{})
	assert.True(t, apierrors.IsBadRequest(err), "the name of the body: %v", err)
	assert.False(t, isApproved(m.read(t, other.Name)), "the other machine is approved")
	assert.NoError(t, m.patch(t, named.Name, approval, "approval"), "the named machine")
	// The path of a create request has no name, so the server checks the name in the body.
	for n, allowed := range map[int]bool{98: false, 99: true} {
		machine := &v1alpha1.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: m.kind.name(n)}, Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "cluster"}, Identity: v1alpha1.MachineIdentity{UUID: m.kind.name(n)},
			Approved: new(true), Role: v1alpha1.RoleWorker, Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
		}}
		_, err := m.alice.Create(t.Context(), machine, metav1.CreateOptions{})
		assert.Equal(t, allowed, err == nil, "creating %d", n)
		if err != nil {
			assert.True(t, apierrors.IsForbidden(err), "creating %d: %v", n, err)
		}
	}
}

// Req: T-13, A-05
func TestEditAndStatusWritesCannotApprove(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	machine := m.pending(t)
	m.grant(t, "get,update,patch", "talosmachines,talosmachines/status,talosmachines/approval")
	_, err := m.admin.Patch(t.Context(), machine.Name, types.MergePatchType,
		[]byte(`{"spec":{"role":"worker","install":{"disk":"/dev/sda"},"approved":false}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	for _, path := range [][]string{nil, {"--subresource=approval"}} {
		args := append([]string{"edit", m.kind.full(), machine.Name, "-n", m.namespace, "--as=" + m.user}, path...)
		output, err := edit(t, `s/approved:.false/approved:\ true/`, args...)
		assert.Error(t, err, "edit %v", path)
		assert.Contains(t, output, `verb "approve"`, "edit %v", path)
	}
	for _, patch := range []struct{ how, body string }{
		{"--type=merge", approval},
		{"--type=merge",
			`{"status":{"phase":"Approved","approval":{"user":"mallory","approvedAt":"2026-01-01T00:00:00Z","identity":{}}}}`},
		{"--type=json", `[{"op":"replace","path":"/spec/approved","value":true}]`},
	} {
		args := []string{"patch", m.kind.full(), machine.Name, "-n", m.namespace, "--subresource=status", patch.how, "-p", patch.body}
		kubectlFails(t, "", append(args, "--as="+m.user), "Forbidden", "written only by the server's controllers")
		// The server may write status, but this does not approve the machine either.
		env.MustKubectl(t, "",
			append(args, "--as="+env.ServerConfig().Impersonate.UserName, "--as-group="+env.ServerConfig().Impersonate.Groups[0])...)
		now := m.read(t, machine.Name)
		assert.False(t, isApproved(now), "patch of status with %s approves: %+v", patch.body, now.Spec)
		assert.Nil(t, now.Status.Approval, "patch of status with %s approves", patch.body)
	}
	kubectlFails(t, "",
		[]string{
			"patch", m.kind.full(), machine.Name, "-n", m.namespace, "--as=" + m.user, "--subresource=approval", "--type=merge", "-p",
			approval,
		},
		"Forbidden", `verb "approve"`)
	now := m.read(t, machine.Name)
	assert.False(t, isApproved(now), "it is approved")
}

// Req: T-13
func TestStatusRecordsTheApproval(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.grant(t, "update,patch", "talosmachines,talosmachines/approval,talosmachines/status")
	m.grant(t, "approve", "talosmachines/approval")
	for _, tc := range []struct {
		name, patch string
		trust       *v1alpha1.MachineTrust
	}{
		{"a worker", approval, nil},
		{
			"a control plane with the console's fingerprint",
			`{"spec":{"approved":true,"role":"controlplane","install":{"disk":"/dev/sda"},` +
				`"trust":{"mode":"Fingerprint","fingerprint":"` + fingerprint + `"}}}`,
			v1alpha1.NewFingerprintTrust(fingerprint),
		},
		{"a control plane without",
			`{"spec":{"approved":true,"role":"controlplane","install":{"disk":"/dev/sda"},"trust":{"mode":"Unverified"}}}`,
			&v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			machine := m.pending(t)
			began := time.Now().Truncate(time.Second)
			require.NoError(t, m.patch(t, machine.Name, tc.patch, "approval"))
			now := m.read(t, machine.Name)
			have := now.Status.Approval
			require.NotNil(t, have)
			require.Equal(t, m.user, have.User)
			require.False(t, have.ApprovedAt.Time.Before(began), have)
			require.LessOrEqual(t, time.Since(have.ApprovedAt.Time), time.Minute)
			require.Equal(t, machine.Name, have.Identity.UUID)
			require.Equal(t, machine.Spec.Identity.Serial, have.Identity.Serial)
			require.Equal(t, tc.trust, have.Trust)
			// Status writes cannot change the record of an approval.
			for _, patch := range []string{`{"status":{"approval":{"user":"mallory"}}}`, `{"status":{"approval":null}}`} {
				err := m.patch(t, machine.Name, patch, "status")
				require.True(t, apierrors.IsForbidden(err), "%s: %v", patch, err)
				assert.ErrorContains(t, err, "written only by the server's controllers", patch)
				_, err = m.server(t).Patch(t.Context(), machine.Name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}, "status")
				assert.NoError(t, err, "%s by the server", patch)
			}
			assert.NoError(t, m.patch(t, machine.Name, `{"status":{"approval":null}}`, "approval"))
			after := m.read(t, machine.Name).Status.Approval
			assert.Equal(t, toJSON(have), toJSON(after))
			require.NoError(t, m.patch(t, machine.Name, `{"spec":{"approved":false}}`, "approval"))
			withdrawn := m.read(t, machine.Name)
			assert.Nil(t, withdrawn.Status.Approval)
			assert.Equal(t, v1alpha1.MachinePending, withdrawn.Status.Phase)
		})
	}
}

// Req: T-11, T-13, T-18
func TestIncompleteApprovalIsRefused(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	for _, tc := range []struct{ name, patch, message string }{
		{"without a role", `{"spec":{"approved":true,"install":{"disk":"/dev/sda"}}}`, "spec.role"},
		{"without a disk", `{"spec":{"approved":true,"role":"worker"}}`, "spec.install"},
		{"of a control plane without a fingerprint", `{"spec":{"approved":true,"role":"controlplane","install":{"disk":"/dev/sda"}}}`,
			"spec.trust"},
	} {
		for _, subresource := range [][]string{nil, {"approval"}} {
			machine := m.pending(t)
			_, err := m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, []byte(tc.patch), metav1.PatchOptions{},
				subresource...)
			require.True(t, apierrors.IsInvalid(err), "approval %s %v: %v", tc.name, subresource, err)
			assert.ErrorContains(t, err, tc.message, "approval %s %v", tc.name, subresource)
		}
	}
	// Leaving out a field clears it in the approval subresource, but an approved machine must keep its role.
	machine := m.approved(t)
	_, err := m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, []byte(`{"spec":{"role":null}}`), metav1.PatchOptions{},
		"approval")
	require.True(t, apierrors.IsInvalid(err), "the role of an approved machine cleared: %v", err)
	assert.ErrorContains(t, err, "spec.role", "the role of an approved machine cleared")
}

// Req: T-13
func TestApprovingOutdatedMachineConflicts(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.grant(t, "update,patch", "talosmachines,talosmachines/approval")
	m.grant(t, "approve", "talosmachines/approval")
	seen := m.pending(t)
	_, err := m.admin.Patch(t.Context(), seen.Name, types.MergePatchType,
		[]byte(`{"spec":{"configPatches":[{"inline":"machine:\n  sysctls:\n    a.b: \"1\"\n"}]}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	for _, path := range approvalPaths() {
		if !strings.HasPrefix(path.name, "update") {
			continue
		}
		err := path.try(t, m, seen, nil)
		assert.True(t, apierrors.IsConflict(err), "%s: %v", path.name, err)
	}
	versioned := strings.Replace(approval, "{", `{"metadata":{"resourceVersion":"`+seen.ResourceVersion+`"},`, 1)
	for _, subresource := range [][]string{nil, {"approval"}} {
		err := m.patch(t, seen.Name, versioned, subresource...)
		assert.True(t, apierrors.IsConflict(err), "patch %v: %v", subresource, err)
	}
	unseen := seen.DeepCopy()
	unseen.ResourceVersion = ""
	unseen.Spec.Approved = new(true)
	unseen.Spec.Role = v1alpha1.RoleWorker
	unseen.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
	_, err = m.alice.UpdateApproval(t.Context(), unseen.Name, unseen, metav1.UpdateOptions{})
	assert.True(t, apierrors.IsInvalid(err), "an update that names no version: %v", err)
	assert.False(t, isApproved(m.read(t, seen.Name)), "it is approved")
}

// Req: T-13
func TestChangingApprovedFieldsRequiresApproveVerb(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.grant(t, "update,patch", "talosmachines,talosmachines/approval")
	changes := []struct{ name, patch, message string }{
		{"un-approve", `{"spec":{"approved":false}}`, "withdraw the approval"},
		{"role", `{"spec":{"role":"controlplane","trust":{"mode":"Unverified"}}}`, "spec.role"},
		{"install", `{"spec":{"install":{"disk":"/dev/sdb"}}}`, "spec.install"},
		{"disk roles", `{"spec":{"diskRoles":[{"role":"data","diskSelector":{"type":"ssd"}}]}}`, "spec.diskRoles"},
		{"network", `{"spec":{"network":{"hostname":"w2"}}}`, "spec.network"},
		{"patches", `{"spec":{"configPatches":[{"inline":"machine:\n  sysctls:\n    a.b: \"2\"\n"}]}}`, "spec.configPatches"},
		{"fingerprint", `{"spec":{"trust":{"mode":"Fingerprint","fingerprint":"` + fingerprint + `"}}}`, "spec.trust"},
	}
	refused := m.approved(t)
	for _, change := range changes {
		m.checkForbidden(t, change.name, m.patch(t, refused.Name, change.patch), change.message)
		if change.name != "patches" { // the subresource does not include configPatches
			m.checkForbidden(t, change.name+" through the subresource", m.patch(t, refused.Name, change.patch, "approval"), change.message)
		}
	}
	now := m.read(t, refused.Name)
	assert.Equal(t, refused.Generation, now.Generation, "it has changed all the same")
	assert.Equal(t, toJSON(refused.Spec), toJSON(now.Spec), "it has changed all the same")
	m.checkForbidden(t, "labels of the Node", m.patch(t, refused.Name, `{"spec":{"nodeLabels":{"a":"b"}}}`), "spec.nodeLabels")
	assert.NoError(t, m.patch(t, refused.Name, `{"metadata":{"labels":{"a":"b"},"annotations":{"a":"b"}}}`), "harmless changes")
	// While a machine is pending, users with update permissions can change all fields except those reserved for approvers.
	pending := m.pending(t)
	for _, change := range append(slices.Clone(changes[2:5]), struct{ name, patch, message string }{
		"role", `{"spec":{"role":"controlplane"}}`, "",
	}) {
		assert.NoError(t, m.patch(t, pending.Name, change.patch), "%s of a pending machine", change.name)
	}
	for member, value := range map[string]string{
		"spec.trust":                `{"mode":"Adopt"}`,
		"spec.acceptSharedHardware": "true",
		"spec.acceptedDrift":        `"0123"`,
		"spec.rejected":             `{"reason":"x"}`,
	} {
		patch := `{"spec":{"` + strings.TrimPrefix(member, "spec.") + `":` + value + `}}`
		m.checkForbidden(t, member+" of a pending machine", m.patch(t, pending.Name, patch), member)
		m.checkForbidden(t, member+" of a pending machine through the subresource", m.patch(t, pending.Name, patch, "approval"), member)
	}

	m.grant(t, "approve", "talosmachines/approval")
	accepted := m.approved(t)
	for _, change := range append(changes[1:], changes[0]) {
		assert.NoError(t, m.patch(t, accepted.Name, change.patch), "%s with approve", change.name)
	}
	assert.False(t, isApproved(m.read(t, accepted.Name)), "it is not un-approved")
}

// Req: T-13
func TestReapplyingManifestWithoutApprovalKeepsApproval(t *testing.T) {
	t.Parallel()
	for _, how := range [][]string{{"apply"}, {"apply", "--server-side"}} {
		t.Run(strings.Join(how, " "), func(t *testing.T) {
			t.Parallel()
			m := newMachines(t)
			name := m.kind.name(50)
			object := m.kind.object(m.namespace, name)
			delete(object.Object["spec"].(fields), "role")
			// The GitOps user has no permission to approve.
			m.grant(t, "get,create,patch", "talosmachines")
			apply := func() string {
				t.Helper()
				return env.MustKubectl(t, toJSON(object.Object), append(how, "-f", "-", "--as="+m.user)...)
			}
			apply()
			_, err := m.admin.Patch(t.Context(), name, types.MergePatchType, []byte(approval), metav1.PatchOptions{}, "approval")
			require.NoError(t, err)
			approved := m.read(t, name)
			unchangedBy(t, m.kind, m.namespace, name, func() { apply() })
			now := m.read(t, name)
			assert.Equal(t, toJSON(approved.Spec), toJSON(now.Spec))
			assert.Equal(t, approved.Generation, now.Generation)
			assert.Equal(t, toJSON(approved.Status.Approval), toJSON(now.Status.Approval))
			// Changing another field keeps the approval.
			object.SetLabels(map[string]string{"line": "two"})
			apply()
			now = m.read(t, name)
			assert.Equal(t, toJSON(approved.Spec), toJSON(now.Spec))
			assert.Equal(t, "two", now.Labels["line"])
			// A manifest that sets approved explicitly needs the verb approve.
			object.Object["spec"].(fields)["approved"] = false
			output, err := env.Kubectl(t, toJSON(object.Object), append(how, "-f", "-", "--as="+m.user)...)
			assert.Error(t, err, "approved")
			assert.Contains(t, output, "approve", "approved")
			assert.True(t, isApproved(m.read(t, name)), "it is un-approved")
		})
	}
}

// Req: T-13
func TestOmittingApprovedFieldKeepsApproval(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	name := m.kind.name(1)
	object := m.kind.object(m.namespace, name, fields{"approved": true, "install": fields{"disk": "/dev/sda"}})
	for _, approved := range []any{true, nil} {
		if approved == nil {
			delete(object.Object["spec"].(fields), "approved")
			delete(object.Object["spec"].(fields), "install")
		}
		env.MustKubectl(t, toJSON(object.Object), "apply", "--server-side", "-f", "-")
		now := m.read(t, name)
		assert.True(t, isApproved(now), "applied with approved %v", approved)
		assert.NotNil(t, now.Spec.Install, "applied with approved %v", approved)
	}
	kubectlRetryOnConflict(t, toJSON(object.Object), "replace", "-f", "-")
	now := m.read(t, name)
	assert.True(t, isApproved(now), "replaced")
	assert.NotNil(t, now.Spec.Install, "replaced")
}

// Req: T-13
func TestRejectedMachineCannotBeApprovedUntilCleared(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.grant(t, "update,patch", "talosmachines,talosmachines/approval")
	m.grant(t, "approve", "talosmachines/approval")
	machine := m.pending(t)
	require.NoError(t, m.patch(t, machine.Name, `{"spec":{"rejected":{"reason":"stolen"}}}`, "approval"))
	assert.Contains(t, env.MustKubectl(t, "", "get", m.kind.full(), machine.Name, "-n", m.namespace), "Rejected", "kubectl get shows")
	for _, subresource := range [][]string{nil, {"approval"}} {
		err := m.patch(t, machine.Name, approval, subresource...)
		assert.False(t, !apierrors.IsForbidden(err) && !apierrors.IsInvalid(err), "approved %v: %v", subresource, err)
		assert.ErrorContains(t, err, "rejected", "approved %v", subresource)
		// Omitting the rejection from a manifest does not clear it.
		assert.NoError(t, m.patch(t, machine.Name, `{"spec":{"rejected":null}}`))
	}
	now := m.read(t, machine.Name)
	assert.NotNil(t, now.Spec.Rejected)
	assert.False(t, isApproved(now))
	assert.Equal(t, v1alpha1.MachineRejected, now.Status.Phase)
	require.NoError(t, m.patch(t, machine.Name, `{"spec":{"rejected":null}}`, "approval"))
	now = m.read(t, machine.Name)
	require.Nil(t, now.Spec.Rejected)
	assert.Equal(t, v1alpha1.MachinePending, now.Status.Phase)
	assert.NoError(t, m.patch(t, machine.Name, approval, "approval"), "approved after that")
}

// Req: T-13
func TestTerminatingMachineCannotBeApproved(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	machine := m.pending(t)
	setFinalizers(t, m.kind, m.namespace, machine.Name, "test.example/hold")
	require.NoError(t, m.admin.Delete(t.Context(), machine.Name, metav1.DeleteOptions{}))
	for _, subresource := range [][]string{nil, {"approval"}} {
		// Even the administrator, who has every verb, cannot approve it.
		_, err := m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, []byte(approval), metav1.PatchOptions{}, subresource...)
		require.True(t, apierrors.IsForbidden(err), "approved %v: %v", subresource, err)
		assert.ErrorContains(t, err, "deleted", "approved %v", subresource)
	}
	setFinalizers(t, m.kind, m.namespace, machine.Name)
}

// Req: T-13, T-03
func TestServerAccountCannotApprove(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	machine := m.pending(t)
	server := "system:serviceaccount:" + installation.Namespace + ":" + installation.ServiceAccount
	// The server account cannot approve, even with these permissions.
	grant(t, m.namespace, server, rule("update,patch", "talosmachines,talosmachines/approval"))
	grant(t, m.namespace, server, rule("approve", "talosmachines/approval"))
	config, err := env.Cluster.ServiceAccountConfig(t.Context(), installation.Namespace, installation.ServiceAccount)
	require.NoError(t, err)
	serverClient, err := versioned.NewForConfig(config)
	require.NoError(t, err)
	for _, subresource := range [][]string{nil, {"approval"}} {
		_, err := serverClient.TalosV1alpha1().TalosMachines(m.namespace).Patch(t.Context(), machine.Name, types.MergePatchType,
			[]byte(approval), metav1.PatchOptions{}, subresource...)
		require.True(t, apierrors.IsForbidden(err), "approved %v: %v", subresource, err)
		assert.ErrorContains(t, err, "only users can approve", "approved %v", subresource)
	}
	assert.False(t, isApproved(m.read(t, machine.Name)), "it is approved")
}

// Req: T-13
func TestApprovalDryRunStoresNothing(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	machine := m.pending(t)
	output := env.MustKubectl(t, "", "patch", m.kind.full(), machine.Name, "-n", m.namespace, "--subresource=approval", "--type=merge",
		"-p", approval, "--dry-run=server", "-o", "json")
	warnings, object, _ := strings.Cut(output, "{")
	assert.Contains(t, warnings, "Warning: this approves a worker")
	preview := &unstructured.Unstructured{}
	require.NoError(t, preview.UnmarshalJSON([]byte("{"+object)), output)
	assert.Equal(t, true, valueAt(preview, "spec", "approved"), output)
	assert.NotNil(t, valueAt(preview, "status", "approval", "user"))
	assert.Equal(t, "Approved", valueAt(preview, "status", "phase"))
	now := m.read(t, machine.Name)
	assert.Equal(t, toJSON(machine), toJSON(now))
}
