package taloscluster

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// This file has the decision of one reconcile. Planning sends nothing and stores nothing. It edits copies of the cluster and its machines,
// and lists the calls to start (see calls.go).

// decision is the plan for one observation: the new status of the cluster and its machines, and the calls that follow when it is stored.
type decision struct {
	// observedState has copies of the cluster and of the machines.
	*observedState
	// events are those of the cluster.
	events []event
	// calls are the calls to start when the plan is stored.
	calls []call
	// wanted has the keys of all calls that this plan has started or asked about. The controller cancels and forgets all other calls.
	wanted map[callKey]bool
	// nextCall is the time until the earliest paused call may be repeated. It is zero if no call waits for that.
	nextCall time.Duration
	// busy is true if the state of a machine is about to change. The cluster is then observed again soon.
	busy bool
}

// event is an Event that follows the write of its object.
type event struct{ kind, reason, message string }

func newEvent(kind, reason, message string) event {
	return event{kind, reason, notice.Bounded(message)}
}

// plan decides what to store and what to do. It is pure.
func plan(observed *observedState) *decision {
	d := newDecision(observed)
	for _, m := range d.managed() {
		m.Status.Warnings = nil
		d.bindNode(m)
		d.setReadiness(m)
		d.warnOfFailedVolumes(m)
	}
	if d.pausedBy != nil {
		d.reportPause()
	} else {
		d.operate()
	}
	d.settleLock()
	d.upgradeKubernetes()
	d.bootstrapEtcd()
	d.reportRotation()
	// An unconfigured machine counts as progressing in the first plan for a new spec, so its result needs another plan.
	if d.cluster.Status.ObservedGeneration != d.cluster.Generation {
		d.busy = true
	}
	return d
}

// operate plans the work on the machines. It has several loops, because each phase needs the results of the previous phase for all
// machines. The phases are:
//
//   - Compare the configuration of each machine with the wanted configuration.
//   - Remove obsolete operations, and create operations for changes and upgrades.
//   - Continue the operation that has the lock, and begin a waiting operation if the lock is free.
//   - Open the Nodes whose drain is over, and report the outcome in the status.
func (d *decision) operate() {
	for _, m := range d.managed() {
		d.recordTrial(m)
		d.endRollback(m)
		d.recordConfiguration(m)
		d.setDrift(m)
		d.advanceTrial(m)
		d.findChange(m)
		d.keepTaints(m)
		if surplus := d.surplusMember(m); surplus != "" {
			m.warn(v1alpha1.ReasonSurplusEtcdMember, surplus)
		}
	}
	for _, m := range d.members {
		d.planOperation(m)
	}
	if holder := d.holder(); holder != nil {
		d.advance(holder)
	}
	d.trackChange()
	d.beginNext()
	for _, m := range d.members {
		d.releaseNode(m)
	}
	for _, m := range d.managed() {
		d.setUpToDate(m)
	}
	d.setTalosProgress()
}

// reportPause reports why the server does not query the machines. Operations that have begun keep their step.
func (d *decision) reportPause() {
	for _, m := range d.managed() {
		d.withdrawObservations(m)
		if m.operation().In(v1alpha1.StepWaiting) {
			d.wait(m, *d.pausedBy)
		}
	}
	// End the lock's outage, which keeps Units from starting, unless the machine may still be down. Otherwise it would last for the
	// whole pause, because no operation ends meanwhile.
	if holder := d.holder(); holder != nil {
		mayBeDown := stopsMachine(holder.operation()) && d.stepAge(holder) < returnTimeout
		if !mayBeDown {
			d.cluster.Status.Lock.Outage = nil
		}
	}
	d.suspendTalosProgress()
}

// newDecision copies the cluster and the machines, so that the plan can change their status without changing the observation.
func newDecision(observed *observedState) *decision {
	s := *observed
	s.cluster = observed.cluster.DeepCopy()
	s.members = make([]*member, len(observed.members))
	for i, m := range observed.members {
		s.members[i] = new(*m)
		s.members[i].TalosMachine = m.DeepCopy()
	}
	return &decision{observedState: &s, wanted: map[callKey]bool{}}
}

// again returns when to observe the cluster again.
func (d *decision) again() work.Again {
	switch {
	case d.busy:
		return work.After(activeInterval)
	case slices.ContainsFunc(d.managed(), isUnsettled):
		return work.Backoff()
	}
	return work.After(restInterval)
}

func isUnsettled(m *member) bool { return !m.reportsReady() || m.operation() != nil }

// keepCall keeps a call that an earlier plan has started from being cancelled, and returns its state.
func (d *decision) keepCall(key callKey) result {
	d.wanted[key] = true
	return d.results[key]
}

// start starts a call.
func (d *decision) start(planned call) {
	d.wanted[planned.callKey] = true
	d.calls = append(d.calls, planned)
}

// repeat asks for a call and returns the result of its last run, which is empty before the first run has ended. A plan can use repeat in
// every reconcile: the call starts only if it has never run, if its fingerprint has changed, or if the pause after its last run is over.
func (d *decision) repeat(planned call) result {
	last := d.keepCall(planned.callKey)
	remaining := last.endedAt.Add(last.pause).Sub(d.now)
	switch {
	case last.running: // Wait for the result.
	case !last.ended() || last.fingerprint != planned.fingerprint:
		d.start(planned)
	case last.pause == 0: // The result is final.
	case remaining <= 0:
		d.start(planned)
	// The pause is not over. Schedule a reconcile for its end, unless another call needs one earlier.
	case d.nextCall == 0 || remaining < d.nextCall:
		d.nextCall = remaining
	}
	return last
}

// stamp returns the time as the API stores it.
func (d *decision) stamp() metav1.Time { return metav1.NewTime(d.now).Rfc3339Copy() }

// observedFor reports whether limit has passed both since a moment and since the start of this controller. The time before the start does
// not count, because this controller has not watched the machines then. For example, if a step began 30 minutes ago and the controller
// started 2 minutes ago, a limit of 20 minutes is not reached.
func (d *decision) observedFor(limit time.Duration, since metav1.Time) bool {
	return d.now.Sub(since.Time) >= limit && d.uptime >= limit
}
