package talosmachine

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Reviewer lists everything that a machine gets if it is approved. The result contains no secrets.
type Reviewer interface {
	Review(ctx context.Context, machine *v1alpha1.TalosMachine) (*v1alpha1.MachineReview, error)
}

// Approval serves talosmachines/approval. The response to a dry run has status.review. A write with status.review.hash fails unless the
// review is still the same.
type Approval struct {
	*object.Subresource
	reviewer Reviewer
}

// Update changes the approval of a machine.
func (a *Approval) Update(ctx context.Context, name string, request rest.UpdatedObjectInfo,
	createValidation rest.ValidateObjectFunc, admit rest.ValidateObjectUpdateFunc, forceCreate bool, options *metav1.UpdateOptions,
) (runtime.Object, bool, error) {
	// Read the hash before the strategy restores the status.
	var reviewedHash string
	request = rest.WrapUpdatedObjectInfo(request, func(_ context.Context, obj, _ runtime.Object) (runtime.Object, error) {
		reviewedHash = ptr.Deref(obj.(*v1alpha1.TalosMachine).Status.Review, v1alpha1.MachineReview{}).Hash
		return obj, nil
	})

	isDryRun := dryrun.IsDryRun(options.DryRun)
	var review *v1alpha1.MachineReview
	// The review follows admission, which checks the verb approve, and refuses editors' changes of the cluster from then on.
	admitAndReview := func(ctx context.Context, obj, old runtime.Object) (err error) {
		if err := admit(ctx, obj, old); err != nil {
			return err
		}
		machine := obj.(*v1alpha1.TalosMachine)
		needsReview := isDryRun || reviewedHash != ""
		if !needsReview || !ptr.Deref(machine.Spec.Approved, false) {
			return nil
		}
		if review, err = a.reviewer.Review(ctx, machine); err != nil {
			return err
		}
		if reviewedHash != "" && reviewedHash != review.Hash {
			return apierrors.NewConflict(v1alpha1.Resource("talosmachines"), name,
				errors.New("status.review.hash is out of date: the machine, its cluster or a Secret changed. Review it again"))
		}
		return nil
	}

	obj, created, err := a.Subresource.Update(ctx, name, request, createValidation, admitAndReview, forceCreate, options)
	if err != nil || !isDryRun {
		return obj, created, err
	}
	reviewed := obj.(*v1alpha1.TalosMachine).DeepCopy()
	reviewed.Status.Review = review
	return reviewed, created, nil
}
