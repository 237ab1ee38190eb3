package discovery

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// This file updates the status of a registered TalosMachine that has responded to a sweep. Only machines in maintenance mode respond. They
// cannot prove their identity.

// maintenanceGrace is the time after its configuration in which a machine may still be in maintenance mode.
const maintenanceGrace = time.Minute

// installGrace is the time that an installation may take. A generous limit does no harm, because package taloscluster reports a failed
// installation earlier.
const installGrace = 20 * time.Minute

// updateStatus updates the address and the hardware in the status of a known machine, if they changed.
func (s *sweep) updateStatus(ctx context.Context, machine *v1alpha1.TalosMachine, r response) error {
	s.recordAddress(machine.Name, r.addr)
	knownAddress := machine.Status.ObservedEndpoint
	atOtherAddress := knownAddress != "" && knownAddress != r.addr.String()
	if atOtherAddress && !r.moved {
		// The machine may have moved, or may have several addresses. Postpone the update until all addresses are queried. If the known
		// address has not responded by then, the sweep repeats this call with r.moved set.
		s.mu.Lock()
		s.possibleMoves = append(s.possibleMoves, r)
		s.mu.Unlock()
		return nil
	}

	return s.writeObservation(ctx, machine, r)
}

// writeObservation stores a response in the status of a machine. After a conflict, it reads the machine and tries again.
func (s *sweep) writeObservation(ctx context.Context, machine *v1alpha1.TalosMachine, r response) error {
	client := s.Client.TalosV1alpha1().TalosMachines(s.cluster.Namespace)
	for {
		desired := s.withObservation(machine, r)
		if equality.Semantic.DeepEqual(machine.Status, desired.Status) {
			return nil
		}
		updated, err := client.UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: fieldManager})
		switch {
		case err == nil:
			s.remember(updated)
			return nil
		case apierrors.IsNotFound(err):
			return nil // Deleted. The next sweep registers it again.
		case !apierrors.IsConflict(err):
			return fmt.Errorf("status of machine %s at %s: %w", machine.Name, r.addr, err)
		}
		machine, err = s.refresh(ctx, machine.Name)
		switch {
		case err != nil:
			return err
		case machine == nil || !inventory.Equal(machine.Spec.Identity, inventory.Identity(r.hardware)):
			return nil // Deleted, or created again for another machine.
		}
	}
}

// identityProved reports whether a configured machine has shown a certificate of its cluster at the last check. Package taloscluster does
// that check, and sets the reasons below only after it has passed. So even NotReady and NotRunning count as proof.
func identityProved(machine *v1alpha1.TalosMachine) bool {
	ready := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionReady)
	if !v1alpha1.IsConfigured(machine) || ready == nil {
		return false
	}
	switch ready.Reason {
	case v1alpha1.ReasonReady, v1alpha1.ReasonNotReady, v1alpha1.ReasonNotRunning, v1alpha1.ReasonAwaitingBootstrap,
		v1alpha1.ReasonWaitingForTime:
		return true
	}
	return false
}

// withObservation returns the machine with the new observations in its status.
func (s *sweep) withObservation(machine *v1alpha1.TalosMachine, r response) *v1alpha1.TalosMachine {
	out := machine.DeepCopy()
	status := &out.Status
	status.ObservedEndpoint = r.addr.String()
	status.Hardware = inventory.Describe(r.hardware)
	// Set the condition SharesHardware, which shows that another machine has reported some of the same hardware.
	s.setSharing(out, s.sharing(machine))
	if status.Phase == "" && !v1alpha1.SpecApproves(machine) {
		status.Phase = v1alpha1.MachinePending
	}
	// Every response comes from maintenance mode. That is normal for an unconfigured machine. But a machine that is in that mode long
	// after it got its configuration has lost the configuration.
	if applied := status.Configuration; applied == nil || applied.AppliedAt == nil {
		status.TalosVersion = r.hardware.TalosVersion
	} else if r.at.Sub(applied.AppliedAt.Time) > maintenanceGraceOf(machine) {
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type:   v1alpha1.ConditionBackInMaintenance,
			Status: metav1.ConditionTrue,
			Reason: v1alpha1.ReasonBackInMaintenance,
			Message: machinestate.WithNextStep(machine, v1alpha1.ReasonBackInMaintenance,
				fmt.Sprintf("the machine is in maintenance mode again at %s: it was wiped, or its installation failed", r.addr)),
			LastTransitionTime: metav1.NewTime(s.Clock.Now()),
			ObservedGeneration: machine.Generation,
		})
		// Package taloscluster sets the phase only for approved machines.
		if !v1alpha1.IsApproved(machine) {
			status.Phase = v1alpha1.MachineFailed
		}
	}
	return out
}

// maintenanceGraceOf is the time after its configuration in which a machine may be in maintenance mode.
// That time is longer while Talos is being installed.
func maintenanceGraceOf(machine *v1alpha1.TalosMachine) time.Duration {
	if machine.Status.Phase == v1alpha1.MachineInstalling || machine.Status.Phase == v1alpha1.MachineConfiguring {
		return installGrace
	}
	return maintenanceGrace
}

// recordAddress notes that a machine has responded at an address in this sweep, to find out later whether it has moved.
func (s *sweep) recordAddress(name string, addr netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.machineAddresses[name] = append(s.machineAddresses[name], addr)
}
