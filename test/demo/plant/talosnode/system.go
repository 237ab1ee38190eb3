package talosnode

import (
	"reflect"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// system is the state that a boot builds up, and that a shutdown loses. The node's lock protects it.
type system struct {
	store *store
	// now is the time of the last update.
	now time.Time
	// started is true after Options.Boot, and mounted when all system volumes are ready. With both, the node is booted.
	started, mounted, booted bool
	// failedSyncs has an entry for each encrypted user volume that is open, with the errors of the keys that could not be stored.
	failedSyncs map[string][]string
	// volumeErrors has the volumes that have failed.
	volumeErrors map[string]error
	// tpmLocked is true when Talos can no longer use TPM keys in this boot.
	tpmLocked bool
	// saved is true if the node has saved a configuration since its boot. Only then does Talos show the persistent one.
	saved bool
	// clusterUp is true if the cluster has an etcd.
	clusterUp bool
	// unattended is true while a node without machine.install waits for its installation. install is its status.
	unattended bool
	install    runtime.UnattendedInstallStatusSpec
	// installs is true while apid responds during the installation.
	installs bool
	// startedWith is the configuration at the start of the boot.
	startedWith configuration
	// beforeTrial is the configuration to which a trial returns.
	beforeTrial configuration
	// trustRetriesAt is the time of a worker's next request for a certificate.
	trustRetriesAt time.Time
	clock          clock
	etcd           etcdService
	kubelet        kubeletService
	plane          controlPlane
	histories      map[string]*serviceHistory
}

// revision counts the values that some settings have had in this boot, like the version of a resource of Talos.
type revision struct {
	values []any
	number int
}

// update reports whether the values replace different ones.
func (r *revision) update(values ...any) bool {
	if r.number > 0 && reflect.DeepEqual(r.values, values) {
		return false
	}

	r.values = values
	r.number++

	return r.number > 1
}

// advanceLocked lets the services of a running node follow its configuration, its faults and the time.
func (n *Node) advanceLocked() {
	n.system.now = time.Now()
	n.advanceClockLocked()

	if n.stage != StageRunning {
		return
	}

	n.mountVolumesLocked()
	n.system.booted = n.system.started && n.system.mounted

	if n.system.mounted {
		n.provisionUserVolumesLocked()
	}

	n.advanceTPMLocked()
	n.advanceTrustLocked()
	n.advanceEtcdLocked()
	n.advanceKubeletLocked()
	n.advanceControlPlaneLocked()
	n.recordServicesLocked()
}

// servicesMayStartLocked reports whether the boot is far enough for services, and the time is known.
func (n *Node) servicesMayStartLocked() bool { return n.system.booted && n.system.clock.synced() }

// wakeAfterLocked updates the state of a running node again after a delay. It returns the end of the delay.
func (n *Node) wakeAfterLocked(delay time.Duration) time.Time {
	life := n.life

	n.goLocked(func() {
		if sleep(life, delay) {
			n.refresh()
		}
	})

	return n.system.now.Add(delay)
}

// reachedLocked reports whether a time had come at the last update.
func (n *Node) reachedLocked(at time.Time) bool { return !n.system.now.Before(at) }

// refresh updates the state for callers that cannot report an error.
func (n *Node) refresh() {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.refreshLocked()
}

func (n *Node) refreshLocked() {
	if err := n.updateStateLocked(); err != nil {
		n.logf("%v", err)
	}
}

// BootConfiguration returns the configuration with which the node has booted. Talos accepts many changes without a reboot, but reads them
// only at a boot, for example the credentials of registries. It returns nil if the node does not run.
func (n *Node) BootConfiguration() []byte {
	n.mu.Lock()
	defer n.mu.Unlock()

	return append([]byte(nil), n.system.startedWith.data...)
}
