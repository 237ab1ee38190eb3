package talosnode

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block/blockhelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// installRetry is the delay before an unattended installation looks at its configuration again.
const installRetry = 20 * time.Millisecond

var (
	errNoDisk     = errors.New("no disk matched the selector")
	errNoHostname = errors.New("the certificate of apid needs a host name")
	errHalted     = errors.New("the boot medium halts, because a disk has Talos")
)

// Installation describes how Talos came to the system disk.
type Installation struct {
	Image, Disk string
	// Wipe is true if the installer has erased the whole disk first.
	Wipe bool

	// keepsRunning is true if the boot continues with the Talos of the medium.
	keepsRunning bool
}

// Installation returns the last installation from a boot medium, or the zero value.
func (n *Node) Installation() Installation {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.installation
}

// SystemDisk returns the path of the disk with the installation, or "" before the installation.
func (n *Node) SystemDisk() string {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.systemDisk
}

// InterruptInstaller cuts the power after the installer has created the partitions, but before it has written the boot loader. The node
// starts from its boot medium again, without a configuration. Talos finds the META partition, and counts the disk as installed.
func (n *Node) InterruptInstaller() error {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.stage != StageInstalling || n.systemDisk != "" {
		return fmt.Errorf("node %s is %s, and runs no installer", n.options.Name, n.stage)
	}

	plan, err := n.planInstallationLocked()
	if err != nil {
		return fmt.Errorf("node %s runs no installer: %w", n.options.Name, err)
	}

	n.partitionDiskLocked(plan.Disk)
	n.installed = n.medium
	n.halted = n.options.HaltIfInstalled
	n.eraseStateLocked()
	n.powerCycleLocked()

	return nil
}

// beginInstallationLocked leaves maintenance mode. A node with Talos on a disk installs nothing, whatever its configuration says.
func (n *Node) beginInstallationLocked() {
	if n.systemDisk != "" {
		n.goDownLocked(StageInstalling, Shutdown{}, 0, n.runLocked)

		return
	}

	epoch := n.endStageLocked(StageInstalling, Shutdown{})

	//lint:ignore SA1019 deprecated, and in use
	n.system.unattended = n.persistent.RawV1Alpha1().MachineConfig.MachineInstall == nil
	install := n.installInSequence
	if n.system.unattended {
		install = n.installUnattended
	}

	n.goLocked(func() {
		n.drain(epoch)
		install(epoch)
	})
}

// installInSequence follows machine.install. After a failure the node reboots, and is in maintenance mode again.
func (n *Node) installInSequence(epoch int) {
	n.tryComeUp(epoch, n.serveWhileInstallingLocked)
	n.waitForInstallation()
	n.stopResponding(epoch)
	n.loadKernel(epoch, false)
	n.comeUp(epoch, n.installLocked)
}

// installUnattended follows UnattendedInstallConfig while the node boots. It never gives up, so a node with a wrong or absent document
// keeps booting until it gets another configuration.
func (n *Node) installUnattended(epoch int) {
	var plan Installation

	for !n.tryComeUp(epoch, func() (err error) {
		plan, err = n.startUnattendedLocked()

		return err
	}) {
		if !sleep(n.ctx, installRetry) {
			return
		}
	}

	n.waitForInstallation()
	n.comeUp(epoch, func() error {
		n.writeDiskLocked(plan)
		n.system.install.Phase = runtime.UnattendedInstallPhaseWaitingForReboot

		return n.updateStateLocked()
	})
	n.stopResponding(epoch)

	if !plan.keepsRunning {
		n.loadKernel(epoch, false)
	}

	n.comeUp(epoch, n.runLocked)
}

// waitForInstallation retries the download until the registry responds, and then waits for the installer.
func (n *Node) waitForInstallation() {
	for n.ctx.Err() == nil && n.Fault() == FaultNoRegistry {
		n.sleep(installRetry)
	}

	n.waitForInstaller(n.ctx)
}

// startUnattendedLocked returns the installation that can start now, and shows the result in the node's status.
func (n *Node) startUnattendedLocked() (Installation, error) {
	plan, err := n.planInstallationLocked()
	status := runtime.UnattendedInstallStatusSpec{Phase: runtime.UnattendedInstallPhaseInstalling}

	if errors.Is(err, errNoDisk) {
		status = runtime.UnattendedInstallStatusSpec{Phase: runtime.UnattendedInstallPhasePending, Error: err.Error()}
	} else if err != nil {
		status = runtime.UnattendedInstallStatusSpec{Phase: runtime.UnattendedInstallPhaseFailed, Error: err.Error()}
	}

	if status != n.system.install {
		n.system.install = status
		n.refreshLocked()
	}

	if !n.system.installs {
		// A worker installs even if it has no certificate.
		_ = n.serveWhileInstallingLocked()
	}

	return plan, err
}

// serveWhileInstallingLocked starts apid without the other services. It fails for a worker that gets no certificate, and for a node
// without a host name: Talos derives its default name from an identity that it stores on the system disk.
func (n *Node) serveWhileInstallingLocked() error {
	if name := n.persistent.NetworkHostnameConfig(); n.options.NoDHCPHostname && (name == nil || name.Hostname() == "") {
		return errNoHostname
	}

	if _, err := n.issueLocked(n.persistent); err != nil {
		return err
	}

	n.active = n.persistent
	n.system.installs = true
	n.refreshLocked()

	return n.resumeLocked()
}

func (n *Node) stopResponding(epoch int) {
	n.mu.Lock()
	if n.epoch == epoch {
		n.system.installs = false
	}
	n.mu.Unlock()

	n.drain(epoch)
}

// installLocked installs Talos if the node has no installation yet, and starts it. If that fails, the node returns to maintenance mode.
func (n *Node) installLocked() error {
	if n.systemDisk != "" {
		return n.runLocked()
	}

	plan, err := n.planInstallationLocked()
	if err != nil {
		n.logf("cannot install: %v", err)
		n.eraseDiskLocked()

		return n.startMaintenanceLocked()
	}

	n.writeDiskLocked(plan)
	n.running = n.installed

	return n.runLocked()
}

// planInstallationLocked returns what the persistent configuration installs, or why the installation fails.
func (n *Node) planInstallationLocked() (Installation, error) {
	var plan Installation

	if document := n.persistent.UnattendedInstallConfig(); document != nil {
		plan.Disk = n.firstDiskLocked(new(document.VolumeSelector()))
		plan.Image = cmp.Or(document.InstallerImage(), n.mediumInstaller())
		plan.Wipe = document.VolumeWipe()
		plan.keepsRunning = !*cmp.Or(document.RebootAfterInstall(), new(document.InstallerImage() != ""))
	} else {
		install := n.persistent.Machine().Install()
		plan = Installation{Disk: install.Disk(), Image: cmp.Or(install.Image(), n.medium.defaultInstaller()), Wipe: install.Zero()}

		if expression, err := install.DiskMatchExpression(); err == nil && expression != nil {
			plan.Disk = n.firstDiskLocked(expression)
		}
	}

	switch {
	case plan.Disk == "":
		return plan, errNoDisk
	case plan.Image == "":
		return plan, errors.New("failed to determine installer image: failed to get image factory schematic")
	case !n.imageExists(plan.Image):
		return plan, fmt.Errorf("failed to pull image %[1]q: %[1]s: not found", plan.Image)
	case !n.hasDiskLocked(plan.Disk):
		return plan, fmt.Errorf("failed to open %s for writing", plan.Disk)
	}

	// The installer reads the configuration too.
	return plan, n.releaseOf(plan.Image).checkKnown(n.persistent.data)
}

// firstDiskLocked returns the path of the first disk that matches, or "". That can be a read-only disk or the boot medium.
func (n *Node) firstDiskLocked(selector *cel.Expression) string {
	disks, err := blockhelpers.MatchDisks(n.ctx, *n.states.inner.Load(), selector)
	if err != nil || len(disks) == 0 {
		return ""
	}

	return disks[0].TypedSpec().DevPath
}

// mediumInstaller returns the installer that Talos derives from its schematic, or "". It is unsigned even with Secure Boot.
func (n *Node) mediumInstaller() string {
	factory, err := url.Parse(n.medium.factory)
	if err != nil || n.medium.schematic == "" {
		return ""
	}

	return fmt.Sprintf("%s/%s-installer/%s:%s", factory.Host, n.options.Platform, n.medium.schematic, n.medium.version)
}

func (n *Node) partitionDiskLocked(devPath string) {
	n.erasePartitionsLocked(func(_ string, p partition) bool { return p.disk == devPath })
	n.formatLocked(devPath)
	n.systemDisk = devPath
}

func (n *Node) writeDiskLocked(plan Installation) {
	n.partitionDiskLocked(plan.Disk)
	n.installation = plan
	n.installed = n.releaseOf(plan.Image)
	n.logf("installed %s on %s", n.installed.version, plan.Disk)
}

// installResourcesLocked returns the status of an unattended installation.
func (n *Node) installResourcesLocked() []resource.Resource {
	if n.active.Provider == nil || n.active.UnattendedInstallConfig() == nil {
		return nil
	}

	status := runtime.NewUnattendedInstallStatus()
	status.TypedSpec().Phase = runtime.UnattendedInstallPhaseInstalled

	if n.system.unattended {
		*status.TypedSpec() = n.system.install
	}

	status.TypedSpec().Image = n.active.UnattendedInstallConfig().InstallerImage()

	return []resource.Resource{status}
}
