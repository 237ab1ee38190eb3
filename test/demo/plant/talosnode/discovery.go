package talosnode

import (
	"net/netip"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
)

// announcement is what other nodes know about a configured node. Like Talos's discovery service, Trustd keeps it while the node is
// down.
type announcement struct {
	address netip.AddrPort
	// nodeName is the name of the Kubernetes Node.
	nodeName string
	member   cluster.MemberSpec
	// registry is the same for nodes that discover each other. It is "" if the node uses no registry.
	registry string
}

// announceLocked publishes the node's address, names and type. It withdraws them if the node has no configuration.
func (n *Node) announceLocked() {
	if n.active.Provider == nil {
		n.options.Trustd.withdraw(n)

		return
	}

	address := n.address.AddrPort()
	address = netip.AddrPortFrom(address.Addr().Unmap(), address.Port())

	own := announcement{
		address:  address,
		nodeName: n.nodeNameLocked(),
		member: cluster.MemberSpec{
			NodeID:          n.nodeID(),
			Addresses:       []netip.Addr{address.Addr()},
			Hostname:        n.fullHostnameLocked(),
			MachineType:     n.active.Machine().Type(),
			OperatingSystem: "Talos (" + n.running.version + ")",
		},
	}

	if own.member.MachineType.IsControlPlane() {
		own.member.ControlPlane = &cluster.ControlPlane{APIServerPort: n.active.K8sAPIServerConfig().APIPort()}
	}

	legacy := n.active.Cluster().Discovery()
	throughKubernetes := legacy.Enabled() && legacy.Registries().Kubernetes().Enabled() && n.system.clusterUp

	if identity := n.active.DiscoveryIdentityConfig(); identity != nil && (n.active.usesDiscoveryService() || throughKubernetes) {
		own.registry = identity.ClusterID() + "/" + identity.ClusterSecret()
	}

	n.options.Trustd.announce(n, own)
}

func (c configuration) usesDiscoveryService() bool { return len(c.DiscoveryServiceConfigs()) > 0 }

func (c configuration) usesDiscovery() bool {
	return c.usesDiscoveryService() || c.Cluster().Discovery().Enabled()
}

// membersLocked returns the members of the cluster that the node has discovered, including itself.
func (n *Node) membersLocked() []resource.Resource {
	if n.active.Provider == nil || !n.active.usesDiscovery() {
		return nil
	}

	var out []resource.Resource

	for name, spec := range n.options.Trustd.discover(n) {
		member := cluster.NewMember(cluster.NamespaceName, name)
		*member.TypedSpec() = spec
		out = append(out, member)
	}

	return out
}

func (t *Trustd) announce(n *Node, own announcement) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.announced == nil {
		t.announced = make(map[*Node]announcement)
	}

	t.announced[n] = own
}

func (t *Trustd) withdraw(n *Node) {
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.announced, n)
}

// discover returns the members that a node sees, by the names of their Kubernetes Nodes.
func (t *Trustd) discover(n *Node) map[string]cluster.MemberSpec {
	t.mu.Lock()
	defer t.mu.Unlock()

	members := make(map[string]cluster.MemberSpec)

	for node, other := range t.announced {
		if node == n || (other.registry != "" && other.registry == t.announced[n].registry) {
			members[other.nodeName] = other.member
		}
	}

	return members
}

// resolve returns the address and port of the configured node with an IP address or a host name.
func (t *Trustd) resolve(target string) (netip.AddrPort, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, node := range t.announced {
		if node.isCalled(target) {
			return node.address, true
		}
	}

	return netip.AddrPort{}, false
}

// isCalled reports whether the target is the address or a host name of the node.
func (t *Trustd) isCalled(n *Node, target string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.announced[n].isCalled(target)
}

func (a announcement) isCalled(target string) bool {
	short, _, _ := strings.Cut(a.member.Hostname, ".")

	return target == a.address.Addr().String() || target == a.member.Hostname || target == short
}
