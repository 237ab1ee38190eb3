package plugintest

import (
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

// IsReview reports whether a request is the dry run of an approval.
func IsReview(action clienttesting.Action) bool {
	return action.GetSubresource() == "approval" && isDryRun(action)
}

// reviewApproval handles the dry run of an approval, and refuses an approval that is not valid or whose review is out of date.
func (s *Session) reviewApproval(action clienttesting.Action) (bool, runtime.Object, error) {
	machine := action.(clienttesting.UpdateAction).GetObject().DeepCopyObject().(*v1alpha1.TalosMachine)
	found, _ := s.Client.Tracker().Get(action.GetResource(), machine.Namespace, machine.Name)
	previous, exists := found.(*v1alpha1.TalosMachine)
	if !exists || action.GetSubresource() != "approval" {
		return false, nil, nil
	}
	// Some tests store machines that are not valid.
	errs := talosrules.ValidateTalosMachineUpdate(machine, previous)
	if len(errs) > len(talosrules.ValidateTalosMachineUpdate(previous, previous)) {
		return true, nil, apierrors.NewInvalid(v1alpha1.Kind("TalosMachine"), machine.Name, errs)
	}
	if machine.Status.Review == nil {
		return false, nil, nil
	}
	clusters := v1alpha1.SchemeGroupVersion.WithResource("talosclusters")
	stored, _ := s.Client.Tracker().Get(clusters, machine.Namespace, machine.Spec.ClusterRef.Name)
	cluster, _ := stored.(*v1alpha1.TalosCluster)
	reviewedHash := machine.Status.Review.Hash
	machine.Status.Review = review.Of(render.Input{Cluster: cluster, Machine: machine})
	review.Complete(machine.Status.Review, previous, machine)
	if reviewedHash != "" && reviewedHash != machine.Status.Review.Hash {
		return true, nil, apierrors.NewConflict(v1alpha1.Resource("talosmachines"), machine.Name, errors.New("out of date"))
	}
	return IsReview(action), machine, nil
}
