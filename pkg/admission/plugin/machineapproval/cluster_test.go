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
	"k8s.io/apiserver/pkg/authorization/authorizer"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
)

// A change of a cluster can change the configuration of its approved machines. It needs the approve verb on all machines of the namespace.
//
// Req: T-13
func TestClusterChangesNeedVerbApprove(t *testing.T) {
	cluster := func(change func(*talos.TalosClusterSpec)) *talos.TalosCluster {
		cluster := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "c1", Namespace: "site-a"}, Spec: talos.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.1:6443",
			VersionContract:      "v1.13",
			KubernetesVersion:    "v1.36.1",
		}}
		change(&cluster.Spec)
		return cluster
	}
	same := cluster(func(*talos.TalosClusterSpec) {})
	machine := func(namespace, name, cluster string, approved *bool) runtime.Object {
		return &talos.TalosMachine{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
			Spec: talos.TalosMachineSpec{ClusterRef: talos.ClusterReference{Name: cluster}, Approved: approved}}
	}
	yes := new(true)
	no := new(false)
	writes := []struct {
		name            string
		stored, written *talos.TalosCluster
		needs           string
	}{
		{"new cluster", nil, same, "create"},
		{"endpoint", same, cluster(func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://192.0.2.2:6443" }),
			"change spec.controlPlaneEndpoint of"},
		{"Kubernetes version", same, cluster(func(s *talos.TalosClusterSpec) { s.KubernetesVersion = "v1.36.2" }),
			"change spec.kubernetesVersion of"},
		{"nothing", same, same, ""},
		{"discovery and pause", same, cluster(func(s *talos.TalosClusterSpec) {
			s.Discovery.Addresses = []string{"192.0.2.9"}
			s.Paused = true
		}), "change spec.discovery.addresses, spec.paused of"},
	}
	plants := []struct {
		name     string
		machines []runtime.Object
		listErr  error
		concerns string // the machines that are named; "": none is approved
		code     int32
	}{
		{name: "no machine"},
		{name: "unapproved machine, other cluster, other namespace", machines: []runtime.Object{
			machine("site-a", "m1", "c1", nil), machine("site-a", "m2", "c1", no), machine("site-a", "m3", "c2", yes),
			machine("site-b", "m4", "c1", yes),
		}},
		{
			name:     "approved machine",
			machines: []runtime.Object{machine("site-a", "m1", "c1", yes), machine("site-a", "m2", "c1", nil)},
			concerns: "approved machines: m1",
		},
		{name: "many", machines: []runtime.Object{
			machine("site-a", "m5", "c1", yes), machine("site-a", "m1", "c1", yes), machine("site-a", "m4", "c1", yes),
			machine("site-a", "m3", "c1", yes), machine("site-a", "m2", "c1", yes),
		}, concerns: "approved machines: m1, m2, m3 and 2 more"},
		{name: "machines that cannot be listed", listErr: errors.New("store is away"), code: http.StatusServiceUnavailable},
	}
	for _, write := range writes {
		for _, plant := range plants {
			for _, response := range []struct {
				name     string
				decision authorizer.Decision
				err      error
				code     int32
			}{
				{"allowed", authorizer.DecisionAllow, nil, http.StatusOK},
				{"no opinion", authorizer.DecisionNoOpinion, nil, http.StatusForbidden},
				{"review failed", authorizer.DecisionNoOpinion, errors.New("host is away"), http.StatusServiceUnavailable},
			} {
				for _, dryRun := range []bool{false, true} {
					t.Run(fmt.Sprintf("%s/%s/%s/dryRun=%v", write.name, plant.name, response.name, dryRun), func(t *testing.T) {
						client := fake.NewSimpleClientset(plant.machines...)
						if plant.listErr != nil {
							client.PrependReactor("list", "talosmachines", func(clienttesting.Action) (bool, runtime.Object, error) {
								return true, nil, plant.listErr
							})
						}
						authz := &admissiontest.Authorizer{Decision: response.decision, Err: response.err}
						plugin := newApproval(authz)
						plugin.client = client
						err := admissiontest.Write(plugin, write.stored, write.written, "", dryRun, "alice")

						wantCode := int32(http.StatusOK)
						asks := false
						switch {
						case write.needs == "":
						case plant.code != 0:
							wantCode = plant.code
						case plant.concerns != "":
							wantCode = response.code
							asks = true
						default:
							// Edits by users with the verb do not conflict with approvals.
							asks = !dryRun
						}
						require.Equal(t, wantCode, admissiontest.Code(err), err)
						var want []string
						if asks {
							// Without a name, the verb is required on all machines.
							want = []string{"alice approve talosmachines.talos.fieldplane.dev/approval site-a/"}
						}
						assert.Equal(t, want, authz.Asked)
						if write.needs == "" {
							assert.Empty(t, client.Actions(), "unnecessary list")
						}
						if wantCode == http.StatusForbidden {
							for _, text := range []string{
								`talosclusters.talos.fieldplane.dev`, `TalosCluster "c1"`, `verb "approve"`, `"talosmachines/approval"`,
								write.needs, plant.concerns,
							} {
								assert.ErrorContains(t, err, text)
							}
						}
					})
				}
			}
		}
	}

	// The server may write the status, but not fields that affect machines.
	plugin := newApproval(&admissiontest.Authorizer{Decision: authorizer.DecisionAllow})
	plugin.client = fake.NewSimpleClientset(machine("site-a", "m1", "c1", yes))
	assert.NoError(t, admissiontest.Write(plugin, same, same, "status", false, admissiontest.Loopback), "the server's write of status")
	changed := cluster(func(s *talos.TalosClusterSpec) { s.ConfigPatches = []talos.ConfigPatch{{Inline: "a: 1"}} })
	err := admissiontest.Write(plugin, same, changed, "", false, admissiontest.Loopback)
	assert.EqualValues(t, http.StatusForbidden, admissiontest.Code(err), "the server's write of patches")
	assert.ErrorContains(t, err, "only users can approve", "the server's write of patches")
}

// A cluster change and an approval write different objects, so no resourceVersion detects the conflict. The plugin must.
//
// Req: T-13
func TestSimultaneousClusterChangeAndApprovalConflict(t *testing.T) {
	before := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "c1", Namespace: "site-a"}}
	after := before.DeepCopy()
	after.Spec.ControlPlaneEndpoint = "https://192.0.2.66"

	for _, tc := range []struct {
		name string
		// editor is true if the editor may also approve.
		editor bool
		dryRun bool
		pause  time.Duration
		edit   bool // it comes before the approval
		code   int32
	}{
		{name: "approval right after a user's change", edit: true, code: http.StatusConflict},
		{name: "approval within the store's timeout after a user's change", edit: true, pause: storeTimeout, code: http.StatusConflict},
		{name: "approval after the store's timeout", edit: true, pause: storeTimeout + time.Second, code: http.StatusOK},
		{name: "approval right after an approver's change", edit: true, editor: true, code: http.StatusOK},
		{name: "approval right after a dry run of a change", edit: true, dryRun: true, code: http.StatusOK},
		{name: "user's change right after an approval", code: http.StatusForbidden},
		{name: "user's change after an approval that was not stored", pause: storeTimeout + time.Second, code: http.StatusOK},
		{name: "approver's change right after an approval", editor: true, code: http.StatusOK},
		{name: "user's change right after a dry run of an approval", dryRun: true, code: http.StatusOK},
	} {
		t.Run(tc.name, func(t *testing.T) {
			clock := clocktesting.NewFakePassiveClock(time.Unix(1000, 0))
			plugin := newApproval(
				authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
					if tc.editor || a.GetUser().GetName() == "ada" {
						return authorizer.DecisionAllow, "", nil
					}
					return authorizer.DecisionNoOpinion, "", nil
				}))
			plugin.approvals.clock = clock
			plugin.edits.clock = clock

			edit := func(dryRun bool) error { return admissiontest.Write(plugin, before, after, "", dryRun, "mallory") }
			approve := func(dryRun bool) error {
				return admissiontest.Write(plugin, pending(), approved(), "approval", dryRun, "ada")
			}
			first := approve
			second := edit
			if tc.edit {
				first = edit
				second = approve
			}
			require.NoError(t, first(tc.dryRun))
			clock.SetTime(clock.Now().Add(tc.pause))
			err := second(false)
			assert.Equal(t, tc.code, admissiontest.Code(err))
			assert.Equal(t, tc.code == http.StatusConflict, apierrors.HasStatusCause(err, talos.CauseClusterChanged))
			switch tc.code {
			case http.StatusConflict:
				assert.NoError(t, edit(false), "the refused approval blocks changes")
			case http.StatusForbidden:
				assert.ErrorContains(t, err, "first approved machine")
			}
		})
	}
}

// Req: T-13
func TestEachPendingWriteEndsSeparately(t *testing.T) {
	clock := clocktesting.NewFakePassiveClock(time.Unix(1000, 0))
	writes := newPendingWrites()
	writes.clock = clock
	writes.add("site-a/c1")
	remove := writes.add("site-a/c1")
	remove()
	assert.True(t, writes.exist("site-a/c1"), "the first write has ended with the second")

	clock.SetTime(clock.Now().Add(storeTimeout + time.Second))
	writes.add("site-a/c2")
	assert.NotContains(t, writes.writes, "site-a/c1", "stored writes use memory")
}

func TestApprovedMachinesAreSortedByShownName(t *testing.T) {
	named := func(name, hostname string) *talos.TalosMachine {
		machine := approved()
		machine.Name = name
		machine.Spec.Network.Hostname = hostname
		return machine
	}
	client := fake.NewSimpleClientset(named("m1", "press"), named("m2", "mixer"))
	names, err := lookup.ApprovedMachineNames(t.Context(), client, "site-a", "c1")
	require.NoError(t, err)
	assert.Equal(t, []string{"mixer", "press"}, names)
}
