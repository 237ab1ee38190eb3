package nodeusage

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Hold implements evacuation.Plant. It sends HOLD as a user would, but only to a Unit that runs or is about to.
//
// The other active states need no command. Holding, Stopping, Aborting and Completing end with the safe values, and Resetting ends at
// rest. HOLD would interrupt their sequences, or write all safe values again.
func (p *Plant) Hold(ctx context.Context, key types.NamespacedName, reason string) error {
	units := p.Client.Units(key.Namespace)
	// Read the store, because the cache may not show the last HOLD yet.
	unit, err := units.Get(ctx, key.Name, metav1.GetOptions{})
	if err == nil && isa88.Holdable(isa88.State(unit.Status.State)) {
		_, err = units.Command(ctx, key.Name, &v1alpha1.UnitCommand{
			ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name},
			Spec:       v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold, Reason: notice.Printable(reason, notice.Max)},
		}, metav1.CreateOptions{})
	}
	// A conflict means that HOLD, STOP, ABORT or the end of the run came first.
	needless := apierrors.IsNotFound(err) || apierrors.IsConflict(err)
	if err != nil && !needless {
		return fmt.Errorf("hold Unit %s: %w", key, err)
	}
	return nil
}

// isSafe reports whether the runtime observes the safe state of an active Unit, and no command is about to change that.
func isSafe(unit *v1alpha1.Unit) bool {
	status := &unit.Status
	pending := status.LastCommand != nil && status.LastCommand.Outcome == v1alpha1.CommandAccepted
	staysHeld := status.State == v1alpha1.UnitHeld && !pending
	return staysHeld && meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionSafeState)
}
