package discovery

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// A sweep creates and updates TalosMachines. The informer shows these writes only after a delay. So the sweep keeps each version that the
// API server has returned, and prefers it to the version in the informer.

// refresh reads a machine from the API server and remembers the result, which is nil if the machine does not exist. After an error, it
// marks the machine as stale, so that the next attempt does not fall back to an outdated version.
func (s *sweep) refresh(ctx context.Context, uuid string) (*v1alpha1.TalosMachine, error) {
	machine, err := s.Client.TalosV1alpha1().TalosMachines(s.cluster.Namespace).Get(ctx, uuid, metav1.GetOptions{})
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.rememberLocked(machine)
		return machine, nil
	case apierrors.IsNotFound(err):
		delete(s.staleMachines, uuid)
		delete(s.storedMachines, uuid)
		return nil, nil
	default:
		s.staleMachines[uuid] = true
		return nil, fmt.Errorf("machine %s: %w", uuid, err)
	}
}

// remember keeps the newest version of a machine for the rest of the sweep, because the informer may lag.
func (s *sweep) remember(machine *v1alpha1.TalosMachine) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rememberLocked(machine)
}

func (s *sweep) rememberLocked(machine *v1alpha1.TalosMachine) {
	delete(s.staleMachines, machine.Name)
	// Index a new machine by its UUID, serial number and MAC addresses, so that the sweep can find machines that share hardware.
	if s.storedMachines[machine.Name] == nil {
		for _, key := range parts(machine) {
			s.byPart[key] = append(s.byPart[key], machine.Name)
		}
	}
	s.storedMachines[machine.Name] = machine
}

// lookUp returns the machine of the cache or of this sweep, and whether it must be read live.
func (s *sweep) lookUp(uuid string) (machine *v1alpha1.TalosMachine, stale bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lookUpLocked(uuid), s.staleMachines[uuid]
}

// lookUpLocked returns the machine of that name in the cluster's namespace.
func (s *sweep) lookUpLocked(uuid string) *v1alpha1.TalosMachine {
	if uuid == "" {
		return nil
	}
	if machine := s.storedMachines[uuid]; machine != nil {
		return machine
	}
	return s.Machines.Get(s.cluster.Namespace, uuid)
}
