package talosnode

import (
	"context"
	"slices"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func (a *apidAPI) EtcdForfeitLeadership(
	context.Context, *machineapi.EtcdForfeitLeadershipRequest,
) (*machineapi.EtcdForfeitLeadershipResponse, error) {
	n := a.node

	n.mu.Lock()
	defer n.mu.Unlock()

	if err := n.controlPlaneLocked("etcd forfeit leadership"); err != nil {
		return nil, err
	}

	successor, err := n.options.Trustd.forfeit(n)
	if err != nil {
		return nil, err
	}

	return &machineapi.EtcdForfeitLeadershipResponse{Messages: []*machineapi.EtcdForfeitLeadership{{Member: successor}}}, nil
}

// forfeit returns the host name of the new leader, or "" if the node is not the leader.
func (t *Trustd) forfeit(n *Node) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	refuse := func(reason string) (string, error) {
		return "", status.Error(codes.Unknown, "failed to forfeit leadership: "+reason)
	}

	e := t.members[n]
	own := t.memberLocked(n)

	switch {
	case own == nil || !own.up:
		return "", errNoLocalEtcd
	case !e.healthy():
		return refuse("failed to list etcd members: etcdserver: no leader")
	case len(e.members) == 1:
		return refuse("cannot forfeit leadership, only one member")
	case e.leader != own.id:
		return "", nil
	}

	// Talos tries only the first other member.
	successor := e.members[slices.IndexFunc(e.members, func(m *member) bool { return m != own })]
	if !successor.votes() {
		return refuse("etcdserver: bad leader transferee")
	}

	e.leader = successor.id

	return successor.hostname, nil
}

func (a *apidAPI) EtcdRemoveMemberByID(
	_ context.Context, req *machineapi.EtcdRemoveMemberByIDRequest,
) (*machineapi.EtcdRemoveMemberByIDResponse, error) {
	n := a.node

	n.mu.Lock()
	defer n.mu.Unlock()

	if err := n.controlPlaneLocked("etcd remove member"); err != nil {
		return nil, err
	}

	if err := n.options.Trustd.removeMember(n.tokenLocked(), req.GetMemberId()); err != nil {
		return nil, err
	}

	return &machineapi.EtcdRemoveMemberByIDResponse{Messages: []*machineapi.EtcdRemoveMemberByID{{}}}, nil
}

// removeMember removes a member from the etcd of a cluster. The member's node keeps its data, so it does not join again.
func (t *Trustd) removeMember(token string, id uint64) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	refuse := func(code codes.Code, reason string) error {
		return status.Errorf(code, "failed to remove member %d: etcdserver: %s", id, reason)
	}

	e := t.etcds[token]
	if e == nil || !e.healthy() {
		return refuse(codes.Unknown, "no leader")
	}

	index := slices.IndexFunc(e.members, func(m *member) bool { return m.id == id })
	if index < 0 {
		return refuse(codes.NotFound, "member not found")
	}

	rest := etcd{members: slices.Delete(slices.Clone(e.members), index, index+1)}
	if !rest.healthy() {
		return refuse(codes.Unknown, "unhealthy cluster")
	}

	if node := e.members[index].node; node != nil {
		t.members[node] = &etcd{token: token}
	}

	e.members = rest.members
	t.changedLocked()

	return nil
}

// memberLocked returns the member of a node, or nil.
func (t *Trustd) memberLocked(n *Node) *member {
	if e := t.members[n]; e != nil {
		for _, m := range e.members {
			if m.node == n {
				return m
			}
		}
	}

	return nil
}

// isRemoved reports whether a node has the data of a member that etcd has removed.
func (t *Trustd) isRemoved(n *Node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.members[n] != nil && t.memberLocked(n) == nil
}

func (t *Trustd) isLearner(n *Node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	own := t.memberLocked(n)

	return own != nil && own.learner
}

// promote gives a learner its vote.
func (t *Trustd) promote(n *Node) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if own := t.memberLocked(n); own != nil && own.learner {
		own.learner = false
		t.changedLocked()
	}
}

// etcdState returns the leader and the outages of a node's etcd.
func (t *Trustd) etcdState(n *Node) etcd {
	t.mu.Lock()
	defer t.mu.Unlock()

	if e := t.members[n]; e != nil {
		return etcd{leader: e.leader, outages: e.outages, began: e.began}
	}

	return etcd{}
}

// EtcdOutages returns how often the node's etcd has lost its quorum.
func (n *Node) EtcdOutages() int { return n.options.Trustd.etcdState(n).outages }
