package discovery

import (
	"cmp"
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// maxAttempts is the number of attempts to store a machine in one sweep, each within CandidateTimeout. Storing takes at most seven API
// calls, so eight attempts are enough even if a slow API server completes only one call in each. Otherwise the next sweep tries again.
const maxAttempts = 8

// sweepsWithoutIdentity is the number of sweeps in a row after which a machine without system information is reported.
const sweepsWithoutIdentity = 2

// Result is the result of a sweep.
type Result struct {
	// Answered is the number of addresses with a machine in maintenance mode.
	Answered int32
	// Registered is the number of new machines.
	Registered int32
	// Weak and Collisions have the first findings, newest first.
	Weak       []v1alpha1.WeakCandidate
	Collisions []v1alpha1.IdentityCollision
	// Failure is the last permanent error of storing a result. Without one, it is the last timeout, if a result is still not stored.
	Failure error
}

// response is the hardware that one candidate reported.
type response struct {
	addr     netip.Addr
	at       time.Time
	hardware maintenance.Hardware
	// moved is true if the machine no longer responds at its known address.
	moved bool
}

// sweep is one pass over the candidates of a cluster, which are its declared addresses. It has two phases:
//
//  1. Query each candidate, and create or update the TalosMachine of each machine that responds.
//  2. Store the postponed responses: those for which the API server was too slow, and those of machines that have a new address.
//
// A sweep can be suspended in either phase, to let an urgent sweep of another cluster run. So all its progress is in this struct, and the
// next call of run continues from there.
type sweep struct {
	*Controller

	cluster *v1alpha1.TalosCluster
	// urgent is true if no address may be skipped.
	urgent bool
	// startTime is the start time for the status. candidates is the number of addresses, queried the number of those that were queried.
	startTime  time.Time
	candidates int
	queried    atomic.Int32
	// unqueried has the candidates that were not queried yet.
	unqueried []netip.Addr
	// retries has the responses that the current round stores again. rounds counts the rounds that have begun.
	retries    []response
	rounds     int
	otherNames *nameCache

	mu sync.Mutex
	sweepMachines
	sweepOutcomes
}

// sweepMachines is the knowledge of one sweep about machines.
type sweepMachines struct {
	// storedMachines has the machines that this sweep stored, and byPart their names by part of the identity.
	// The informer may not have them yet.
	storedMachines map[string]*v1alpha1.TalosMachine
	byPart         map[string][]string
	// staleMachines has the machines that must be read live, because a write showed that the known version is outdated.
	staleMachines map[string]bool
	// pendingCreations has the machines whose creation timed out, with their addresses.
	pendingCreations map[string]netip.Addr
	// machineAddresses has the addresses at which each known machine responded.
	machineAddresses map[string][]netip.Addr
}

// sweepOutcomes collects the results of the candidates of one sweep.
type sweepOutcomes struct {
	// timeouts has the responses whose API calls timed out, possibleMoves those of known machines at a new address.
	timeouts, possibleMoves []response
	sweepFindings           map[findingKey]finding
	answered, registered    int32
	// permanentErr is an error that another attempt would not solve, lastTimeout the last timeout.
	permanentErr, lastTimeout error
}

// DiscoverAll queries each candidate once, at most Concurrency at a time and each within CandidateTimeout, and stores the machines that
// respond. A candidate that does not respond leaves no trace.
//
// If the API server is slow, the responses are kept and stored again without querying the machines again, each time within another
// CandidateTimeout. Unless the sweep is urgent, it skips addresses that recently had a configured machine.
func (c *Controller) DiscoverAll(ctx context.Context, cluster *v1alpha1.TalosCluster, candidates []netip.Addr, urgent bool) Result {
	s := c.newSweep(cluster, candidates, urgent)
	s.run(ctx, nil)
	return s.result()
}

func (c *Controller) newSweep(cluster *v1alpha1.TalosCluster, candidates []netip.Addr, urgent bool) *sweep {
	return &sweep{
		Controller: c,
		cluster:    cluster,
		urgent:     urgent,
		startTime:  startOf(cluster, c.Clock.Now()),
		candidates: len(candidates),
		unqueried:  candidates,
		sweepMachines: sweepMachines{
			storedMachines:   make(map[string]*v1alpha1.TalosMachine),
			byPart:           make(map[string][]string),
			staleMachines:    make(map[string]bool),
			pendingCreations: make(map[string]netip.Addr),
			machineAddresses: make(map[string][]netip.Addr),
		},
		sweepOutcomes: sweepOutcomes{sweepFindings: make(map[findingKey]finding)},
	}
}

// run continues the sweep until it is done, ctx ends or suspend is closed. It then finishes the current requests. It returns whether the
// sweep is done.
func (s *sweep) run(ctx context.Context, suspend <-chan struct{}) (done bool) {
	// Read the names in other namespaces again. Another sweep may have just registered machines that the informer does not have yet.
	s.otherNames = newNameCache()
	s.unqueried = forEach(ctx, suspend, s.unqueried, func(ctx context.Context, addr netip.Addr) {
		s.query(ctx, addr)
		s.queried.Add(1)
	})
	if len(s.unqueried) > 0 {
		return false
	}
	if finished := s.storePostponed(ctx, suspend); !finished {
		return false
	}
	s.reportSharing()
	return true
}

// query handles one candidate: dial, identity and result.
func (s *sweep) query(ctx context.Context, addr netip.Addr) {
	if !s.urgent && s.addresses.skip(addr, s.Clock.Now()) {
		return
	}
	hardware, class := s.read(ctx, addr)
	now := s.Clock.Now()
	missingIdentities := s.addresses.record(addr, class, now)
	identityAbsent := class == nodeerror.IdentityAbsent
	if class != "" && !identityAbsent {
		return // No machine in maintenance mode has responded.
	}
	s.count(&s.answered)
	if identityAbsent && missingIdentities < sweepsWithoutIdentity {
		// Do not report the missing identity yet, because the machine may be booting. The next sweep queries again.
		return
	}
	s.store(ctx, response{addr: addr, at: now, hardware: hardware})
}

// read returns the hardware of the machine at an address, and the class of the error, or "". It closes the connection before any API call.
func (s *sweep) read(ctx context.Context, addr netip.Addr) (maintenance.Hardware, nodeerror.Class) {
	client, err := s.Dial(ctx, machines.Target(addr))
	if err != nil {
		return maintenance.Hardware{}, classOf(err)
	}
	defer client.Close()
	hardware, err := client.Identity(ctx)
	// Keep nothing of unlimited size from an anonymous peer.
	hardware.DiskSpecs = nil
	hardware.Volumes = nil
	return hardware, classOf(err)
}

func classOf(err error) nodeerror.Class {
	if err == nil {
		return ""
	}
	return cmp.Or(nodeerror.ClassOf(err), nodeerror.Unreachable)
}

func (s *sweep) count(counter *int32) {
	s.mu.Lock()
	*counter++
	s.mu.Unlock()
}

// counts returns the current numbers of responses and new machines.
func (s *sweep) counts() Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Result{Answered: s.answered, Registered: s.registered}
}

func (s *sweep) result() Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	weak, collisions := s.findings.lists(s.cluster, s.sweepFindings)
	failure := s.permanentErr
	if failure == nil && len(s.timeouts) > 0 {
		failure = s.lastTimeout
	}
	return Result{Answered: s.answered, Registered: s.registered, Weak: weak, Collisions: collisions, Failure: failure}
}
