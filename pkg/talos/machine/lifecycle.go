package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/remark"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// The operations of a Lifecycle.
const (
	OpBootID            Op = "read boot id"
	OpInstall           Op = "install Talos"
	OpUpgrade           Op = "upgrade Talos"
	OpPowerCycle        Op = "power cycle"
	OpReset             Op = "reset"
	OpForfeitLeadership Op = "forfeit etcd leadership"
	OpRemoveEtcdMember  Op = "remove etcd member"
)

// Lifecycle has the operations that upgrade a node or remove it from its cluster. All need RoleAdmin.
type Lifecycle interface {
	// BootID reads the id that the kernel chooses at each boot.
	BootID(ctx context.Context) (string, error)
	// Install pulls an installer image and writes its Talos to the disk, for the next boot. It needs Talos 1.13 or later on the node.
	// It returns nodeerror.Rejected if the image does not exist or the installer fails. After nodeerror.OutcomeUnknown the installer
	// may still run, and further calls return nodeerror.Busy meanwhile.
	Install(ctx context.Context, image string) error
	// Upgrade makes a node with Talos up to 1.12 stop its pods, install an image and do a power cycle. It returns before the work begins.
	// A control plane refuses it if etcd would lose its quorum, unless force is true.
	Upgrade(ctx context.Context, image string, force bool) error
	// PowerCycle requests a reboot through the firmware. Reboot may skip the firmware and the boot loader.
	PowerCycle(ctx context.Context) error
	// Reset requests that the node erases its configuration and data, and reboots into maintenance mode. User volumes and the boot
	// partitions stay. The node neither drains itself nor leaves etcd. It returns before the work begins.
	Reset(ctx context.Context) error
	// ForfeitLeadership makes another member the leader of etcd, if this node is the leader.
	ForfeitLeadership(ctx context.Context) error
	// RemoveEtcdMember removes another node's member from etcd. It needs a quorum.
	RemoveEtcdMember(ctx context.Context, id uint64) error
}

// installTimeout limits the pull and the run of an installer.
const installTimeout = pullTimeout + 5*time.Minute

func (s *session) BootID(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	stream, err := s.machine.Read(ctx, &machineapi.ReadRequest{Path: "/proc/sys/kernel/random/boot_id"})
	if err != nil {
		return "", s.readError(ctx, OpBootID, err)
	}
	data, err := stream.Recv()
	if err != nil {
		return "", s.readError(ctx, OpBootID, err)
	}
	id := remark.Clean(strings.TrimSpace(string(data.GetBytes())))
	if id == "" {
		return "", s.readError(ctx, OpBootID, errors.New("the node reports no boot id"))
	}
	return id, nil
}

func (s *session) Install(ctx context.Context, image string) error {
	ctx, cancel := context.WithTimeout(ctx, installTimeout)
	defer cancel()
	system := &common.ContainerdInstance{Driver: common.ContainerDriver_CONTAINERD, Namespace: common.ContainerdNamespace_NS_SYSTEM}
	name, err := s.pullInstaller(ctx, system, image)
	if err != nil {
		return s.pullError(ctx, image, err)
	}
	stream, err := machineapi.NewLifecycleServiceClient(s.channel).Upgrade(ctx, &machineapi.LifecycleServiceUpgradeRequest{
		Containerd: system, Source: &machineapi.InstallArtifactsSource{ImageName: name},
	})
	var lastLine string
	for err == nil {
		var response *machineapi.LifecycleServiceUpgradeResponse
		response, err = stream.Recv()
		switch progress := response.GetProgress().GetResponse().(type) {
		case *machineapi.LifecycleServiceInstallProgress_Message:
			lastLine = progress.Message
		case *machineapi.LifecycleServiceInstallProgress_ExitCode:
			if progress.ExitCode == 0 {
				return nil
			}
			detail := fmt.Sprintf("the installer ended with code %d: %s", progress.ExitCode, remark.Scrub(lastLine))
			return &nodeerror.Error{Class: nodeerror.Rejected, Address: s.address, Op: string(OpInstall), Detail: detail}
		}
	}
	if errors.Is(err, io.EOF) {
		const detail = "the installer reported no result"
		return &nodeerror.Error{Class: nodeerror.OutcomeUnknown, Address: s.address, Op: string(OpInstall), Detail: detail}
	}
	return s.changeError(ctx, OpInstall, errorRules{changes: true}, err)
}

// pullInstaller returns the name under which the node has stored an image.
func (s *session) pullInstaller(ctx context.Context, containerd *common.ContainerdInstance, image string) (string, error) {
	stream, err := machineapi.NewImageServiceClient(s.channel).
		Pull(ctx, &machineapi.ImageServicePullRequest{Containerd: containerd, ImageRef: image})
	for err == nil {
		var response *machineapi.ImageServicePullResponse
		if response, err = stream.Recv(); response.GetName() != "" {
			return response.GetName(), nil
		}
	}
	return "", err
}

func (s *session) Upgrade(ctx context.Context, image string, force bool) error {
	// The node pulls the image before it responds.
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	//nolint:staticcheck // Older nodes have only this call.
	_, err := client.FilterMessages(s.machine.Upgrade(ctx, &machineapi.UpgradeRequest{
		Image: image, Force: force, RebootMode: machineapi.UpgradeRequest_POWERCYCLE,
	}))
	return s.changeError(ctx, OpUpgrade, errorRules{changes: true}, err)
}

func (s *session) PowerCycle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.FilterMessages(s.machine.Reboot(ctx, &machineapi.RebootRequest{Mode: machineapi.RebootRequest_POWERCYCLE}))
	return s.changeError(ctx, OpPowerCycle, errorRules{changes: true}, err)
}

func (s *session) Reset(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// Without a list, Talos erases the whole disk, also a board's firmware. Without Wipe, it erases nothing.
	request := &machineapi.ResetRequest{
		Reboot: true,
		Mode:   machineapi.ResetRequest_SYSTEM_DISK,
		SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{
			{Label: constants.StatePartitionLabel, Wipe: true},
			{Label: constants.EphemeralPartitionLabel, Wipe: true},
		},
	}
	_, err := client.FilterMessages(s.machine.Reset(ctx, request))
	return s.changeError(ctx, OpReset, errorRules{changes: true}, err)
}

func (s *session) ForfeitLeadership(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.FilterMessages(s.machine.EtcdForfeitLeadership(ctx, &machineapi.EtcdForfeitLeadershipRequest{}))
	return s.changeError(ctx, OpForfeitLeadership, errorRules{changes: true}, err)
}

func (s *session) RemoveEtcdMember(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.FilterMessages(s.machine.EtcdRemoveMemberByID(ctx, &machineapi.EtcdRemoveMemberByIDRequest{MemberId: id}))
	return s.changeError(ctx, OpRemoveEtcdMember, errorRules{changes: true}, err)
}
