package adoption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Source has the credentials and the addresses of a running cluster.
type Source struct {
	Talosconfig []byte
	// Context is a context of the talosconfig. The default is its current one.
	Context string
	// Nodes are all machines to adopt. The default is the machines of the talosconfig and the members that they have discovered.
	Nodes []string
}

// Machine is a running machine.
type Machine struct {
	Hostname string
	// Address is an IPv4 address that belongs only to this machine.
	Address      netip.Addr
	Identity     identity.Identity
	TalosVersion string
	// Config is the running configuration. It contains secrets.
	Config []byte
}

func (m Machine) String() string { return fmt.Sprintf("%s (%s)", m.Hostname, m.Address) }

const adviceNodes = "Check that it runs and that you can reach its port 50000, or list all machines to adopt with --nodes."

// Read reads all machines of a running cluster. It changes nothing on them. Its errors have the type *Refusal.
func Read(ctx context.Context, source Source) ([]Machine, error) {
	user, endpoints, err := parseTalosconfig(source.Talosconfig, source.Context)
	if err != nil {
		return nil, err
	}
	if len(source.Nodes) > 0 {
		endpoints = source.Nodes
	}
	if len(endpoints) == 0 {
		return nil, refuse("List the machines with --nodes.", "the talosconfig has no endpoints and no nodes")
	}
	r := &reader{user: user}
	for _, endpoint := range endpoints {
		if err := r.readEndpoint(ctx, endpoint); err != nil {
			return nil, refuse(adviceFor(err), "cannot read %s: %v", endpoint, err)
		}
	}
	if len(source.Nodes) == 0 {
		if err := r.readDiscoveredMembers(ctx); err != nil {
			return nil, err
		}
	}
	if err := r.checkEtcd(); err != nil {
		return nil, err
	}

	var machines []Machine
	for _, node := range r.nodes {
		if node.Address, err = r.ownAddress(ctx, node); err != nil {
			return nil, err
		}
		machines = append(machines, node.Machine)
	}
	return machines, nil
}

func adviceFor(err error) string {
	var failure *nodeerror.Error
	if !errors.As(err, &failure) {
		return adviceNodes
	}
	switch {
	case failure.Class == nodeerror.Denied:
		return "Use a talosconfig with the role os:admin that has not expired."
	case failure.Class == nodeerror.Untrusted:
		return "Use the talosconfig of this machine's cluster, or list all machines to adopt with --nodes."
	case failure.Class == nodeerror.InMaintenance:
		return "It is not part of the cluster. List the other machines with --nodes, and approve this one later."
	case failure.Class == nodeerror.NodeError && failure.Op == string(machine.OpConfiguration):
		return adviceNewer()
	}
	return adviceNodes
}

// node is a machine with its view of the cluster.
type node struct {
	Machine
	addresses []netip.Addr
	members   []machine.Member
	// etcd is empty on a worker, and if etcd does not respond.
	etcd []machine.EtcdMember
}

// reader collects the machines of a cluster.
type reader struct {
	user  machine.User
	nodes []node
	// named has the addresses that the user has given.
	named []netip.Addr
}

// readEndpoint reads the machines behind all addresses of an endpoint. At least one must respond.
func (r *reader) readEndpoint(ctx context.Context, endpoint string) error {
	addresses, err := resolve(ctx, endpoint)
	answered := false
	for _, address := range addresses {
		r.named = append(r.named, address.Addr())
		err = r.read(ctx, address)
		answered = answered || err == nil
	}
	if answered {
		return nil
	}
	return err
}

// readDiscoveredMembers reads the cluster members that each machine knows.
func (r *reader) readDiscoveredMembers(ctx context.Context) error {
	// readMember appends to r.nodes, so the loop also visits the machines that it finds.
	for i := 0; i < len(r.nodes); i++ {
		for _, member := range r.nodes[i].members {
			if err := r.readMember(ctx, member); err != nil {
				return refuse(adviceFor(err), "cannot read the cluster member %s: %v", member.Hostname, err)
			}
		}
	}
	return nil
}

// readMember tries the addresses of a cluster member until a machine with its host name has been read. A successful read is not enough,
// because another machine may respond at the address. If the member is not found, it returns the first error.
func (r *reader) readMember(ctx context.Context, member machine.Member) error {
	var first error
	for _, address := range nearestFirst(member.Addresses, r.named) {
		if r.has(member.Hostname) {
			break
		}
		err := r.read(ctx, netip.AddrPortFrom(address, constants.ApidPort))
		first = cmp.Or(first, err)
	}
	if r.has(member.Hostname) {
		return nil
	}
	return cmp.Or(first, errors.New("it does not respond at any of its addresses"))
}

// has reports whether a machine with that host name was already read. It ignores the domain, because Machine.Hostname has none.
func (r *reader) has(hostname string) bool {
	short, _, _ := strings.Cut(hostname, ".")
	return slices.ContainsFunc(r.nodes, func(n node) bool { return strings.EqualFold(n.Hostname, short) })
}

// read adds the machine that responds at an address, unless it is known. One connection reaches one machine, even through a load balancer.
func (r *reader) read(ctx context.Context, address netip.AddrPort) error {
	session, found, err := r.connect(ctx, address)
	if err != nil {
		return err
	}
	defer session.Close()
	if slices.ContainsFunc(r.nodes, found.same) {
		return nil
	}
	if found.Config, err = session.Configuration(ctx); err != nil {
		return err
	}
	if found.addresses, err = session.Addresses(ctx); err != nil {
		return err
	}
	if found.members, err = session.Members(ctx); err != nil {
		return err
	}
	found.etcd, _ = session.EtcdMembers(ctx) // Ignore an error, because checkEtcd needs the response of only one machine.
	r.nodes = append(r.nodes, found)
	return nil
}

// connect opens a session and identifies the machine.
func (r *reader) connect(ctx context.Context, address netip.AddrPort) (machine.UserClient, node, error) {
	session, err := r.user.Dial(ctx, address.String())
	if err != nil {
		return nil, node{}, err
	}
	status, err := session.Status(ctx)
	if err != nil {
		session.Close()
		return nil, node{}, err
	}
	// Accept a missing identity here. NewPlan refuses it later, with advice.
	hardware, err := session.Identity(ctx)
	if err != nil && nodeerror.ClassOf(err) != nodeerror.IdentityAbsent {
		session.Close()
		return nil, node{}, err
	}
	return session, node{Machine: Machine{Hostname: status.Hostname, Identity: hardware.Identity(), TalosVersion: status.TalosVersion}}, nil
}

// same reports whether two nodes are one machine. It also compares the host names, because cloned machines have the same UUID.
func (n node) same(other node) bool {
	return n.Identity.UUID == other.Identity.UUID && n.Hostname == other.Hostname
}

// checkEtcd checks that the cluster has an etcd, and that all its members were read. Otherwise the server would miscount the quorum.
func (r *reader) checkEtcd() error {
	answered := false
	for _, node := range r.nodes {
		for _, member := range node.etcd {
			answered = true
			if !r.has(member.Hostname) {
				return refuse("List all machines with --nodes. If the member is gone, remove it with talosctl etcd remove-member.",
					"etcd has the member %q, which is not among the machines that were found", member.Hostname)
			}
		}
	}
	if !answered {
		return refuse("Bootstrap or repair the cluster with talosctl, or add its control planes to --nodes.",
			"etcd responds on none of the machines that were found")
	}
	return nil
}

// ownAddress returns an address of a machine at which it responds.
func (r *reader) ownAddress(ctx context.Context, n node) (netip.Addr, error) {
	candidates := nearestFirst(fixedAddresses(n.addresses, n.Config), r.named)
	for _, address := range candidates {
		session, found, err := r.connect(ctx, netip.AddrPortFrom(address, constants.ApidPort))
		if err != nil {
			continue
		}
		session.Close()
		if found.same(n) {
			return address, nil
		}
	}
	return netip.Addr{}, refuse("Run the command in a network from which each machine can be reached directly. The server needs that too.",
		"machine %s does not respond on port 50000 of its own IPv4 addresses %v", n.Hostname, candidates)
}

// fixedAddresses returns the IPv4 addresses that do not move to other machines.
func fixedAddresses(addresses []netip.Addr, config []byte) []netip.Addr {
	settings, _ := setting.List(config) // NewPlan refuses a configuration that is not readable.
	return slices.DeleteFunc(slices.Clone(addresses), func(address netip.Addr) bool {
		return !address.Is4() || slices.ContainsFunc(settings, func(s setting.Setting) bool {
			return s.Value == address.String() && render.IsVirtualAddress(s)
		})
	})
}

// nearestFirst sorts addresses by the length of the prefix that they share with an address that the user has given, the longest first. So
// addresses in other networks, such as those of field devices, are tried last.
func nearestFirst(addresses, named []netip.Addr) []netip.Addr {
	nearness := func(address netip.Addr) int {
		longest := 0
		for _, other := range named {
			longest = max(longest, commonBits(address.As16(), other.As16()))
		}
		return longest
	}
	return slices.SortedFunc(slices.Values(addresses), func(a, b netip.Addr) int {
		return cmp.Or(cmp.Compare(nearness(b), nearness(a)), a.Compare(b))
	})
}

func commonBits(a, b [16]byte) int {
	for i := range a {
		if a[i] != b[i] {
			return 8*i + bits.LeadingZeros8(a[i]^b[i])
		}
	}
	return 8 * len(a)
}
