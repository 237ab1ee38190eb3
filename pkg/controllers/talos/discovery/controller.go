// Package discovery finds Talos machines in maintenance mode in the address ranges of TalosClusters. It registers each machine with a
// complete identity as a TalosMachine that waits for approval (requirements T-01 to T-10).
//
// A sweep is one pass over the declared addresses of a cluster, which are its candidates. schedule.go decides which cluster is swept next,
// sweep.go queries the candidates, and candidate.go stores each machine that responds. Problems become Events and status (findings.go).
//
// The package has no access to Secrets and approves no machine (requirement T-03).
package discovery

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "discovery"

// The fixed limits of a sweep.
const (
	// Concurrency is the number of addresses that are queried at the same time.
	Concurrency = 32
	// CandidateTimeout bounds the work for one address: dial, reading and API calls.
	CandidateTimeout = 2 * time.Second
	// Interval is the time between two sweeps of a cluster.
	Interval = 60 * time.Second
)

const (
	// workers is the number of status writes at the same time, for clusters and for machines.
	workers = 1
	// firstRetry and lastRetry bound the pause after a status write that failed.
	firstRetry = 5 * time.Millisecond
	lastRetry  = 30 * time.Second
	// batchWindow delays the check for shared hardware, so that many new machines cause only one check.
	batchWindow = 100 * time.Millisecond

	fieldManager = "fieldplane-discovery"
)

// Options configure the controller. Every field is required.
type Options struct {
	fleet.Dependencies
	// Dial opens sessions with machines in maintenance mode.
	Dial maintenance.Factory
}

// Controller sweeps the declared ranges, one cluster at a time. It also keeps the condition SharesHardware of every machine,
// however the machine was registered.
type Controller struct {
	Options
	// indexError is the error of adding the index to the informer. Run returns it.
	indexError error

	schedule  *schedule
	addresses *addressBook
	findings  *findings
	creations *creations

	sources []work.Source
	// queue has the machines whose condition SharesHardware may be out of date.
	queue work.Queue
	// unswept has the clusters whose status must show why no sweep runs.
	unswept work.Queue
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{
		Options:    o,
		indexError: addIndexes(o.Machines),
		schedule:   newSchedule(o.Clock),
		addresses:  &addressBook{entries: make(map[netip.Addr]*addressEntry)},
		findings:   newFindings(),
		creations:  newCreations(),
		queue:      work.NewQueue(Name, firstRetry, lastRetry, o.Clock),
		unswept:    work.NewQueue(Name+"-clusters", firstRetry, lastRetry, o.Clock),
	}
	c.sources = []work.Source{
		{Informer: o.Clusters, Handler: cache.ResourceEventHandlerDetailedFuncs{
			AddFunc:    c.clusterAdded,
			UpdateFunc: c.clusterUpdated,
			DeleteFunc: c.clusterDeleted,
		}},
		work.OnChange(o.Machines, c.machineChanged),
	}
	return c
}

// Run sweeps until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	defer c.queue.ShutDown()
	defer c.unswept.ShutDown()
	if c.indexError != nil {
		return fmt.Errorf("discovery: indexing TalosMachines: %w", c.indexError)
	}
	machineWorkers := work.Workers{Object: failure.TalosMachine.Named, Count: workers, Timeout: writeTimeout, Reconcile: c.reconcileSharing}
	clusterWorkers := work.Workers{Object: failure.TalosCluster.Named, Count: workers, Timeout: writeTimeout, Reconcile: c.reconcileUnswept}
	runClusterWorkers := func(ctx context.Context) { clusterWorkers.Run(ctx, c.unswept) }
	return work.Run(ctx, c.queue, c.sources, machineWorkers, runClusterWorkers, c.runSweeps)
}

// clusterAdded schedules the first sweep of a cluster. existedAtStart is true if the cluster existed before this process started.
func (c *Controller) clusterAdded(object any, existedAtStart bool) {
	cluster, ok := object.(*v1alpha1.TalosCluster)
	if !ok {
		return
	}
	switch key := work.Key(cluster); {
	case !needsSweeps(cluster):
		c.unswept.Add(key)
	case !existedAtStart:
		// A new cluster gets an urgent sweep, as after a change of its ranges.
		c.schedule.restart(key)
	case hasOpenRequest(cluster):
		c.schedule.request(key)
	default:
		c.schedule.addPeriodic(key)
	}
}

func (c *Controller) clusterUpdated(from, to any) {
	before, okBefore := from.(*v1alpha1.TalosCluster)
	after, okAfter := to.(*v1alpha1.TalosCluster)
	if !okBefore || !okAfter {
		return
	}
	recreated := before.UID != after.UID
	key := work.Key(after)
	if !needsSweeps(after) {
		c.schedule.drop(key)
		// Write the status after each change of the spec, because clients wait until the condition shows the new generation.
		newSpec := recreated || before.Generation != after.Generation
		if needsSweeps(before) || newSpec {
			c.unswept.Add(key)
		}
		return
	}
	newRanges := recreated || !equality.Semantic.DeepEqual(before.Spec.Discovery, after.Spec.Discovery)
	newRequest := !requestedAt(after).IsZero() && !requestedAt(after).Equal(requestedAt(before))
	switch {
	case !needsSweeps(before) || newRanges:
		c.schedule.restart(key)
	case newRequest:
		c.schedule.request(key)
	}
}

func (c *Controller) clusterDeleted(object any) {
	if tombstone, ok := object.(cache.DeletedFinalStateUnknown); ok {
		object = tombstone.Obj
	}
	if cluster, ok := object.(*v1alpha1.TalosCluster); ok {
		c.schedule.forget(work.Key(cluster))
		c.findings.drop(cluster.UID)
	}
}

// machineChanged enqueues the machine. If it is new or deleted, it also enqueues the machines with the same hardware that were registered
// after it, because their condition SharesHardware names it. An update cannot change the hardware, so it affects no others.
func (c *Controller) machineChanged(before, after *v1alpha1.TalosMachine) {
	isUpdate := before != nil && after != nil
	if isUpdate && before.UID == after.UID {
		c.queue.Add(work.Key(after))
		return
	}
	for _, machine := range []*v1alpha1.TalosMachine{before, after} {
		if machine == nil {
			continue
		}
		c.queue.Add(work.Key(machine))
		for _, part := range parts(machine) {
			for _, other := range c.machinesWithPart(part) {
				if machines.Earlier(machine, other) {
					c.queue.AddAfter(work.Key(other), batchWindow)
				}
			}
		}
	}
}
