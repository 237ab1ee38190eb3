package harness

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"

	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// Network is a network namespace for the pods of one node. Only its wires connect it to
// the test's network. Creating one requires root.
type Network struct {
	localcluster.Network
	number int
	// wires has the name of each wire's interface. Both ends have the same name.
	wires map[string]string
	// prefixes has the result of Connect for each wire.
	prefixes map[string]string
}

// subnets is the number of networks with 256 addresses in 198.18.0.0/15, which is reserved for tests (RFC 2544).
const subnets = 512

// NewNetwork creates a network namespace. number distinguishes the networks of one
// process. Always call Remove, even after an error.
func NewNetwork(number int) (*Network, error) {
	n := &Network{number: number, wires: map[string]string{}, prefixes: map[string]string{}}
	n.Namespace = fmt.Sprintf("fieldplane-%d-%d", os.Getpid(), number)
	if err := ip("netns add " + n.Namespace); err != nil {
		return n, err
	}
	if err := n.ip("link set lo up"); err != nil {
		return n, err
	}
	prefix, err := n.Connect("office")
	if err != nil {
		return n, err
	}
	n.Pods = netip.MustParsePrefix(prefix + "0/24")
	for _, block := range []string{"8/29", "16/28", "32/27", "64/26", "128/25"} {
		// Allow pods to listen on all other addresses, as if these belonged to the
		// namespace.
		if err := n.ip("route add local " + prefix + block + " dev lo"); err != nil {
			return n, err
		}
	}
	return n, nil
}

// Connect adds a wire and returns the first three bytes of its network, such as
// "198.18.7.". The test has address 1, the namespace address 2.
func (n *Network) Connect(wire string) (prefix string, err error) {
	subnet, err := n.claimSubnet(wire)
	if err != nil {
		return "", err
	}
	prefix = fmt.Sprintf("198.%d.%d.", 18+subnet/256, subnet%256)
	n.prefixes[wire] = prefix
	link := n.wires[wire]
	for _, command := range []string{
		"addr add " + prefix + "1/24 dev " + link,
		"link set " + link + " up",
		"-n " + n.Namespace + " addr add " + prefix + "2/24 dev " + link,
		"-n " + n.Namespace + " link set " + link + " up",
	} {
		if err := ip(command); err != nil {
			return "", err
		}
	}
	return prefix, nil
}

// claimSubnet creates the interfaces of a wire, and returns the number of its subnet. The interfaces have that number in their name,
// so the kernel refuses a subnet that another process uses, or that a killed process has left behind.
func (n *Network) claimSubnet(wire string) (subnet int, err error) {
	// The cluster may still know addresses of a removed network, so each network begins its search elsewhere.
	first := os.Getpid() + 4*n.number
	for i := range subnets {
		subnet = (first + i) % subnets
		link := fmt.Sprint("fieldplane", subnet)
		if err = ip("link add " + link + " type veth peer name " + link + " netns " + n.Namespace); err == nil {
			n.wires[wire] = link
			return subnet, nil
		}
	}
	return 0, err
}

// Cut interrupts a wire, which then drops all packets silently.
func (n *Network) Cut(wire string) error { return n.ip("link set " + n.wires[wire] + " down") }

// Repair restores a wire after Cut.
func (n *Network) Repair(wire string) error { return n.ip("link set " + n.wires[wire] + " up") }

// Drop loses the packets of a wire on their way, as a broken switch does. Unlike after Cut, both ends keep their links and routes.
func (n *Network) Drop(wire string) error {
	// No interface has this hardware address.
	return n.changeNeighbours(wire, "replace", "lladdr 02:00:00:00:00:01 nud permanent")
}

// Deliver ends Drop.
func (n *Network) Deliver(wire string) error { return n.changeNeighbours(wire, "del", "") }

// changeNeighbours changes the ARP entry that each end of a wire has for the other end.
func (n *Network) changeNeighbours(wire, verb, settings string) error {
	command := func(peer int) string {
		return fmt.Sprintf("neigh %s %s%d dev %s %s", verb, n.prefixes[wire], peer, n.wires[wire], settings)
	}
	return errors.Join(n.ip(command(1)), ip(command(2)))
}

// Remove removes the namespace and its wires.
func (n *Network) Remove() {
	for _, link := range n.wires {
		_ = ip("link del " + link)
	}
	_ = ip("netns del " + n.Namespace)
}

func (n *Network) ip(command string) error { return ip("-n " + n.Namespace + " " + command) }

func ip(command string) error {
	if output, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", command, err, output)
	}
	return nil
}
