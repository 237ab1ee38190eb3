package taloscluster

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/kubernetesupgrade"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// upgradeKubernetes advances a Kubernetes upgrade, and reports its start, failure and end as Events. The upgrade stores the new version in
// the cluster's status, for one component after the other. That changes the rendered configurations, which the machines then get like any
// other change.
func (d *decision) upgradeKubernetes() {
	if !render.Upgrading(d.cluster) {
		return
	}
	in := kubernetesupgrade.Input{Cluster: d.cluster, PausedBy: d.pausedBy, Now: d.stamp().Time, Work: d.workOnKubernetes}
	for _, m := range d.members {
		in.Machines = append(in.Machines, kubernetesupgrade.Machine{TalosMachine: m.TalosMachine, Target: m.desired.summary})
	}
	before := ptr.Deref(d.cluster.Status.Upgrade.Kubernetes, v1alpha1.UpgradeProgress{})
	isNew := kubernetesupgrade.IsNew(d.cluster)
	d.cluster.Status.Upgrade = kubernetesupgrade.Next(in)
	switch after := d.cluster.Status.Upgrade.Kubernetes; {
	case isNew:
		d.events = append(d.events, newEvent(corev1.EventTypeNormal, v1alpha1.ReasonOperationStep,
			"the upgrade to Kubernetes "+after.Version+" has started"))
	case after.Phase == before.Phase:
		// Only a new phase gets an Event.
	case after.Phase == v1alpha1.UpgradeFailed:
		d.events = append(d.events, newEvent(corev1.EventTypeWarning, v1alpha1.ReasonUpgradeFailed,
			fmt.Sprintf("the upgrade to Kubernetes %s has failed in step %s: %s", after.Version, after.Step, after.Message)))
	case after.Phase == v1alpha1.UpgradeComplete:
		d.events = append(d.events, newEvent(corev1.EventTypeNormal, v1alpha1.ReasonOperationCompleted, after.Message))
	}
}

// workOnKubernetes asks for a run of kubernetesupgrade.Work in the background, for a step that needs the network. It returns the outcome of
// the last run, or false if no run has produced one yet.
func (d *decision) workOnKubernetes() (kubernetesupgrade.Outcome, bool) {
	progress := d.cluster.Status.Upgrade.Kubernetes
	// The subject is part of the key under which the outcome is kept, so the outcome does not count for another spec, version or step.
	subject := fmt.Sprint(d.cluster.Generation, progress.Version, progress.Step)
	last := d.repeat(call{callKey: callKey{callKubernetes, progress.MachineName, subject}})
	return last.outcome, last.ended() && last.failure == ""
}
