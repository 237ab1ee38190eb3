package talosnode

import (
	"context"
	"fmt"
	"slices"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Fault is a simulated fault of a node.
type Fault string

// The faults.
const (
	// FaultNone is a healthy node.
	FaultNone Fault = ""
	// FaultSilent accepts connections but never responds.
	FaultSilent Fault = "silent"
	// FaultClosed refuses connections.
	FaultClosed Fault = "closed"
	// FaultNotTLS responds like an SSH server.
	FaultNotTLS Fault = "nottls"
	// FaultSlow delays each call for longer than discovery waits.
	FaultSlow Fault = "slow"
	// FaultIdentity reports the hardware of another machine from the next read on, over the same connection and with
	// the same key. It simulates a node whose identity changes between two reads.
	FaultIdentity Fault = "identity"
	// FaultTakeover simulates another machine in maintenance mode that has taken over the address. Open connections
	// break; key and hardware differ.
	FaultTakeover Fault = "takeover"
	// FaultLateTakeover becomes FaultTakeover when a client sends a configuration, after it has checked the identity.
	FaultLateTakeover Fault = "late-takeover"
	// FaultUUID reports another UUID with the same hardware, like an override in META.
	FaultUUID Fault = "uuid"
	// FaultNoSMBIOS removes the system information.
	FaultNoSMBIOS Fault = "nosmbios"
	// FaultEarlyBoot removes the system information for three readings, as early in the boot.
	FaultEarlyBoot Fault = "early-boot"
	// FaultRefuse refuses every configuration with a message that quotes it.
	FaultRefuse Fault = "refuse"
	// FaultBusy refuses configurations and Bootstrap temporarily.
	FaultBusy Fault = "busy"
	// FaultDropped breaks the connections at a change request and changes nothing. Change requests are
	// ApplyConfiguration (except dry runs), Bootstrap, Reboot, Reset, both upgrades and the changes of etcd.
	FaultDropped Fault = "dropped"
	// FaultUnanswered executes a change request and breaks the connections before the response.
	FaultUnanswered Fault = "unanswered"
	// FaultLost executes a change request and responds. The node then stays down until it is healed.
	FaultLost Fault = "lost"
	// FaultLostUnanswered is like FaultLost, but without the response.
	FaultLostUnanswered Fault = "lost-unanswered"
	// FaultUnready makes services unhealthy.
	FaultUnready Fault = "unready"
	// FaultNoTime means that no time server responds. That shows from the next boot on: etcd, kubelet and trustd wait.
	FaultNoTime Fault = "notime"
	// FaultNoRegistry means that a pull of an image never ends.
	FaultNoRegistry Fault = "noregistry"
	// FaultCutSnapshot ends snapshots of etcd early, without an error.
	FaultCutSnapshot Fault = "cut-snapshot"
	// FaultInstallerFails makes the installer of an upgrade fail before it changes the disk.
	FaultInstallerFails Fault = "installer-fails"
	// FaultInstallerFailsLate makes the installer fail after it has written the new version (talos#10999).
	FaultInstallerFailsLate Fault = "installer-fails-late"
	// FaultInstallerHangs makes the installer of an installation or upgrade wait until the node is healed.
	FaultInstallerHangs Fault = "installer-hangs"
	// FaultFallback makes a new version fail at its first boot, so that the previous one boots again.
	FaultFallback Fault = "fallback"
	// FaultOlderBoots is like FaultFallback, but the version before the previous one boots (talos#10364).
	FaultOlderBoots Fault = "older-boots"
	// FaultColdBootHangs keeps the node down after a boot through the firmware, until it is healed. kexec works (talos#14146).
	FaultColdBootHangs Fault = "cold-boot-hangs"
	// FaultMediumBoots makes the firmware start the boot medium instead of the disk (talos#8467).
	FaultMediumBoots Fault = "medium-boots"
	// FaultLearner keeps a control plane that joins etcd without a vote, until it is healed (talos#7903).
	FaultLearner Fault = "learner"
	// FaultBrokenEtcd stops the node's etcd. The node itself responds (omni#1995).
	FaultBrokenEtcd Fault = "broken-etcd"
	// FaultNoMirrorPods removes the mirror pods, so that Kubernetes does not show the static pods.
	FaultNoMirrorPods Fault = "no-mirror-pods"
)

// Faults returns all faults, for the help text of a command line.
func Faults() []Fault {
	return []Fault{
		FaultSilent, FaultClosed, FaultNotTLS, FaultSlow, FaultIdentity, FaultTakeover, FaultLateTakeover, FaultUUID,
		FaultNoSMBIOS, FaultEarlyBoot, FaultRefuse, FaultBusy, FaultDropped, FaultUnanswered, FaultLost, FaultLostUnanswered,
		FaultUnready, FaultNoTime, FaultNoRegistry, FaultCutSnapshot, FaultInstallerFails, FaultInstallerFailsLate, FaultInstallerHangs,
		FaultFallback, FaultOlderBoots, FaultColdBootHangs, FaultMediumBoots, FaultLearner, FaultBrokenEtcd, FaultNoMirrorPods,
	}
}

// Effect returns a short description of the fault, for the help text of a command line.
func (f Fault) Effect() string {
	switch f {
	case FaultSilent:
		return "accepts connections but sends nothing"
	case FaultClosed:
		return "refuses connections"
	case FaultNotTLS:
		return "answers like an SSH server"
	case FaultSlow:
		return "takes 3 s for each call"
	case FaultIdentity:
		return "shows the hardware of another machine with the same UUID"
	case FaultTakeover:
		return "another machine in maintenance mode has its address"
	case FaultLateTakeover:
		return "takeover, as soon as a configuration is about to be received"
	case FaultUUID:
		return "shows another UUID"
	case FaultNoSMBIOS:
		return "has no system information"
	case FaultEarlyBoot:
		return "has no system information for three readings"
	case FaultRefuse:
		return "refuses configurations, and quotes them"
	case FaultBusy:
		return "refuses configurations and Bootstrap for now"
	case FaultDropped:
		return "breaks the connection without executing the request"
	case FaultUnanswered:
		return "executes the request, then breaks the connection"
	case FaultLost:
		return "executes the request, answers, and is unreachable until healed"
	case FaultLostUnanswered:
		return "lost, without the answer"
	case FaultUnready:
		return "has unhealthy services"
	case FaultNoTime:
		return "has no time server, so that etcd and kubelet wait after a boot"
	case FaultNoRegistry:
		return "cannot pull images"
	case FaultCutSnapshot:
		return "ends snapshots of etcd early, without an error"
	case FaultInstallerFails:
		return "the installer of an upgrade fails"
	case FaultInstallerFailsLate:
		return "the installer fails, but the new version boots"
	case FaultInstallerHangs:
		return "the installer does not end until healed"
	case FaultFallback:
		return "boots its previous version after an upgrade"
	case FaultOlderBoots:
		return "boots a still older version after an upgrade"
	case FaultColdBootHangs:
		return "does not return from a power cycle until healed"
	case FaultMediumBoots:
		return "starts the version of its boot medium after a power cycle"
	case FaultLearner:
		return "joins etcd, but gets no vote until healed"
	case FaultBrokenEtcd:
		return "answers, but its etcd does not run"
	case FaultNoMirrorPods:
		return "shows no static pods in Kubernetes"
	}

	return ""
}

// Inject replaces the node's fault. FaultNone heals the node.
func (n *Node) Inject(fault Fault) error {
	if fault != FaultNone && !slices.Contains(Faults(), fault) {
		return fmt.Errorf("node %s: no fault %q, only %q", n.options.Name, fault, Faults())
	}

	n.mu.Lock()
	defer n.mu.Unlock()

	before := n.fault
	n.fault = fault
	n.lost = false
	n.slow.Store(0)
	n.states.absent.Store(0)

	n.hardware = n.options.Hardware

	switch fault {
	case FaultIdentity, FaultTakeover:
		n.hardware = otherMachine(n.options.Hardware)
	case FaultUUID:
		n.hardware.MetaUUID = otherUUID(n.hardware)
	case FaultNoSMBIOS:
		n.hardware.NoSMBIOS = true
	case FaultEarlyBoot:
		n.states.absent.Store(3)
	case FaultSlow:
		n.slow.Store(int64(n.options.Slow))
	}

	if fault != FaultLearner {
		n.options.Trustd.promote(n)
	}

	if err := n.updateStateLocked(); err != nil {
		return err
	}

	// Existing connections also see the fault, unless it only changes the data that clients read.
	if fault == FaultTakeover || before == FaultTakeover {
		if err := n.newLeafLocked(); err != nil {
			return err
		}

		n.shutDownLocked()
	} else if breaksConnections(fault) || breaksConnections(before) {
		n.closePortLocked()
	}

	n.logf("fault %q", fault)

	return n.resumeLocked()
}

// Heal removes the current fault.
func (n *Node) Heal() error { return n.Inject(FaultNone) }

// Fault returns the current fault.
func (n *Node) Fault() Fault {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.fault
}

func breaksConnections(fault Fault) bool {
	switch fault {
	case FaultSilent, FaultClosed, FaultNotTLS, FaultTakeover:
		return true
	}

	return false
}

// change executes a call. If the call is a change request, it also applies the current fault.
func (n *Node) change(ctx context.Context, req any, handler grpc.UnaryHandler) (any, error) {
	fault := n.Fault()

	switch r := req.(type) {
	case *machineapi.ApplyConfigurationRequest:
		if r.GetDryRun() {
			return handler(ctx, req)
		}

		if fault == FaultDropped {
			n.record.addReceived(Received{At: time.Now(), Bytes: len(r.GetData()), Mode: r.GetMode().String(), Code: "dropped"})
		}
	case *machineapi.BootstrapRequest, *machineapi.RebootRequest, *machineapi.ResetRequest, *machineapi.UpgradeRequest,
		*machineapi.LifecycleServiceUpgradeRequest, *machineapi.EtcdForfeitLeadershipRequest, *machineapi.EtcdRemoveMemberByIDRequest:
	default:
		return handler(ctx, req)
	}

	if fault == FaultDropped {
		n.breakConnections()

		return nil, errConnectionLost
	}

	resp, err := handler(ctx, req)
	if err != nil {
		return nil, err
	}

	switch fault {
	case FaultUnanswered:
		n.breakConnections()
	case FaultLostUnanswered:
		n.goOffline()
		n.breakConnections()
	case FaultLost:
		n.goOffline()
	}

	return resp, nil
}

func (n *Node) breakConnections() {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.breakConnectionsLocked()
}

// goOffline shuts the node down after its pending responses. It stays down until Heal.
func (n *Node) goOffline() {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.lost = true
	n.options.Trustd.setUp(n, false)
	n.logf("lost")

	if n.stage != StageRunning {
		return // the node already shuts down
	}

	epoch := n.epoch

	n.goLocked(func() { n.drain(epoch) })
}

// otherUUID returns another UUID in the same format.
func otherUUID(h Hardware) string {
	const other = "0f0f0f0f"

	if h.MetaUUID != "" || len(h.UUID) < len(other) {
		return other + "-0000-4000-8000-000000000000"
	}

	return other + h.UUID[len(other):]
}

// otherMachine returns the hardware of another machine with the same UUID, as in a faulty production series.
func otherMachine(h Hardware) Hardware {
	h.Serial = "OTHER-" + h.Serial
	h.Links = slices.Clone(h.Links)

	for i := range h.Links {
		if h.Links[i].MAC != "" {
			h.Links[i].MAC = fmt.Sprintf("b4:45:06:ff:ff:%02x", i)
		}
	}

	return h
}

// delay waits for the duration that FaultSlow sets.
func (n *Node) delay() {
	if d := time.Duration(n.slow.Load()); d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()

		select {
		case <-timer.C:
		case <-n.ctx.Done():
		}
	}
}

// errConnectionLost never reaches a client, because its connection is already closed.
var errConnectionLost = status.Error(codes.Unavailable, "connection lost")
