package configuration

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
)

// Review returns the review of a machine that has the values of its approval. A missing cluster or Secret is a warning, because it may
// be created later.
func (r *Reader) Review(ctx context.Context, machine *v1alpha1.TalosMachine) (*v1alpha1.MachineReview, error) {
	cluster, err := r.client.TalosClusters(machine.Namespace).Get(ctx, machine.Spec.ClusterRef.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return review.Of(render.Input{Machine: machine}), nil
	case err != nil:
		return nil, unavailable(ctx, err, "the machine's TalosCluster could not be read")
	}
	secrets, problem, err := r.bundles.Load(ctx, cluster)
	if err != nil {
		return nil, unavailable(ctx, err, "the secrets bundle could not be read")
	}
	patches, err := r.bundles.Patches(ctx, cluster, machine)
	if err != nil {
		return nil, unavailable(ctx, err, "the patches could not be read")
	}
	result := review.Of(render.Input{Cluster: cluster, Machine: machine, Bundle: secrets, Secrets: patches})
	if problem != nil {
		result.Warnings = append(result.Warnings, v1alpha1.ReviewWarning{Reason: problem.Reason, Message: problem.Message})
	}
	return result, nil
}
