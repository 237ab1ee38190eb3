package taloscluster

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// Each control plane runs one member of etcd, which works only while a majority of its voting members, the quorum, works. This file decides
// whether a control plane can be removed without losing the quorum.
//
// The type member is a machine of the cluster, and machine.EtcdMember is an entry in etcd's list of members. m.etcdMembers is the whole
// list as the etcd on machine m reports it. The list is empty if that etcd does not respond.

// etcdPeer returns another control plane whose etcd responds and votes, or nil.
func (s *observedState) etcdPeer(m *member) *member {
	for _, other := range s.controlPlanes() {
		if other != m && s.votes(other, other.etcdMembers) {
			return other
		}
	}
	return nil
}

// votes reports whether the etcd of a machine responds, and is a voting member in the given list. A learner is a new member that cannot
// vote yet.
func (s *observedState) votes(m *member, members []machine.EtcdMember) bool {
	own, found := s.etcdMemberOf(m, members)
	isVoter := found && !own.Learner
	responds := len(m.etcdMembers) > 0
	return isVoter && responds
}

// etcdMemberOf finds the entry of a machine in a list of etcd members, by host name or by address. An address may have passed to another
// machine since, so an entry never matches if another machine reports the entry's host name.
func (s *observedState) etcdMemberOf(m *member, members []machine.EtcdMember) (machine.EtcdMember, bool) {
	names := []string{m.reported.Hostname, m.Status.NodeName}
	if m.node != nil {
		names = append(names, m.node.Name)
	}
	if m.Spec.Network != nil {
		names = append(names, m.Spec.Network.Hostname)
	}
	isOwn := func(address netip.Addr) bool { return slices.Contains(addresses.Of(m.TalosMachine), address) }
	for _, candidate := range members {
		named := candidate.Hostname != ""
		belongsToOther := named && slices.ContainsFunc(s.members, func(other *member) bool {
			return other != m && other.reported.Hostname == candidate.Hostname
		})
		sameName := named && slices.Contains(names, candidate.Hostname)
		matches := sameName || slices.ContainsFunc(candidate.Addresses, isOwn)
		if matches && !belongsToOther {
			return candidate, true
		}
	}
	return machine.EtcdMember{}, false
}

// surplusMember names a member of m's etcd that belongs to no approved control plane, with advice. It returns "" if there is none.
// A dead one counts for the quorum, so the cluster survives fewer failures.
func (s *observedState) surplusMember(m *member) string {
	if len(m.etcdMembers) <= len(s.controlPlanes()) {
		return ""
	}
	for _, candidate := range m.etcdMembers {
		owns := func(other *member) bool {
			_, found := s.etcdMemberOf(other, []machine.EtcdMember{candidate})
			return found && other.controlPlane()
		}
		if !slices.ContainsFunc(s.managed(), owns) {
			return fmt.Sprintf("etcd's member %q is not an approved control plane. If it runs, approve or adopt it. "+
				"If it is permanently gone: talosctl -n %s etcd remove-member %016x", candidate.Hostname, m.address, candidate.ID)
		}
	}
	return ""
}

// etcdRefusal returns why a machine must not be removed from etcd, or "". etcd needs a quorum to carry out the removal, and must still have
// a quorum afterwards. For example, if one of three members is dead, the dead member can be removed. A working member cannot, because only
// one of the remaining two would work.
func (s *observedState) etcdRefusal(m *member) string {
	noEtcd := !s.bootstrapped() && len(m.etcdMembers) == 0
	if !m.controlPlane() || noEtcd {
		return ""
	}
	const restore = "If etcd is lost, restore a backup"
	peer := s.etcdPeer(m)
	if peer == nil {
		return "no other control plane has a working etcd. Add one first. " + restore
	}
	members := peer.etcdMembers
	own, found := s.etcdMemberOf(m, members)
	others := slices.DeleteFunc(s.controlPlanes(), func(other *member) bool { return other == m })
	switch {
	// etcd has more members than the other control planes account for. One may be this machine, but the server cannot tell which.
	case !found && len(members) > len(others):
		return "no member of etcd has the machine's host name or address. Remove its member with talosctl etcd remove-member"
	// The machine has no vote, so its removal does not affect the quorum.
	case !found || own.Learner:
		return ""
	}
	voters := len(xslices.Filter(members, func(candidate machine.EtcdMember) bool { return !candidate.Learner }))
	working := len(xslices.Filter(s.controlPlanes(), func(other *member) bool { return s.votes(other, members) }))
	remaining := working
	if s.votes(m, members) {
		remaining--
	}
	if working < quorumOf(voters) || remaining < quorumOf(voters-1) {
		return fmt.Sprintf("etcd would have no quorum: %d of its other %d voting members work. Repair them first. %s",
			remaining, voters-1, restore)
	}
	return ""
}

func quorumOf(voters int) int { return voters/2 + 1 }
