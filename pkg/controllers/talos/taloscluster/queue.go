package taloscluster

import (
	"cmp"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Only one machine of a cluster is disturbed at a time: the one whose operation has status.lock. The other operations wait in a queue.
// The lock can have an outage, which keeps Units from starting while their Node or the command HOLD is unavailable.
//
// The lock has this lifecycle:
//
//	1. beginNext moves an operation out of the step Waiting. The operation is now underway, but does not act yet.
//	2. settleLock writes that operation into status.lock.
//	3. A later reconcile reads the lock. The machine is now the lock holder, and its operation acts.
//	4. The operation ends, fails or returns to Waiting, and settleLock removes the lock.
//
// The queue is not stored: each reconcile sorts the waiting operations. A "request" is a reboot, reset or replacement that a user has asked
// for. A "repair" is a new configuration for a broken machine.

// beginNext begins the first operation of the queue that nothing blocks, and shows what the others wait for.
func (d *decision) beginNext() {
	locked := d.locked()
	for _, m := range d.sortByQueue(d.where(func(m *member) bool { return m.operation().In(v1alpha1.StepWaiting) })) {
		op := m.operation()
		if op.Type == v1alpha1.OperationConfigure && !m.change.prepared {
			d.wait(m, newBlocker(v1alpha1.ReasonUpdating, nil, preparing))
			locked = true // Later operations must not overtake the change during its dry run.
			continue
		}
		op.Assessment = d.assessStart(m, op, locked)
		if len(op.Blockers) > 0 {
			d.showBlockers(m)
			continue
		}
		d.begin(m)
		// begin can leave an upgrade waiting, if there is no suitable installer. Then the next operation may begin instead.
		locked = op.Underway()
	}
}

func (d *decision) begin(m *member) {
	switch m.operation().Type {
	case v1alpha1.OperationConfigure:
		d.step(m, v1alpha1.StepChecking, checking)
	case v1alpha1.OperationUpgrade:
		d.beginUpgrade(m)
	case v1alpha1.OperationReplace:
		d.step(m, v1alpha1.StepRemoving, removing)
	default:
		d.step(m, v1alpha1.StepDraining, draining)
	}
}

// locked reports whether the lock is taken, or an operation is underway and is about to get the lock.
func (s *observedState) locked() bool {
	return s.cluster.Status.Lock != nil || s.first(isUnderway) != nil
}

func isUnderway(m *member) bool { return m.operation().Underway() }

// settleLock frees the lock if its operation is no longer underway, or gives a free lock to an operation that is underway.
//
// During a change of the leader, two replicas of the server may each begin an operation. Only one of them can store its lock, because the
// write fails if the lock has changed since it was read. An operation acts only under a stored lock, so only one machine is disturbed.
func (d *decision) settleLock() {
	status := &d.cluster.Status
	claimant := d.first(isUnderway)
	abandoned := status.Lock != nil && d.holder() == nil
	switch {
	case abandoned && !d.outlastsChange(status.Lock):
		status.Lock = nil
	case status.Lock == nil && claimant != nil:
		status.Lock = &v1alpha1.ClusterLock{MachineName: claimant.Name, OperationID: claimant.operation().ID, AcquiredAt: d.stamp()}
	}
}

// outlastsChange reports whether a lock must stay although its operation has ended, because the change was superseded or rolled back.
//
// This concerns a change that restarts the only API server, so that no user can send HOLD. The restart comes some time after the change or
// its rollback. The lock's outage must keep Units from starting until then: for reactionTimeout after the change was sent, and for as long
// as the machine may roll back or is recovering.
func (d *decision) outlastsChange(lock *v1alpha1.ClusterLock) bool {
	if lock.Outage == nil || !lock.Outage.HoldUnavailable {
		return false
	}
	sent := d.cluster.Status.UnverifiedChange
	sentToMachine := sent != nil && sent.MachineName == lock.MachineName
	if sentToMachine && d.now.Sub(sent.SentAt.Time) < reactionTimeout {
		return true
	}
	return d.first(func(m *member) bool { return m.Name == lock.MachineName && d.inTrial(m) }) != nil
}

// runLastCheck reports whether the operation that has the lock may stop its machine now. Call it when no Unit is in the way.
//
// A user could start a Unit just after that check. To close this gap, passing takes at least two reconciles. The first one writes the
// outage into the lock and returns false. From then on, new START commands are refused. A later reconcile finds that all earlier commands
// have taken effect, and records that in settledOutage. If still no Unit is in the way then, the check passes.
//
// An operation without an outage takes nothing away from the plant, so it passes at once.
func (d *decision) runLastCheck(m *member) bool {
	outage := d.outageOf(m, m.operation().Type)
	d.cluster.Status.Lock.Outage = outage
	return outage == nil || equality.Semantic.DeepEqual(outage, d.settledOutage)
}

// The positions in the queue. Machines with the same position are ordered by name.
const (
	positionOfRequest = iota
	positionOfControlPlaneRepair
	positionOfWorkerRepair
	// A request that has freed the lock must not take it again before the repairs.
	positionOfSuspendedRequest
	positionOfWorkerChange
	positionOfControlPlaneChange
	positionOfControlPlaneUpgrade
	positionOfWorkerUpgrade
	// The machine that runs fieldplane's server is upgraded after the others.
	positionOfServer
	// Upgrades that need consent come last, because the others would overtake them anyway.
	positionOfControlPlaneWithConsent
	positionOfWorkerWithConsent
	positionOfServerWithConsent
)

// sortByQueue sorts machines as their operations begin. The plan of an upgrade shows the same order.
func (s *observedState) sortByQueue(members []*member) []*member {
	positions := xslices.ToMap(members, func(m *member) (*member, int) { return m, s.positionOf(m) })
	slices.SortStableFunc(members, func(a, b *member) int { return cmp.Compare(positions[a], positions[b]) })
	return members
}

func (s *observedState) positionOf(m *member) int {
	byRole := func(controlPlane, worker int) int {
		if m.controlPlane() {
			return controlPlane
		}
		return worker
	}
	isConfigure := m.operation().Is(v1alpha1.OperationConfigure)
	switch {
	// A waiting request with a start time has had the lock before, and has given it up.
	case m.operation().Requested() && m.operation().StepStartedAt != nil:
		return positionOfSuspendedRequest
	case m.operation().Requested():
		return positionOfRequest
	case isConfigure && s.needsRepair(m):
		return byRole(positionOfControlPlaneRepair, positionOfWorkerRepair)
	case isConfigure:
		return byRole(positionOfControlPlaneChange, positionOfWorkerChange)
	}
	// All remaining operations are upgrades.
	needsConsent := s.effectsOf(m, v1alpha1.OperationUpgrade).RequiredConsent != nil
	switch {
	case s.hasOnlyServer(m) && needsConsent:
		return positionOfServerWithConsent
	case s.hasOnlyServer(m):
		return positionOfServer
	case needsConsent:
		return byRole(positionOfControlPlaneWithConsent, positionOfWorkerWithConsent)
	}
	return byRole(positionOfControlPlaneUpgrade, positionOfWorkerUpgrade)
}

// assessStart returns what keeps an operation from beginning. If it is not the operation's turn, that reason replaces the other blockers.
// Only the blockers that need consent stay, so that a user can give consent in advance.
func (s *observedState) assessStart(m *member, op *v1alpha1.MachineOperation, locked bool) v1alpha1.Assessment {
	assessment := s.assess(m, op)
	if blocker := s.queueBlocker(op.Type, locked); blocker != nil {
		assessment.Blockers = append([]v1alpha1.Blocker{*blocker}, assessment.OverridableBlockers()...)
	}
	return assessment
}

// queueBlocker returns why an operation may not begin now, whatever the state of its machine is. Otherwise it returns nil.
func (s *observedState) queueBlocker(kind v1alpha1.OperationType, locked bool) *v1alpha1.Blocker {
	blocker := s.cluster.PauseBlocker()
	if kind == v1alpha1.OperationUpgrade {
		blocker = cmp.Or(blocker, s.failedUpgradeBlocker(), s.cluster.UpgradeBlocker(s.now))
	}
	if blocker == nil && locked {
		return problem(v1alpha1.ReasonWaitingForLock, "waits for the lock of the cluster")
	}
	return blocker
}
