package taloscluster

import (
	"cmp"
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/effect"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// When a user edits a spec or a patch, machines need a new configuration. This file decides whether a machine needs such a change, checks
// whether the change may be sent, and prepares it with a dry run. An operation sends the change later.
//
// A change is live if the machine takes it without a reboot. Only the dry run shows that, so three predicates narrow it down:
//
//	withoutReboot  the change is needed, and no dry run has asked for a reboot
//	mayBeLive      in addition, nothing blocks it
//	isLive         in addition, the dry run has succeeded

// change is the difference between the configuration that a machine should run and the one that it runs. This file compares configurations
// by these hashes. An unknown hash is empty:
//
//	m.running.hash            what the machine runs now
//	m.desired.hash            what the server renders from the current specs and Secrets
//	status.ConfigHash         the last configuration from the server that the machine has taken
//	status.PendingConfigHash  a desired configuration that waits for a reboot
type change struct {
	// needed is true if the machine should get a configuration. Otherwise all other fields are empty.
	needed bool
	// blocker is why the machine cannot get the change now, or nil. needsUser is false if the blocker can end without a user's action.
	blocker   *v1alpha1.Blocker
	needsUser bool
	// prepared is true if all checks have passed, the machine has accepted a dry run, and it has pulled the new images.
	prepared bool
	// effect is what the change does to the machine. It is empty until the change is prepared.
	effect effect.Effect
	// needsReboot is true if a dry run has shown that the change needs a reboot. Before the first dry run, it is false.
	needsReboot bool
}

// withoutReboot reports whether a change is needed, and is not known to need a reboot.
func (c change) withoutReboot() bool { return c.needed && !c.needsReboot }

// mayBeLive reports whether nothing blocks a change, and it may turn out to be live: the machine takes a live change without a reboot.
func (c change) mayBeLive() bool { return c.withoutReboot() && c.blocker == nil }

// isLive reports whether a change can be sent without a reboot.
func (c change) isLive() bool { return c.mayBeLive() && c.prepared }

// proceedsWithoutUser reports whether the machine will get a change without any action of a user. A user must request each reboot, and must
// remove the blockers that set needsUser.
func (c change) proceedsWithoutUser() bool { return c.withoutReboot() && !c.needsUser }

// recordConfiguration updates the status of a machine from the configuration that it runs.
func (d *decision) recordConfiguration(m *member) {
	status := &m.Status
	d.recordComponents(m)
	status.ClusterNetwork = cmp.Or(m.running.summary.Network, status.ClusterNetwork)
	// Accept the running configuration as the server's own if the server wants it: a user may have applied it manually, or the record of
	// the request was lost. A configuration on trial does not count yet, because the machine may roll it back.
	wanted := m.running.hash == m.desired.hash || m.running.hash == m.operation().ConfigHash()
	lasting := m.running.hash != "" && !m.isTrialOf(m.running.hash)
	if wanted && lasting {
		status.ConfigHash = m.running.hash
	}
	d.recordBundle(m)
	// SourceHash identifies the specs and Secrets from which ConfigHash was rendered. If the current specs and Secrets give ConfigHash,
	// store their hash. If ConfigHash has just changed to anything else, its sources are unknown.
	switch {
	case m.desired.hash != "" && status.ConfigHash == m.desired.hash:
		status.SourceHash = m.desired.sourceHash
	case status.ConfigHash != m.stored.Status.ConfigHash:
		status.SourceHash = ""
	}
}

// targetHash returns the hash of the configuration that a machine should run. A new version of fieldplane may render the same specs
// differently, and that must not change any machine. So the machine keeps the configuration that it has until its specs, their Secrets or
// the bundle change.
func (d *decision) targetHash(m *member) string {
	sameSources := m.desired.sourceHash != "" && m.desired.sourceHash == m.Status.SourceHash
	if sameSources && m.Status.Configuration.BundleHash == d.bundleHash {
		return m.Status.ConfigHash
	}
	return m.desired.hash
}

// findChange decides whether a machine needs a change, and what blocks it.
func (d *decision) findChange(m *member) {
	status := &m.Status
	differs := status.Drift != "" || d.targetHash(m) != status.ConfigHash
	// A rendering error or an unfinished trial counts as a needed change too, so that the checks report it as a blocker.
	unsettled := m.desired.problem != "" || status.Trial != nil
	m.change.needed = differs || unsettled
	if m.change.needed {
		// Begin with the stored result of the last dry run, because no new one is available while the machine or the server restarts.
		m.change.needsReboot = status.PendingConfigHash != "" && status.PendingConfigHash == m.desired.hash
		d.prepareChange(m)
		d.noteManifestChange(m)
	}
	status.Blockers = nil
	status.PendingConfigHash = ""
	if m.change.blocker != nil {
		status.Blockers = append(status.Blockers, *m.change.blocker)
	}
	// Ask for a reboot only if the user has no other problem to solve first.
	if m.change.needsReboot && !m.change.needsUser {
		status.PendingConfigHash = m.desired.hash
		status.Blockers = append(status.Blockers, newBlocker(v1alpha1.ReasonRebootRequired, nil, d.explainReboot(m)))
	}
}

// prepareChange runs the checks of a change. If all pass, it requests a dry run, which shows whether the change needs a reboot.
func (d *decision) prepareChange(m *member) {
	for _, precondition := range changeChecks() {
		if message := precondition.check(d.observedState, m); message != "" {
			m.change.blocker = problem(precondition.reason, message)
			m.change.needsUser = precondition.needsUser
			return
		}
	}
	// The key of the call has both hashes and the version of Talos, so the dry run is repeated when one of them changes.
	// The call runs in the background, so last is empty until a later reconcile gets its result.
	last := d.repeat(call{callKey: callKey{callPrepare, m.Name, m.running.hash + m.desired.hash + m.version()}, target: m})
	switch {
	case last.failure != "":
		m.change.blocker = problem(cmp.Or(last.reason, v1alpha1.ReasonMachineBusy), last.failure)
		m.change.needsUser = last.reason == v1alpha1.ReasonRefused || last.reason == v1alpha1.ReasonChangeRefused
	case last.ended():
		m.change.prepared = true
		m.change.effect = last.effect
		m.change.needsReboot = last.needsReboot
	}
}

// explainReboot returns why a change needs a reboot. The command comes last, so that users can copy it.
func (d *decision) explainReboot(m *member) string {
	cause := "the changed configuration needs a reboot"
	if m.change.effect.Class == kinds.NeedsReboot {
		cause += ". " + d.describe(m.change.effect)
	}
	return texts.ShortenBytes(cause, maxCause) + ". To reboot: " + d.command("machine reboot "+m.title())
}

// describe names the fields of a change that have its strongest effect, such as a reboot. It shows no values.
func (s *observedState) describe(found effect.Effect) string {
	decisive := xslices.Filter(found.Changes, func(part effect.Change) bool { return part.Class == found.Class })
	texts := xslices.Map(decisive, effect.Change.String)
	return notice.Redacted(shortlist.JoinWith(slices.Compact(texts), maxNamed, "; "), s.bundle)
}
