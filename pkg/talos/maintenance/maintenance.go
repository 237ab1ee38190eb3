// Package maintenance is a client for Talos nodes in maintenance mode, that is, before their first configuration. In this mode a
// node accepts all clients and has no trusted certificate. The client reads the node's hardware and sends the first configuration
// over the same connection.
package maintenance

import (
	"context"

	"github.com/siderolabs/gen/xslices"
	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"

	"github.com/fieldplane/fieldplane/pkg/talos/identity"
)

// Client is a session with one node over a single connection. It never reconnects. Therefore the node that receives a
// configuration is the one whose identity was read.
type Client interface {
	// Identity reads the node's hardware. With an error of nodeerror.IdentityAbsent, it returns the data that it could read. Such a
	// node may still be booting, so try again at the next sweep.
	Identity(ctx context.Context) (Hardware, error)
	// ApplyConfiguration sends a complete machine configuration. The result and the error contain no
	// secrets.
	ApplyConfiguration(ctx context.Context, config []byte, options ApplyOptions) (ApplyResult, error)
	// Fingerprint returns the base64 SHA-256 of the peer's public key. The node shows it on its console. It changes at each
	// boot and every 12 hours, so it identifies only this session.
	Fingerprint() string
	// Close ends the session.
	Close() error
}

// Factory opens a session with the node at an address. Errors have the type *nodeerror.Error. Dial implements it with real
// connections.
type Factory func(ctx context.Context, address string) (Client, error)

// Hardware is the hardware that a node reports. The peer is not authenticated, so strings and lists have limited length and contain no
// control characters. Do not trust the values.
type Hardware struct {
	// UUID, Serial, Manufacturer and Product are from the node's SMBIOS and may be placeholders.
	UUID         string
	Serial       string
	Manufacturer string
	Product      string

	Links []Link
	Disks []Disk
	// DiskSpecs has all properties of the disks by their path, and Volumes the content of disks and partitions. They are the input of
	// selectors, so their strings are not cleaned.
	DiskSpecs map[string]*blockpb.DiskSpec
	Volumes   []*blockpb.DiscoveredVolumeSpec

	// TalosVersion is "" if the node does not report it, as before Talos 1.10.
	TalosVersion string
	// BootMedium is the Talos that the node runs. Only Client.Identity sets it.
	BootMedium *BootMedium
	// Stage is the node's machine stage, normally "maintenance". It is "" if the node does not report it.
	Stage string
	// Fingerprint is the result of Client.Fingerprint.
	Fingerprint string
}

// Link is one network link of a node.
type Link struct {
	Name          string
	Physical      bool
	PermanentAddr string
	Driver        string
	Up            bool
}

// Disk is one disk of a node.
type Disk struct {
	// DevPath is the device's path, for example /dev/nvme0n1, as in spec.install.disk.
	DevPath    string
	SizeBytes  uint64
	Model      string
	Serial     string
	WWID       string
	BusPath    string
	Transport  string
	Rotational bool
	ReadOnly   bool
	CDROM      bool
	// System is true if Talos is installed on the disk, and InstallMedium if it has an ISO image.
	System, InstallMedium bool
}

// Identity returns the machine's identity without placeholders.
func (h Hardware) Identity() identity.Identity {
	return identity.New(h.UUID, h.Serial, xslices.Map(h.Links, Link.identity))
}

// ApplyOptions are the options of ApplyConfiguration.
type ApplyOptions struct {
	// DryRun makes the node only check the configuration.
	DryRun bool
}

// ApplyResult is the response of a node that accepted a configuration.
type ApplyResult struct {
	// Mode is the mode that the node chose, for example NO_REBOOT, or "" if it did not report it.
	Mode string
	// Warnings are the node's remarks on the configuration, without secrets.
	Warnings []string
}
