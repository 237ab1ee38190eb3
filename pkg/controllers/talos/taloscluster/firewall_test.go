package taloscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

const blockAll = "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}"

func firewallRule(ports, ingress string) string {
	return fmt.Sprintf("{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: 'r%s', portSelector: {protocol: tcp, ports: [%s]}, "+
		"ingress: [%s]}", ports, ports, ingress)
}

// Req: L-11
func TestFirewallThatLocksOutIsNotSent(t *testing.T) {
	t.Parallel()
	const (
		all   = "{subnet: 0.0.0.0/0}"
		nodes = "{subnet: 192.0.2.0/24}"
		pods  = "{subnet: 10.244.0.0/16}"
	)
	apis := firewallRule("6443, 50000", all)
	for title, c := range map[string]struct {
		patches []string
		// closed is the first connection that control plane 1 would refuse.
		closed string
	}{
		"no rule":          {[]string{blockAll}, "50000 (the Talos API) from 192.0.2.2"},
		"only an office":   {[]string{firewallRule("50000", "{subnet: 198.51.100.0/24}")}, "50000 (the Talos API) from 192.0.2.2"},
		"a server outside": {[]string{firewallRule("50000", "{subnet: 192.0.2.0/25}")}, "50000 (the Talos API) from 192.0.2.200"},
		"an exception": {
			[]string{firewallRule("50000", "{subnet: 0.0.0.0/0, except: 192.0.2.128/25}")}, "50000 (the Talos API) from 192.0.2.200",
		},
		"two rules":            {[]string{apis, firewallRule("49000-51000", pods)}, "50000 (the Talos API) from 192.0.2.2"},
		"a server on the Node": {[]string{firewallRule("50000", nodes)}, "50000 (the Talos API) from 10.244.0.0/16"},
		"no API server":        {[]string{blockAll, firewallRule("50000", all)}, "6443 (the API server)"},
		"no trustd":            {[]string{blockAll, apis}, "50001 (trustd) from 192.0.2.3"},
		"no kubelet":           {[]string{blockAll, apis, firewallRule("50001", nodes)}, "10250 (the kubelet) from 192.0.2.2"},
		"no etcd":              {[]string{blockAll, apis, firewallRule("10250, 50001, 2379", nodes)}, "2380 (etcd) from 192.0.2.2"},
		"all that is needed":   {[]string{blockAll, apis, firewallRule("10250, 50001, 2379-2380", nodes)}, ""},
		"nodes and pods":       {[]string{firewallRule("1-65535", nodes+", "+pods)}, ""},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 2, 1, newTalos)
			other := &corev1.Node{}
			other.Name = "other"
			other.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address(200)}}
			require.NoError(t, s.kube.Tracker().Add(other))
			s.start()
			s.patch(c.patches...)
			s.pass(time.Second)
			if c.closed == "" {
				assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False RebootRequired")
				return
			}
			assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False ChangeRefused")
			assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), c.closed)
			assert.Empty(t, s.machine(1).Status.PendingConfigHash)
		})
	}
}

// The server reaches such a machine from an address that it does not know, for example through NAT.
//
// Req: L-11
func TestWorkingFirewallBlocksNoChange(t *testing.T) {
	scenario(t, 1, 0, func(t *testing.T, s *site) {
		s.stop()
		rule := firewallRule("50000", "{subnet: 198.51.100.0/24}")
		s.patch(rule)
		s.install(1)
		s.start()
		s.patch(rule, harmless("10"))
		s.untilUpToDate()
	})
}

// Req: L-11
func TestLinkFilterThatLocksOutIsNotSent(t *testing.T) {
	t.Parallel()
	const device = "machine: {network: {interfaces: [{%s}]}}"
	droppedBy := map[string]string{"10.0.0.0/8": "192.0.2.1.", "192.0.2.0/28": "192.0.2.100.", "192.0.2.0/24": ""}
	for form, virtual := range map[string]struct{ patch, link string }{
		"document":  {"{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 192.0.2.100, link: eth0}", "eth0"},
		"interface": {fmt.Sprintf(device, "interface: eth0, dhcp: true, vip: {ip: 192.0.2.100}"), "eth0"},
		"selector":  {fmt.Sprintf(device, "deviceSelector: {physical: true}, dhcp: true, vip: {ip: 192.0.2.100}"), "eth0"},
		"VLAN":      {fmt.Sprintf(device, "interface: eth0, vlans: [{vlanId: 7, dhcp: true, vip: {ip: 192.0.2.100}}]"), "eth0.7"},
	} {
		for destinations, dropped := range droppedBy {
			runCase(t, form+" "+destinations, func(t *testing.T) {
				s := newSite(t, 1, 0, "v1.15.0")
				s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.InstallImage = "r.example/installer:v1.15.0" })
				s.install(1)
				s.start()
				const filter = "{apiVersion: v1alpha1, kind: NetworkLinkIngressConfig, name: %s, destinationAddresses: [%s]}"
				s.patch(virtual.patch, fmt.Sprintf(filter, virtual.link, destinations))
				s.pass(time.Second)
				if dropped == "" {
					assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False RebootRequired")
					return
				}
				assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False ChangeRefused")
				assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), dropped)
			})
		}
	}
}
