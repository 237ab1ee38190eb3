package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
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

// runningExamples returns the names of the Units that the demo starts.
func runningExamples() []string { return []string{"conveying", "cooling", "packing", "pressing"} }

// unlockUnits lets the administrator edit the example Units for a short time. Other Units may have real equipment, and stay locked.
func unlockUnits(ctx context.Context, units typed.UnitInterface) error {
	unlock := &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{
		Type: v1alpha1.OverrideUnlock, Duration: &metav1.Duration{Duration: 30 * time.Second}, Reason: startReason,
	}}
	for _, name := range append(runningExamples(), exampleUnit) {
		if _, err := units.Override(ctx, name, unlock, metav1.CreateOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// startUnits resets the Unit of the quickstart, and starts the other examples. It only reports a failure, because the user may have
// changed a Unit.
func startUnits(ctx context.Context, units typed.UnitInterface) {
	ctx, cancel := context.WithTimeout(ctx, unitsLimit)
	defer cancel()
	var started sync.WaitGroup
	for _, name := range runningExamples() {
		started.Go(func() {
			if err := startUnit(ctx, units, name); err != nil {
				fmt.Printf("  Unit %s did not start. To see why: kubectl fieldplane status %s -n %s\n", name, name, exampleNamespace)
			}
		})
	}
	if err := resetExampleUnit(ctx, units); err != nil {
		fmt.Printf("  Unit %s is not ready to start. To see why: kubectl fieldplane status %[1]s -n %s\n", exampleUnit, exampleNamespace)
	}
	started.Wait()
}

// startUnit brings a Unit from any state to a new run. The devices are new, so a run from before cannot continue.
func startUnit(ctx context.Context, units typed.UnitInterface, name string) error {
	wasIdle := false
	return wait.PollUntilContextCancel(ctx, 250*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		unit, err := units.Get(ctx, name, metav1.GetOptions{})
		if err != nil || !devicesRespond(unit) {
			return false, nil
		}
		switch state := unit.Status.State; {
		case state == v1alpha1.UnitIdle:
			wasIdle = true
			writeLostSetpoints(ctx, units, unit)
			sendCommand(ctx, units, unit, v1alpha1.CommandStart)
		case state == v1alpha1.UnitRunning && wasIdle:
			return true, nil
		default:
			moveTowardsIdle(ctx, units, unit)
		}
		return false, nil
	})
}

// resetExampleUnit brings the Unit of the quickstart to Idle, where the documentation expects it. The new pump gets the last speed,
// because a lost Setpoint refuses START.
func resetExampleUnit(ctx context.Context, units typed.UnitInterface) error {
	return wait.PollUntilContextCancel(ctx, 250*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		unit, err := units.Get(ctx, exampleUnit, metav1.GetOptions{})
		if err != nil || !devicesRespond(unit) {
			return false, nil
		}
		if unit.Status.State != v1alpha1.UnitIdle {
			moveTowardsIdle(ctx, units, unit)
			return false, nil
		}
		i := slices.IndexFunc(unit.Status.Writes, func(last v1alpha1.TagWriteRecord) bool { return last.Tag == exampleSetpoint })
		return i < 0 || repeatWrite(ctx, units, unit, unit.Status.Writes[i]) == nil, nil
	})
}

// devicesRespond reports whether a Unit has reached its devices. On a busy computer, their values can be late for minutes.
func devicesRespond(unit *v1alpha1.Unit) bool {
	healthy := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
	return healthy != nil && (healthy.Status == metav1.ConditionTrue || healthy.Reason == v1alpha1.ReasonValuesTooOld)
}

// moveTowardsIdle sends the next command, unless the Unit is still executing one.
func moveTowardsIdle(ctx context.Context, units typed.UnitInterface, unit *v1alpha1.Unit) {
	switch unit.Status.State {
	case v1alpha1.UnitRunning, v1alpha1.UnitHeld:
		sendCommand(ctx, units, unit, v1alpha1.CommandStop)
	case v1alpha1.UnitStopped, v1alpha1.UnitAborted, v1alpha1.UnitComplete:
		sendCommand(ctx, units, unit, v1alpha1.CommandReset)
	}
}

// sendCommand sends a command, or CLEAR after a failed stop. If the server refuses it, the caller's next round repeats it.
func sendCommand(ctx context.Context, units typed.UnitInterface, unit *v1alpha1.Unit, command v1alpha1.UnitCommandName) {
	if unit.Status.FailedStop.Latched() {
		command = v1alpha1.CommandClear
	}
	spec := v1alpha1.UnitCommandSpec{Command: command, Reason: startReason}
	_, _ = units.Command(ctx, unit.Name, &v1alpha1.UnitCommand{Spec: spec}, metav1.CreateOptions{})
}

// writeLostSetpoints gives the new devices the Setpoints of an idle Unit. If that fails, START is refused, and the next round repeats it.
func writeLostSetpoints(ctx context.Context, units typed.UnitInterface, unit *v1alpha1.Unit) {
	if !slices.ContainsFunc(unit.Status.Blockers, func(b v1alpha1.UnitBlocker) bool { return b.Reason == v1alpha1.ReasonValueLost }) {
		return
	}
	for _, last := range unit.Status.Writes {
		_ = repeatWrite(ctx, units, unit, last)
	}
}

func repeatWrite(ctx context.Context, units typed.UnitInterface, unit *v1alpha1.Unit, last v1alpha1.TagWriteRecord) error {
	_, err := units.WriteTags(ctx, unit.Name, &v1alpha1.UnitTags{
		ObjectMeta: metav1.ObjectMeta{Name: unit.Name}, Reason: startReason,
		Writes: []v1alpha1.TagWrite{{Tag: last.Tag, Value: last.Value}},
	}, metav1.UpdateOptions{})
	return err
}
