package taloscluster

import (
	"bytes"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// maxPaths is the number of paths that a message names.
	maxPaths = 8

	cannotRead = "the server cannot read the machine's configuration"
)

// setDrift sets the condition Drifted and status.drift. A manual edit, for example with talosctl, may have been a necessary repair, so only
// an approver can decide to overwrite it.
func (d *decision) setDrift(m *member) {
	switch {
	case m.running.hash == "":
		d.setUnknownDrift(m, withDetail(cannotRead, m.configProblem))
	case m.externalRunningHash() != "":
		d.setDrifted(m, "the machine runs a configuration that the server did not send", m.running.config)
	case m.externalStagedHash() != "":
		d.setDrifted(m, "the machine has another configuration for its next boot", m.running.staged)
	default:
		m.Status.Drift = ""
		d.setCondition(m, v1alpha1.ConditionDrifted, no, v1alpha1.ReasonAsExpected,
			"the machine runs the configuration that the server sent")
	}
}

func (d *decision) setUnknownDrift(m *member, message string) {
	m.Status.Drift = ""
	d.setCondition(m, v1alpha1.ConditionDrifted, unknown, v1alpha1.ReasonNotObserved, message)
}

// setDrifted sets the condition Drifted and the hash status.drift. A user copies the hash to spec.acceptedDrift to let the server overwrite
// the difference. The hash includes the time at which the drift began, so that an old acceptance does not cover the same edit again.
func (d *decision) setDrifted(m *member, message string, seen []byte) {
	const hashDigits = 16
	d.setCondition(m, v1alpha1.ConditionDrifted, yes, v1alpha1.ReasonChangedOnTheMachine, message+d.differences(m.desired.config, seen))
	since := meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionDrifted).LastTransitionTime
	// One edit has the same hash whether it is staged, running or both. The server reads the two in separate calls, so it can see an edit
	// as staged first, and an acceptance must remain valid after the next read.
	edits := m.externalRunningHash() + m.externalStagedHash()
	difference := fmt.Appendf(nil, "%s %s %d", edits, m.desired.hash, since.Unix())
	m.Status.Drift = render.HashOf(difference)[:hashDigits]
}

// externalRunningHash returns the hash of the running configuration, if the server did not send it. Otherwise it is "".
func (m *member) externalRunningHash() string {
	if m.running.hash == m.Status.ConfigHash || m.isTrialOf(m.running.hash) {
		return ""
	}
	return m.running.hash
}

// externalStagedHash returns the hash of the configuration for the machine's next boot, if the server does not want it. Otherwise it is "".
func (m *member) externalStagedHash() string {
	if m.running.staged == nil {
		return ""
	}
	hash := render.HashOf(m.running.staged)
	// A change on trial is not saved for the next boot, so the configuration from before the trial is expected there.
	if m.isTrialOf(m.running.hash) && hash == m.Status.Trial.NextBootHash {
		return ""
	}
	wantedByServer := hash == m.desired.hash || hash == m.operation().ConfigHash()
	if hash == m.running.hash || wantedByServer {
		return ""
	}
	return hash
}

// differences returns the end of a message with the paths at which two configurations differ. It has no values, because they may be secret,
// and every user who can read the machine sees the message.
func (s *observedState) differences(want, seen []byte) string {
	if want == nil || bytes.Equal(want, seen) {
		return ""
	}
	paths, err := setting.ChangedPaths(want, seen)
	if err != nil || len(paths) == 0 {
		return ""
	}
	return notice.Redacted(". It differs from the rendered one in "+shortlist.Join(paths, maxPaths), s.bundle)
}
