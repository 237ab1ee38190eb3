package machineendpoint

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	clienttesting "k8s.io/client-go/testing"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

func cluster(namespace string, addresses, cidrs []string) *talos.TalosCluster {
	return &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "c1", Namespace: namespace},
		Spec: talos.TalosClusterSpec{Discovery: talos.TalosDiscovery{Addresses: addresses, Cidrs: cidrs}}}
}

func machine(endpoint string) *talos.TalosMachine {
	return &talos.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: "m1", Namespace: "site-a"},
		Spec: talos.TalosMachineSpec{ClusterRef: talos.ClusterReference{Name: "c1"}, Endpoint: endpoint}}
}

// endpointPlant contains the objects that the plugin can read.
type endpointPlant struct {
	informed *talos.TalosCluster // what the informer shows
	unsynced bool                // the informer shows nothing yet
	live     *talos.TalosCluster // what is stored
	liveErr  error
}

func (p endpointPlant) plugin(t *testing.T, authz authorizer.UnconditionalAuthorizer) (*Plugin, *fake.Clientset) {
	t.Helper()
	client := fake.NewSimpleClientset()
	if p.live != nil {
		client = fake.NewSimpleClientset(p.live)
	}
	if p.liveErr != nil {
		client.PrependReactor("get", "talosclusters", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, p.liveErr
		})
	}
	factory := informers.NewSharedInformerFactory(client, 0)
	if p.informed != nil {
		require.NoError(t, factory.Talos().V1alpha1().TalosClusters().Informer().GetIndexer().Add(p.informed))
	}
	plugin := New(authz, request.NewServerIdentity(admissiontest.Loopback), client, factory)
	plugin.synced = func() bool { return !p.unsynced }
	return plugin, client
}

// The test covers every path, change of the endpoint, state of the cluster and authorizer decision.
//
// Req: T-14
func TestUndeclaredEndpointNeedsPermission(t *testing.T) {
	declares := cluster("site-a", []string{"192.0.2.1"}, []string{"198.51.100.0/24"})
	narrow := cluster("site-a", []string{"192.0.2.99"}, nil)

	plants := []struct {
		name     string
		plant    endpointPlant
		declared bool // declares 192.0.2.1 and 198.51.100.7
		outside  string
		code     int32 // without the verb; 0: 403
	}{
		{"declared", endpointPlant{informed: declares, live: declares}, true, "", 0},
		{"declared, outdated informer", endpointPlant{informed: narrow, live: declares}, true, "", 0},
		{"declared, cluster missing in the informer", endpointPlant{live: declares}, true, "", 0},
		{"declared, informer not synced", endpointPlant{unsynced: true, live: declares}, true, "", 0},
		{"not declared", endpointPlant{informed: narrow, live: narrow}, false, `spec.discovery of TalosCluster "c1" does not declare`, 0},
		{"cluster without declarations", endpointPlant{live: cluster("site-a", nil, nil)}, false, `does not declare`, 0},
		{"invalid declaration", endpointPlant{live: cluster("site-a", []string{"192.0.2.1", "::1"}, nil)}, false, `does not declare`, 0},
		{"missing cluster", endpointPlant{}, false, `does not exist`, 0},
		{
			"cluster of the same name in another namespace",
			endpointPlant{informed: cluster("site-b", []string{"192.0.2.1"}, nil), live: cluster("site-b", []string{"192.0.2.1"}, nil)},
			false,
			`does not exist`, 0,
		},
		{"unreadable cluster", endpointPlant{liveErr: errors.New("etcd is away")}, false, "", http.StatusServiceUnavailable},
	}

	changes := []struct {
		name   string
		stored *talos.TalosMachine
		wanted *talos.TalosMachine
		checks bool
	}{
		{"new machine with a declared address", nil, machine("192.0.2.1"), true},
		{"new machine with an address of a range", nil, machine("198.51.100.7"), true},
		{"new machine without an endpoint", nil, machine(""), false},
		{"set", machine(""), machine("192.0.2.1"), true},
		{"change", machine("203.0.113.5"), machine("192.0.2.1"), true},
		{"unchanged endpoint", machine("192.0.2.1"), machine("192.0.2.1"), false},
		{"clear", machine("203.0.113.5"), machine(""), false},
	}

	responses := []struct {
		name     string
		decision authorizer.Decision
		err      error
		code     int32
	}{
		{"allowed", authorizer.DecisionAllow, nil, http.StatusOK},
		{"no opinion", authorizer.DecisionNoOpinion, nil, http.StatusForbidden},
		{"review failed", authorizer.DecisionNoOpinion, errors.New("host is away"), http.StatusServiceUnavailable},
	}

	for _, subresource := range []string{"", "endpoint", "approval", "status"} {
		for _, p := range plants {
			for _, c := range changes {
				if c.stored == nil && subresource != "" {
					continue
				}
				for _, response := range responses {
					for _, dryRun := range []bool{false, true} {
						t.Run(fmt.Sprintf("%s/%s/%s/%s/dryRun=%v", subresource, p.name, c.name, response.name, dryRun), func(t *testing.T) {
							authz := &admissiontest.Authorizer{Decision: response.decision, Err: response.err}
							plugin, client := p.plant.plugin(t, authz)
							err := admissiontest.Write(plugin, c.stored, c.wanted, subresource, dryRun, "alice")

							var wantAsked []string
							wantCode := int32(http.StatusOK)
							if c.checks && !p.declared {
								wantAsked = []string{"alice update talosmachines.talos.fieldplane.dev/endpoint site-a/m1"}
								wantCode = response.code
								if wantCode != http.StatusOK && p.code != 0 {
									wantCode = p.code
								}
								assert.Len(t, client.Actions(), 1)
							}
							assert.Equal(t, wantAsked, authz.Asked)
							require.Equal(t, wantCode, admissiontest.Code(err), err)
							if wantCode == http.StatusForbidden {
								for _, text := range []string{
									"spec.endpoint", c.wanted.Spec.Endpoint, `verb "update"`, `"talosmachines/endpoint"`, p.outside,
								} {
									assert.ErrorContains(t, err, text)
								}
							}
						})
					}
				}
			}
		}
	}
}

func TestInformerIsEnoughToAllow(t *testing.T) {
	declares := cluster("site-a", []string{"192.0.2.1"}, nil)
	plugin, client := endpointPlant{informed: declares, live: declares}.plugin(t, &admissiontest.Authorizer{})
	require.NoError(t, admissiontest.Write(plugin, nil, machine("192.0.2.1"), "", false, "alice"))
	assert.Empty(t, client.Actions())
}

// Req: T-05, T-14
func TestDiscoveryCanCreateAnyEndpoint(t *testing.T) {
	authz := &admissiontest.Authorizer{}
	plugin, _ := endpointPlant{live: cluster("site-a", nil, nil)}.plugin(t, authz)
	assert.NoError(t, admissiontest.Write(plugin, nil, machine("203.0.113.5"), "", false, admissiontest.Loopback),
		"the server's create is refused")
	err := admissiontest.Write(plugin, machine("203.0.113.5"), machine("203.0.113.5"), "", false, "alice")
	assert.NoError(t, err, "a later write by a user is refused")
	assert.Empty(t, authz.Asked)
	// T-06: the server never changes an endpoint, so it needs no permission.
	err = admissiontest.Write(plugin, machine("203.0.113.5"), machine("203.0.113.6"), "", false, admissiontest.Loopback)
	assert.EqualValues(t, http.StatusForbidden, admissiontest.Code(err))
}

func TestMachineEndpointRefusesUnexpectedObjects(t *testing.T) {
	resource := schema.GroupVersionResource{Group: talos.GroupName, Version: "v1alpha1", Resource: "talosmachines"}
	plugin, _ := endpointPlant{}.plugin(t, &admissiontest.Authorizer{})
	for name, a := range map[string]admission.Attributes{
		"wrong type": admission.NewAttributesRecord(&metav1.Status{}, nil, schema.GroupVersionKind{}, "", "", resource,
			"", admission.Create, nil, false, nil),
		"update without an old object": admission.NewAttributesRecord(machine("192.0.2.1"), nil, schema.GroupVersionKind{}, "", "",
			resource, "", admission.Update, nil, false, nil),
	} {
		err := plugin.Validate(context.Background(), a, nil)
		assert.True(t, apierrors.IsInternalError(err), "%s: have %v", name, err)
	}
	attributes := admission.NewAttributesRecord(&talos.RebootRequest{}, nil, schema.GroupVersionKind{}, "", "", resource, "reboot",
		admission.Create, nil, false, nil)
	assert.NoError(t, plugin.Validate(context.Background(), attributes, nil), "a request to reboot")
}
