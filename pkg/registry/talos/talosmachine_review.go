package talos

import (
	"cmp"
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"
	"k8s.io/apiserver/pkg/warning"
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

// warningTimeout limits the review for the warnings of a write. That write is already stored.
const warningTimeout = 3 * time.Second

// reviewCheck makes sure that approvers know what they approve. It belongs to one request. An approver can get a review by a dry run, and
// then send its hash in status.review.hash. The check renders the review again and compares the hashes. An approver who sends no hash gets
// warnings instead.
type reviewCheck struct {
	reviewer Reviewer
	// toApproval is true for a request to talosmachines/approval, which always needs the approve verb. showsReview is true for its dry run.
	toApproval, showsReview bool
	// sent is status.review of the request, or nil.
	sent *v1alpha1.MachineReview
	// machine and stored are the result and the previous version of the admitted write. review is nil unless the write needed one.
	machine, stored *v1alpha1.TalosMachine
	review          *v1alpha1.MachineReview
}

type reviewCheckKey struct{}

// attachTo returns a context in which the strategy finds the check.
func (c *reviewCheck) attachTo(ctx context.Context) context.Context {
	return context.WithValue(ctx, reviewCheckKey{}, c)
}

// isReviewed reports whether the approver has seen a review of a write. The strategy calls it before the hash is verified. It can still
// rely on the result, because a write with a wrong hash fails.
func isReviewed(ctx context.Context, machine, stored *v1alpha1.TalosMachine) bool {
	c, ok := ctx.Value(reviewCheckKey{}).(*reviewCheck)
	if !ok || c.sent == nil || !v1alpha1.SpecApproves(machine) {
		return false
	}
	// A dry run with an empty status.review asks for the review that its user is about to see.
	hasReview := c.sent.Hash != "" || c.showsReview
	// Ignore the hash in other writes, for two reasons:
	//   - Users without the verb approve can make them. The hash depends on Secrets, so these users could guess a Secret, send the
	//     resulting hash, and learn from the response whether the guess is right.
	//   - Users must be able to apply an unchanged manifest again, even if its hash has become outdated.
	return hasReview && (c.toApproval || grantsOrWidens(machine, stored))
}

// grantsOrWidens reports whether a write approves a machine, or changes its approved spec. Only approvers can make such a write.
func grantsOrWidens(machine, stored *v1alpha1.TalosMachine) bool {
	var ignored []string
	if v1alpha1.IsConfigured(stored) {
		// The permission for endpoints is enough to change the endpoint. Accepting drift only restores what was approved.
		ignored = []string{"endpoint", "acceptedDrift"}
	}
	return v1alpha1.SpecApproves(machine) && len(difference.Fields(stored.Spec, machine.Spec, ignored...)) > 0
}

// readSent keeps the review of a sent machine. Call it before the strategy replaces the status.
func (c *reviewCheck) readSent(_ context.Context, sent, _ runtime.Object) (runtime.Object, error) {
	c.sent = sent.(*v1alpha1.TalosMachine).Status.Review
	return sent, nil
}

// afterCreate returns a function that admits a new machine and then calls verify.
func (c *reviewCheck) afterCreate(admit rest.ValidateObjectFunc) rest.ValidateObjectFunc {
	return func(ctx context.Context, obj runtime.Object) error {
		if err := admit(ctx, obj); err != nil {
			return err
		}
		return c.verify(ctx, obj.(*v1alpha1.TalosMachine), &v1alpha1.TalosMachine{})
	}
}

// afterUpdate returns a function that admits a changed machine and then calls verify.
func (c *reviewCheck) afterUpdate(admit rest.ValidateObjectUpdateFunc) rest.ValidateObjectUpdateFunc {
	return func(ctx context.Context, obj, old runtime.Object) error {
		if err := admit(ctx, obj, old); err != nil {
			return err
		}
		return c.verify(ctx, obj.(*v1alpha1.TalosMachine), old.(*v1alpha1.TalosMachine))
	}
}

// verify returns a 409 if a write has the hash of a different review. Call it after admission, for two reasons. Admission checks the
// approve verb. It also blocks changes of the cluster by users who may not approve, so they cannot change the result before the approval is
// stored.
func (c *reviewCheck) verify(ctx context.Context, machine, stored *v1alpha1.TalosMachine) (err error) {
	c.machine = machine.DeepCopy()
	c.stored = stored.DeepCopy()
	reviewed := isReviewed(ctx, machine, stored)
	asksForReview := c.showsReview && v1alpha1.SpecApproves(machine)
	if !reviewed && !asksForReview {
		return nil
	}
	if c.review, err = c.reviewer.Review(ctx, c.requested()); err != nil {
		return err
	}
	machinereview.Complete(c.review, c.stored, c.requested())
	if reviewed && c.sent.Hash != "" && c.sent.Hash != c.review.Hash {
		return apierrors.NewConflict(v1alpha1.Resource("talosmachines"), machine.Name,
			errors.New("status.review.hash is out of date: the machine, its cluster or a Secret changed. Review it again"))
	}
	return nil
}

// requested returns the admitted machine with its stored status, so that its review does not depend on a sent hash.
func (c *reviewCheck) requested() *v1alpha1.TalosMachine {
	requested := *c.machine
	requested.Status = c.stored.Status
	return &requested
}

// warn adds the warnings for a successful write that approves without a review.
func (c *reviewCheck) warn(ctx context.Context) {
	// The machine is nil if the write has completed a deletion.
	if c.machine == nil || !v1alpha1.SpecApproves(c.machine) || isReviewed(ctx, c.machine, c.stored) {
		return
	}
	grants := grantsOrWidens(c.machine, c.stored)
	renewal := machinereview.MissingRenewal(c.machine)
	// A manifest is applied again and again. But a user who writes the approval subresource expects an effect, even without a change.
	if renewal != "" && (grants || c.toApproval) {
		warning.AddWarning(ctx, "", renewal)
	}
	installDisk := ptr.Deref(c.machine.Status.Approval, v1alpha1.MachineApproval{}).InstallDisk
	hashAllowsInstallation := c.showsReview && !v1alpha1.IsConfigured(c.machine)
	switch {
	case renewal != "" && c.showsReview:
		// The response has a hash, which approves more than this write. Describe what the hash approves.
		warning.AddWarning(ctx, "", "with the hash, "+machinereview.Summary(c.machine, cmp.Or(c.review.InstallDisk, installDisk)))
		warn(ctx, machinereview.Problems(c.review))
	case (grants || hashAllowsInstallation) && deservesSummary(c.machine, c.stored):
		warning.AddWarning(ctx, "", machinereview.Summary(c.machine, installDisk))
		warn(ctx, machinereview.Roles(c.stored, c.machine, installDisk))
		warn(ctx, c.problems(ctx))
	case grants && v1alpha1.IsWiped(c.machine):
		// The response in maintenance mode may be from another machine. This one then returns with its configuration, and gets new roles.
		warn(ctx, machinereview.Roles(c.stored, c.machine, installDisk))
	}
}

// problems returns the blockers and the warnings of the write's review.
func (c *reviewCheck) problems(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, warningTimeout)
	defer cancel()
	review, err := c.reviewer.Review(ctx, c.requested())
	if err != nil {
		return []string{"the approval was not checked for problems: " + err.Error()}
	}
	return machinereview.Problems(review)
}

// deservesSummary reports whether a write that grants or widens an approval can lead to a configuration that its user must check.
func deservesSummary(machine, stored *v1alpha1.TalosMachine) bool {
	switch {
	case v1alpha1.HasLapsed(machine) || v1alpha1.IsWiped(machine):
		return false // Only another write, with a hash, ends these states.
	case v1alpha1.IsConfigured(machine):
		return changesApproval(stored, machine)
	default:
		// An adopted machine keeps what it runs, but it may lack the volumes of its disk roles.
		return !machine.Spec.Trust.HasMode(v1alpha1.TrustAdopt) || len(machine.Spec.DiskRoles) > 0
	}
}

// update runs an update of a store with the check.
func (c *reviewCheck) update(ctx context.Context, store rest.Updater, name string, request rest.UpdatedObjectInfo,
	admitNew rest.ValidateObjectFunc, admit rest.ValidateObjectUpdateFunc, forceCreate bool, options *metav1.UpdateOptions,
) (runtime.Object, bool, error) {
	ctx = c.attachTo(ctx)
	request = rest.WrapUpdatedObjectInfo(request, c.readSent)
	obj, created, err := store.Update(ctx, name, request, c.afterCreate(admitNew), c.afterUpdate(admit), forceCreate, options)
	if err != nil {
		return nil, false, err
	}
	c.warn(ctx)
	if c.showsReview {
		obj = obj.DeepCopyObject()
		obj.(*v1alpha1.TalosMachine).Status.Review = c.review
	}
	return obj, created, nil
}

// Machines serves talosmachines, and checks each approval against its review.
type Machines struct {
	*object.REST
	reviewer Reviewer
}

// Create stores a new machine.
func (m *Machines) Create(
	ctx context.Context, obj runtime.Object, admit rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	check := &reviewCheck{reviewer: m.reviewer, sent: obj.(*v1alpha1.TalosMachine).Status.Review}
	ctx = check.attachTo(ctx)
	created, err := m.REST.Create(ctx, obj, check.afterCreate(admit), options)
	if err != nil {
		return nil, err
	}
	check.warn(ctx)
	return created, nil
}

// Update changes a machine. For server-side apply, it also creates one.
func (m *Machines) Update(ctx context.Context, name string, request rest.UpdatedObjectInfo,
	admitNew rest.ValidateObjectFunc, admit rest.ValidateObjectUpdateFunc, forceCreate bool, options *metav1.UpdateOptions,
) (runtime.Object, bool, error) {
	check := &reviewCheck{reviewer: m.reviewer}
	return check.update(ctx, m.REST, name, request, admitNew, admit, forceCreate, options)
}

// SpecSubresource serves talosmachines/approval or talosmachines/endpoint, and checks each approval against its review. The response to a
// dry run of talosmachines/approval has status.review.
type SpecSubresource struct {
	*object.Subresource
	reviewer   Reviewer
	isApproval bool
}

// Update changes the subresource's fields of a machine.
func (s *SpecSubresource) Update(ctx context.Context, name string, request rest.UpdatedObjectInfo,
	admitNew rest.ValidateObjectFunc, admit rest.ValidateObjectUpdateFunc, forceCreate bool, options *metav1.UpdateOptions,
) (runtime.Object, bool, error) {
	check := &reviewCheck{reviewer: s.reviewer, toApproval: s.isApproval, showsReview: s.isApproval && dryrun.IsDryRun(options.DryRun)}
	return check.update(ctx, s.Subresource, name, request, admitNew, admit, forceCreate, options)
}
