package talosnode

import (
	"context"
	"fmt"
	"slices"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// upgradePhase is the progress of an upgrade through the machine service.
type upgradePhase int

const (
	notUpgrading upgradePhase = iota
	draining
	// servicesStopped means that pods, kubelet and etcd have stopped. apid still responds.
	servicesStopped
)

// outputChunk is the size of the parts in which a node sends the output of an installer. A real node sends up to 512 bytes.
const outputChunk = 32

func (n *Node) waitForInstaller(life context.Context) {
	sleep(life, n.options.Install)

	for life.Err() == nil && n.Fault() == FaultInstallerHangs {
		sleep(life, 10*time.Millisecond)
	}
}

// runInstaller runs an installer image, and returns the cause of its failure or "". A shutdown ends the installer.
func (n *Node) runInstaller(life context.Context, image string) string {
	n.waitForInstaller(life)

	n.mu.Lock()
	defer n.mu.Unlock()

	if life.Err() != nil {
		return "signal: killed"
	}

	n.installing = false
	next := n.releaseOf(image)

	if err := next.checkKnown(n.active.data); err != nil {
		return "error loading machine configuration: " + err.Error()
	}

	// The installer checks only the version of Talos, not that of Kubernetes.
	switch step := next.contract.Minor - n.running.contract.Minor; {
	case step > 2:
		return fmt.Sprintf("pre-flight checks failed: host version %s is too old to upgrade to Talos %s", n.running.version, next.version)
	case step < -1:
		return fmt.Sprintf("pre-flight checks failed: host version %s is too new to downgrade to Talos %s", n.running.version, next.version)
	case n.fault == FaultInstallerFails:
		return "failed to install bootloader: no space left on device"
	}

	n.fallback = new(n.running)
	n.installed = next
	n.logf("installed %s", next.version)

	if n.fault == FaultInstallerFailsLate {
		return "failed to create boot entry: input/output error"
	}

	return ""
}

// lifecycleAPI is the lifecycle service of Talos 1.13 and later.
type lifecycleAPI struct {
	machineapi.UnimplementedLifecycleServiceServer

	node *Node
}

// Upgrade only writes the disk. It does not check etcd, drain or reboot. A failed installer is an exit code in a stream that ends well.
func (a *lifecycleAPI) Upgrade(req *machineapi.LifecycleServiceUpgradeRequest, stream machineapi.LifecycleService_UpgradeServer) error {
	send := func(progress *machineapi.LifecycleServiceInstallProgress) error {
		return stream.Send(&machineapi.LifecycleServiceUpgradeResponse{Progress: progress})
	}

	// The installer continues if the client is gone.
	write := func(text string) {
		for chunk := range slices.Chunk([]byte(text+"\n"), outputChunk) {
			message := &machineapi.LifecycleServiceInstallProgress_Message{Message: string(chunk)}
			_ = send(&machineapi.LifecycleServiceInstallProgress{Response: message})
		}
	}

	result := &machineapi.LifecycleServiceInstallProgress_ExitCode{}

	_, err := a.node.change(stream.Context(), req, func(context.Context, any) (any, error) {
		life, image, err := a.node.beginInstall(req)
		if err != nil {
			return nil, err
		}

		write("running pre-flight checks")

		if cause := a.node.runInstaller(life, image); cause != "" {
			write(cause)

			result.ExitCode = 1
		}

		if life.Err() != nil {
			return nil, errConnectionLost
		}

		return result, nil
	})
	if err != nil {
		return err
	}

	return send(&machineapi.LifecycleServiceInstallProgress{Response: result})
}

// beginInstall checks a request, and returns the context of the current boot and the image as it was pulled.
func (n *Node) beginInstall(req *machineapi.LifecycleServiceUpgradeRequest) (context.Context, string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	name := req.GetSource().GetImageName()
	store, err := storeOf(req.GetContainerd())
	image, pulled := n.installers[store+name]

	switch {
	case n.installing:
		return nil, "", status.Error(codes.FailedPrecondition, "another installation/upgrade is already in progress")
	case name == "":
		return nil, "", status.Error(codes.InvalidArgument, "installer image name is required")
	case err != nil:
		return nil, "", status.Errorf(codes.Internal, "upgrade failed: %v", err)
	case !pulled:
		return nil, "", status.Errorf(codes.Internal, "upgrade failed: installer image %q not found in containerd store", name)
	}

	n.installing = n.stage == StageRunning

	return n.life, image, nil
}

// Upgrade pulls the image, checks etcd and responds. Then the node drains itself, installs and reboots. A node that already goes down or
// upgrades itself accepts the call and does nothing.
func (a *apidAPI) Upgrade(ctx context.Context, req *machineapi.UpgradeRequest) (*machineapi.UpgradeResponse, error) {
	n := a.node

	if err := n.pull(ctx, Pulled{Name: req.GetImage(), System: true}); status.Code(err) == codes.NotFound {
		return nil, status.Errorf(codes.Unknown, "error validating installer image %[1]q: failed to pull image %[1]q: %[1]s: not found",
			req.GetImage())
	} else if err != nil {
		return nil, err
	}

	n.mu.Lock()
	defer n.mu.Unlock()

	if n.stage == StageRunning && n.upgrade == notUpgrading {
		if err := n.checkEtcdLocked(req); err != nil {
			return nil, err
		}

		life := n.life

		n.setUpgradeLocked(draining)
		n.goLocked(func() { n.upgradeItself(life, req) })
	}

	return &machineapi.UpgradeResponse{Messages: []*machineapi.Upgrade{{Ack: "Upgrade request received", ActorId: n.Name()}}}, nil
}

// checkEtcdLocked refuses the upgrade of a control plane if etcd has two members or an unhealthy one. Like on a real node, the error has
// the code of its cause.
func (n *Node) checkEtcdLocked(req *machineapi.UpgradeRequest) error {
	if req.GetForce() || req.GetPreserve() || !n.active.Machine().Type().IsControlPlane() {
		return nil
	}

	const invalid = "error validating etcd for upgrade: "

	_, members, healthy := n.options.Trustd.list(n, n.tokenLocked())

	switch {
	case !healthy:
		return status.Error(codes.DeadlineExceeded, "failed to acquire upgrade mutex: context deadline exceeded")
	case len(members) == 2:
		return status.Error(codes.Unknown, invalid+"etcd member count(2) is insufficient to maintain quorum if upgrade commences")
	}

	for _, m := range members {
		if !m.votes() {
			return status.Errorf(codes.DeadlineExceeded, invalid+"etcd member %016x is not healthy: context deadline exceeded", m.id)
		}
	}

	return nil
}

// upgradeItself runs the sequence of an upgrade. After a failed step, Talos reboots through the firmware.
func (n *Node) upgradeItself(life context.Context, req *machineapi.UpgradeRequest) {
	whileUp := func(step func()) {
		n.mu.Lock()
		defer n.mu.Unlock()

		if life.Err() == nil {
			step()
		}
	}

	var cause string

	if !req.GetStage() {
		if err := n.drainPods(life); err != nil {
			cause = err.Error()
		}
	}

	if cause == "" {
		whileUp(func() { n.setUpgradeLocked(servicesStopped) })

		cause = n.runInstaller(life, req.GetImage())
	}

	if cause != "" {
		n.logf("upgrade failed: %s", cause)
	}

	whileUp(func() {
		n.rebootLocked(Shutdown{Cold: cause != "" || req.GetRebootMode() == machineapi.UpgradeRequest_POWERCYCLE})
	})
}

func (n *Node) setUpgradeLocked(phase upgradePhase) {
	n.upgrade = phase
	n.refreshLocked()
}
