package taloscluster

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// A bad configuration can disconnect a machine from fieldplane's server, which then cannot undo the mistake. So a healthy machine gets a
// change on trial, in Talos's mode TRY: the machine starts a timer, and returns to its previous configuration unless the server confirms
// the change in time. The server confirms by sending the same configuration again, this time permanently.
//
// During a trial, the machine must get no unrelated configuration. After a second TRY, Talos before 1.14.3 would roll back to the
// unconfirmed change, and any other mode cancels the timer. Up to Talos 1.13, even a dry run cancels the timer.
//
// The machine's status.trial has this lifecycle:
//
//	1.  The change is about to be sent       the trial is stored, with StartedAt and ExpiresAt
//	2.  The machine is seen to run it        Applied is set, and HealthyAt for as long as the machine is healthy
//	3a. Healthy for minHealthyDuration       the server confirms, and removes the trial when that has worked
//	3b. The previous configuration is back   RolledBackAt is set, and the trial stays while the machine recovers
//
// Step 3b also sets status.rollback, which keeps the change from all machines until a user acts.
//
// The trial is not stored in status.operation, because the machine's timer keeps running if a user replaces the operation or withdraws the
// machine's approval.

// The timeouts of a trial. docs/reference/real-talos.md has the measurements.
const (
	trialTimeout             = 5 * time.Minute
	controlPlaneTrialTimeout = 8 * time.Minute
)

func timeoutOf(trial *v1alpha1.ConfigTrial) time.Duration {
	return trial.ExpiresAt.Sub(trial.StartedAt.Time)
}

// beginTrial puts the change that is about to be sent on trial, and reports whether it has done so. An unhealthy machine gets no trial,
// because a rollback would only return the machine to a broken state.
func (d *decision) beginTrial(m *member) (begun bool) {
	change := m.operation().Change
	unhealthy := change.Repair || d.trialProblem(m) != ""
	// Use no trial if the machine already has this configuration, because neither a rollback nor a confirmation could be observed.
	alreadyHasConfig := change.ConfigHash == m.running.hash || change.ConfigHash == m.nextBootHash()
	if unhealthy || alreadyHasConfig {
		return false
	}
	timeout := trialTimeout
	if change.RestartsControlPlane {
		timeout = controlPlaneTrialTimeout
	}
	m.Status.Trial = &v1alpha1.ConfigTrial{
		ConfigHash: change.ConfigHash, SourceHash: m.desired.sourceHash,
		PreviousHash: m.running.hash, NextBootHash: m.nextBootHash(), BootID: m.bootID,
		StartedAt: d.stamp(), ExpiresAt: metav1.NewTime(d.stamp().Add(timeout)),
	}
	return true
}

// nextBootHash returns the hash of the configuration that the machine would run after a reboot.
func (m *member) nextBootHash() string {
	// staged is the configuration saved for the next boot. It is set only if it differs from the running one.
	if m.running.staged == nil {
		return m.running.hash
	}
	return render.HashOf(m.running.staged)
}

// isTrialOf reports whether a configuration is on trial.
func (m *member) isTrialOf(hash string) bool {
	return m.Status.Trial != nil && m.Status.Trial.ConfigHash == hash
}

// inTrial reports whether a machine may still roll back, or is recovering from a rollback. For a trial of 5 minutes that begins at 12:00,
// a rollback is expected until 12:06, which is the expiry plus reactionTimeout. If the server sees the rollback at 12:05, the machine gets
// another 5 minutes to recover, until 12:10.
//
// The recovery is included to keep new changes away. The machine is still unhealthy then, so a change would count as a repair, and repairs
// are sent without the protection of a trial.
func (s *observedState) inTrial(m *member) bool {
	trial := m.Status.Trial
	switch {
	case trial == nil:
		return false
	case trial.RolledBackAt != nil:
		return s.now.Sub(trial.RolledBackAt.Time) < timeoutOf(trial)
	}
	return s.now.Sub(trial.ExpiresAt.Time) < reactionTimeout
}

// recordTrial finds out how far a trial has come, by comparing the configuration that the machine runs with the new and the previous
// configuration. It updates or removes status.trial accordingly.
func (d *decision) recordTrial(m *member) {
	trial := m.Status.Trial
	if trial == nil || m.running.hash == "" {
		return // There is nothing to compare.
	}
	switch m.running.hash {
	case trial.ConfigHash:
		d.recordRunningChange(m)
	case trial.PreviousHash:
		d.recordAbsentChange(m)
	default:
		m.Status.Trial = nil // Another configuration has cancelled the timer.
	}
}

// recordRunningChange updates the trial of a machine that runs the change. The trial ends when the change has become permanent.
func (d *decision) recordRunningChange(m *member) {
	if d.keepsChange(m) {
		m.Status.ConfigHash = m.Status.Trial.ConfigHash
		m.Status.Trial = nil
		return
	}
	// Remember that the change has arrived, to tell a later rollback from a lost request.
	m.Status.Trial.Applied = true
}

// recordAbsentChange updates the trial of a machine that runs its previous configuration. The change was rolled back, was lost, or is
// still on its way.
func (d *decision) recordAbsentChange(m *member) {
	trial := m.Status.Trial
	switch {
	case trial.RolledBackAt != nil: // The rollback is already recorded.
	case trial.Applied || d.mayHaveMissedTrial(m):
		d.recordRollback(m)
	// The change was never seen, and can no longer arrive. The boot ID must be known, because a reboot could have undone the change.
	case m.bootID != "" && m.observedAt.Sub(trial.StartedAt.Time) >= arrivalTimeout:
		m.Status.Trial = nil // The request was lost.
	}
}

// keepsChange reports whether the change on trial has become permanent. Call it only while the machine runs the change.
//
// The running configuration is the same before and after the confirmation, so it proves nothing. But a confirmation also saves the
// configuration for the next boot, and TRY does not. So the timer is cancelled if the saved configuration has changed since the start of
// the trial.
func (d *decision) keepsChange(m *member) bool {
	// next is set whenever Talos reports a saved configuration, even one that equals the running configuration.
	if m.running.next != nil {
		return m.nextBootHash() != m.Status.Trial.NextBootHash
	}
	// Talos reports no saved configuration after a boot, or before version 1.10. Then the proof is an acknowledged confirmation, or that
	// the change has survived a reboot.
	sent := d.keepCall(callOfTrial(callConfirm, m).callKey)
	responded := sent.ended() && sent.failure == ""
	return responded || m.rebootedInTrial()
}

func (m *member) rebootedInTrial() bool {
	before := m.Status.Trial.BootID
	known := before != "" && m.bootID != ""
	return known && m.bootID != before
}

// mayHaveMissedTrial reports whether the machine may have applied the change and rolled it back without the server seeing either. That
// happens if the change itself stops the server. A rollback is possible after a reboot, or once the timer has expired.
func (d *decision) mayHaveMissedTrial(m *member) bool {
	return m.rebootedInTrial() || !d.now.Before(m.Status.Trial.ExpiresAt.Time)
}

// trialProblem returns why a machine is not known to be healthy, or "". That is a visible fault, or an observation that the server lacks.
func (d *decision) trialProblem(m *member) string {
	// A change such as a new time server may have made the bootstrap possible. Keep it, although the machine is not ready yet.
	if d.bootstrappedInTrial(m) && m.isUp() {
		return ""
	}
	// d.unhealthy ignores missing observations if a user has consented to that for the machine's operation. Use it only if this operation
	// is the change itself, because consent for a reboot, for example, must not confirm a change.
	if m.operation().Is(v1alpha1.OperationConfigure) {
		return cmp.Or(d.unhealthy(m), d.unseenControlPlane(m))
	}
	return cmp.Or(d.fault(m), d.unseen(m))
}

func (s *observedState) bootstrappedInTrial(m *member) bool {
	if m.Status.Trial == nil || !s.bootstrapped() {
		return false
	}
	return m.Status.Trial.StartedAt.Before(s.cluster.Status.Bootstrap.CompletedAt)
}

// advanceTrial confirms a change with which the machine stays healthy, and ends the recovery from a rollback.
func (d *decision) advanceTrial(m *member) {
	trial := m.Status.Trial
	if trial == nil {
		return
	}
	d.busy = d.busy || d.inTrial(m)
	if trial.RolledBackAt != nil {
		d.awaitRecovery(m)
		return
	}
	cause := d.trialProblem(m)
	runsChange := m.running.hash == trial.ConfigHash
	d.recordTrialHealth(trial, runsChange && cause == "")
	switch {
	case runsChange && m.desired.hash == trial.PreviousHash:
		// A user has undone the change. Send the previous configuration now, instead of waiting for the machine's timer.
		d.repeat(callOfTrial(callApply, m))
	case d.hasStayedHealthy(trial):
		last := d.repeat(callOfTrial(callConfirm, m))
		if last.failure != "" {
			cause = "the confirmation has failed: " + last.failure
		}
	}
	trial.Message = texts.ShortenBytes(cause, maxCause)
}

// awaitRecovery removes a trial that was rolled back, as soon as the machine stays healthy or the time for its recovery is over.
func (d *decision) awaitRecovery(m *member) {
	trial := m.Status.Trial
	d.recordTrialHealth(trial, d.trialProblem(m) == "")
	if d.hasStayedHealthy(trial) || !d.inTrial(m) {
		m.Status.Trial = nil
	}
}

// recordTrialHealth keeps HealthyAt at the start of the current period of uninterrupted health.
func (d *decision) recordTrialHealth(trial *v1alpha1.ConfigTrial, healthy bool) {
	if !healthy {
		trial.HealthyAt = nil
		return
	}
	trial.HealthyAt = cmp.Or(trial.HealthyAt, new(d.stamp()))
}

func (d *decision) hasStayedHealthy(trial *v1alpha1.ConfigTrial) bool {
	return trial.HealthyAt != nil && d.observedFor(minHealthyDuration, *trial.HealthyAt)
}

// callOfTrial returns a request to the machine. Its key has the start time of the trial, so that a later trial does not see the result.
func callOfTrial(kind callKind, m *member) call {
	return call{callKey: callKey{kind, m.Name, fmt.Sprint(m.Status.Trial.StartedAt.Unix())}, target: m}
}

// awaitTrial shows the state of a trial in the machine's operation. It fails the operation if the rollback is overdue, unless the machine
// is healthy and the trial's message reports no problem, because then the server is about to confirm the change.
func (d *decision) awaitTrial(m *member) {
	trial := m.Status.Trial
	m.operation().Change.HealthyAt = trial.HealthyAt
	aboutToConfirm := trial.HealthyAt != nil && trial.Message == ""
	if d.inTrial(m) || aboutToConfirm {
		d.show(m, describeTrial(trial))
		return
	}
	d.fail(m, withDetail("the server has seen no rollback", trial.Message))
}

func describeTrial(trial *v1alpha1.ConfigTrial) string {
	if trial.RolledBackAt != nil {
		return "waits until the machine has recovered from its rollback"
	}
	return withDetail("the machine tries a change, and rolls it back unless it is healthy within minutes", trial.Message)
}

// checkNoTrial is a changeCheck: it returns why a trial keeps the machine from getting a configuration, or "".
func checkNoTrial(s *observedState, m *member) string {
	trial := m.Status.Trial
	// A trial stays in the status after its time is over if no rollback was seen. It then only keeps the same configuration from being sent
	// again. Another configuration may be sent, so that an unhealthy machine can get a correction.
	desiredIsOnTrial := m.isTrialOf(m.desired.hash) && m.responds()
	if s.inTrial(m) || desiredIsOnTrial {
		return describeTrial(trial)
	}
	return ""
}

// trialBlocker makes the change of target wait while any machine may still roll back or is recovering. The cluster's lock is not enough for
// this, because a trial can last longer than the operation that held the lock. The repair of a broken target does not wait.
func (s *observedState) trialBlocker(target *member) *v1alpha1.Blocker {
	m := s.first(func(m *member) bool { return m.managed() && s.inTrial(m) })
	if m == nil || s.needsRepair(target) {
		return nil
	}
	return waitsForTrialOf(m)
}

// etcdTrialBlocker keeps even a repair from stopping a working etcd while another control plane may roll back. From Talos 1.15 on, a
// rollback can restart etcd, so two members would be down at once.
func (s *observedState) etcdTrialBlocker(target *member, kind v1alpha1.OperationType) *v1alpha1.Blocker {
	stopsEtcd := kind != v1alpha1.OperationConfigure || target.change.effect.RestartsEtcd
	other := s.first(func(m *member) bool {
		mayRollBack := s.inTrial(m) && m.Status.Trial.RolledBackAt == nil
		return m != target && m.controlPlane() && mayRollBack && render.IsAtLeast(m.version(), "v1.15.0")
	})
	if other == nil || !stopsEtcd || !target.runsEtcd() {
		return nil
	}
	return waitsForTrialOf(other)
}

func waitsForTrialOf(m *member) *v1alpha1.Blocker {
	return new(newBlocker(v1alpha1.ReasonWaitingForHealth, m.BlockerObject(), "TalosMachine "+m.title()+": "+describeTrial(m.Status.Trial)))
}
