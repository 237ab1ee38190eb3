package talos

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
	machinereview "github.com/fieldplane/fieldplane/pkg/talos/review"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
)

// Reviewer lists everything that a machine gets if it is approved. The result contains no secrets.
type Reviewer interface {
	Review(ctx context.Context, machine *v1alpha1.TalosMachine) (*v1alpha1.MachineReview, error)
}

// reviewCheck makes sure that approvers approve what they have seen. An approver first gets a review by a dry run, and then sends its hash
// in status.review.hash. The check renders the review again and compares the hashes.
type reviewCheck struct {
	reviewer Reviewer
	sentHash string
}

// readHash keeps the hash of a sent machine. Call it before the strategy replaces the status.
func (c *reviewCheck) readHash(sent runtime.Object) {
	c.sentHash = ptr.Deref(sent.(*v1alpha1.TalosMachine).Status.Review, v1alpha1.MachineReview{}).Hash
}

// wrap returns an update that calls readHash.
func (c *reviewCheck) wrap(request rest.UpdatedObjectInfo) rest.UpdatedObjectInfo {
	return rest.WrapUpdatedObjectInfo(request, func(_ context.Context, obj, _ runtime.Object) (runtime.Object, error) {
		c.readHash(obj)
		return obj, nil
	})
}

// review renders the review of a machine. It returns a 409 if the write has the hash of a different review. Call it after admission, for
// two reasons. Admission checks the approve verb. It also blocks changes of the cluster by users who may not approve, so they cannot change
// the result before the approval is stored.
func (c *reviewCheck) review(ctx context.Context, machine *v1alpha1.TalosMachine) (*v1alpha1.MachineReview, error) {
	review, err := c.reviewer.Review(ctx, machine)
	if err != nil {
		return nil, err
	}
	if c.sentHash != "" && c.sentHash != review.Hash {
		return nil, apierrors.NewConflict(v1alpha1.Resource("talosmachines"), machine.Name,
			errors.New("status.review.hash is out of date: the machine, its cluster or a Secret changed. Review it again"))
	}
	return review, nil
}

// verify checks the hash in a write to the main resource, but only if the write approves the machine or changes its approved spec. It
// ignores the hash in other writes, for two reasons:
//   - Users without the verb approve can make such writes. The hash depends on Secrets, so these users could guess a Secret, send the
//     resulting hash, and learn from the response whether the guess is right.
//   - Users must be able to apply an unchanged manifest again, even if its hash has become outdated.
func (c *reviewCheck) verify(ctx context.Context, machine, stored *v1alpha1.TalosMachine) error {
	// Ignore the endpoint, because users without the approve verb can have the permission to change it.
	approves := v1alpha1.IsApproved(machine) && len(difference.Fields(stored.Spec, machine.Spec, "endpoint")) > 0
	if c.sentHash == "" || !approves {
		return nil
	}
	_, err := c.review(ctx, machine)
	return err
}

// afterCreateAdmission returns a function that admits a new machine and then calls verify.
func (c *reviewCheck) afterCreateAdmission(admit rest.ValidateObjectFunc) rest.ValidateObjectFunc {
	return func(ctx context.Context, obj runtime.Object) error {
		if err := admit(ctx, obj); err != nil {
			return err
		}
		return c.verify(ctx, obj.(*v1alpha1.TalosMachine), &v1alpha1.TalosMachine{})
	}
}

// Machines serves talosmachines. An approval with status.review.hash fails unless the review is still the same.
type Machines struct {
	*object.REST
	reviewer Reviewer
}

// Create stores a new machine.
func (m *Machines) Create(
	ctx context.Context, obj runtime.Object, admit rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	check := &reviewCheck{reviewer: m.reviewer}
	check.readHash(obj)
	return m.REST.Create(ctx, obj, check.afterCreateAdmission(admit), options)
}

// Update changes a machine. For server-side apply, it also creates one.
func (m *Machines) Update(ctx context.Context, name string, request rest.UpdatedObjectInfo,
	admitNew rest.ValidateObjectFunc, admit rest.ValidateObjectUpdateFunc, forceCreate bool, options *metav1.UpdateOptions,
) (runtime.Object, bool, error) {
	check := &reviewCheck{reviewer: m.reviewer}
	admitAndVerify := func(ctx context.Context, obj, old runtime.Object) error {
		if err := admit(ctx, obj, old); err != nil {
			return err
		}
		return check.verify(ctx, obj.(*v1alpha1.TalosMachine), old.(*v1alpha1.TalosMachine))
	}
	return m.REST.Update(ctx, name, check.wrap(request), check.afterCreateAdmission(admitNew), admitAndVerify, forceCreate, options)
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
	check := &reviewCheck{reviewer: a.reviewer}
	isDryRun := dryrun.IsDryRun(options.DryRun)
	var review *v1alpha1.MachineReview
	admitAndReview := func(ctx context.Context, obj, old runtime.Object) (err error) {
		if err := admit(ctx, obj, old); err != nil {
			return err
		}
		machine := obj.(*v1alpha1.TalosMachine)
		needsReview := isDryRun || check.sentHash != ""
		if !needsReview || !v1alpha1.IsApproved(machine) {
			return nil
		}
		if review, err = check.review(ctx, machine); err != nil {
			return err
		}
		review.Renewal = machinereview.RenewalOf(old.(*v1alpha1.TalosMachine), machine)
		return nil
	}

	obj, created, err := a.Subresource.Update(ctx, name, check.wrap(request), createValidation, admitAndReview, forceCreate, options)
	if err != nil || !isDryRun {
		return obj, created, err
	}
	reviewed := obj.(*v1alpha1.TalosMachine).DeepCopy()
	reviewed.Status.Review = review
	return reviewed, created, nil
}
