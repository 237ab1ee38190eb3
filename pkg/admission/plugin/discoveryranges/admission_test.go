package discoveryranges

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// strictRanges returns the plugin as it runs in a plant.
func strictRanges() *Plugin { return New(false) }

func rangesAttributes(obj, old runtime.Object, resource, subresource string) admission.Attributes {
	op := admission.Create
	if old != nil {
		op = admission.Update
	}
	return admission.NewAttributesRecord(obj, old, schema.GroupVersionKind{}, "site-a", "c1",
		schema.GroupVersionResource{Group: talos.GroupName, Version: "v1alpha1", Resource: resource}, subresource, op, nil, false, nil)
}

func clusterWithRanges(addresses, cidrs []string) *talos.TalosCluster {
	return &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "c1"}, Spec: talos.TalosClusterSpec{
		Discovery: talos.TalosDiscovery{Addresses: addresses, Cidrs: cidrs},
	}}
}

func checkRanges(t *testing.T, err error, refused []string) {
	t.Helper()
	if len(refused) == 0 {
		assert.NoError(t, err, "refused")
		return
	}
	require.True(t, apierrors.IsInvalid(err), "have %v", err)
	for _, text := range refused {
		assert.ErrorContains(t, err, text)
	}
}

// Req: F-08, I-07
func TestRangesOfDeviceScans(t *testing.T) {
	for _, tc := range []struct {
		name             string
		addresses, cidrs []string
		loopback         bool
		refused          []string
	}{
		{"addresses and ranges", []string{"192.0.2.1"}, []string{"198.51.100.0/24"}, false, nil},
		{"a /23", nil, []string{"198.18.0.0/23"}, false,
			[]string{`DeviceScan.physical.fieldplane.dev "c1" is invalid`, "spec.cidrs[0]", "/24 or smaller"}},
		{"a host name", []string{"meter.example"}, nil, false, []string{"spec.addresses[0]", "names are not resolved"}},
		{"loopback", []string{"127.0.0.1"}, nil, false, []string{"spec.addresses[0]", "the server's own host"}},
		{"loopback range", nil, []string{"127.0.1.0/24"}, false, []string{"spec.cidrs[0]", "the server's own host"}},
		{"loopback in tests", []string{"127.0.0.1"}, nil, true, nil},
		{"the metadata service of a cloud", []string{"169.254.169.254"}, nil, true, []string{"spec.addresses[0]", "metadata"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			plugin := New(tc.loopback)
			scan := &physical.DeviceScan{
				ObjectMeta: metav1.ObjectMeta{Name: "c1"}, Spec: physical.DeviceScanSpec{Addresses: tc.addresses, Cidrs: tc.cidrs},
			}
			checkRanges(t,
				plugin.Validate(context.Background(), admission.NewAttributesRecord(scan, nil, schema.GroupVersionKind{}, "site-a", "c1",
					physical.Resource("devicescans").WithVersion("v1alpha1"), "", admission.Create, nil, false, nil), nil), tc.refused)
		})
	}
}

// Req: T-01
func TestDiscovery(t *testing.T) {
	many := make([]string, 65)
	for i := range many {
		many[i] = fmt.Sprintf("192.0.2.%d", i)
	}
	for _, tc := range []struct {
		name             string
		addresses, cidrs []string
		refused          []string // what the message names; none: accepted
	}{
		{"nothing declared", nil, nil, nil},
		{"addresses and ranges", []string{"192.0.2.1"}, []string{"198.51.100.0/24"}, nil},
		{"64 addresses", many[:64], nil, nil},
		{"65 addresses", many, nil,
			[]string{`TalosCluster.talos.fieldplane.dev "c1" is invalid`, "spec.discovery.addresses", "65", "at most 64"}},
		{"5 CIDRs", nil, []string{"10.0.0.0/24", "10.0.1.0/24", "10.0.2.0/24", "10.0.3.0/24", "10.0.4.0/24"},
			[]string{"spec.discovery.cidrs", "5", "at most 4"}},
		{"a /23", nil, []string{"198.51.100.0/24", "198.18.0.0/23"},
			[]string{"spec.discovery.cidrs[1]", "198.18.0.0/23", "/24 or smaller"}},
		{"an IPv6 address", []string{"192.0.2.1", "2001:db8::1"}, nil,
			[]string{"spec.discovery.addresses[1]", "2001:db8::1", "IPv6 is not supported"}},
		{"an IPv6 range", nil, []string{"2001:db8::/120"}, []string{"spec.discovery.cidrs[0]", "2001:db8::/120", "IPv6 is not supported"}},
		{"all invalid entries are reported", []string{"x"}, []string{"y"},
			[]string{"spec.discovery.addresses[0]", "spec.discovery.cidrs[0]"}},
	} {
		t.Run("create: "+tc.name, func(t *testing.T) {
			checkRanges(t, strictRanges().Validate(context.Background(),
				rangesAttributes(clusterWithRanges(tc.addresses, tc.cidrs), nil, "talosclusters", ""), nil),
				tc.refused)
		})
		t.Run("update: "+tc.name, func(t *testing.T) {
			old := clusterWithRanges([]string{"203.0.113.1"}, nil)
			checkRanges(t, strictRanges().Validate(context.Background(),
				rangesAttributes(clusterWithRanges(tc.addresses, tc.cidrs), old, "talosclusters", ""), nil),
				tc.refused)
		})
		t.Run("stored and unchanged: "+tc.name, func(t *testing.T) {
			stored := clusterWithRanges(tc.addresses, tc.cidrs)
			checkRanges(t, strictRanges().Validate(context.Background(), rangesAttributes(stored.DeepCopy(), stored, "talosclusters", ""),
				nil), nil)
		})
	}
}

func TestDiscoveryRangesRefusesUnexpectedObjects(t *testing.T) {
	for _, resource := range []string{"talosclusters", "talosmachines"} {
		err := strictRanges().Validate(context.Background(), rangesAttributes(&metav1.Status{}, nil, resource, ""), nil)
		assert.True(t, apierrors.IsInternalError(err), "%s: have %v", resource, err)
	}
	other := admission.NewAttributesRecord(&metav1.Status{}, nil, schema.GroupVersionKind{}, "", "",
		schema.GroupVersionResource{Resource: "talosclusters"}, "", admission.Create, nil, false, nil)
	assert.NoError(t, strictRanges().Validate(context.Background(), other, nil), "another group")
	for subresource, request := range map[string]admission.Attributes{
		"discover": rangesAttributes(&talos.DiscoveryRequest{}, nil, "talosclusters", "discover"),
		"reboot":   rangesAttributes(&talos.RebootRequest{}, nil, "talosmachines", "reboot"),
	} {
		assert.NoError(t, strictRanges().Validate(context.Background(), request, nil), "a request to %s", subresource)
	}
}

// Users who can edit TalosClusters or TalosMachines choose the addresses to which the server connects.
//
// Req: T-01, T-14
func TestAddressesOfServerItselfAreRefused(t *testing.T) {
	at := func(endpoint, static string) *talos.TalosMachine {
		return &talos.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: "c1"}, Spec: talos.TalosMachineSpec{
			Endpoint: endpoint, Network: &talos.MachineNetwork{Links: []talos.MachineLinkConfig{{Addresses: []string{static}}}},
		}}
	}
	for _, tc := range []struct {
		name, resource string
		object         runtime.Object
		refused        []string
		// simulated are the expected errors if loopback addresses are allowed.
		simulated []string
	}{
		{"loopback address", "talosclusters", clusterWithRanges([]string{"192.0.2.1", "127.0.0.1"}, nil),
			[]string{"spec.discovery.addresses[1]", "127.0.0.1", "own host"}, nil},
		{"loopback range", "talosclusters", clusterWithRanges(nil, []string{"127.0.50.0/28"}),
			[]string{"spec.discovery.cidrs[0]", "127.0.50.0/28"}, nil},
		{"metadata service", "talosclusters", clusterWithRanges([]string{"169.254.169.254"}, nil),
			[]string{"spec.discovery.addresses[0]", "link-local"}, []string{"link-local"}},
		{"link-local range", "talosclusters", clusterWithRanges(nil, []string{"169.254.169.0/24"}),
			[]string{"spec.discovery.cidrs[0]", "link-local"}, []string{"link-local"}},
		{"multicast range", "talosclusters", clusterWithRanges(nil, []string{"224.0.0.0/24"}), []string{"spec.discovery.cidrs[0]"},
			[]string{"spec.discovery.cidrs[0]"}},
		{"loopback endpoint", "talosmachines", at("127.0.0.1", "192.0.2.7/24"),
			[]string{`TalosMachine.talos.fieldplane.dev "c1" is invalid`, "spec.endpoint", "own host"}, nil},
		{"link-local endpoint", "talosmachines", at("169.254.169.254", "192.0.2.7/24"), []string{"spec.endpoint", "link-local"},
			[]string{"spec.endpoint"}},
		{"static loopback address", "talosmachines", at("192.0.2.7", "127.0.0.1/8"),
			[]string{"spec.network.links[0].addresses[0]", "own host"}, nil},
		{"static link-local address", "talosmachines", at("192.0.2.7", "169.254.1.1/30"), nil, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			plugin := strictRanges()
			checkRanges(t, plugin.Validate(context.Background(), rangesAttributes(tc.object, nil, tc.resource, ""), nil), tc.refused)
			plugin = New(true)
			checkRanges(t, plugin.Validate(context.Background(), rangesAttributes(tc.object, nil, tc.resource, ""), nil), tc.simulated)
		})
	}
}
