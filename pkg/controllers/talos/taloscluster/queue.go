package taloscluster

import (
	"cmp"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// beginNext begins the first operation of the queue that nothing blocks, and shows what the others wait for.
func (d *decision) beginNext() {
	locked := d.locked()
	for _, m := range d.inOrder(d.where(func(m *member) bool { return m.operation().In(v1alpha1.StepWaiting) })) {
		op := m.operation()
		if op.Type == v1alpha1.OperationConfigure && !m.change.prepared {
			d.wait(m, newBlocker(v1alpha1.ReasonUpdating, nil, preparing))
			locked = true // It keeps its place.
			continue
		}
		if op.Assessment = d.assessStart(m, op, locked); len(op.Blockers) > 0 {
			d.showBlockers(m)
			continue
		}
		d.begin(m)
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

// locked reports whether an operation has the lock or has claimed it.
func (s *observedState) locked() bool {
	return s.cluster.Status.Lock != nil || s.first(isUnderway) != nil
}

func isUnderway(m *member) bool { return m.operation().Underway() }

// settleLock frees the lock of an operation that has stopped, or gives a free lock to one that has begun.
//
// An operation first stores its step, and acts only when a later reconcile reads the lock. The write of the lock fails if it has changed.
// So even two leaders never disturb two machines.
func (d *decision) settleLock() {
	status := &d.cluster.Status
	claimant := d.first(isUnderway)
	switch {
	case status.Lock != nil && d.holder() == nil && !d.outlastsChange(status.Lock):
		status.Lock = nil
	case status.Lock == nil && claimant != nil:
		status.Lock = &v1alpha1.ClusterLock{MachineName: claimant.Name, OperationID: claimant.operation().ID, AcquiredAt: d.stamp()}
	}
}

// outlastsChange reports whether a lock stays although its change was superseded or rolled back. The only API server still answers for a
// while after each of them, and no Unit may start just before it stops.
func (d *decision) outlastsChange(lock *v1alpha1.ClusterLock) bool {
	if lock.Outage == nil || !lock.Outage.HoldUnavailable {
		return false
	}
	sent := d.cluster.Status.UnverifiedChange
	isRecent := sent != nil && sent.MachineName == lock.MachineName && d.now.Sub(sent.SentAt.Time) < reactionTime
	return isRecent || d.first(func(m *member) bool { return m.Name == lock.MachineName && d.inTrial(m) }) != nil
}

// passesLastCheck reports whether the operation that has the lock may stop its machine now. Call it when no Unit is in the way.
//
// It first stores the outage, which refuses each later START. The next observation waits for each earlier START. So a Unit either cannot
// start, or blocks the operation.
func (d *decision) passesLastCheck(m *member) bool {
	outage := d.outageOf(m, m.operation().Type)
	d.cluster.Status.Lock.Outage = outage
	return outage == nil || equality.Semantic.DeepEqual(outage, d.settledOutage)
}

// The places in the queue. Machines in the same place go by their names.
const (
	placeOfRequest = iota
	placeOfControlPlaneRepair
	placeOfWorkerRepair
	// A request that has freed the lock must not take it again before the repairs.
	placeOfSuspendedRequest
	placeOfWorkerChange
	placeOfControlPlaneChange
	placeOfControlPlaneUpgrade
	placeOfWorkerUpgrade
	placeOfServer
	// Other machines would pass those that wait for consent.
	placeOfControlPlaneWithConsent
	placeOfWorkerWithConsent
	placeOfServerWithConsent
)

// inOrder sorts machines as their operations begin. The plan of an upgrade shows the same order.
func (s *observedState) inOrder(members []*member) []*member {
	places := xslices.ToMap(members, func(m *member) (*member, int) { return m, s.placeOf(m) })
	slices.SortStableFunc(members, func(a, b *member) int { return cmp.Compare(places[a], places[b]) })
	return members
}

func (s *observedState) placeOf(m *member) int {
	byRole := func(controlPlane, worker int) int {
		if m.controlPlane() {
			return controlPlane
		}
		return worker
	}
	changes := m.operation().Is(v1alpha1.OperationConfigure)
	switch {
	case m.operation().Requested() && m.operation().StepStartedAt != nil:
		return placeOfSuspendedRequest
	case m.operation().Requested():
		return placeOfRequest
	case changes && s.needsRepair(m):
		return byRole(placeOfControlPlaneRepair, placeOfWorkerRepair)
	case changes:
		return byRole(placeOfControlPlaneChange, placeOfWorkerChange)
	}
	needsConsent := s.effectsOf(m, v1alpha1.OperationUpgrade).RequiredConsent != nil
	switch {
	case s.hasOnlyServer(m) && needsConsent:
		return placeOfServerWithConsent
	case s.hasOnlyServer(m):
		return placeOfServer
	case needsConsent:
		return byRole(placeOfControlPlaneWithConsent, placeOfWorkerWithConsent)
	}
	return byRole(placeOfControlPlaneUpgrade, placeOfWorkerUpgrade)
}

// assessStart returns whether an operation may begin now. A machine in the queue shows only that, and the effects that need consent.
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
