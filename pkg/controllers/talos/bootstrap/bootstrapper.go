// Package bootstrap bootstraps the etcd of each TalosCluster exactly once, on a control plane that it records first, and only if no control
// plane has an etcd (requirements ).
//
// That record is the intent: status.bootstrap names the machine before the request is sent, so a new process continues on the same one.
//
// A second bootstrap would create a second cluster with the same keys, and the two could never be merged. So each step first queries every
// machine that may have an etcd, also those that are not approved, and waits if a result is uncertain. Package taloscluster runs the steps.
package bootstrap

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

const (
	// queryTimeout is the time that a machine gets to report its etcd. The shorter queryOnceTimeout is for machines that should have no
	// etcd, and are only queried once as a precaution.
	queryTimeout     = 40 * time.Second
	queryOnceTimeout = 3 * time.Second
	// connectTimeout bounds one address of a machine.
	connectTimeout = 7 * time.Second
	// parallelQueries and parallelQueryOnce are the numbers of machines that are queried at the same time.
	parallelQueries   = 8
	parallelQueryOnce = 32
	// sendWindow is how long after storing the intent the server may still send the request. A process that was suspended for longer sends
	// nothing, because another process may have become the leader. sendTimeout bounds the request itself.
	sendWindow  = 20 * time.Second
	sendTimeout = 15 * time.Second
	// settleTime is how long after storing the intent the response "no etcd" proves nothing. The request may leave after 20s (sendWindow)
	// and take 15s (sendTimeout), and etcd then needs a moment to start.
	settleTime = 60 * time.Second
	// maintenanceGrace is the time after its configuration in which a machine may still be in maintenance mode.
	maintenanceGrace = 2 * time.Minute
	// recordTimeout bounds the write of the result after the controller was stopped.
	recordTimeout = 5 * time.Second

	fieldManager = "fieldplane-bootstrap"
)

// Options configure a Bootstrapper. Every field is required.
type Options struct {
	fleet.Dependencies
	// Bundles reads the clusters' secrets bundles.
	Bundles *bundle.Store
	// Dial opens sessions with configured machines.
	Dial machine.Factory
}

// Bootstrapper bootstraps clusters.
type Bootstrapper struct {
	Options

	// failedIntents has, by cluster, the time of the last bootstrap request that certainly had no effect. Such a request may be repeated
	// before settleTime has passed. After a restart the map is empty, so the server waits.
	failedIntents sync.Map
	// queriedAll has the clusters whose machines were all queried since this process started.
	queriedAll sync.Map
}

// New returns a Bootstrapper.
func New(o Options) *Bootstrapper {
	return &Bootstrapper{Options: o}
}

// Forget removes the data of a deleted cluster.
func (b *Bootstrapper) Forget(cluster types.UID) {
	b.failedIntents.Delete(cluster)
	b.queriedAll.Delete(cluster)
}
