package machinestate

import "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"

// recordSource keeps status.sourceHash in step with status.configHash. The sources are known only if they give that configuration now.
func (d *decision) recordSource() {
	switch {
	case d.desired.hash != "" && d.status.ConfigHash == d.desired.hash:
		d.status.SourceHash = d.desired.sourceHash
	case d.status.ConfigHash != d.machine.Status.ConfigHash:
		d.status.SourceHash = ""
	}
}

// targetHash returns the hash of the configuration that a machine should run. That is its last one if no user has changed its sources:
// a new version of fieldplane must not change machines by itself.
func (c desiredConfig) targetHash(status *v1alpha1.TalosMachineStatus) string {
	if c.sourceHash != "" && c.sourceHash == status.SourceHash {
		return status.ConfigHash
	}
	return c.hash
}

// renderingChanged sets UpToDate for a machine whose configuration only this version of fieldplane renders differently.
func (d *decision) renderingChanged() {
	d.status.Update = nil
	d.current("")
	if reasonOf(d.status, v1alpha1.ConditionUpToDate) == v1alpha1.ReasonUpToDate {
		d.set(v1alpha1.ReasonRenderingChanged, "this version of fieldplane renders the configuration differently. "+
			"The machine gets that with its next change. See the difference: "+d.command("config")+" --diff")
	}
}
