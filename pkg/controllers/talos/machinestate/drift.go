package machinestate

import (
	"bytes"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/shortlist"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// maxPaths is the number of paths that a message names.
const maxPaths = 8

// drift reports whether the machine runs the configuration that the server sent. The change may have been a necessary repair, so only an
// approver can decide to overwrite it.
func (d *decision) drift() {
	switch {
	case rebooting(d.status) && d.observed.configHash == "":
		// An accepted difference stays accepted while the machine reboots into the new configuration.
	case d.observed.configProblem != nil:
		d.unknownDrift("the server cannot read the machine's configuration: " + d.observed.configProblem.message)
	case d.observed.configHash == "":
		d.unknownDrift("the server cannot read the machine's configuration")
	case d.observed.configHash == d.status.ConfigHash && d.foreignStagedHash() != "":
		d.set(v1alpha1.ReasonChangedOnTheMachine, "the machine has another configuration for its next boot"+d.stagedDifferences)
		d.status.Drift = d.driftID()
	case d.observed.configHash == d.status.ConfigHash:
		d.status.Drift = ""
		d.set(v1alpha1.ReasonAsSent, "the machine runs the configuration that the server sent")
	default:
		d.set(v1alpha1.ReasonChangedOnTheMachine, "the machine runs a configuration that the server did not send"+d.differences)
		d.status.Drift = d.driftID()
	}
}

// foreignStagedHash returns the hash of a staged configuration that the server does not want, or "". An update would replace it.
func (d *decision) foreignStagedHash() string {
	hash := render.HashOf(d.observed.staged)
	update := d.status.Update
	ofUpdate := update != nil && hash == update.Hash
	if d.observed.staged == nil || hash == d.observed.configHash || hash == d.desired.hash || ofUpdate {
		return ""
	}
	return hash
}

func (d *decision) unknownDrift(message string) {
	d.status.Drift = ""
	d.set(v1alpha1.ReasonUnreadable, message)
}

// driftID identifies a difference. It includes the time at which the drift began.
// Otherwise an old acceptance would undo a repair that a user repeats.
func (d *decision) driftID() string {
	const length = 16
	since := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionDrifted).LastTransitionTime
	difference := fmt.Appendf(nil, "%s %s %s %d", d.observed.configHash, d.foreignStagedHash(), d.desired.hash, since.Unix())
	return render.HashOf(difference)[:length]
}

func (d *decision) driftAccepted() bool {
	return d.status.Drift != "" && d.status.Drift == d.machine.Spec.AcceptedDrift
}

func (d *decision) driftNotAccepted() {
	d.set(v1alpha1.ReasonDriftNotAccepted, "the machine has drifted, so it gets nothing. Add the difference to configPatches, "+
		"or overwrite it: "+d.command("accept-drift"))
}

// compare finds the differences between the wanted configuration and those of the machine.
func (in *input) compare(bundle *secrets.Bundle) {
	in.differences = differencesOf(in.desired.config, in.observed.config, bundle)
	in.stagedDifferences = differencesOf(in.desired.config, in.observed.staged, bundle)
}

// differencesOf returns the end of a message with the paths at which two configurations differ. It has no values, because all viewers read
// the message.
func differencesOf(want, seen []byte, bundle *secrets.Bundle) string {
	if want == nil || seen == nil || bytes.Equal(want, seen) {
		return ""
	}
	paths, err := setting.ChangedPaths(want, seen)
	if err != nil || len(paths) == 0 {
		return ""
	}
	return notice.Redacted(". It differs from the rendered one in "+shortlist.Join(paths, maxPaths), bundle)
}
