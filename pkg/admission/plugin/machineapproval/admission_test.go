package machineapproval

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const (
	machineName    = "4c4c4544-0042-3510-8051-b4c04f4b4c32"
	serviceAccount = "system:serviceaccount:fieldplane-system:fieldplane-apiserver"
)

func pending() *talos.TalosMachine {
	return &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Name: machineName, Namespace: "site-a"},
		Spec: talos.TalosMachineSpec{
			ClusterRef: talos.ClusterReference{Name: "c1"},
			Identity:   talos.MachineIdentity{UUID: machineName},
			Endpoint:   "192.0.2.1",
		},
	}
}

func approved() *talos.TalosMachine {
	machine := pending()
	machine.Spec.Approved = new(true)
	machine.Spec.Role = talos.RoleWorker
	machine.Spec.Install = &talos.MachineInstall{Disk: "/dev/sda"}
	machine.Spec.DiskRoles = []talos.DiskRole{{Role: "data", MinSize: "10GiB"}}
	machine.Spec.Network = &talos.MachineNetwork{Hostname: "w1", Links: []talos.MachineLinkConfig{{PermanentMAC: "b4:45:06:aa:00:02"}}}
	machine.Spec.NodeLabels = map[string]string{"zone": "a"}
	return machine
}

func newApproval(authz authorizer.UnconditionalAuthorizer) *Plugin {
	server := request.NewServerIdentity(serviceAccount, admissiontest.Loopback)
	return New(authz, server, fake.NewSimpleClientset())
}

// approvalWith returns the plugin with stored objects.
func approvalWith(authz authorizer.UnconditionalAuthorizer, objects ...runtime.Object) *Plugin {
	plugin := newApproval(authz)
	plugin.client = fake.NewSimpleClientset(objects...)
	return plugin
}

// The test covers every path, change and authorizer decision, with and without dry run.
//
// Req: T-13, T-18, A-05
func TestWhichWritesNeedVerbApprove(t *testing.T) {
	type change struct {
		name            string
		stored, machine *talos.TalosMachine
		needs           bool
	}
	spec := func(change func(*talos.TalosMachineSpec)) *talos.TalosMachine {
		return admissiontest.With(approved(), change)
	}
	rejected := func(reason string) *talos.TalosMachine {
		return admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.Rejected = &talos.MachineRejection{Reason: reason} })
	}
	accepting := func(fingerprint string) *talos.TalosMachine {
		return admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.Trust = talos.NewFingerprintTrust(fingerprint) })
	}
	prepared := admissiontest.With(approved(), func(s *talos.TalosMachineSpec) {
		s.Approved = nil
		s.NodeLabels = nil
	})

	updates := []change{
		{"unchanged pending machine", pending(), pending(), false},
		{"unchanged approved machine", approved(), approved(), false},
		{"approve", pending(), approved(), true},
		{
			"approval after approved: false", admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.Approved = new(false) }),
			approved(), true,
		},
		{
			"approved: false on a pending machine", pending(),
			admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.Approved = new(false) }), false,
		},
		{"un-approve", approved(), spec(func(s *talos.TalosMachineSpec) { s.Approved = new(false) }), true},
		{"approved removed", approved(), spec(func(s *talos.TalosMachineSpec) { s.Approved = nil }), true},
		{"approved removed and role changed", approved(), spec(func(s *talos.TalosMachineSpec) {
			s.Approved = nil
			s.Role = ""
		}), true},
		{"role of an approved machine", approved(), spec(func(s *talos.TalosMachineSpec) { s.Role = talos.RoleControlPlane }), true},
		{"install disk of an approved machine", approved(), spec(func(s *talos.TalosMachineSpec) { s.Install.Disk = "/dev/sdb" }), true},
		{"wipe of an approved machine", approved(), spec(func(s *talos.TalosMachineSpec) { s.Install.Wipe = true }), true},
		{"disk roles of an approved machine", approved(), spec(func(s *talos.TalosMachineSpec) { s.DiskRoles[0].MinSize = "20GiB" }), true},
		{
			"network of an approved machine", approved(),
			spec(func(s *talos.TalosMachineSpec) { s.Network.Links[0].Gateway = "192.0.2.254" }), true,
		},
		{"network taken from an approved machine", approved(), spec(func(s *talos.TalosMachineSpec) { s.Network = nil }), true},
		{
			"patches of an approved machine", approved(),
			spec(func(s *talos.TalosMachineSpec) { s.ConfigPatches = []talos.ConfigPatch{{Inline: "cluster: {}"}} }), true,
		},
		{"order of the patches of an approved machine", admissiontest.With(approved(), func(s *talos.TalosMachineSpec) {
			s.ConfigPatches = []talos.ConfigPatch{{Inline: "a: 1"}, {Inline: "b: 1"}}
		}), spec(func(s *talos.TalosMachineSpec) {
			s.ConfigPatches = []talos.ConfigPatch{{Inline: "b: 1"}, {Inline: "a: 1"}}
		}), true},
		{
			"fingerprint of an approved machine", approved(),
			spec(func(s *talos.TalosMachineSpec) { s.Trust = talos.NewFingerprintTrust("x") }), true,
		},
		{
			"unverified fingerprint of an approved machine", approved(),
			spec(func(s *talos.TalosMachineSpec) { s.Trust = &talos.MachineTrust{Mode: talos.TrustUnverified} }), true,
		},
		{
			"shared hardware of an approved machine", approved(),
			spec(func(s *talos.TalosMachineSpec) { s.AcceptSharedHardware = true }), true,
		},
		{"role and network of an approved machine", approved(), spec(func(s *talos.TalosMachineSpec) {
			s.Role = ""
			s.Network = nil
		}), true},
		{"labels and taints of an approved machine", approved(), spec(func(s *talos.TalosMachineSpec) {
			s.NodeLabels = map[string]string{"zone": "b"}
			s.NodeTaints = []talos.NodeTaint{{Key: "k"}}
		}), true},
		{
			"endpoint of an approved machine before configuration", approved(),
			spec(func(s *talos.TalosMachineSpec) { s.Endpoint = "192.0.2.2" }), true,
		},
		{
			"endpoint of a machine while it is configured", admissiontest.Sent(approved(), false),
			admissiontest.Sent(spec(func(s *talos.TalosMachineSpec) { s.Endpoint = "192.0.2.2" }), false), true,
		},
		{
			"endpoint of a pending machine",
			pending(),
			admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.Endpoint = "192.0.2.2" }),
			false,
		},
		{
			"empty lists instead of none", admissiontest.With(approved(), func(s *talos.TalosMachineSpec) { s.DiskRoles = nil }),
			spec(func(s *talos.TalosMachineSpec) { s.DiskRoles = []talos.DiskRole{} }), false,
		},
		{"role, disk and network of a pending machine", pending(), prepared, false},
		{"rejection of a pending machine", pending(), rejected("spare"), true},
		{"another reason for a rejection", rejected("spare"), rejected("broken"), true},
		{"withdrawn rejection", rejected("spare"), pending(), true},
		{
			"endpoint of a rejected machine", rejected("spare"),
			admissiontest.With(rejected("spare"), func(s *talos.TalosMachineSpec) { s.Endpoint = "192.0.2.2" }), false,
		},
		{
			"patches of a pending machine",
			pending(),
			admissiontest.With(
				pending(),
				func(s *talos.TalosMachineSpec) { s.ConfigPatches = []talos.ConfigPatch{{Inline: "cluster: {}"}} },
			),
			true,
		},
		{"fingerprint of a pending machine", pending(), accepting("a"), true},
		{"another fingerprint of a pending machine", accepting("a"), accepting("b"), true},
		{"fingerprint removed from a pending machine", accepting("a"), pending(), true},
		{
			"unverified fingerprint of a pending machine",
			pending(),
			admissiontest.With(
				pending(),
				func(s *talos.TalosMachineSpec) { s.Trust = &talos.MachineTrust{Mode: talos.TrustUnverified} },
			),
			true,
		},
		{
			"shared hardware of a pending machine", pending(),
			admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.AcceptSharedHardware = true }), true,
		},
		{"all acceptances on a pending machine", pending(), admissiontest.With(accepting("a"), func(s *talos.TalosMachineSpec) {
			s.AcceptSharedHardware = true
		}), true},
		{
			"unchanged fingerprint", accepting("a"),
			admissiontest.With(accepting("a"), func(s *talos.TalosMachineSpec) { s.Role = talos.RoleWorker }), false,
		},
		{
			"withdrawal with a new fingerprint", approved(),
			admissiontest.With(accepting("a"), func(s *talos.TalosMachineSpec) { s.Role = talos.RoleWorker }), true,
		},
	}
	creates := []change{
		{"new pending machine", nil, pending(), false},
		{
			"new machine with approved: false",
			nil,
			admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.Approved = new(false) }),
			false,
		},
		{"new machine with role, disk and network", nil, prepared, false},
		{"new approved machine", nil, approved(), true},
		{"new rejected machine", nil, rejected("spare"), true},
		{"new machine with a fingerprint", nil, accepting("a"), true},
		{
			"new machine with accepted shared hardware", nil,
			admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.AcceptSharedHardware = true }), true,
		},
	}

	responses := []struct {
		name     string
		decision authorizer.Decision
		err      error
		code     int32
	}{
		{"allowed", authorizer.DecisionAllow, nil, http.StatusOK},
		{"no opinion", authorizer.DecisionNoOpinion, nil, http.StatusForbidden},
		{"denied", authorizer.DecisionDeny, nil, http.StatusForbidden},
		{"review failed", authorizer.DecisionNoOpinion, errors.New("host is away"), http.StatusServiceUnavailable},
	}

	walk := func(path string, changes []change, subresource string) {
		for _, c := range changes {
			needs := c.needs || subresource == approvalSubresource
			for _, response := range responses {
				for _, dryRun := range []bool{false, true} {
					t.Run(fmt.Sprintf("%s/%s/%s/dryRun=%v", path, c.name, response.name, dryRun), func(t *testing.T) {
						authz := &admissiontest.Authorizer{Decision: response.decision, Err: response.err}
						err := admissiontest.Write(newApproval(authz), c.stored, c.machine, subresource, dryRun, "alice")

						var wantAsked []string
						wantCode := int32(http.StatusOK)
						if needs {
							wantAsked = []string{"alice approve talosmachines.talos.fieldplane.dev/approval site-a/" + machineName}
							wantCode = response.code
						}
						assert.Equal(t, wantAsked, authz.Asked)
						require.Equal(t, wantCode, admissiontest.Code(err), err)
						if wantCode == http.StatusForbidden {
							for _, text := range []string{`verb "approve"`, `"talosmachines/approval"`, machineName} {
								assert.ErrorContains(t, err, text)
							}
							if response.decision == authorizer.DecisionDeny && !dryRun {
								golden.Record(t, err.Error())
							}
						}
					})
				}
			}
		}
	}
	walk("create", creates, "")
	walk("main", updates, "")
	walk("approval", updates, approvalSubresource)
	walk("endpoint", updates, "endpoint")
	walk("status", updates, "status")
}

// Req: T-13
func TestUpdateOnSubresourceIsNotEnough(t *testing.T) {
	granted := map[string]bool{"update": true}
	plugin := newApproval(authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		if a.GetUser().GetName() == "alice" && a.GetResource() == "talosmachines" && a.GetSubresource() == "approval" &&
			granted[a.GetVerb()] {
			return authorizer.DecisionAllow, "", nil
		}
		return authorizer.DecisionNoOpinion, "", nil
	}))

	for _, step := range []struct {
		name    string
		approve bool
		code    int32
	}{
		{"without approve", false, http.StatusForbidden},
		{"with approve, at the next request", true, http.StatusOK},
		{"revoked, at the next request", false, http.StatusForbidden},
	} {
		granted["approve"] = step.approve
		for _, subresource := range []string{"", "approval", "status"} {
			err := admissiontest.Write(plugin, pending(), approved(), subresource, false, "alice")
			assert.Equal(t, step.code, admissiontest.Code(err), "%s, path %q: %v", step.name, subresource, err)
			if step.code == http.StatusForbidden {
				assert.ErrorContains(t, err, `user "alice" needs the verb "approve"`, "%s, path %q", step.name, subresource)
			}
		}
	}
}

// Req: I-13, T-14
func TestEndpointOfConfiguredMachineNeedsEitherVerb(t *testing.T) {
	stored := admissiontest.Sent(approved(), true)
	moved := admissiontest.With(stored.DeepCopy(), func(s *talos.TalosMachineSpec) { s.Endpoint = "192.0.2.2" })
	movedAndLabelled := admissiontest.With(moved.DeepCopy(), func(s *talos.TalosMachineSpec) { s.NodeLabels = nil })
	for _, right := range []string{"none", "update endpoint", "approve approval"} {
		authorize := func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
			if a.GetVerb()+" "+a.GetSubresource() == right {
				return authorizer.DecisionAllow, "", nil
			}
			return authorizer.DecisionNoOpinion, "", nil
		}
		plugin := newApproval(authorizer.AuthorizerFunc(authorize))
		assert.Equal(t, right != "none", admissiontest.Write(plugin, stored, moved, "", false, "alice") == nil, right)
		err := admissiontest.Write(plugin, stored, movedAndLabelled, "", false, "alice")
		assert.Equal(t, right == "approve approval", err == nil, right)
		assert.NoError(t, admissiontest.Write(plugin, stored, moved, "endpoint", false, "alice"), "RBAC guards the subresource")
	}
}

// Req: T-03, T-13
func TestServerCannotApprove(t *testing.T) {
	for _, who := range []string{serviceAccount, admissiontest.Loopback} {
		for _, tc := range []struct {
			name            string
			stored, machine *talos.TalosMachine
			subresource     string
			code            int32
			asked           int
		}{
			{"new approved machine", nil, approved(), "", http.StatusForbidden, 0},
			{"new pending machine", nil, pending(), "", http.StatusOK, 0},
			{"approval through the main resource", pending(), approved(), "", http.StatusForbidden, 0},
			{"approval through the approval subresource", pending(), approved(), "approval", http.StatusForbidden, 0},
			{"approval through the status subresource", pending(), approved(), "status", http.StatusForbidden, 0},
			{"change of an approved machine", approved(),
				admissiontest.With(approved(), func(s *talos.TalosMachineSpec) { s.Role = talos.RoleControlPlane }),
				"", http.StatusForbidden, 0},
			{"unchanged approval subresource", pending(), pending(), "approval", http.StatusForbidden, 0},
			{"fingerprint of a pending machine", pending(),
				admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.Trust = talos.NewFingerprintTrust("x") }),
				"", http.StatusForbidden, 0},
			{"new machine with accepted shared hardware", nil,
				admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.AcceptSharedHardware = true }),
				"", http.StatusForbidden, 0},
			{"reject", pending(),
				admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.Rejected = &talos.MachineRejection{Reason: "x"} }),
				"", http.StatusForbidden, 0},
			{"status of an approved machine", approved(), approved(), "status", http.StatusOK, 0},
			{"withdrawal of an approval", approved(), pending(), "", http.StatusOK, 1},
		} {
			t.Run(who+": "+tc.name, func(t *testing.T) {
				authz := &admissiontest.Authorizer{Decision: authorizer.DecisionAllow}
				err := admissiontest.Write(newApproval(authz), tc.stored, tc.machine, tc.subresource, false, who)
				assert.Equal(t, tc.code, admissiontest.Code(err), err)
				assert.Len(t, authz.Asked, tc.asked)
			})
		}
	}
}

// Req: T-13
func TestDeletedAndRejectedMachinesCannotBeApproved(t *testing.T) {
	deleted := func(machine *talos.TalosMachine) *talos.TalosMachine {
		machine.DeletionTimestamp = new(metav1.NewTime(time.Unix(0, 0)))
		return machine
	}
	rejected := func(machine *talos.TalosMachine) *talos.TalosMachine {
		machine.Spec.Rejected = &talos.MachineRejection{Reason: "spare"}
		return machine
	}
	for _, tc := range []struct {
		name            string
		stored, machine *talos.TalosMachine
		code            int32
		text            string
	}{
		{"machine that is being deleted", deleted(pending()), deleted(approved()), http.StatusForbidden, "being deleted"},
		{"deletion timestamp removed by the request", deleted(pending()), approved(), http.StatusForbidden, "being deleted"},
		{"rejected machine", rejected(pending()), rejected(approved()), http.StatusForbidden, "spec.rejected"},
		{"rejection and approval in one request", pending(), rejected(approved()), http.StatusForbidden, "spec.rejected"},
		{"new machine, rejected and approved", nil, rejected(approved()), http.StatusForbidden, "spec.rejected"},
		{"withdrawn rejection and approval in one request", rejected(pending()), approved(), http.StatusOK, ""},
		{"withdrawal of an approval during deletion", deleted(approved()), deleted(pending()), http.StatusOK, ""},
	} {
		for _, subresource := range []string{"", "approval"} {
			if tc.stored == nil && subresource != "" {
				continue
			}
			t.Run(tc.name+" on "+subresource, func(t *testing.T) {
				plugin := newApproval(&admissiontest.Authorizer{Decision: authorizer.DecisionAllow})
				err := admissiontest.Write(plugin, tc.stored, tc.machine, subresource, false, "alice")
				assert.Equal(t, tc.code, admissiontest.Code(err))
				if err != nil {
					assert.ErrorContains(t, err, tc.text)
					assert.Equal(t, tc.text == "being deleted", apierrors.HasStatusCause(err, talos.CauseMachineTerminating))
				}
			})
		}
	}
}

// Req: T-13, T-18. The approver must accept explicitly that another machine has the same hardware.
func TestSharedHardwareMustBeAccepted(t *testing.T) {
	sharing := func(machine *talos.TalosMachine, status metav1.ConditionStatus, message string) *talos.TalosMachine {
		machine.Status.Conditions = []metav1.Condition{{Type: "SharesHardware", Status: status, Message: message}}
		return machine
	}
	const explanation = "the serial S1 is that of TalosMachine other, too"
	accepted := func(s *talos.TalosMachineSpec) { s.AcceptSharedHardware = true }
	for _, tc := range []struct {
		name            string
		stored, machine *talos.TalosMachine
		code            int32
		texts           []string
	}{
		{"approval without acceptance", sharing(pending(), "True", explanation), approved(), http.StatusForbidden,
			[]string{explanation, "spec.acceptSharedHardware"}},
		{"approval, condition without a message", sharing(pending(), "True", ""), approved(), http.StatusForbidden,
			[]string{"another machine has the same"}},
		{"approval that changes the condition", sharing(pending(), "True", explanation), sharing(approved(), "False", ""),
			http.StatusForbidden, []string{explanation}},
		{"approval with acceptance", sharing(pending(), "True", explanation), admissiontest.With(approved(), accepted), http.StatusOK, nil},
		{"approval after acceptance", sharing(admissiontest.With(pending(), accepted), "True", explanation),
			admissiontest.With(approved(), accepted), http.StatusOK, nil},
		{"withdrawal of the acceptance", sharing(admissiontest.With(approved(), accepted), "True", explanation), approved(),
			http.StatusForbidden, []string{explanation}},
		{"another change of an approved machine", sharing(approved(), "True", explanation),
			admissiontest.With(approved(), func(s *talos.TalosMachineSpec) { s.Network = nil }), http.StatusOK, nil},
		{"withdrawal of the approval", sharing(approved(), "True", explanation), pending(), http.StatusOK, nil},
		{"approval without shared hardware", sharing(pending(), "False", explanation), approved(), http.StatusOK, nil},
		{"approval without the condition", pending(), approved(), http.StatusOK, nil},
	} {
		for _, subresource := range []string{"", "approval"} {
			t.Run(tc.name+" on "+subresource, func(t *testing.T) {
				plugin := newApproval(&admissiontest.Authorizer{Decision: authorizer.DecisionAllow})
				err := admissiontest.Write(plugin, tc.stored, tc.machine, subresource, false, "alice")
				require.Equal(t, tc.code, admissiontest.Code(err), err)
				assert.Equal(t, err != nil, apierrors.HasStatusCause(err, talos.CauseSharedHardware))
				for _, text := range tc.texts {
					assert.ErrorContains(t, err, text)
				}
			})
		}
	}
	// Users who may not approve must not see details of the machine.
	plugin := newApproval(&admissiontest.Authorizer{})
	err := admissiontest.Write(plugin, sharing(pending(), "True", explanation), approved(), "", false, "alice")
	require.True(t, apierrors.IsForbidden(err), err)
	assert.NotContains(t, err.Error(), "S1")
}

func TestMachineApprovalRefusesUnexpectedObjects(t *testing.T) {
	resource := schema.GroupVersionResource{Group: talos.GroupName, Version: "v1alpha1", Resource: "talosmachines"}
	plugin := newApproval(&admissiontest.Authorizer{Decision: authorizer.DecisionAllow})
	for name, a := range map[string]admission.Attributes{
		"wrong type": admission.NewAttributesRecord(&metav1.Status{}, nil, schema.GroupVersionKind{}, "", "", resource,
			"", admission.Create, nil, false, nil),
		"update without an old object": admission.NewAttributesRecord(approved(), nil, schema.GroupVersionKind{}, "", "", resource, "",
			admission.Update, nil, false, nil),
	} {
		err := plugin.Validate(context.Background(), a, nil)
		assert.True(t, apierrors.IsInternalError(err), "%s: have %v", name, err)
	}
	clusters := schema.GroupVersionResource{Group: talos.GroupName, Version: "v1alpha1", Resource: "talosclusters"}
	for name, a := range map[string]admission.Attributes{
		"cluster of a wrong type": admission.NewAttributesRecord(&metav1.Status{}, nil, schema.GroupVersionKind{}, "",
			"", clusters, "", admission.Create, nil, false, nil),
		"update of a cluster without an old object": admission.NewAttributesRecord(&talos.TalosCluster{}, nil, schema.GroupVersionKind{},
			"", "", clusters, "", admission.Update, nil, false, nil),
		"update of a cluster with a wrong type": admission.NewAttributesRecord(&metav1.Status{}, &talos.TalosCluster{},
			schema.GroupVersionKind{}, "", "", clusters, "status", admission.Update, nil, false, nil),
	} {
		err := plugin.Validate(context.Background(), a, nil)
		assert.True(t, apierrors.IsInternalError(err), "%s: have %v", name, err)
	}
	for name, a := range map[string]admission.Attributes{
		"another resource": admission.NewAttributesRecord(&metav1.Status{}, nil, schema.GroupVersionKind{}, "", "",
			schema.GroupVersionResource{Group: "example.com", Resource: "talosmachines"}, "", admission.Create, nil, false, nil),
		"reboot request": admission.NewAttributesRecord(&talos.RebootRequest{}, nil, schema.GroupVersionKind{}, "", "", resource,
			"reboot", admission.Create, nil, false, nil),
		"discovery request": admission.NewAttributesRecord(&talos.DiscoveryRequest{}, nil, schema.GroupVersionKind{}, "", "", clusters,
			"discover", admission.Create, nil, false, nil),
	} {
		assert.NoError(t, plugin.Validate(context.Background(), a, nil), name)
	}
}
