package clusterinit

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

const (
	// settleTime is the time in which a request without a response may still have an effect.
	settleTime = time.Minute
	// maintenanceGrace is the time after its configuration in which a machine may still be in maintenance mode.
	maintenanceGrace = 2 * time.Minute
)

// record is the saved progress of "cluster init", so that a later run can continue. It has the facts that the machine does not show.
// Each request is recorded before it is sent. The record contains no secrets.
type record struct {
	Flags       map[string]string        `json:"flags,omitempty"`
	Identity    v1alpha1.MachineIdentity `json:"identity,omitzero"`
	InstallDisk *v1alpha1.MachineDisk    `json:"installDisk,omitempty"`
	BootMedium  *v1alpha1.BootMedium     `json:"bootMedium,omitempty"`
	LinkMAC     string                   `json:"linkMAC,omitempty"`
	ConfigHash  string                   `json:"configHash,omitempty"`
	// Fingerprint is that of the connection that carried the configuration. The machine has a new one after each start.
	Fingerprint string    `json:"fingerprint,omitempty"`
	SentAt      time.Time `json:"sentAt,omitzero"`
	// Accepted is true if the machine has accepted the configuration request.
	Accepted bool `json:"accepted,omitempty"`
	// Started is true if the machine has responded with a certificate of the cluster, which proves that it has run the configuration.
	Started bool `json:"started,omitempty"`
	// BootstrapAt is the time of the last request to create etcd that may have had an effect.
	BootstrapAt time.Time `json:"bootstrapAt,omitzero"`
	// EtcdSeen is true if etcd has ever responded. From then on, the command refuses to install or bootstrap again.
	EtcdSeen bool `json:"etcdSeen,omitempty"`
	// Adopted is true if the server manages the machine.
	Adopted bool `json:"adopted,omitempty"`
}

// perhapsSent reports whether the machine may have got a configuration.
func (r record) perhapsSent() bool { return !r.SentAt.IsZero() }

// maintenanceAction is the reaction to a machine in maintenance mode.
type maintenanceAction int

const (
	// install shows the machine, asks, and sends the configuration.
	install maintenanceAction = iota
	// resend sends the confirmed configuration again, because it did not arrive.
	resend
	// awaitStart waits for a machine that may be leaving maintenance mode.
	awaitStart
	// refuseReinstall refuses a machine that may have been installed.
	refuseReinstall
	// refuseLostCluster refuses a machine that had an etcd. Other machines may still have its data.
	refuseLostCluster
)

// chooseAction decides what to do with a machine in maintenance mode, in which Talos has no configuration. If a configuration was
// sent, there are three explanations: it never arrived, the machine is about to apply it, or the machine has lost it again. A new
// installation erases the disk, so in the last case the user must ask for it with --reinstall.
func (r record) chooseAction(fingerprint string, reinstall bool, now time.Time) maintenanceAction {
	sinceSent := now.Sub(r.SentAt)
	receiptConfirmed := r.Accepted || r.Started
	// With the same fingerprint, the machine has not restarted, so it was not installed and wiped in the meantime.
	neverArrived := !receiptConfirmed && maintenance.SameFingerprint(r.Fingerprint, fingerprint)
	mayBeStarting := !neverArrived && !r.Started
	switch {
	case !r.perhapsSent():
		return install
	case r.EtcdSeen:
		return refuseLostCluster
	case neverArrived && sinceSent < settleTime:
		// The request had no response, but may still take effect.
		return awaitStart
	case mayBeStarting && sinceSent < maintenanceGrace:
		// The machine may have the configuration, and has not yet been seen running it.
		return awaitStart
	case reinstall:
		return install
	case neverArrived:
		return resend
	}
	return refuseReinstall
}
