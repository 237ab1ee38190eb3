package talosnode

import (
	"context"
	"fmt"
	"slices"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// etcd is an etcd cluster. The lock of its Trustd protects it.
type etcd struct {
	token   string
	members []*member
	// leader is the id of the leader, or 0 without a quorum.
	leader uint64
	// outages counts how often the etcd has lost its quorum.
	outages int
	// snapshot has the data, or is nil for those of a new etcd.
	snapshot []byte
	// began is when it was bootstrapped or restored. Its Raft index grows from then on.
	began time.Time
}

// member is a member of an etcd. node is nil if the member's data is lost.
type member struct {
	node     *Node
	up       bool
	learner  bool
	id       uint64
	hostname string
	ip       string
}

// healthy reports whether the etcd has a leader.
func (e *etcd) healthy() bool {
	up := 0
	voters := 0

	for _, m := range e.members {
		if m.votes() {
			up++
		}

		if !m.learner {
			voters++
		}
	}

	return up > voters/2
}

func (m *member) votes() bool { return m.up && !m.learner }

// elect replaces a leader that is gone.
func (e *etcd) elect() {
	switch {
	case !e.healthy():
		if e.leader != 0 {
			e.outages++
		}

		e.leader = 0
	case !slices.ContainsFunc(e.members, func(m *member) bool { return m.id == e.leader && m.up }):
		e.leader = e.members[slices.IndexFunc(e.members, (*member).votes)].id
	}
}

// bootstrap creates an etcd with one member, even if the cluster already has an etcd. The real call does the same.
func (t *Trustd) bootstrap(n *Node, token, hostname, ip string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	e := &etcd{token: token, began: time.Now()}

	if t.etcds == nil {
		t.etcds = make(map[string]*etcd)
		t.members = make(map[*Node]*etcd)
	}

	if t.etcds[token] == nil {
		t.etcds[token] = e
	}

	t.addLocked(e, n, hostname, ip)
	t.changedLocked()
}

// addMember adds a node to the etcd of its cluster. It returns false if there is none or if it has no leader.
func (t *Trustd) addMember(n *Node, token, hostname, ip string, learner bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	e := t.etcds[token]
	if e == nil || !e.healthy() {
		return false
	}

	if t.members[n] == nil {
		// Talos replaces a member with the same name whose data is lost.
		e.members = slices.DeleteFunc(e.members, func(m *member) bool { return m.node == nil && m.hostname == hostname })
		t.addLocked(e, n, hostname, ip)
		e.members[len(e.members)-1].learner = learner
		t.changedLocked()
	}

	return true
}

func (t *Trustd) addLocked(e *etcd, n *Node, hostname, ip string) {
	t.lastID++
	e.members = append(e.members, &member{node: n, up: true, id: 0x8e9e05c52164694d + t.lastID<<40, hostname: hostname, ip: ip})
	t.members[n] = e
}

// deleteData deletes a node's etcd data. An etcd without remaining data ceases to exist.
func (t *Trustd) deleteData(n *Node) { t.endMembership(n, false) }

// leaveEtcd removes a node's member and its data. It returns false if etcd refuses, because it has no leader or no other member.
func (t *Trustd) leaveEtcd(n *Node) bool {
	if isMember, members, healthy := t.list(n, ""); isMember && (!healthy || len(members) == 1) {
		return false
	}

	t.endMembership(n, true)

	return true
}

func (t *Trustd) endMembership(n *Node, leave bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	e := t.members[n]
	if e == nil {
		return
	}

	delete(t.members, n)

	for i, m := range e.members {
		if m.node == n {
			m.node = nil
			m.up = false
			if leave {
				e.members = slices.Delete(e.members, i, i+1)
			}

			break
		}
	}

	if t.etcds[e.token] == e && !slices.ContainsFunc(e.members, func(m *member) bool { return m.node != nil }) {
		delete(t.etcds, e.token)
	}

	t.changedLocked()
}

// setUp records whether a node's member runs.
func (t *Trustd) setUp(n *Node, up bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if own := t.memberLocked(n); own != nil && own.up != up {
		own.up = up
		t.changedLocked()
	}
}

func (t *Trustd) changedLocked() {
	for _, e := range t.members {
		e.elect()
	}

	if t.changed != nil {
		close(t.changed)
		t.changed = nil
	}
}

// watch returns a channel that is closed at the next change.
func (t *Trustd) watch() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.changed == nil {
		t.changed = make(chan struct{})
	}

	return t.changed
}

// etcdOf returns the etcd of a cluster, or nil.
func (t *Trustd) etcdOf(token string) *etcd {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.etcds[token]
}

// isMember reports whether a node has etcd data.
func (t *Trustd) isMember(n *Node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.members[n] != nil
}

// list returns the members of the node's etcd. If the node is no member, it returns those of its cluster's etcd, if
// there is one.
func (t *Trustd) list(n *Node, token string) (isMember bool, members []member, healthy bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	e := t.members[n]
	isMember = e != nil

	if e == nil {
		e = t.etcds[token]
	}

	if e == nil {
		return false, nil, false
	}

	for _, m := range e.members {
		members = append(members, *m)
	}

	return isMember, members, e.healthy()
}

// followEtcd updates the node's state after each change of an etcd, while apid runs.
func (n *Node) followEtcd(life context.Context) {
	for {
		changed := n.options.Trustd.watch()

		n.refresh()

		select {
		case <-changed:
		case <-life.Done():
			return
		}
	}
}

// bootstrap implements the Bootstrap call.
func (n *Node) bootstrap(fromSnapshot bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	switch {
	case n.stage != StageRunning || !n.system.booted || n.waitsForTPMLocked() || n.fault == FaultBusy:
		return status.Error(codes.FailedPrecondition, "bootstrap is not available yet")
	case !n.active.Machine().Type().IsControlPlane() && n.running.since(13):
		return n.controlPlaneLocked("bootstrap")
	case !n.active.Machine().Type().IsControlPlane():
		return status.Error(codes.FailedPrecondition, "bootstrap can only be performed on a control plane node")
	case !n.system.clock.synced():
		return status.Error(codes.FailedPrecondition, "time is not in sync yet")
	case n.options.Trustd.isMember(n), n.system.etcd.bootstrapped && n.running.since(15):
		return status.Error(codes.AlreadyExists, "etcd data directory is not empty")
	}

	// Talos starts the service again and responds at once. If etcd then crashes, it has no data. Before 1.15, Talos then accepts another
	// Bootstrap. Later versions wait for other settings.
	n.system.etcd.settings = n.active.EtcdMemberConfig()
	n.system.etcd.bootstrapped = true

	switch {
	case !n.etcdCanStartLocked():
		n.system.etcd.awaitsSettings = n.running.since(15) && !fromSnapshot
		n.refreshLocked()
	case fromSnapshot:
		n.recoverLocked()
	default:
		n.startEtcdLocked()
	}

	return nil
}

// startEtcdLocked makes the node the first member of a new etcd.
func (n *Node) startEtcdLocked() {
	n.options.Trustd.bootstrap(n, n.tokenLocked(), n.hostnameLocked(), n.address.IP.String())

	n.bootstraps++
	n.logf("bootstrapped")
	n.refreshLocked()
}

// etcdMembers implements the EtcdMemberList call. Without local, any control plane of the cluster can respond.
func (n *Node) etcdMembers(local bool) (*machineapi.EtcdMembers, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if err := n.controlPlaneLocked("member list"); err != nil {
		return nil, err
	}

	isMember, members, healthy := n.options.Trustd.list(n, n.tokenLocked())

	switch {
	case local && (!isMember || n.etcdBrokenLocked()):
		return nil, errNoLocalEtcd
	case local && n.options.Trustd.isLearner(n):
		return nil, status.Error(codes.Unknown, "etcdserver: rpc not supported for learner")
	case members == nil && !n.active.usesDiscovery():
		// Without discovery, a node finds control planes through Kubernetes, which does not run yet.
		return nil, status.Error(codes.Unknown, "no controlplane endpoints discovered yet")
	case members == nil:
		return nil, status.Errorf(codes.Unavailable,
			"connection error: desc = \"transport: Error while dialing: dial tcp %s:2379: connect: connection refused\"", n.address.IP)
	case !healthy:
		return nil, status.Error(codes.Unavailable, "etcdserver: no leader")
	}

	out := &machineapi.EtcdMembers{}

	for _, m := range members {
		out.LegacyMembers = append(out.LegacyMembers, m.hostname)
		out.Members = append(out.Members, &machineapi.EtcdMember{
			Id: m.id, Hostname: m.hostname, IsLearner: m.learner,
			PeerUrls: []string{fmt.Sprintf("https://%s:2380", m.ip)}, ClientUrls: []string{fmt.Sprintf("https://%s:2379", m.ip)},
		})
	}

	return out, nil
}

func (n *Node) etcdStatus() (*machineapi.EtcdMemberStatus, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if err := n.controlPlaneLocked("etcd status"); err != nil {
		return nil, err
	}

	isMember, members, _ := n.options.Trustd.list(n, "")
	if !isMember || n.etcdBrokenLocked() {
		return nil, errNoLocalEtcd
	}

	out := &machineapi.EtcdMemberStatus{ProtocolVersion: "3.6.4", StorageVersion: "3.6.0", DbSize: 1 << 20, RaftTerm: 2}
	if n.running.since(14) {
		out.ProtocolVersion = "3.7.1"
		out.StorageVersion = "3.7.0"
	}

	for _, m := range members {
		if m.node == n {
			out.MemberId = m.id
			out.IsLearner = m.learner
		}
	}

	state := n.options.Trustd.etcdState(n)
	out.Leader = state.leader
	out.RaftIndex = uint64(time.Since(state.began).Milliseconds()) + 1

	return out, nil
}

func (n *Node) controlPlaneLocked(call string) error {
	if !n.active.Machine().Type().IsControlPlane() {
		return status.Errorf(codes.Unimplemented, "%s is only available on control plane nodes", call)
	}

	return nil
}

// EtcdMembers returns the host names of the members of the node's etcd, in the order in which they joined. It returns
// nil if the node is no member.
func (n *Node) EtcdMembers() []string {
	isMember, members, _ := n.options.Trustd.list(n, "")
	if !isMember {
		return nil
	}

	var out []string
	for _, m := range members {
		out = append(out, m.hostname)
	}

	return out
}

// errNoLocalEtcd is the error that a real node returns after five seconds.
var errNoLocalEtcd = status.Error(codes.DeadlineExceeded, "error building etcd client: context deadline exceeded")
