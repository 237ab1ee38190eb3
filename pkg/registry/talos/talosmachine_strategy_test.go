package talos

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/install"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

const (
	uuid     = "4c4c4544-0042-3510-8051-b4c04f4b4c32"
	onScreen = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=" // 32 bytes
	another  = "YWJjZGVmZ2hpamFiY2RlZmdoaWphYmNkZWZnaGlqYWI="
)

var (
	now  = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	noon = clocktesting.NewFakePassiveClock(now)
	// earlier is the time of the stored approval.
	earlier = metav1.NewTime(now.Add(-time.Hour))
)

func scheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	install.Install(scheme)
	return scheme
}

func as(name, verb, subresource string) context.Context {
	ctx := genericapirequest.WithNamespace(context.Background(), "plant")
	ctx = genericapirequest.WithUser(ctx, &user.DefaultInfo{Name: name})
	return genericapirequest.WithRequestInfo(ctx, &genericapirequest.RequestInfo{
		IsResourceRequest: true, Verb: verb, APIGroup: talos.GroupName, APIVersion: "v1alpha1",
		Namespace: "plant", Resource: "talosmachines", Subresource: subresource, Name: uuid,
	})
}

// pending returns a machine as discovery registers it.
func pending() *talos.TalosMachine {
	return &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "plant", Name: uuid, UID: "u", ResourceVersion: "7", Generation: 3, CreationTimestamp: earlier,
			Labels: map[string]string{"line": "2"}, Finalizers: []string{"plant.example/keep"},
		},
		Spec: talos.TalosMachineSpec{
			ClusterRef: talos.ClusterReference{Name: "line2"},
			Identity:   talos.MachineIdentity{UUID: uuid, Serial: "S1", MACAddresses: []string{"b4:45:06:aa:00:02"}},
			Endpoint:   "192.0.2.10",
		},
		Status: talos.TalosMachineStatus{Phase: talos.MachinePending, ObservedEndpoint: "192.0.2.10"},
	}
}

// approvedBy returns a machine that a user approved an hour ago.
func approvedBy(name string) *talos.TalosMachine {
	machine := pending()
	machine.Spec.Approved = new(true)
	machine.Spec.Role = talos.RoleControlPlane
	machine.Spec.Install = &talos.MachineInstall{Disk: "/dev/sda"}
	machine.Spec.Trust = talos.NewFingerprintTrust(onScreen)
	machine.Status.Phase = talos.MachineApproved
	machine.Status.Approval = &talos.MachineApproval{
		User: name, ApprovedAt: earlier, Identity: machine.Spec.Identity,
		Trust: machine.Spec.Trust.DeepCopy(), Role: talos.RoleControlPlane, Install: machine.Spec.Install.DeepCopy(),
	}
	return machine
}

func rejected() *talos.TalosMachine {
	machine := pending()
	machine.Spec.Rejected = &talos.MachineRejection{Reason: "not ours"}
	machine.Status.Phase = talos.MachineRejected
	return machine
}

func inPhase(machine *talos.TalosMachine, phase talos.MachinePhase, applied bool) *talos.TalosMachine {
	machine.Status.Phase = phase
	machine.Status.Configuration = &talos.MachineConfiguration{IntendedAt: &earlier}
	if applied {
		machine.Status.Configuration.AppliedAt = &earlier
	}
	return machine
}

// Req: T-13. The cases run on both resources that can write the approval.
func TestWriteUpdatesApprovalAndPhase(t *testing.T) {
	given := func(user string, trust *talos.MachineTrust, role talos.MachineRole, when metav1.Time) *talos.MachineApproval {
		return &talos.MachineApproval{
			User: user, ApprovedAt: when, Identity: pending().Spec.Identity,
			Trust: trust, Role: role,
		}
	}
	unverified := &talos.MachineTrust{Mode: talos.TrustUnverified}
	verified := talos.NewFingerprintTrust
	kept := given("bo", verified(onScreen), talos.RoleControlPlane, earlier)
	for _, tc := range []struct {
		name     string
		stored   *talos.TalosMachine
		write    func(*talos.TalosMachineSpec)
		approval *talos.MachineApproval
		phase    talos.MachinePhase
	}{
		{
			name: "unchanged approval", stored: pending(),
			write: func(spec *talos.TalosMachineSpec) { spec.NodeLabels = map[string]string{"a": "b"} }, phase: talos.MachinePending,
		},
		{
			name: "approval records user, time, identity and fingerprint", stored: pending(),
			write: func(spec *talos.TalosMachineSpec) {
				spec.Approved = new(true)
				spec.Trust = talos.NewFingerprintTrust(onScreen)
			},
			approval: given("ada", verified(onScreen), "", metav1.NewTime(now)), phase: talos.MachineApproved,
		},
		{
			name: "approval records an unverified fingerprint", stored: pending(),
			write: func(spec *talos.TalosMachineSpec) {
				spec.Approved = new(true)
				spec.Trust = &talos.MachineTrust{Mode: talos.TrustUnverified}
			},
			approval: given("ada", unverified, "", metav1.NewTime(now)), phase: talos.MachineApproved,
		},
		{
			name: "repeated approval keeps the first approver", stored: approvedBy("bo"),
			write: func(spec *talos.TalosMachineSpec) { spec.Approved = new(true) }, approval: kept, phase: talos.MachineApproved,
		},
		{
			name: "new role renews the approval", stored: approvedBy("bo"),
			write:    func(spec *talos.TalosMachineSpec) { spec.Role = talos.RoleWorker },
			approval: given("ada", verified(onScreen), talos.RoleWorker, metav1.NewTime(now)), phase: talos.MachineApproved,
		},
		{
			name: "new disk renews the approval", stored: approvedBy("bo"),
			write:    func(spec *talos.TalosMachineSpec) { spec.Install = &talos.MachineInstall{Disk: "/dev/sdb"} },
			approval: given("ada", verified(onScreen), talos.RoleControlPlane, metav1.NewTime(now)), phase: talos.MachineApproved,
		},
		{
			name: "labels and taints keep the approver", stored: approvedBy("bo"),
			write: func(spec *talos.TalosMachineSpec) {
				spec.NodeLabels = map[string]string{"a": "b"}
				spec.NodeTaints = []talos.NodeTaint{{Key: "k"}}
			}, approval: kept, phase: talos.MachineApproved,
		},
		{
			name: "new fingerprint renews the approval", stored: approvedBy("bo"),
			write:    func(spec *talos.TalosMachineSpec) { spec.Trust = talos.NewFingerprintTrust(another) },
			approval: given("ada", verified(another), talos.RoleControlPlane, metav1.NewTime(now)), phase: talos.MachineApproved,
		},
		{
			name: "unverified fingerprint renews the approval", stored: approvedBy("bo"),
			write:    func(spec *talos.TalosMachineSpec) { spec.Trust = &talos.MachineTrust{Mode: talos.TrustUnverified} },
			approval: given("ada", unverified, talos.RoleControlPlane, metav1.NewTime(now)), phase: talos.MachineApproved,
		},
		{
			name: "new fingerprint keeps the phase of a failed machine", stored: inPhase(approvedBy("bo"), talos.MachineFailed, false),
			write:    func(spec *talos.TalosMachineSpec) { spec.Trust = talos.NewFingerprintTrust(another) },
			approval: given("ada", verified(another), talos.RoleControlPlane, metav1.NewTime(now)), phase: talos.MachineFailed,
		},
		{
			name: "approved: false withdraws the approval", stored: approvedBy("bo"),
			write: func(spec *talos.TalosMachineSpec) { spec.Approved = new(false) }, phase: talos.MachinePending,
		},
		{
			name:   "withdrawal before configuration makes the machine pending",
			stored: inPhase(approvedBy("bo"), talos.MachineConfiguring, false),
			write:  func(spec *talos.TalosMachineSpec) { spec.Approved = new(false) },
			phase:  talos.MachinePending,
		},
		{
			name: "withdrawal after configuration keeps the phase", stored: inPhase(approvedBy("bo"), talos.MachineRunning, true),
			write: func(spec *talos.TalosMachineSpec) { spec.Approved = new(false) }, phase: talos.MachineRunning,
		},
		{
			name: "new approval after configuration keeps the phase", stored: inPhase(pending(), talos.MachineRunning, true),
			write: func(spec *talos.TalosMachineSpec) {
				spec.Approved = new(true)
				spec.Trust = talos.NewFingerprintTrust(onScreen)
			},
			approval: given("ada", verified(onScreen), "", metav1.NewTime(now)), phase: talos.MachineRunning,
		},
		{
			name:   "rejection changes the phase",
			stored: pending(),
			write:  func(spec *talos.TalosMachineSpec) { spec.Rejected = &talos.MachineRejection{Reason: "not ours"} },
			phase:  talos.MachineRejected,
		},
		{
			name: "rejection withdraws the approval", stored: approvedBy("bo"),
			write: func(spec *talos.TalosMachineSpec) {
				spec.Approved = new(false)
				spec.Rejected = &talos.MachineRejection{Reason: "not ours"}
			}, phase: talos.MachineRejected,
		},
		{
			name:   "new reason keeps the rejection",
			stored: rejected(),
			write:  func(spec *talos.TalosMachineSpec) { spec.Rejected = &talos.MachineRejection{Reason: "scrap"} },
			phase:  talos.MachineRejected,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for path, strategy := range map[string]rest.RESTUpdateStrategy{
				"": newMainStrategy(scheme(), noon), "approval": newApproval(scheme(), noon),
			} {
				stored := tc.stored.DeepCopy()
				machine := tc.stored.DeepCopy()
				tc.write(&machine.Spec)
				// Clients cannot write the approval or the phase.
				machine.Status.Approval = &talos.MachineApproval{User: "mallory"}
				machine.Status.Phase = talos.MachineRunning
				strategy.PrepareForUpdate(as("ada", "update", path), machine, stored)
				if tc.approval != nil {
					tc.approval.Install = machine.Spec.Install
				}
				assert.Equal(t, tc.approval, machine.Status.Approval, "/%s", path)
				assert.Equal(t, tc.phase, machine.Status.Phase, "/%s", path)
				assert.Equal(t, tc.stored, stored, "/%s: the stored machine was changed", path)
			}
		})
	}
}

// Req: T-13. On the main resource, an absent field keeps the stored value.
func TestOnlyApprovalSubresourceClearsRejection(t *testing.T) {
	machine := rejected()
	machine.Spec.Rejected = nil
	newMainStrategy(scheme(), noon).PrepareForUpdate(as("ada", "update", ""), machine, rejected())
	assert.NotNil(t, machine.Spec.Rejected, "a manifest that omits the rejection cleared it")
	assert.Equal(t, talos.MachineRejected, machine.Status.Phase, "a manifest that omits the rejection cleared it")
	machine = rejected()
	machine.Spec.Rejected = nil
	newApproval(scheme(), noon).PrepareForUpdate(as("ada", "update", "approval"), machine, rejected())
	assert.Nil(t, machine.Spec.Rejected, "the rejection was not cleared")
	assert.Equal(t, talos.MachinePending, machine.Status.Phase, "the rejection was not cleared")
}

// Req: T-13, T-11
func TestCreateKeepsSpecAndRecordsApproval(t *testing.T) {
	for _, tc := range []struct {
		name     string
		write    func(*talos.TalosMachineSpec)
		approver string
		phase    talos.MachinePhase
	}{
		{name: "pending, without a role", write: func(*talos.TalosMachineSpec) {}, phase: talos.MachinePending},
		{
			name:     "approved by its creator",
			write:    func(spec *talos.TalosMachineSpec) { spec.Approved = new(true) },
			approver: "ada",
			phase:    talos.MachineApproved,
		},
		{
			name:  "rejected",
			write: func(spec *talos.TalosMachineSpec) { spec.Rejected = &talos.MachineRejection{Reason: "x"} },
			phase: talos.MachineRejected,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			machine := approvedBy("mallory")
			machine.Spec = pending().Spec
			machine.Status.Hardware = &talos.MachineHardware{Manufacturer: "forged"}
			tc.write(&machine.Spec)
			wanted := machine.Spec.DeepCopy()
			newMainStrategy(scheme(), noon).PrepareForCreate(as("ada", "create", ""), machine)
			assert.Equal(t, wanted, &machine.Spec)
			assert.Equal(t, tc.phase, machine.Status.Phase)
			assert.Nil(t, machine.Status.Hardware)
			assert.EqualValues(t, 1, machine.Generation)
			approver := ""
			if machine.Status.Approval != nil {
				approver = machine.Status.Approval.User
			}
			assert.Equal(t, tc.approver, approver)
		})
	}
}

// Req: T-13. Only the request that approves a machine writes status.approval.
func TestStatusSubresourceCannotWriteApproval(t *testing.T) {
	for name, stored := range map[string]*talos.TalosMachine{"pending": pending(), "approved": approvedBy("bo")} {
		machine := stored.DeepCopy()
		machine.Spec.Approved = new(true)
		machine.Spec.Role = talos.RoleWorker
		machine.Status.Approval = &talos.MachineApproval{User: "mallory", ApprovedAt: metav1.NewTime(now)}
		machine.Status.PreviousApproval = machine.Status.Approval
		machine.Status.Review = &talos.MachineReview{Hash: "forged"}
		machine.Status.Phase = talos.MachineRunning
		machine.Status.NodeName = "n1"
		machine.Generation = 9
		newStatusOnly(scheme()).PrepareForUpdate(as("mallory", "update", "status"), machine, stored)
		assert.Equal(t, stored.Status.Approval, machine.Status.Approval, name)
		assert.Nil(t, machine.Status.PreviousApproval, name)
		assert.Nil(t, machine.Status.Review, name)
		assert.Equal(t, stored.Spec, machine.Spec, "%s: the spec was changed through status", name)
		assert.EqualValues(t, 3, machine.Generation, name)
		assert.Equal(t, talos.MachineRunning, machine.Status.Phase, name)
		assert.Equal(t, "n1", machine.Status.NodeName, name)
	}
}

// Req: A-05
func TestEndpointSubresourceWritesOnlyEndpoint(t *testing.T) {
	machine := approvedBy("mallory")
	stored := pending()
	machine.Spec.Endpoint = "198.51.100.7"
	machine.Labels = map[string]string{"line": "9"}
	machine.Finalizers = nil
	newEndpoint(scheme(), noon).PrepareForUpdate(as("ada", "update", "endpoint"), machine, stored)
	want := pending()
	want.Spec.Endpoint = "198.51.100.7"
	want.Generation = 4
	want.Status.ObservedGeneration = 4
	assert.Equal(t, want, machine)

	approved := approvedBy("bo")
	machine = approvedBy("bo")
	machine.Spec.Endpoint = "198.51.100.7"
	newEndpoint(scheme(), noon).PrepareForUpdate(as("ada", "update", "endpoint"), machine, approved)
	assert.Equal(t, approved.Status, machine.Status, "another endpoint changed the approval to %+v", machine.Status.Approval)
}

// full returns a spec in which every field is set. The fields differ between variants.
func full(t *testing.T, variant string) talos.TalosMachineSpec {
	t.Helper()
	spec := talos.TalosMachineSpec{
		ClusterRef: talos.ClusterReference{Name: variant}, Identity: talos.MachineIdentity{UUID: variant},
		Role: talos.MachineRole(variant), Approved: new(variant == "a"), Rejected: &talos.MachineRejection{Reason: variant},
		Endpoint: variant, NodeLabels: map[string]string{variant: "x"}, NodeTaints: []talos.NodeTaint{{Key: variant}},
		Install: &talos.MachineInstall{Disk: variant}, DiskRoles: []talos.DiskRole{{Role: variant}},
		Network: &talos.MachineNetwork{Hostname: variant}, ConfigPatches: []talos.ConfigPatch{{Inline: variant}},
		Trust: talos.NewFingerprintTrust(variant), AcceptSharedHardware: true, AcceptedDrift: variant,
	}
	for i := range reflect.TypeOf(spec).NumField() {
		if reflect.ValueOf(spec).Field(i).IsZero() {
			t.Fatalf("%s is new: set it here, and decide below whether it belongs to the approval", reflect.TypeOf(spec).Field(i).Name)
		}
	}
	return spec
}

// ownMembers do not belong to the approval: a manifest that omits one clears it.
var ownMembers = []string{"ClusterRef", "Identity", "Endpoint", "ConfigPatches"}

// Three functions list the fields of the approval: for the subresource, for server-side apply, and for manifests that omit
// them. If the lists differed, a write could clear a field or withdraw the approval.
//
// Req: T-13
func TestApprovalFieldsAgree(t *testing.T) {
	from := full(t, "a")
	// The subresource copies these fields.
	var copied talos.TalosMachineSpec
	copyApproval(&copied, &from)
	// An empty manifest keeps these fields.
	var empty talos.TalosMachineSpec
	keepAbsentApproval(&empty, from)
	// Server-side apply uses these fields, by their JSON names.
	known := map[string]bool{}
	for _, path := range approvalFields() {
		require.Len(t, path, 2)
		require.Equal(t, "spec", path[0], path)
		known[path[1].(string)] = true
	}

	members := 0
	for i := range reflect.TypeOf(from).NumField() {
		name := reflect.TypeOf(from).Field(i).Name
		belongs := !slices.Contains(ownMembers, name)
		value := reflect.ValueOf(from).Field(i).Interface()
		assert.Equal(t, belongs, reflect.DeepEqual(reflect.ValueOf(copied).Field(i).Interface(), value), "copyApproval takes over %s", name)
		assert.Equal(t, belongs, reflect.DeepEqual(reflect.ValueOf(empty).Field(i).Interface(), value), "an absent %s is kept", name)
		tag, _, _ := strings.Cut(reflect.TypeOf(from).Field(i).Tag.Get("json"), ",")
		assert.Equal(t, belongs, known[tag], "approvalFields has %s", tag)
		if belongs {
			members++
		}
	}
	assert.Len(t, known, members)
}

// Req: T-13. A field in the manifest is always written. An absent field is kept only if it belongs to the approval.
func TestManifestKeepsOmittedApproval(t *testing.T) {
	follows := append([]string{"NodeLabels", "NodeTaints", "DiskRoles", "Network"}, ownMembers...)
	stored := full(t, "a")
	sent := full(t, "b")
	for i := range reflect.TypeOf(stored).NumField() {
		name := reflect.TypeOf(stored).Field(i).Name
		spec := *sent.DeepCopy()
		reflect.ValueOf(&spec).Elem().Field(i).SetZero()
		before := *spec.DeepCopy()
		keepAbsentApproval(&spec, *stored.DeepCopy())
		for j := range reflect.TypeOf(stored).NumField() {
			want := reflect.ValueOf(before).Field(j).Interface()
			if i == j && !slices.Contains(follows, name) {
				want = reflect.ValueOf(stored).Field(j).Interface()
			}
			assert.Equal(t, want, reflect.ValueOf(spec).Field(j).Interface(), "%s omitted", name)
		}
	}
}

// Req: T-13. A manifest without a role does not describe the approval.
func TestManifestWithoutRoleKeepsNetworkAndDiskRoles(t *testing.T) {
	for _, approved := range []bool{true, false} {
		stored := full(t, "a")
		stored.Approved = &approved
		var spec talos.TalosMachineSpec
		keepAbsentApproval(&spec, *stored.DeepCopy())
		assert.Equal(t, approved, spec.Network != nil && spec.DiskRoles != nil)
		assert.EqualValues(t, "a", spec.Role, "approved %v", approved)
		assert.NotNil(t, spec.Install, "approved %v", approved)
		assert.Equal(t, approved, spec.NodeLabels != nil && spec.NodeTaints != nil)
	}
}

// Req: T-13. JSON distinguishes an empty field from an absent one. An empty field replaces the stored value.
func TestEmptyFieldReplacesStoredValue(t *testing.T) {
	var sent talos.TalosMachine
	err := json.Unmarshal([]byte(`{"spec":{"nodeLabels":{},"nodeTaints":[],"diskRoles":[],"network":{},"approved":false}}`), &sent)
	require.NoError(t, err)
	spec := sent.Spec
	keepAbsentApproval(&spec, full(t, "a"))
	assert.Empty(t, spec.NodeLabels, "an empty field was treated as absent")
	assert.Empty(t, spec.NodeTaints, "an empty field was treated as absent")
	assert.Empty(t, spec.DiskRoles, "an empty field was treated as absent")
	assert.Empty(t, spec.Network.Hostname, "an empty field was treated as absent")
	assert.False(t, *spec.Approved, "an empty field was treated as absent: %+v", spec)
	assert.EqualValues(t, "a", spec.Role, "an absent field was not kept")
	assert.NotNil(t, spec.Install, "an absent field was not kept")
}

// Req: A-04, T-11, T-13. These updates run all steps of the store except etcd.
func TestUpdateRunsStrategyAndValidation(t *testing.T) {
	for _, tc := range []struct {
		name   string
		path   string
		stored *talos.TalosMachine
		write  func(*talos.TalosMachine)
		// wrong is part of the expected error, or "" if the write is accepted.
		wrong string
	}{
		{
			name: "approval through the subresource", path: "approval", stored: pending(), write: func(m *talos.TalosMachine) {
				m.Spec = approvedBy("x").Spec
			},
		},
		{
			name:   "approval through the main resource",
			stored: pending(),
			write:  func(m *talos.TalosMachine) { m.Spec = approvedBy("x").Spec },
		},
		{
			name: "approval without a role", path: "approval", stored: pending(), write: func(m *talos.TalosMachine) {
				m.Spec = approvedBy("x").Spec
				m.Spec.Role = ""
			}, wrong: "spec.role",
		},
		{
			name:   "unknown role",
			path:   "approval",
			stored: pending(),
			write:  func(m *talos.TalosMachine) { m.Spec.Role = "boss" },
			wrong:  "spec.role",
		},
		{
			name: "role of an approved machine removed through the subresource", path: "approval", stored: approvedBy("bo"),
			write: func(m *talos.TalosMachine) { m.Spec.Role = "" }, wrong: "spec.role",
		},
		{
			name: "role of an approved machine removed", stored: approvedBy("bo"), write: func(m *talos.TalosMachine) { m.Spec.Role = "" },
		},
		{
			name:   "another cluster",
			stored: pending(),
			write:  func(m *talos.TalosMachine) { m.Spec.ClusterRef.Name = "other" },
			wrong:  "spec.clusterRef",
		},
		{
			name:   "another identity",
			stored: pending(),
			write:  func(m *talos.TalosMachine) { m.Spec.Identity.Serial = "S2" },
			wrong:  "spec.identity",
		},
		{
			name: "another identity in the approval subresource", path: "approval", stored: pending(),
			write: func(m *talos.TalosMachine) { m.Spec.Identity.Serial = "S2" },
		},
		{
			name:   "endpoint that is a name",
			path:   "endpoint",
			stored: pending(),
			write:  func(m *talos.TalosMachine) { m.Spec.Endpoint = "node1" },
			wrong:  "spec.endpoint",
		},
		{
			name:   "unknown phase",
			path:   "status",
			stored: pending(),
			write:  func(m *talos.TalosMachine) { m.Status.Phase = "Dancing" },
			wrong:  "status.phase",
		},
		{
			name: "invalid label in a subresource", path: "status", stored: pending(), write: func(m *talos.TalosMachine) {
				m.Labels = map[string]string{"not a label": "x"}
			},
		},
		{
			name:   "invalid label",
			stored: pending(),
			write:  func(m *talos.TalosMachine) { m.Labels = map[string]string{"not a label": "x"} },
			wrong:  "metadata.labels",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			strategies := map[string]rest.RESTUpdateStrategy{
				"": newMainStrategy(scheme(), noon), "status": newStatusOnly(scheme()),
				"approval": newApproval(scheme(), noon), "endpoint": newEndpoint(scheme(), noon),
			}
			machine := tc.stored.DeepCopy()
			tc.write(machine)
			err := rest.BeforeUpdate(strategies[tc.path], as("ada", "update", tc.path), machine, tc.stored)
			switch {
			case err == nil && tc.wrong != "":
				t.Errorf("accepted, want it refused for %s", tc.wrong)
			case err != nil && (tc.wrong == "" || !strings.Contains(err.Error(), tc.wrong)):
				t.Errorf("refused: %v, want %q", err, tc.wrong)
			}
		})
	}
}

// Req: T-05, T-11
func TestCreateRunsStrategyAndValidation(t *testing.T) {
	machine := pending()
	machine.ObjectMeta = metav1.ObjectMeta{Namespace: "plant", Name: uuid}
	rest.FillObjectMetaSystemFields(machine)
	require.NoError(t, rest.BeforeCreate(newMainStrategy(scheme(), noon), as("ada", "create", ""), machine))
	assert.Empty(t, machine.Spec.Role, "defaulted")
	assert.Nil(t, machine.Spec.Approved, "defaulted")
	machine = pending()
	machine.ObjectMeta = metav1.ObjectMeta{Namespace: "plant", Name: "machine-1"}
	rest.FillObjectMetaSystemFields(machine)
	err := rest.BeforeCreate(newMainStrategy(scheme(), noon), as("ada", "create", ""), machine)
	assert.ErrorContains(t, err, "metadata.name", "a name that is not the UUID")
}
