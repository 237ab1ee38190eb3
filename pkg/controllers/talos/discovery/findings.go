package discovery

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// maxFindings bounds each list in status.discovery.
	maxFindings = 32
	// repeatEvent is the time until the Event of a finding is repeated.
	repeatEvent = time.Hour
	// maxRecordedFindings bounds the recorded findings of a cluster, because a machine may report a new identity each time.
	maxRecordedFindings = 2 * ranges.MaxCandidates
)

// findingKey identifies a finding across sweeps.
type findingKey struct {
	addr     string
	identity string
	// holder is the name of the registered machine that has the same UUID or hardware, or "".
	holder string
}

// finding is a problem with the identity of a discovered machine. Users see it as an Event, and in status.discovery of the cluster.
type finding struct {
	key     findingKey
	addr    netip.Addr
	reason  string
	message string
	// At most one of these is set. It is the entry in the status.
	weak      *v1alpha1.WeakCandidate
	collision *v1alpha1.IdentityCollision
}

func keyFor(addr string, reported v1alpha1.MachineIdentity, holder string) findingKey {
	return findingKey{
		addr:     addr,
		identity: strings.Join(append([]string{reported.UUID, reported.Serial}, reported.MACAddresses...), "|"),
		holder:   holder,
	}
}

// weakFinding is for a machine that lacks a usable UUID, serial number or MAC address.
func weakFinding(r response, id identity.Identity) finding {
	reported := inventory.AsRead(r.hardware)
	missing := xslices.Map(id.Missing(), func(part identity.Part) string { return string(part) })
	hint := identity.Hint(inventory.Board(r.hardware), id.Missing())
	return finding{
		key:    keyFor(r.addr.String(), reported, ""),
		addr:   r.addr,
		reason: v1alpha1.ReasonWeakIdentity,
		message: fmt.Sprintf("the machine at %s has no usable %s, so it is not registered. It reports %s, manufacturer %q, product %q. %s",
			r.addr, strings.Join(missing, ", "), describe(reported), r.hardware.Manufacturer, r.hardware.Product, hint),
		weak: &v1alpha1.WeakCandidate{
			Address:      r.addr.String(),
			Identity:     reported,
			Manufacturer: r.hardware.Manufacturer,
			Missing:      missing,
			Hint:         hint,
		},
	}
}

// collisionFinding is for a machine that has the UUID of the registered machine holder, but other hardware.
func collisionFinding(r response, id identity.Identity, holder *v1alpha1.TalosMachine) finding {
	steps := "If it is another machine, " + identity.HowToSetUUID
	switch {
	case identityProved(holder):
		// The registered machine runs, so do not advise to delete it.
	case id.Strong():
		steps += ". If it is the same one, " + howToDelete(holder) + ". Then the next sweep registers it"
	default:
		steps += ". If it is the same one, " + howToDelete(holder) + ". Then create it with the identity in status.discovery.collisions"
	}
	// The identities come last, because a long message is cut.
	message := fmt.Sprintf(
		"the machine at %s has the UUID of machine %s, so it is not registered: %s. %s. It reports %s; the registered machine has %s",
		r.addr, machinename.Of(holder), identity.Compare(inventory.FromStored(holder.Spec.Identity), id).Explain(), steps,
		describe(inventory.Stored(id)), describe(holder.Spec.Identity))
	return newCollision(r, id, v1alpha1.ReasonIdentityCollision, holder.Name, message)
}

// otherClusterFinding is for a machine that is registered for another cluster of the namespace. owner is that cluster, or nil.
func otherClusterFinding(r response, machine *v1alpha1.TalosMachine, owner *v1alpha1.TalosCluster) finding {
	ownerName := machine.Spec.ClusterRef.Name
	steps := howToDelete(machine)
	switch {
	case owner == nil || owner.DeletionTimestamp != nil:
		ownerName += ", which no longer exists"
	case declares(owner, r.addr):
		// Otherwise that cluster could register the machine again.
		steps = fmt.Sprintf("remove %s from spec.discovery of TalosCluster %s, and %s", r.addr, owner.Name, steps)
	}
	message := fmt.Sprintf("the machine at %s belongs to TalosCluster %s, so it is not registered for this cluster. "+
		"To use it here, %s. Then the next sweep registers it", r.addr, ownerName, steps)
	return newCollision(r, inventory.Identity(r.hardware), v1alpha1.ReasonIdentityClaimed, machine.Name, message)
}

func declares(cluster *v1alpha1.TalosCluster, addr netip.Addr) bool {
	set, err := ranges.Parse(cluster.Spec.Discovery.Addresses, cluster.Spec.Discovery.Cidrs)
	return err == nil && set.Contains(addr.String())
}

// howToDelete returns the steps that delete a TalosMachine. Admission refuses to delete an approved one.
func howToDelete(machine *v1alpha1.TalosMachine) string {
	deletion := "delete TalosMachine " + machine.Name
	switch {
	case !v1alpha1.IsApproved(machine):
		return deletion
	// A withdrawal would leave its Node and its etcd member behind.
	case v1alpha1.IsConfigured(machine):
		return "remove it from its cluster with machine replace or the replace subresource, and " + deletion +
			". If the whole cluster is lost, set its spec.approved to false instead of the removal"
	default:
		return "set its spec.approved to false, and " + deletion
	}
}

// replayedFinding is for a machine with the identity of a machine that runs elsewhere.
func replayedFinding(r response, holder *v1alpha1.TalosMachine) finding {
	id := inventory.Identity(r.hardware)
	message := fmt.Sprintf("the machine at %s, in maintenance mode, has the identity of machine %s, which runs elsewhere. "+
		"Check the machine at %s. It reports %s", r.addr, machinename.Of(holder), r.addr, describe(inventory.Stored(id)))
	return newCollision(r, id, v1alpha1.ReasonIdentityCollision, holder.Name, message)
}

// claimedFinding is for a machine whose UUID is registered in another namespace. It reveals nothing about that namespace.
func claimedFinding(r response, id identity.Identity) finding {
	message := fmt.Sprintf("the machine at %s has the UUID of a machine in another namespace, so it is not registered here. "+
		"It reports %s. If it is that machine, remove the address from spec.discovery, or have its TalosMachine deleted there. "+
		"If it is another machine, %s", r.addr, describe(inventory.Stored(id)), identity.HowToSetUUID)
	return newCollision(r, id, v1alpha1.ReasonIdentityClaimed, id.UUID, message)
}

func newCollision(r response, id identity.Identity, reason, holder, message string) finding {
	reported := inventory.Stored(id)
	return finding{
		key:     keyFor(r.addr.String(), reported, holder),
		addr:    r.addr,
		reason:  reason,
		message: message,
		collision: &v1alpha1.IdentityCollision{
			Address:     r.addr.String(),
			Identity:    reported,
			MachineName: holder,
			Message:     notice.Bounded(message),
			Reason:      v1alpha1.IdentityFinding(reason),
		},
	}
}

// sharingFinding is for a machine that shares hardware with earlier ones. A sweep and reconcileSharing both find that. Their findings have
// the same key, so users get one Event.
func sharingFinding(machine *v1alpha1.TalosMachine, shared []machines.Sharing) finding {
	return finding{
		key:    sharingKey(machine.Name, shared[0].Machine),
		reason: v1alpha1.ReasonSharesHardware,
		message: machinestate.WithNextStep(machine, v1alpha1.ReasonSharesHardware,
			fmt.Sprintf("machine %s shares hardware: %s", machine.Name, explainSharing(shared))),
	}
}

// sharingFindingAt is sharingFinding with an entry for the cluster's status, which needs the machine's address.
func sharingFindingAt(addr netip.Addr, machine *v1alpha1.TalosMachine, shared []machines.Sharing) finding {
	f := sharingFinding(machine, shared)
	f.addr = addr
	f.collision = &v1alpha1.IdentityCollision{
		Address:     addr.String(),
		Identity:    machine.Spec.Identity,
		MachineName: shared[0].Machine,
		Message:     notice.Bounded(f.message),
		Reason:      v1alpha1.FindingSharesHardware,
	}
	return f
}

func sharingKey(machine, holder string) findingKey {
	return findingKey{identity: machine, holder: holder}
}

func explainSharing(shared []machines.Sharing) string {
	return machines.ExplainSharing(shared) +
		", registered earlier. Probably its UUID changed, or a part moved. Compare both before you approve one"
}

func describe(id v1alpha1.MachineIdentity) string {
	const shown = 4
	macs := "none"
	if all := id.MACAddresses; len(all) > 0 {
		macs = shortlist.AndMore(strings.Join(all[:min(len(all), shown)], " "), len(all)-shown)
	}
	return fmt.Sprintf("uuid %q, serial %q, MAC addresses %s", id.UUID, id.Serial, macs)
}

// report sends an Event, at most once an hour, and adds the finding to the status of the sweep.
func (s *sweep) report(f finding) {
	s.mu.Lock()
	_, alreadyReported := s.sweepFindings[f.key]
	s.sweepFindings[f.key] = f
	s.mu.Unlock()
	if !alreadyReported {
		s.sendEvent(s.cluster, f)
	}
}

func (c *Controller) sendEvent(cluster *v1alpha1.TalosCluster, f finding) {
	if c.findings.recordSighting(cluster, f.key, c.Clock.Now()) {
		c.Recorder.Event(machines.Reference("TalosCluster", cluster), corev1.EventTypeWarning, f.reason, notice.Bounded(f.message))
	}
}
