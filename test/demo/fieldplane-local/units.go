package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
)

// unitsLimit limits the start of the Units.
const unitsLimit = time.Minute

// startReason is the reason of the commands and writes that start the Units.
const startReason = "start of the demo"

// unlockUnits lets the administrator edit all Units for a short time.
func unlockUnits(ctx context.Context, units typed.UnitInterface) error {
	all, err := units.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	unlock := &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{
		Type: v1alpha1.OverrideUnlock, Duration: &metav1.Duration{Duration: 30 * time.Second}, Reason: startReason,
	}}
	for _, unit := range all.Items {
		if _, err := units.Override(ctx, unit.Name, unlock, metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// startUnits starts all Units of the examples except that of the quickstart. A Unit that does not start is only reported, because the
// user may have changed it.
func startUnits(ctx context.Context, units typed.UnitInterface) {
	ctx, cancel := context.WithTimeout(ctx, unitsLimit)
	defer cancel()
	var started sync.WaitGroup
	for _, name := range []string{"conveying", "cooling", "packing", "pressing"} {
		started.Go(func() {
			if err := startUnit(ctx, units, name); err != nil {
				fmt.Printf("  Unit %s did not start. To see why: kubectl fieldplane status %s -n %s\n", name, name, exampleNamespace)
			}
		})
	}
	started.Wait()
}

// startUnit brings a Unit from any state to a new run. The devices are new, so a run from before cannot go on.
func startUnit(ctx context.Context, units typed.UnitInterface, name string) error {
	wasIdle := false
	return wait.PollUntilContextCancel(ctx, 250*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		unit, err := units.Get(ctx, name, metav1.GetOptions{})
		if err != nil || !meta.IsStatusConditionTrue(unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy) {
			return false, nil
		}
		var command v1alpha1.UnitCommandName
		switch unit.Status.State {
		case v1alpha1.UnitIdle:
			wasIdle = true
			writeLostSetpoints(ctx, units, unit)
			command = v1alpha1.CommandStart
		case v1alpha1.UnitRunning:
			if wasIdle {
				return true, nil
			}
			command = v1alpha1.CommandStop
		case v1alpha1.UnitHeld:
			command = v1alpha1.CommandStop
		case v1alpha1.UnitStopped, v1alpha1.UnitAborted, v1alpha1.UnitComplete:
			command = v1alpha1.CommandReset
		default:
			return false, nil
		}
		if unit.Status.FailedStop.Latched() {
			command = v1alpha1.CommandClear
		}
		// If the server refuses the command, the next round repeats it.
		spec := v1alpha1.UnitCommandSpec{Command: command, Reason: startReason}
		_, _ = units.Command(ctx, name, &v1alpha1.UnitCommand{Spec: spec}, metav1.CreateOptions{})
		return false, nil
	})
}

// writeLostSetpoints gives the new devices the Setpoints of an idle Unit. If that fails, START is refused, and the next round repeats it.
func writeLostSetpoints(ctx context.Context, units typed.UnitInterface, unit *v1alpha1.Unit) {
	if !slices.ContainsFunc(unit.Status.Blockers, func(b v1alpha1.UnitBlocker) bool { return b.Reason == v1alpha1.ReasonValueLost }) {
		return
	}
	for _, last := range unit.Status.Writes {
		_, _ = units.WriteTags(ctx, unit.Name, &v1alpha1.UnitTags{
			ObjectMeta: metav1.ObjectMeta{Name: unit.Name}, Reason: startReason,
			Writes: []v1alpha1.TagWrite{{Tag: last.Tag, Value: last.Value}},
		}, metav1.UpdateOptions{})
	}
}
