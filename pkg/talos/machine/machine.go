// Package machine is a client for configured Talos nodes, which require a client certificate of their cluster. For nodes in
// maintenance mode, use package maintenance.
package machine

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/role"

	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

// Role defines the permissions of a session. It is the organization in the client certificate.
type Role string

// The roles. Each has all permissions of the previous one.
const (
	// RoleReader can read all data that are not secret.
	RoleReader = Role(role.Reader)
	// RoleOperator can also reboot the node, pull images and read snapshots of etcd.
	RoleOperator = Role(role.Operator)
	// RoleAdmin can also read and write the configuration and bootstrap etcd.
	RoleAdmin = Role(role.Admin)
)

// Covers reports whether this role has all permissions of the other one.
func (r Role) Covers(other Role) bool { return r.rank() > 0 && r.rank() >= other.rank() }

// rank orders the roles from 1 upwards. It is 0 for an unknown role.
func (r Role) rank() int {
	return slices.Index([]Role{RoleReader, RoleOperator, RoleAdmin}, r) + 1
}

// Op is an operation of a session. It is part of errors and of the calls that machinetest records.
type Op string

// The operations.
const (
	OpDial              Op = "dial"
	OpIdentity          Op = "read identity"
	OpStatus            Op = "read status"
	OpConfiguration     Op = "read configuration"
	OpNextConfiguration Op = "read next configuration"
	OpTry               Op = "try configuration"
	OpApply             Op = "apply configuration"
	OpEtcdMembers       Op = "list etcd members"
	OpBootstrap         Op = "bootstrap etcd"
	OpReboot            Op = "reboot"
	OpPull              Op = "pull image"
)

// Role returns the lowest role that an operation needs.
func (o Op) Role() Role {
	switch o {
	case OpConfiguration, OpNextConfiguration, OpTry, OpApply, OpBootstrap, OpArguments, OpManifests, OpPrograms,
		OpBootID, OpInstall, OpUpgrade, OpPowerCycle, OpReset, OpForfeitLeadership, OpRemoveEtcdMember:
		return RoleAdmin
	case OpReboot, OpPull, OpEtcdSnapshot:
		return RoleOperator
	}
	return RoleReader
}

// Access contains the credentials of a session: the secrets bundle of the node's cluster, and the lowest role that the session
// needs.
type Access struct {
	Bundle *secrets.Bundle
	Role   Role
}

// Factory opens a session with the node at an address. It verifies the node's certificate, and the node has accepted the
// client's. Errors have the type *nodeerror.Error. Dial implements it with real connections, machinetest for
// tests.
type Factory func(ctx context.Context, address string, access Access) (Client, error)

// Client is a session with one node over a single connection. It never reconnects. Therefore, if you check the identity and
// then send data through the same Client, that node receives them.
//
// Always check the identity, because all nodes of the cluster have valid certificates, and addresses can change. Errors and
// results contain no secrets, except the configurations.
type Client interface {
	Lifecycle
	Kubernetes
	// Identity reads SMBIOS data, links and disks. With an error of nodeerror.IdentityAbsent, it returns the data that it could
	// read. Needs RoleReader.
	Identity(ctx context.Context) (maintenance.Hardware, error)
	// Status reads the node's status. Needs RoleReader.
	Status(ctx context.Context) (Status, error)
	// Programs reads which static pods the node should run, and which services and pods have failed. Needs RoleAdmin.
	Programs(ctx context.Context) (Programs, error)
	// Configuration reads the running configuration as YAML without comments, except SharedAnchorsComment. It contains secrets.
	// Documents of a newer Talos are at the end and unchanged. Needs RoleAdmin.
	Configuration(ctx context.Context) ([]byte, error)
	// NextConfiguration is like Configuration, for the next boot. It differs while a configuration is staged or being tried. It is nil
	// if the node does not report it: before Talos 1.10, or until the first change after a boot.
	NextConfiguration(ctx context.Context) ([]byte, error)
	// Apply sends a complete configuration. With dryRun, the node only checks it and returns what it would do. Needs RoleAdmin.
	Apply(ctx context.Context, config []byte, mode Mode, dryRun bool) (maintenance.ApplyResult, error)
	// ApplyOnTrial is Apply in ModeTry. Needs RoleAdmin.
	ApplyOnTrial(ctx context.Context, config []byte, timeout time.Duration) error
	// EtcdMembers reads the members from the etcd on this node. It returns nodeerror.NotBootstrapped if no etcd has ever run on the
	// node. After any other error, this is unknown. Needs RoleReader.
	EtcdMembers(ctx context.Context) ([]EtcdMember, error)
	// EtcdSnapshot writes a snapshot of the etcd on this node. It also returns nil if the node cannot read the rest of the snapshot, so
	// verify the SHA-256 at its end. Errors of w are returned unchanged. Needs RoleOperator.
	EtcdSnapshot(ctx context.Context, w io.Writer) error
	// EtcdIndex returns the Raft index of the etcd on this node. It grows with each write, and begins again in a new or restored etcd.
	EtcdIndex(ctx context.Context) (uint64, error)
	// Bootstrap makes this node the first member of a new etcd cluster. Call it once per cluster. The node may still lose the
	// request in a crash or reboot until EtcdMembers returns members. Needs RoleAdmin.
	Bootstrap(ctx context.Context) error
	// Reboot requests a reboot of the node. Needs RoleOperator.
	Reboot(ctx context.Context) error
	// PullImage downloads an image to the node, unless the node has it. It returns nodeerror.Rejected if the image does not exist.
	// If the node cannot reach the registry, the call may block for ten minutes and then returns nodeerror.NodeError. Needs
	// RoleOperator.
	PullImage(ctx context.Context, image Image) error
	// Close ends the session.
	Close() error
}

// Status is the status of a node. Its strings are from the node, with limited length and without control characters.
type Status struct {
	// Stage is Talos's machine stage: booting, installing, maintenance, running, rebooting, shutting down, resetting,
	// upgrading. It is "" if the node does not report it yet.
	Stage string
	// Ready reports whether all conditions of the stage are met.
	Ready bool
	// Unmet are the conditions that are not met, each as "name: reason".
	Unmet []string
	// WaitsForTime is true if no time server has responded since the boot. etcd and the kubelet wait for that.
	WaitsForTime bool
	// InstallProblem is why an installation makes no progress, or "" if the node reports no cause.
	InstallProblem string
	// TalosVersion is the Talos version, for example v1.13.9, or "" if unknown.
	TalosVersion string
	// Hostname is the host name without its domain, or "" if the node has none yet.
	Hostname string
	// Schematic is the id of the image factory's schematic that runs, or "" if unknown.
	Schematic string
	// ImageFactory is the URL of the factory that has built the schematic, or "" if unknown.
	ImageFactory string
	// Extensions are the names of the system extensions that run, without the schematic.
	Extensions []string
	// SecureBoot is true if the node has booted with Secure Boot.
	SecureBoot bool
	// LacksTPMPolicy is true if the image is known to lack the signed policy without which Talos cannot use TPM keys.
	LacksTPMPolicy bool
	// ControlPlaneImages has the images of kube-apiserver, kube-controller-manager and kube-scheduler by these names, if they run and are
	// ready. The node updates them every 15 seconds. An image that is configured with a digest may appear without its tag.
	ControlPlaneImages map[string]string
	// VolumeErrors has Talos's error for each volume that it could not provide, by the ID of the volume, such as u-data.
	VolumeErrors map[string]string
	// FailedKeySlots has the slots of the configured keys that Talos could not store on an encrypted volume, by the ID of the volume.
	FailedKeySlots map[string][]int
}

// IsUp reports whether the node is neither installing nor on its way down.
func (s Status) IsUp() bool { return s.Stage == StageRunning || s.Stage == StageBooting }

// Image is a container image on a node.
type Image struct {
	Name string
	// System selects containerd's system namespace, which has the images of kubelet and etcd. Otherwise the image is for pods.
	System bool
}

// Stages of a node.
const (
	// StageInstalling is the stage in which a node writes Talos to its disk. It already has the certificate of its cluster.
	StageInstalling = "installing"
	// StageBooting is the stage before all services run. Before Talos 1.15, a control plane without etcd stays in it.
	StageBooting = "booting"
	// StageRunning is the stage of a node that has started completely.
	StageRunning = "running"
)

// Mode defines how a node applies a configuration.
type Mode string

// The modes.
const (
	// ModeAuto lets the node choose. Use it only in a dry run, to find out whether a reboot is necessary. Otherwise the node
	// may reboot immediately.
	ModeAuto Mode = "AUTO"
	// ModeNoReboot applies the configuration immediately, or fails with nodeerror.Rejected.
	ModeNoReboot Mode = "NO_REBOOT"
	// ModeTry is like ModeNoReboot, but the node does not save the configuration, and returns to the running one after a timeout. Any
	// other mode cancels that. Only ApplyOnTrial uses it.
	ModeTry Mode = "TRY"
	// ModeStaged applies the configuration at the next reboot.
	ModeStaged Mode = "STAGED"
	// ModeReboot exists only in responses. It means that a reboot is necessary.
	ModeReboot Mode = "REBOOT"
)

// EtcdMember is a member of a node's etcd cluster.
type EtcdMember struct {
	ID       uint64
	Hostname string
	// Addresses are those of the member's peer URLs.
	Addresses []netip.Addr
	// Learner is true if the member has no vote yet.
	Learner bool
}
