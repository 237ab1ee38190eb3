package taloscluster

import (
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// A rollback after a trial (see trial.go) suggests that the change is harmful. So the server records it in status.rollback of the machine,
// which keeps the change from all machines until a user reacts.

// recordRollback records that the machine has returned to its previous configuration. Unless a user wanted exactly that, it sets
// status.rollback and fails the operation that has sent the change.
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
		Message: texts.ShortenBytes(message, maxCause),
	}
	if m.operation().Is(v1alpha1.OperationConfigure) {
		d.fail(m, m.Status.Rollback.Message)
	}
}

// endRollback removes status.rollback when a user has reacted to the rollback, so that machines can get changes again.
func (d *decision) endRollback(m *member) {
	rollback := m.Status.Rollback
	if rollback == nil || m.desired.hash == "" {
		return
	}
	// An edit must change both hashes. A new version of fieldplane can change the rendered configuration without any edit, and an edit that
	// renders the same configuration has corrected nothing.
	edited := m.desired.sourceHash != rollback.SourceHash && m.desired.hash != rollback.ConfigHash
	// A user insists on the same change with "cluster resume", which increases ResumeCount, or by applying the change manually.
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

// checkNoRollback is a changeCheck: it returns why a rollback keeps the machine from getting a configuration, or "".
func checkNoRollback(s *observedState, m *member) string {
	if m.Status.Rollback == nil {
		return ""
	}
	return m.Status.Rollback.Message + s.adviceAfterRollback()
}

func (s *observedState) adviceAfterRollback() string {
	return ". Correct the configuration. To try it again instead, " + s.howToResume()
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
