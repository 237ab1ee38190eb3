package talosnode

import (
	"fmt"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
)

// etcdService is the service etcd in one boot.
type etcdService struct {
	// settings are nil until the service starts. Before Talos 1.15, only a Bootstrap reads them again.
	settings config.EtcdMemberConfig
	// startsAt is zero until a restart. downAt is when the service last stopped being healthy, and zero while it is.
	startsAt, downAt time.Time
	// awaitsSettings is true if Talos 1.15 has accepted a Bootstrap, but etcd cannot start yet.
	awaitsSettings bool
	// bootstrapped is true after a Bootstrap in this boot, even if etcd could not start.
	bootstrapped bool
	// joinsAt is zero unless the node is about to join an etcd.
	joinsAt time.Time
	// wasHealthy is true if etcd has had a quorum in this boot.
	wasHealthy bool
}

func (n *Node) advanceEtcdLocked() {
	trustd := n.options.Trustd
	e := &n.system.etcd

	n.system.clusterUp = trustd.etcdOf(n.tokenLocked()) != nil

	if e.settings == nil && n.containersMayStartLocked() && n.active.Machine().Type().IsControlPlane() {
		e.settings = n.active.EtcdMemberConfig()
	}

	if e.settings != nil && n.running.since(15) {
		n.followEtcdSettingsLocked()
	}

	if n.etcdCanStartLocked() && n.system.clusterUp && !trustd.isMember(n) {
		n.joinEtcdLocked()
	} else {
		e.joinsAt = time.Time{}
	}

	trustd.setUp(n, n.etcdRunsLocked())

	switch {
	case n.etcdStateLocked().healthy():
		e.wasHealthy = true
		e.downAt = time.Time{}
	case e.wasHealthy && e.downAt.IsZero() && n.running.since(15):
		e.downAt = n.system.now
		n.wakeAfterLocked(etcdGracePeriod)
	}
}

// tokenLocked returns the machine token, which identifies the cluster.
func (n *Node) tokenLocked() string { return n.active.Machine().Security().Token() }

// joinEtcdLocked joins after Options.EtcdJoin. Without a leader that fails, and the next change of etcd causes another attempt.
func (n *Node) joinEtcdLocked() {
	e := &n.system.etcd
	if e.joinsAt.IsZero() {
		e.joinsAt = n.wakeAfterLocked(n.options.EtcdJoin)
	}

	if !n.reachedLocked(e.joinsAt) {
		return
	}

	if n.options.Trustd.addMember(n, n.tokenLocked(), n.hostnameLocked(), n.address.IP.String(), n.fault == FaultLearner) {
		n.logf("member of etcd")
	}
}

// etcdCanStartLocked reports whether the service has settings with which etcd works.
func (n *Node) etcdCanStartLocked() bool {
	settings := n.system.etcd.settings
	if settings == nil || !n.imageExists(settings.Image()) || !n.reachedLocked(n.system.etcd.startsAt) {
		return false
	}

	return n.running.reservedFlag(ProgramEtcd, settings.ExtraArgs()) == "" && !ProgramEtcd.crashWith(settings.ExtraArgs()).happens()
}

func (n *Node) etcdStateLocked() serviceState {
	e := n.system.etcd

	switch {
	case !n.system.booted || !n.active.Machine().Type().IsControlPlane():
		return serviceState{}
	case n.running.since(15) && !e.bootstrapped && !n.options.Trustd.isMember(n) && !n.system.clusterUp:
		return serviceState{} // Talos loads the service only when etcd has a cluster.
	case e.settings == nil:
		return n.waitingServiceLocked()
	case !n.reachedLocked(e.startsAt):
		return preparingService()
	case n.upgrade == servicesStopped:
		return finishedService()
	case !n.imageExists(e.settings.Image()):
		return serviceWithoutImage(e.settings.Image())
	}

	trustd := n.options.Trustd
	isMember, _, hasQuorum := trustd.list(n, "")
	reserved := n.running.reservedFlag(ProgramEtcd, e.settings.ExtraArgs())
	badFlag := ProgramEtcd.crashWith(e.settings.ExtraArgs())
	hasCluster := isMember || e.bootstrapped || n.system.clusterUp

	switch {
	case hasCluster && reserved != "":
		return failedService(fmt.Sprintf("extra arg %q is not allowed", reserved))
	case hasCluster && badFlag.happens():
		return crashedService(ProgramEtcd, badFlag)
	case !isMember:
		return preparingService()
	case trustd.isRemoved(n):
		return crashedService(ProgramEtcd, etcdFailure("the member has been permanently removed from the cluster"))
	case n.fault == FaultBrokenEtcd:
		return crashedService(ProgramEtcd, etcdFailure("walpb: crc mismatch"))
	case trustd.isLearner(n):
		return unhealthyService("etcdserver: rpc not supported for learner")
	case !hasQuorum:
		return unhealthyService("context deadline exceeded")
	default:
		return runningService()
	}
}

func etcdFailure(cause string) crash {
	return crash{exitCode: 1, output: fmt.Sprintf(`{"level":"fatal","msg":"server error","error":%q}`, cause)}
}

// etcdBrokenLocked reports whether the node has data of an etcd that it cannot run.
func (n *Node) etcdBrokenLocked() bool {
	return n.options.Trustd.isMember(n) && !n.etcdStateLocked().runs()
}

// etcdRunsLocked reports whether the other members can reach the node's member.
func (n *Node) etcdRunsLocked() bool { return n.reachableLocked() && !n.etcdBrokenLocked() }
