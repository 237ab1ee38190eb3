package taloscluster

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// A healthy machine gets a change in Talos's mode TRY, and rolls it back unless the server confirms it in time. Meanwhile it must get no
// other configuration: a second TRY would make the change the target of the rollback, and any other mode cancels the timer. Up to
// Talos 1.13, even a dry run does that.
//
// A trial is stored in status.trial, and normally takes one of two courses:
//
//	sent → healthy for minHealthyTime → the server confirms by sending the configuration again → the trial is removed
//	sent → not confirmed by ExpiresAt → the machine rolls back → the machine recovers → the trial is removed
//
// The second course leaves status.rollback behind, which stops the rollout until a user acts. Configurations are compared by hash:
// m.running.hash is the one that the machine runs, and m.desired.hash the one that the specs ask for. An empty hash means unknown.
//
// The trial is not part of the operation, because the timer also runs if a user replaces the operation or withdraws the approval.

// The timeouts of a trial. docs/reference/real-talos.md has the measurements.
const (
	trialTime             = 5 * time.Minute
	controlPlaneTrialTime = 8 * time.Minute
)

func timeoutOf(trial *v1alpha1.ConfigTrial) time.Duration {
	return trial.ExpiresAt.Sub(trial.StartedAt.Time)
}

// beginTrial adds a trial to the change that is about to be sent, if a rollback would lead to a healthy machine.
func (d *decision) beginTrial(m *member) (begun bool) {
	change := m.operation().Change
	unhealthy := change.Repair || d.trialProblem(m) != ""
	// Use no trial if the machine already has this configuration, because neither a rollback nor a confirmation could be observed.
	hasChange := change.ConfigHash == m.running.hash || change.ConfigHash == m.nextBootHash()
	if unhealthy || hasChange {
		return false
	}
	timeout := trialTime
	if change.RestartsControlPlane {
		timeout = controlPlaneTrialTime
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
// a rollback is expected until 12:06, which is the expiry plus reactionTime. If the server sees the rollback at 12:05, the machine gets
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
	return s.now.Sub(trial.ExpiresAt.Time) < reactionTime
}

// recordTrial stores what the running configuration shows about a trial.
func (d *decision) recordTrial(m *member) {
	trial := m.Status.Trial
	switch {
	case trial == nil || m.running.hash == "": // There is nothing to compare.
	// The trial has succeeded: the machine runs the change, and will no longer roll it back.
	case m.running.hash == trial.ConfigHash && d.keepsChange(m):
		m.Status.ConfigHash = trial.ConfigHash
		m.Status.Trial = nil
	// The trial is in progress. Remember that the change has arrived, to tell a later rollback from a lost request.
	case m.running.hash == trial.ConfigHash:
		trial.Applied = true
	case m.running.hash != trial.PreviousHash:
		m.Status.Trial = nil // Another configuration has cancelled the timer.
	// In the remaining cases, the machine runs its previous configuration.
	case trial.RolledBackAt != nil: // The rollback is already recorded.
	case trial.Applied || d.mayHaveMissedTrial(m):
		d.recordRollback(m)
	// The change was never seen, and can no longer arrive. The boot ID must be known, because a reboot could have undone the change.
	case m.bootID != "" && m.observedAt.Sub(trial.StartedAt.Time) >= settleTime:
		m.Status.Trial = nil // The request was lost.
	}
}

// keepsChange reports whether the machine has saved a configuration during its trial, which cancels the timer. Call it while the machine
// runs the change.
func (d *decision) keepsChange(m *member) bool {
	if m.running.next != nil {
		return m.nextBootHash() != m.Status.Trial.NextBootHash
	}
	// Talos reports no saved configuration after a boot, or before version 1.10. Then the proof is an answered confirmation, or that the
	// change has survived a reboot.
	sent := d.resultOf(callOfTrial(callConfirm, m).callKey)
	answered := sent.ended() && sent.failure == ""
	return answered || m.rebootedInTrial()
}

func (m *member) rebootedInTrial() bool {
	before := m.Status.Trial.BootID
	known := before != "" && m.bootID != ""
	return known && m.bootID != before
}

// mayHaveMissedTrial reports whether the machine can have rolled back unobserved. The change itself may have stopped the server.
func (d *decision) mayHaveMissedTrial(m *member) bool {
	return m.rebootedInTrial() || !d.now.Before(m.Status.Trial.ExpiresAt.Time)
}

func (d *decision) recordRollback(m *member) {
	trial := m.Status.Trial
	trial.RolledBackAt = new(d.stamp())
	trial.HealthyAt = nil
	if m.desired.hash == trial.PreviousHash {
		d.cancelChange(m) // A user has undone it.
		return
	}
	message := "the machine has rolled back the change, because the server could not confirm its health"
	if m.rebootedInTrial() {
		message += " before a reboot"
	}
	if trial.Message != "" {
		message += ". Last seen: " + trial.Message
	}
	m.Status.Rollback = &v1alpha1.ConfigRollback{
		ConfigHash: trial.ConfigHash, SourceHash: trial.SourceHash, ResumeCount: d.cluster.Status.ResumeCount,
		Message: notice.Cut(message, maxCause),
	}
	if m.operation().Is(v1alpha1.OperationConfigure) {
		d.fail(m, m.Status.Rollback.Message)
	}
}

// endRollback forgets a rollback when a user has edited or repeated the change. A new version of fieldplane alone does not end it.
func (d *decision) endRollback(m *member) {
	rollback := m.Status.Rollback
	if rollback == nil || m.desired.hash == "" {
		return
	}
	edited := m.desired.sourceHash != rollback.SourceHash && m.desired.hash != rollback.ConfigHash
	repeated := d.cluster.Status.ResumeCount != rollback.ResumeCount || m.running.hash == rollback.ConfigHash
	if !edited && !repeated {
		return
	}
	m.Status.Rollback = nil
	d.cancelChange(m)
}

func (d *decision) cancelChange(m *member) {
	if m.operation().Is(v1alpha1.OperationConfigure) {
		d.cancel(m)
	}
}

// trialProblem returns why a machine is not known to be healthy, or "". A user's consent can waive missing observations, but only if it
// was given for the change itself. With any other operation, the machine must have no fault and be fully observed.
func (d *decision) trialProblem(m *member) string {
	// A change such as a new time server may have made the bootstrap possible. Keep it, although the machine is not ready yet.
	if d.bootstrappedInTrial(m) && m.isUp() {
		return ""
	}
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
	cause := d.trialProblem(m)
	rolledBack := trial.RolledBackAt != nil
	runsChange := m.running.hash == trial.ConfigHash
	awaitsHealth := rolledBack || runsChange
	if awaitsHealth && cause == "" {
		trial.HealthyAt = cmp.Or(trial.HealthyAt, new(d.stamp()))
	} else {
		trial.HealthyAt = nil
	}
	// HealthyAt is the start of the current period of uninterrupted health. That period must last for minHealthyTime.
	healthy := trial.HealthyAt != nil && d.observedFor(minHealthyTime, *trial.HealthyAt)
	if rolledBack {
		if healthy || !d.inTrial(m) {
			m.Status.Trial = nil
		}
		return
	}
	switch {
	case runsChange && m.desired.hash == trial.PreviousHash:
		// A user has undone the change. Send the previous configuration now, instead of waiting for the machine's timer.
		d.repeat(callOfTrial(callApply, m))
	case healthy:
		if failure := d.repeat(callOfTrial(callConfirm, m)).failure; failure != "" {
			cause = "the confirmation has failed: " + failure
		}
	}
	trial.Message = notice.Cut(cause, maxCause)
}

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
	expiry := trial.ExpiresAt.UTC().Format(time.RFC3339)
	return withDetail("the machine tries a change, and rolls it back at "+expiry+" unless it is healthy", trial.Message)
}

// hasNoTrial is a changeCheck: it returns why a trial keeps the machine from getting a configuration, or "".
func hasNoTrial(s *observedState, m *member) string {
	trial := m.Status.Trial
	// An overdue trial blocks only its own configuration, so that an unhealthy machine can still get a correction.
	awaitsHealth := m.isTrialOf(m.desired.hash) && m.answers()
	if s.inTrial(m) || awaitsHealth {
		return describeTrial(trial)
	}
	return ""
}

// hasNoRollback is a changeCheck: it returns why a rollback keeps the machine from getting a configuration, or "".
func hasNoRollback(s *observedState, m *member) string {
	if m.Status.Rollback == nil {
		return ""
	}
	return m.Status.Rollback.Message + s.adviceAfterRollback()
}

func (s *observedState) adviceAfterRollback() string {
	return ". Correct the configuration, or try it again: " + s.command("cluster resume "+s.cluster.Name)
}

func hasRolledBack(m *member) bool { return m.managed() && m.Status.Rollback != nil }

// rollbackBlocker keeps a change that was rolled back from the other machines.
func (s *observedState) rollbackBlocker() *v1alpha1.Blocker {
	m := s.first(hasRolledBack)
	if m == nil {
		return nil
	}
	return new(newBlocker(v1alpha1.ReasonChangeUnverified, m.BlockerObject(),
		"the rollout has stopped, because TalosMachine "+m.title()+" has rolled back a change"+s.adviceAfterRollback()))
}

// trialBlocker lets a change wait for a trial that has outlasted its operation.
func (s *observedState) trialBlocker(target *member) *v1alpha1.Blocker {
	m := s.first(func(m *member) bool { return m.managed() && s.inTrial(m) })
	if m == nil || s.needsRepair(target) {
		return nil
	}
	return new(newBlocker(v1alpha1.ReasonWaitingForHealth, m.BlockerObject(), "TalosMachine "+m.title()+": "+describeTrial(m.Status.Trial)))
}
