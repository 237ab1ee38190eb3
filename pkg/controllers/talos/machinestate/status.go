package machinestate

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// record stores the new status and sends an Event for each new reason.
func (c *Controller) record(ctx context.Context, in input) error {
	// Store the result even when the controller stops.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	read := in.machine
	replaced, err := machines.UpdateStatus(ctx, c.Client.TalosV1alpha1().TalosMachines(read.Namespace), fieldManager, read,
		func(latest *v1alpha1.TalosMachine) (bool, error) {
			switch {
			// The approval was withdrawn: do not change the status. The stored record shows that the configuration may have been sent.
			case latest.UID != read.UID || !isManaged(latest):
				return false, nil
			// The next reconcile repeats observations, but not changes.
			case latest.ResourceVersion != read.ResourceVersion && in.sendResult == nil && in.rebootResult == nil,
				!equality.Semantic.DeepEqual(latest.Status.Update, read.Status.Update):
				return false, apierrors.NewConflict(v1alpha1.Resource("talosmachines"), read.Name,
					errors.New("it changed since it was read"))
			}
			in.machine = latest
			status, _ := decide(in)
			latest.Status = *status
			return true, nil
		})
	if replaced != nil {
		c.sendEvents(replaced, &in.machine.Status)
	}
	return err
}

// sendEvents sends an Event for each condition whose reason is new.
func (c *Controller) sendEvents(before *v1alpha1.TalosMachine, after *v1alpha1.TalosMachineStatus) {
	for _, kind := range []string{v1alpha1.ConditionReady, v1alpha1.ConditionUpToDate, v1alpha1.ConditionDrifted} {
		previous := reasonOf(&before.Status, kind)
		now := meta.FindStatusCondition(after.Conditions, kind)
		if now == nil || now.Reason == previous || needsNoEvent(before, previous, now.Reason) {
			continue
		}
		c.Recorder.Event(machines.Reference("TalosMachine", before), meanings()[now.Reason].event, now.Reason, now.Message)
	}
}

// needsNoEvent reports whether a new reason is expected and needs no Event.
func needsNoEvent(before *v1alpha1.TalosMachine, previous, now string) bool {
	switch {
	case meanings()[now].event == "":
		return true
	case now == v1alpha1.ReasonUpToDate:
		return previous == "" || previous == v1alpha1.ReasonNotObserved // Nothing was updated.
	case now == v1alpha1.ReasonUnreachable || now == v1alpha1.ReasonNotTalos || now == v1alpha1.ReasonNotReady:
		return !hasRun(before) // Expected during an installation.
	}
	return false
}
