package access_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
)

// Req: T-06
func TestEndpointIsFirstAddress(t *testing.T) {
	for _, test := range []struct {
		name, endpoint string
		links          []string
		want           string
	}{
		{"no address", "", nil, ""},
		{"only an endpoint", "192.0.2.1", nil, "192.0.2.1"},
		{"endpoint by name", "node.example", []string{"192.0.2.2/24"}, "192.0.2.2"},
		{"IPv6 endpoint", "2001:db8::1", nil, ""},
		{"endpoint and static IPv4 addresses", "192.0.2.1", []string{"2001:db8::2/64", "192.0.2.2/24"}, "192.0.2.1 192.0.2.2"},
		{"duplicate addresses", "192.0.2.1", []string{"192.0.2.1/24", "192.0.2.1/32"}, "192.0.2.1"},
		{"invalid prefixes", "192.0.2.1", []string{"192.0.2.2", "x/24"}, "192.0.2.1"},
		{"more addresses than the limit", "192.0.2.1", []string{"192.0.2.2/24", "192.0.2.3/24", "192.0.2.4/24", "192.0.2.5/24"},
			"192.0.2.1 192.0.2.2 192.0.2.3 192.0.2.4"},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := &v1alpha1.TalosMachine{Spec: v1alpha1.TalosMachineSpec{Endpoint: test.endpoint}}
			if test.links != nil {
				machine.Spec.Network = &v1alpha1.MachineNetwork{Links: []v1alpha1.MachineLinkConfig{{Addresses: test.links}}}
			}
			assert.Equal(t, test.want, strings.Trim(fmt.Sprint(addresses.Of(machine)), "[]"))
		})
	}
}
