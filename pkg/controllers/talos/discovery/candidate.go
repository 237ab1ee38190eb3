package discovery

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// This file stores each response to a sweep in a TalosMachine, whose name is the machine's UUID.
//
// A machine in maintenance mode cannot prove its identity (UUID, serial number and MAC addresses). So a suspicious response changes no
// machine. It becomes a finding, which users see as an Event and in the status of the cluster.

// registerOrUpdate decides what to do with a machine that has responded to a sweep. It registers a new machine, and updates the status of a
// known one. It only reports a machine whose identity is incomplete (weak), or belongs to another machine. A finding is not an error.
func (s *sweep) registerOrUpdate(ctx context.Context, r response) error {
	id := inventory.Identity(r.hardware)
	// stale means that the cached machine may be out of date, so refresh reads it from the API.
	machine, stale := s.lookUp(id.UUID)
	if stale {
		var err error
		if machine, err = s.refresh(ctx, id.UUID); err != nil {
			return err
		}
	}

	// Discovery never registers an incomplete identity. But a user can, if enough of it is there to recognize the machine.
	registeredByUser := machine != nil && identity.Sufficient(id.Missing())
	if !id.Strong() && !registeredByUser {
		s.report(weakFinding(r, id))
		return nil
	}

	if machine == nil {
		claimed, err := s.existsInOtherNamespace(ctx, id.UUID)
		switch {
		case err != nil:
			return err
		case claimed:
			s.report(claimedFinding(r, id))
			return nil
		case s.creations.pendingInOtherNamespace(id.UUID, s.cluster.Namespace, s.Clock.Now()):
			return nil // Another namespace may be creating the machine. A later sweep sees whether it has succeeded.
		}
		if machine, err = s.register(ctx, r.addr, id); err != nil {
			return err
		}
	}

	s.countLateCreation(machine, r.addr)
	// The UUID is registered with other hardware. Only report that, so that the object keeps the identity of the first machine.
	if !inventory.Equal(machine.Spec.Identity, id) {
		s.report(collisionFinding(r, id, machine))
		return nil
	}
	// Do not move a running machine to another address. It has proved its identity with a certificate, whereas the machine that responds
	// here is in maintenance mode and can report any identity.
	if identityProved(machine) && r.addr.String() != machine.Spec.Endpoint {
		s.report(replayedFinding(r, machine))
		return nil
	}
	// Only its own cluster updates a machine. That cluster may be paused, or may not declare this address.
	if owner := machine.Spec.ClusterRef.Name; owner != s.cluster.Name {
		s.report(otherClusterFinding(r, machine, s.Clusters.Get(machine.Namespace, owner)))
		return nil
	}
	return s.updateStatus(ctx, machine, r)
}

// maxWaiting is the number of machines without approval after which a cluster gets no new ones: twice the number of addresses that it can
// declare. Otherwise a machine with a new identity in each sweep could fill the store.
const maxWaiting = 2 * ranges.MaxCandidates

// tooManyError is the error for a machine beyond maxWaiting.
type tooManyError struct {
	waiting int
	addr    netip.Addr
}

func (e *tooManyError) Error() string {
	return fmt.Sprintf("%d machines wait for approval, so the one at %s is not registered. Approve or delete some. "+
		"An address with a new identity each time is not a machine",
		e.waiting, e.addr)
}

// countUnapproved returns the number of the cluster's machines without approval.
func (s *sweep) countUnapproved() int {
	return len(slices.DeleteFunc(machines.Of(work.Key(s.cluster), s.Machines), v1alpha1.IsApproved))
}

// register creates the TalosMachine, or returns the existing one of that name. If two machines with one UUID respond in one sweep, the
// first creation that reaches the API server wins.
func (s *sweep) register(ctx context.Context, addr netip.Addr, id identity.Identity) (*v1alpha1.TalosMachine, error) {
	if waiting := s.countUnapproved(); waiting >= maxWaiting {
		return nil, &tooManyError{waiting: waiting, addr: addr}
	}
	client := s.Client.TalosV1alpha1().TalosMachines(s.cluster.Namespace)
	created, err := client.Create(ctx, &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.cluster.Namespace, Name: id.UUID},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: s.cluster.Name},
			Identity:   inventory.Stored(id),
			Endpoint:   addr.String(),
			// Users set approved and role.
		},
	}, metav1.CreateOptions{FieldManager: fieldManager})
	switch {
	case err == nil:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.rememberLocked(created)
		s.registered++
		delete(s.pendingCreations, created.Name)
		return created, nil
	case apierrors.IsAlreadyExists(err):
		existing, err := s.refresh(ctx, id.UUID)
		if err == nil && existing == nil {
			err = fmt.Errorf("machine %s at %s: deleted at once", id.UUID, addr)
		}
		return existing, err
	default:
		// The API server may still create the object. Remember the request in pendingCreations, so that this sweep can count the machine
		// later, and in creations, so that the sweeps of other namespaces do not register it too.
		s.mu.Lock()
		s.pendingCreations[id.UUID] = addr
		s.mu.Unlock()
		if isTransient(err) {
			s.creations.add(id.UUID, s.cluster.Namespace, s.Clock.Now())
		}
		return nil, fmt.Errorf("machine %s at %s: %w", id.UUID, addr, err)
	}
}

// countLateCreation corrects the number of new machines. A request to create a machine can time out and still succeed. register has not
// counted such a machine, so it is counted here, when a later attempt finds the object with the requested address.
func (s *sweep) countLateCreation(machine *v1alpha1.TalosMachine, addr netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pendingCreations[machine.Name] == addr && machine.Spec.Endpoint == addr.String() {
		delete(s.pendingCreations, machine.Name)
		s.registered++
	}
}
