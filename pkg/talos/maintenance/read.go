package maintenance

import (
	"cmp"
	"context"
	"errors"
	"net"
	"syscall"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/proto"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Limits of a node's responses. A large storage server has about 60 disks.
const (
	maxLinks = 128
	maxDisks = 256
)

func (s *session) Identity(ctx context.Context) (Hardware, error) {
	var (
		medium                BootMedium
		platformName          string
		buildErr, platformErr error
		reading               panics.Group
	)
	reading.Go(func() { medium, buildErr = ReadBuild(ctx, s.cosi) })
	reading.Go(func() { platformName, platformErr = readPlatform(ctx, s.cosi) })
	hw, err := ReadHardware(ctx, s.cosi)
	reading.Wait()
	err = cmp.Or(err, buildErr, platformErr)
	medium.TalosVersion = hw.TalosVersion
	medium.Platform = platformName
	hw.BootMedium = &medium
	hw.Fingerprint = s.Fingerprint()
	switch {
	case err == nil:
		return hw, nil
	case errors.Is(err, ErrNoSystemInformation):
		return hw, &nodeerror.Error{
			Class: nodeerror.IdentityAbsent, Address: s.address, Op: "read identity", Detail: ErrNoSystemInformation.Error(), Cause: err,
		}
	default:
		return hw, s.readError(ctx, err)
	}
}

// ErrNoSystemInformation is returned by ReadHardware if the node has no SMBIOS, or has not read it yet.
var ErrNoSystemInformation = errors.New("the node has no system information: it has no SMBIOS, or is still booting")

// ReadHardware reads a node's hardware from its resources, both in maintenance mode and when configured. It does not set
// Fingerprint. With ErrNoSystemInformation, it returns all other data.
func ReadHardware(ctx context.Context, cosi state.State) (Hardware, error) {
	var (
		hw                                                  Hardware
		systemErr, linksErr, disksErr, stageErr, versionErr error
		contents                                            diskContents
		systemDiskErr, mediaErr                             error
		reading                                             panics.Group
	)
	// Send all requests in parallel over the same connection, to save round trips.
	reading.Go(func() { systemErr = hw.readSystem(ctx, cosi) })
	reading.Go(func() { linksErr = hw.readLinks(ctx, cosi) })
	reading.Go(func() { disksErr = hw.readDisks(ctx, cosi) })
	reading.Go(func() { systemDiskErr = contents.readSystemDisk(ctx, cosi) })
	reading.Go(func() { mediaErr = contents.readVolumes(ctx, cosi) })
	reading.Go(func() { stageErr = hw.readStage(ctx, cosi) })
	reading.Go(func() { versionErr = hw.readVersion(ctx, cosi) })
	reading.Wait()
	contents.mark(hw.Disks)
	hw.Volumes = contents.volumes
	// Report missing system information only if all other reads have succeeded.
	absent := state.IsNotFoundError(systemErr)
	if absent {
		systemErr = nil
	}

	if err := cmp.Or(systemErr, linksErr, disksErr, systemDiskErr, mediaErr, stageErr, versionErr); err != nil {
		return hw, err
	}
	if absent {
		return hw, ErrNoSystemInformation
	}
	return hw, nil
}

func (hw *Hardware) readSystem(ctx context.Context, cosi state.State) error {
	system, err := safe.StateGetByID[*hardware.SystemInformation](ctx, cosi, hardware.SystemInformationID)
	if err != nil {
		return err
	}
	spec := system.TypedSpec()
	hw.UUID = apid.Clean(spec.UUID)
	hw.Serial = apid.Clean(spec.SerialNumber)
	hw.Manufacturer = apid.Clean(spec.Manufacturer)
	hw.Product = apid.Clean(spec.ProductName)
	return nil
}

func (hw *Hardware) readLinks(ctx context.Context, cosi state.State) error {
	list, err := safe.StateListAll[*network.LinkStatus](ctx, cosi)
	if err != nil {
		return err
	}
	// Do not use list.All, because it panics if an item has another type.
	return list.ForEachErr(func(link *network.LinkStatus) error {
		if len(hw.Links) < maxLinks {
			hw.Links = append(hw.Links, newLink(link))
		}
		return nil
	})
}

func (hw *Hardware) readDisks(ctx context.Context, cosi state.State) error {
	list, err := safe.StateListAll[*block.Disk](ctx, cosi)
	if err != nil {
		return ignoreNotProvided(err)
	}
	hw.DiskSpecs = map[string]*blockpb.DiskSpec{}
	return list.ForEachErr(func(disk *block.Disk) error {
		if len(hw.Disks) == maxDisks {
			return nil
		}
		cleaned := newDisk(disk)
		hw.Disks = append(hw.Disks, cleaned)
		hw.DiskSpecs[cleaned.DevPath] = &blockpb.DiskSpec{}
		return proto.ResourceSpecToProto(disk, hw.DiskSpecs[cleaned.DevPath])
	})
}

func (hw *Hardware) readStage(ctx context.Context, cosi state.State) error {
	status, err := safe.StateGetByID[*runtime.MachineStatus](ctx, cosi, runtime.MachineStatusID)
	if err != nil {
		return ignoreNotProvided(err)
	}
	hw.Stage = status.TypedSpec().Stage.String()
	return nil
}

func (hw *Hardware) readVersion(ctx context.Context, cosi state.State) error {
	version, err := safe.StateGetByID[*runtime.Version](ctx, cosi, "version")
	if err != nil {
		return ignoreNotProvided(err)
	}
	hw.TalosVersion = apid.Clean(version.TypedSpec().Version)
	return nil
}

// ignoreNotProvided ignores errors for optional resources that the node does not provide.
func ignoreNotProvided(err error) error {
	if apid.NotProvided(err) {
		return nil
	}
	return err
}

func newLink(link *network.LinkStatus) Link {
	spec := link.TypedSpec()
	return Link{
		Name:          apid.Clean(link.Metadata().ID()),
		Physical:      spec.Physical(),
		PermanentAddr: macText(spec.PermanentAddr),
		Driver:        apid.Clean(spec.Driver),
		Up:            spec.LinkState,
	}
}

// macText returns "" if the value is longer than any hardware address. InfiniBand has 20 bytes.
func macText[T ~[]byte](addr T) string {
	if len(addr) > 20 {
		return ""
	}
	return net.HardwareAddr(addr).String()
}

func (l Link) identity() identity.Link {
	mac, _ := net.ParseMAC(l.PermanentAddr) // It is nil for an invalid address.
	return identity.Link{Physical: l.Physical, PermanentAddr: mac, Driver: l.Driver}
}

func newDisk(disk *block.Disk) Disk {
	spec := disk.TypedSpec()
	return Disk{
		DevPath:    apid.Clean(spec.DevPath),
		SizeBytes:  spec.Size,
		Model:      apid.Clean(spec.Model),
		Serial:     apid.Clean(spec.Serial),
		WWID:       apid.Clean(spec.WWID),
		BusPath:    apid.Clean(spec.BusPath),
		Transport:  apid.Clean(spec.Transport),
		Rotational: spec.Rotational,
		ReadOnly:   spec.Readonly,
		CDROM:      spec.CDROM,
	}
}

func (s *session) readError(ctx context.Context, err error) error {
	class := nodeerror.NodeError
	switch client.StatusCode(err) {
	case codes.Unavailable:
		class = s.lostClass()
	case codes.DeadlineExceeded, codes.Canceled:
		class = nodeerror.Unreachable
	case codes.Unauthenticated, codes.PermissionDenied:
		class = nodeerror.NotInMaintenance
	case codes.Unimplemented:
		class = nodeerror.NotTalos
	}
	detail := err.Error()
	if broken := s.channel.ReadError(); class != nodeerror.NodeError && broken != nil {
		detail = broken.Error()
	}
	return &nodeerror.Error{
		Class: class, Address: s.address, Op: "read identity", Detail: apid.Clean(detail), Cause: nodeerror.CauseOf(ctx, err),
	}
}

// lostClass returns why the connection ended. The TLS 1.3 handshake of a configured node first succeeds for the client, and then
// the node refuses the missing certificate. If its alert is lost, the request for a certificate still shows that the node is
// configured.
func (s *session) lostClass() nodeerror.Class {
	broken := s.channel.ReadError()
	closed := apid.IsEOF(broken) || errors.Is(broken, net.ErrClosed)
	disconnected := closed || errors.Is(broken, syscall.ECONNRESET)
	switch {
	case apid.WantsCertificate(broken), s.pin.certificateRequested.Load():
		return nodeerror.NotInMaintenance
	case broken == nil || disconnected:
		return nodeerror.Unreachable
	default:
		return nodeerror.NotTalos
	}
}
