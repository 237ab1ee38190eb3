package taloscluster

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/kubernetesupgrade"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// The configuration of a control plane results in Kubernetes manifests, such as those of CoreDNS and the network plugin. Talos creates
// their objects once, but never updates or deletes them. So an edit of these manifests has no effect on existing objects. The server only
// reports the difference, because applying the manifests could restart the network plugin on all Nodes.

// noteManifestChange sets status.manifestsChanged before a change of manifests is sent, so that checkManifests compares them later. It does
// not during a Kubernetes upgrade, which applies the manifests itself.
func (d *decision) noteManifestChange(m *member) {
	needsManualUpdate := d.bootstrapped() && !render.Upgrading(d.cluster)
	if m.change.effect.ChangesManifests && needsManualUpdate {
		m.Status.ManifestsChanged = true
	}
}

// checkManifests returns the condition UpToDate while changed manifests are not seen in effect, and otherwise nil.
func (d *decision) checkManifests(m *member) *metav1.Condition {
	if !m.Status.ManifestsChanged {
		return nil
	}
	switch last := d.repeat(call{callKey: callKey{callCompare, m.Name, m.running.hash}, target: m}); {
	case !last.ended():
		return &metav1.Condition{Status: no, Reason: v1alpha1.ReasonUpdating, Message: "the server compares the manifests with the cluster"}
	case last.failure != "":
		return &metav1.Condition{
			Status: unknown, Reason: v1alpha1.ReasonNotObserved, Message: "the server cannot compare the manifests: " + last.failure,
		}
	case len(last.outdated) > 0:
		return &metav1.Condition{
			Status: no, Reason: v1alpha1.ReasonManifestsNotApplied,
			Message: "Talos does not update objects, and these differ from its manifests: " + shortlist.Join(last.outdated, maxNamed) +
				". Edit them with kubectl, or wait for the next upgrade of Kubernetes. Talos does not replace a deleted object",
		}
	}
	m.Status.ManifestsChanged = false
	return nil
}

func (o Options) compareManifests(ctx context.Context, s *observedState, m *member) result {
	outdated, err := kubernetesupgrade.OutdatedObjects(ctx, o.forKubernetesUpgrade(), s.cluster, m.TalosMachine, s.bundle)
	if err != nil {
		return result{failure: err.Error(), pause: waitingInterval}
	}
	return result{outdated: outdated, pause: restInterval}
}
