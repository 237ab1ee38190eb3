// Package machinetest simulates configured Talos nodes for tests of code that uses the interface of package machine. It opens no
// sockets.
//
// It has the same rules as real nodes: an operation needs its role, a session ends when its node reboots or disappears, a node of
// another cluster is Untrusted, etcd can be bootstrapped only once, and a configuration that needs a reboot is not applied without
// one. All changes are immediate, except for the rollback of a trial.
package machinetest

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// Network is a set of nodes by address. It is safe for concurrent use.
type Network struct {
	mu    sync.Mutex
	nodes map[string]*Node
	dials []Call
}

// NewNetwork returns an empty network: every address is Unreachable.
func NewNetwork() *Network { return &Network{nodes: make(map[string]*Node)} }

// Node returns the node at an address. If there is none, it creates a running one.
func (n *Network) Node(address string) *Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	node, ok := n.nodes[address]
	if !ok {
		node = NewNode()
		n.nodes[address] = node
	}
	return node
}

// Put replaces the node at an address. nil removes it. Open sessions stay connected to their
// node.
func (n *Network) Put(address string, node *Node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if node == nil {
		delete(n.nodes, address)
		return
	}
	n.nodes[address] = node
}

// Dials returns all attempts to open a session, in order.
func (n *Network) Dials() []Call {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.dials)
}

// Dial is the network's machine.Factory.
func (n *Network) Dial(ctx context.Context, address string, access machine.Access) (machine.Client, error) {
	n.mu.Lock()
	n.dials = append(n.dials, Call{Op: machine.OpDial, Address: address, Role: access.Role})
	node := n.nodes[address]
	n.mu.Unlock()
	if access.Bundle == nil || !access.Role.Covers(machine.RoleReader) {
		return nil, &nodeerror.Error{
			Class: nodeerror.InvalidAccess, Address: address, Op: string(machine.OpDial), Detail: "no bundle or no role",
		}
	}

	if node == nil {
		return nil, &nodeerror.Error{Class: nodeerror.Unreachable, Address: address, Op: string(machine.OpDial), Detail: "nothing is there"}
	}
	s := &session{node: node, address: address, role: access.Role}
	err := s.do(ctx, Call{Op: machine.OpDial}, func() error {
		if node.erased {
			return s.fail(machine.OpDial, nodeerror.InMaintenance, "the node was reset")
		}
		if !node.trusts(access.Bundle) {
			return s.fail(machine.OpDial, nodeerror.Untrusted, "a certificate of another cluster")
		}
		s.boot = node.boot
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Call is a recorded operation.
type Call struct {
	Op      machine.Op
	Address string
	Role    machine.Role
	// Mode and Config are the arguments of OpTry and OpApply.
	Mode   machine.Mode
	Config []byte
	// Image is the argument of OpPull, OpInstall and OpUpgrade.
	Image machine.Image
	// Member is the argument of OpRemoveEtcdMember.
	Member uint64
}

// Node is a simulated node. It is safe for concurrent use. Its methods return the node, so that calls can be chained.
type Node struct {
	mu       sync.Mutex
	bundle   *secrets.Bundle
	hardware maintenance.Hardware
	status   machine.Status
	config   []byte
	staged   []byte
	members  []machine.EtcdMember
	hasData  bool
	snapshot []byte
	index    uint64
	warnings []string
	missing  []string
	crashing []string
	programs machine.Programs
	// parsed is the last configuration that was parsed, and parsedText its text.
	parsed     config.Provider
	parsedText string
	// installed is the installer image of the next boot, or "".
	installed string
	// erased is true after a reset.
	erased bool
	// saved is true if the node has saved a configuration since its boot. Only then does it report the one for its next boot.
	saved bool
	// rollback is the timer of a trial, or nil.
	rollback   *time.Timer
	onRollback func()

	needsReboot func(running, next []byte) bool
	before      map[machine.Op]func(context.Context, Call) error
	after       map[machine.Op]func(context.Context, Call) error

	// boot counts reboots. A session ends at the next reboot.
	boot  int
	calls []Call
}

// NewNode returns a ready node that accepts the bundles of all clusters. It has no hardware, configuration or etcd, and needs no
// reboots.
func NewNode() *Node {
	return &Node{
		status:      machine.Status{Stage: machine.StageRunning, Ready: true, TalosVersion: "v1.13.9"},
		needsReboot: func([]byte, []byte) bool { return false },
		onRollback:  func() {},
		before:      make(map[machine.Op]func(context.Context, Call) error),
		after:       make(map[machine.Op]func(context.Context, Call) error),
	}
}

// set changes the node.
func (n *Node) set(change func()) *Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	return n
}

// OfCluster makes the node a member of a cluster. Sessions with another bundle are Untrusted. nil accepts all
// bundles.
func (n *Node) OfCluster(bundle *secrets.Bundle) *Node { return n.set(func() { n.bundle = bundle }) }

// PlainMedium returns the boot medium of a Talos release, without extensions and Secure Boot.
func PlainMedium(talosVersion string) *maintenance.BootMedium {
	return &maintenance.BootMedium{TalosVersion: talosVersion, Platform: "metal", SecureBoot: new(false)}
}

// SetHardware sets the result of Identity.
func (n *Node) SetHardware(hardware maintenance.Hardware) *Node {
	return n.set(func() { n.hardware = hardware })
}

// SetStatus sets the result of Status. If its ControlPlaneImages are nil, Status returns the images in the running configuration of a
// control plane, except those that are missing or crash.
func (n *Node) SetStatus(status machine.Status) *Node { return n.set(func() { n.status = status }) }

// SetConfiguration sets the running configuration.
func (n *Node) SetConfiguration(config []byte) *Node {
	return n.set(func() {
		n.cancelRollback()
		n.config = bytes.Clone(config)
	})
}

// SetEtcd sets the members of the node's etcd. Without members, the node has never had an etcd.
func (n *Node) SetEtcd(members ...machine.EtcdMember) *Node {
	return n.set(func() {
		n.members = slices.Clone(members)
		n.hasData = len(members) > 0
	})
}

// SetMissingImages sets the names of the images that do not exist. All other images can be pulled.
func (n *Node) SetMissingImages(names ...string) *Node {
	return n.set(func() { n.missing = slices.Clone(names) })
}

// SetWarnings sets the node's remarks on each configuration.
func (n *Node) SetWarnings(warnings ...string) *Node {
	return n.set(func() { n.warnings = slices.Clone(warnings) })
}

// NeedsReboot sets the function that decides whether a configuration change needs a reboot.
func (n *Node) NeedsReboot(decide func(running, next []byte) bool) *Node {
	return n.set(func() { n.needsReboot = decide })
}

// Before sets a hook that is called before an operation. If it returns an error, the operation fails with it and does nothing. nil
// removes the hook. It may block and may change the node.
func (n *Node) Before(op machine.Op, hook func(ctx context.Context, call Call) error) *Node {
	return n.set(func() { n.before[op] = hook })
}

// After sets a hook that is called after an operation. If it returns an error, the caller receives it, as if the connection broke
// before the response. nil removes the hook.
func (n *Node) After(op machine.Op, hook func(ctx context.Context, call Call) error) *Node {
	return n.set(func() { n.after[op] = hook })
}

// Fail makes an operation fail with a class until Recover. Use OpDial to make the node unreachable, untrusted and so on.
func (n *Node) Fail(op machine.Op, class nodeerror.Class) *Node {
	return n.Before(op, func(_ context.Context, call Call) error {
		return &nodeerror.Error{Class: class, Address: call.Address, Op: string(op), Detail: "the test requested this error"}
	})
}

// Recover removes the effects of Before, After and Fail on an operation.
func (n *Node) Recover(op machine.Op) *Node { return n.Before(op, nil).After(op, nil) }

// Calls returns all recorded operations including dials, or only those in ops.
func (n *Node) Calls(ops ...machine.Op) []Call {
	n.mu.Lock()
	defer n.mu.Unlock()
	var calls []Call
	for _, call := range n.calls {
		if len(ops) == 0 || slices.Contains(ops, call.Op) {
			calls = append(calls, call)
		}
	}
	return calls
}

// ForgetCalls removes all recorded calls.
func (n *Node) ForgetCalls() *Node { return n.set(func() { n.calls = nil }) }

// Configuration returns the running configuration, and the one after the next reboot, or nil if it is the same.
func (n *Node) Configuration() (running, staged []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return bytes.Clone(n.config), bytes.Clone(n.staged)
}

// Boots returns the number of reboots.
func (n *Node) Boots() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.boot
}

// Reboot reboots the node. It applies a staged configuration and ends all sessions.
func (n *Node) Reboot() *Node { return n.set(n.rebootLocked) }

func (n *Node) rebootLocked() {
	n.cancelRollback()
	n.saved = false
	if n.staged != nil {
		n.config = n.staged
		n.staged = nil
	}
	n.bootInstalled()
	n.boot++
}

// trusts reports whether the node accepts a bundle. The caller must hold the lock.
func (n *Node) trusts(bundle *secrets.Bundle) bool {
	if n.bundle == nil {
		return true
	}
	return n.bundle.Certs != nil && n.bundle.Certs.OS != nil && bundle.Certs != nil && bundle.Certs.OS != nil &&
		bytes.Equal(n.bundle.Certs.OS.Crt, bundle.Certs.OS.Crt)
}
