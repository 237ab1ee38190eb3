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
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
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
	// If that work fails, the node reboots too: only its version shows the result. Upgrade returns nodeerror.Rejected if the image does
	// not exist or is no installer. Unless force is true, it returns nodeerror.NodeError if etcd has two members or an unhealthy one.
	Upgrade(ctx context.Context, image string, force bool) error
	// PowerCycle requests a reboot through the firmware. In contrast, Reboot may skip the firmware and the boot loader.
	PowerCycle(ctx context.Context) error
	// Reset requests that the node erases its configuration and data, and reboots into maintenance mode. User volumes and the boot
	// partitions stay. The node neither drains itself nor leaves etcd. It returns before the work begins. If the node does not show on
	// which partitions its data is, it gets no request.
	Reset(ctx context.Context) error
	// ForfeitLeadership makes another member the leader of etcd, if this node is the leader and not the only member.
	ForfeitLeadership(ctx context.Context) error
	// RemoveEtcdMember removes another node's member from etcd. It needs a quorum. It succeeds if etcd has no such member.
	RemoveEtcdMember(ctx context.Context, id uint64) error
}

const (
	// installTimeout limits the run of an installer.
	installTimeout = 5 * time.Minute
	// maxInstallerOutput is the number of last bytes of an installer's output that are searched for the cause of its failure.
	maxInstallerOutput = 4096
)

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
	id := apid.Clean(strings.TrimSpace(string(data.GetBytes())))
	if id == "" {
		return "", s.readError(ctx, OpBootID, errors.New("the node reports no boot id"))
	}
	return id, nil
}

func (s *session) Install(ctx context.Context, image string) error {
	system := &common.ContainerdInstance{Driver: common.ContainerDriver_CONTAINERD, Namespace: common.ContainerdNamespace_NS_SYSTEM}
	name, err := s.pullInstaller(ctx, system, image)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, installTimeout)
	defer cancel()
	exitCode, output, err := s.runInstaller(ctx, system, name)
	switch {
	case errors.Is(err, io.EOF):
		return s.failure(OpInstall, nodeerror.OutcomeUnknown, "the installer reported no result")
	case cannotInstall(err):
		return s.failure(OpInstall, nodeerror.Rejected, apid.Scrub(client.Status(err).Message()))
	case err != nil:
		return s.changeError(ctx, OpInstall, errorRules{changes: true}, err)
	case exitCode == 0:
		return nil
	}

	detail := fmt.Sprintf("the installer ended with code %d", exitCode)
	// Add the last line of the output only if it can be scrubbed: the installer reads the configuration, and may print its secrets.
	if running, err := s.Configuration(ctx); err == nil {
		if cause := apid.Scrub(lastLine(output), running); cause != "" {
			detail += ": " + cause
		}
	}
	return s.failure(OpInstall, nodeerror.Rejected, detail)
}

// pullInstaller returns the name under which the node has stored an image.
func (s *session) pullInstaller(ctx context.Context, containerd *common.ContainerdInstance, image string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	stream, err := machineapi.NewImageServiceClient(s.channel).
		Pull(ctx, &machineapi.ImageServicePullRequest{Containerd: containerd, ImageRef: image})
	for err == nil {
		var response *machineapi.ImageServicePullResponse
		if response, err = stream.Recv(); response.GetName() != "" {
			return response.GetName(), nil
		}
	}
	return "", s.pullError(ctx, image, err)
}

// runInstaller returns the exit code of an installer and the end of its output. The node splits the output at any byte.
func (s *session) runInstaller(ctx context.Context, containerd *common.ContainerdInstance, name string) (int32, string, error) {
	stream, err := machineapi.NewLifecycleServiceClient(s.channel).Upgrade(ctx, &machineapi.LifecycleServiceUpgradeRequest{
		Containerd: containerd, Source: &machineapi.InstallArtifactsSource{ImageName: name},
	})
	var output string
	for err == nil {
		var response *machineapi.LifecycleServiceUpgradeResponse
		response, err = stream.Recv()
		switch progress := response.GetProgress().GetResponse().(type) {
		case *machineapi.LifecycleServiceInstallProgress_Message:
			output += progress.Message
			output = output[max(0, len(output)-maxInstallerOutput):]
		case *machineapi.LifecycleServiceInstallProgress_ExitCode:
			return progress.ExitCode, output, nil
		}
	}
	return 0, "", err
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}

func (s *session) Upgrade(ctx context.Context, image string, force bool) error {
	// Allow the time of a pull, because the node pulls the image before it responds.
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	// Older nodes have only this call.
	_, err := client.FilterMessages(s.machine.Upgrade(ctx, &machineapi.UpgradeRequest{
		Image: image, Force: force, RebootMode: machineapi.UpgradeRequest_POWERCYCLE,
	}))
	if problem := installerProblemOf(err); problem != nil {
		return s.installerRefusal(image, problem)
	}
	if etcdRefusesUpgrade(err) {
		return s.failure(OpUpgrade, nodeerror.NodeError, apid.Scrub(client.Status(err).Message()))
	}
	return s.changeError(ctx, OpUpgrade, errorRules{changes: true}, err)
}

// installerRefusal explains why a node could not pull or start an installer image.
func (s *session) installerRefusal(image string, problem *installerProblem) error {
	name := "image " + apid.Clean(image)
	switch {
	case problem.missing:
		return s.failure(OpUpgrade, nodeerror.Rejected, name+" does not exist")
	case problem.invalid:
		return s.failure(OpUpgrade, nodeerror.Rejected, name+" is no installer for this machine")
	default:
		return s.failure(OpUpgrade, nodeerror.NodeError, name+": "+apid.Scrub(problem.cause))
	}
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
	labels, err := s.dedicatedPartitions(ctx)
	if err != nil {
		return err
	}
	// List the partitions, because otherwise Talos erases the whole disk, including a board's firmware. Each needs Wipe to be erased.
	// STATE, which has the configuration, comes last, so that a node whose reset is interrupted does not look erased.
	request := &machineapi.ResetRequest{Reboot: true, Mode: machineapi.ResetRequest_SYSTEM_DISK}
	for _, label := range append(labels, constants.EphemeralPartitionLabel, constants.StatePartitionLabel) {
		request.SystemPartitionsToWipe = append(request.SystemPartitionsToWipe, &machineapi.ResetPartitionSpec{Label: label, Wipe: true})
	}
	_, err = client.FilterMessages(s.machine.Reset(ctx, request))
	return s.changeError(ctx, OpReset, errorRules{changes: true}, err)
}

func (s *session) ForfeitLeadership(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.FilterMessages(s.machine.EtcdForfeitLeadership(ctx, &machineapi.EtcdForfeitLeadershipRequest{}))
	if isOnlyMember(err) {
		return nil
	}
	return s.changeError(ctx, OpForfeitLeadership, errorRules{changes: true}, err)
}

func (s *session) RemoveEtcdMember(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.FilterMessages(s.machine.EtcdRemoveMemberByID(ctx, &machineapi.EtcdRemoveMemberByIDRequest{MemberId: id}))
	if client.StatusCode(err) == codes.NotFound {
		return nil
	}
	return s.changeError(ctx, OpRemoveEtcdMember, errorRules{changes: true}, err)
}
