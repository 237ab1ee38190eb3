package talosnode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// drainLimit limits how long a node waits for pending responses before it goes down.
const drainLimit = time.Second

// Shutdown describes how a running node went down.
type Shutdown struct {
	At time.Time
	// Cold is true if the next boot runs through firmware and boot loader. Otherwise the running kernel starts the next one (kexec).
	Cold bool
	// Abrupt is true if the pods had no time to stop.
	Abrupt bool
}

// Shutdowns returns each time that the running node went down, in order.
func (n *Node) Shutdowns() []Shutdown {
	n.mu.Lock()
	defer n.mu.Unlock()

	return slices.Clone(n.shutdowns)
}

// goDownLocked shuts the node down after its pending responses. After the duration away, it starts the node with the
// function up.
func (n *Node) goDownLocked(stage Stage, how Shutdown, away time.Duration, up func() error) {
	how.Cold = how.Cold || n.options.SecureBoot
	epoch := n.endStageLocked(stage, how)

	n.goLocked(func() {
		n.drain(epoch)
		n.sleep(away)
		n.loadKernel(epoch, how.Cold)
		n.comeUp(epoch, up)
	})
}

// endStageLocked ends the current stage and returns the new epoch.
func (n *Node) endStageLocked(stage Stage, how Shutdown) int {
	if n.stage == StageRunning {
		how.At = time.Now()
		n.shutdowns = append(n.shutdowns, how)
	}

	n.endLife()
	n.cancelRevertLocked()

	n.epoch++
	n.stage = stage
	n.system = system{}
	n.installers = nil
	n.installing = false
	n.upgrade = notUpgrading
	n.kubelet.abrupt = how.Abrupt

	n.kubelet.wake()
	n.options.Trustd.leave(n)
	n.options.Trustd.setUp(n, false)

	return n.epoch
}

// drain closes the port, waits for pending responses, and then closes the connections. Without the wait, a client could
// lose the response to the call that shut the node down.
func (n *Node) drain(epoch int) {
	n.mu.Lock()

	if n.epoch != epoch {
		n.mu.Unlock()

		return
	}

	if n.listener != nil {
		n.listener.Close()
		n.listener = nil
	}

	server := n.server
	n.server = nil

	conns := make([]*trackedConn, 0, len(n.conns))
	for conn := range n.conns {
		conns = append(conns, conn.(*trackedConn))
	}

	n.mu.Unlock()

	if server != nil {
		drained := make(chan struct{})

		go func() {
			defer close(drained)
			server.grpc.GracefulStop()
		}()

		limit := time.NewTimer(drainLimit)
		defer limit.Stop()

		select {
		case <-drained:
		case <-limit.C:
		case <-n.ctx.Done():
		}

		defer func() {
			server.grpc.Stop()
			<-drained
		}()
	}

	for _, conn := range conns {
		conn.Close()
	}
}

// loadKernel begins a boot: it chooses the release that runs.
func (n *Node) loadKernel(epoch int, cold bool) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.epoch != epoch {
		return
	}

	n.bootID = newBootID()

	if n.systemDisk == "" {
		return
	}

	if n.fallback != nil {
		switch n.fault {
		case FaultFallback:
			n.installed = *n.fallback
		case FaultOlderBoots:
			n.installed = n.fallback.predecessor()
		}
	}

	n.fallback = nil
	n.running = n.installed

	switch {
	case cold && n.fault == FaultMediumBoots:
		// Talos from the medium finds the configuration on the disk and uses it.
		n.running = n.medium
	case cold && n.fault == FaultColdBootHangs:
		n.lost = true
	}
}

func newBootID() string {
	id := make([]byte, 16)
	rand.Read(id)

	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// Read reads only the boot id.
func (a *apidAPI) Read(req *machineapi.ReadRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	if req.GetPath() != "/proc/sys/kernel/random/boot_id" {
		return status.Errorf(codes.NotFound, "stat %s: no such file or directory", req.GetPath())
	}

	a.node.mu.Lock()
	id := a.node.bootID
	a.node.mu.Unlock()

	return stream.Send(&common.Data{Bytes: []byte(id + "\n")})
}

// comeUp repeats the function up until it succeeds.
func (n *Node) comeUp(epoch int, up func() error) {
	for n.ctx.Err() == nil {
		if done := n.tryComeUp(epoch, up); done {
			return
		}

		n.sleep(20 * time.Millisecond)
	}
}

// tryComeUp runs the function up once and reports whether no further attempt is needed.
func (n *Node) tryComeUp(epoch int, up func() error) bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.epoch != epoch {
		return true // the node was wiped or power-cycled in the meantime
	}

	return !n.lost && up() == nil
}

// runLocked starts apid with the persistent configuration. It returns errNoCertificate if no control plane can sign the
// certificate.
func (n *Node) runLocked() error {
	if err := n.checkBootLocked(); err != nil {
		return err
	}

	server, err := n.apidServerLocked(n.persistent)
	if err != nil {
		return err
	}

	n.active = n.persistent

	n.stage = StageRunning
	n.system = system{started: n.options.Boot == 0, startedWith: n.active}
	n.life, n.endLife = context.WithCancel(n.ctx)
	n.refreshLocked()

	if n.fault != FaultTakeover {
		n.serveLocked(server)
	}

	if err := n.resumeLocked(); err != nil {
		n.logf("%v", err)
	}

	life := n.life

	n.goLocked(func() { n.boot(life) })
	n.goLocked(func() { n.followEtcd(life) })

	n.logf("running as %s", n.active.Machine().Type())

	return nil
}

// checkBootLocked returns why the loaded release does not start.
func (n *Node) checkBootLocked() error {
	if n.options.SecureBoot && !n.running.signed {
		return errors.New("the firmware refuses the unsigned boot loader")
	}

	return errors.Join(n.running.checkKnown(n.persistent.data), n.running.checkRules(n.persistent.Provider))
}

// boot completes the boot after Options.Boot.
func (n *Node) boot(life context.Context) {
	if !sleep(life, n.options.Boot) {
		return
	}

	n.mu.Lock()
	defer n.mu.Unlock()

	if life.Err() != nil {
		return
	}

	n.system.started = true
	n.refreshLocked()
}

// startMaintenanceLocked starts maintenance mode with a new key.
func (n *Node) startMaintenanceLocked() error {
	n.stage = StageMaintenance
	n.system = system{}

	if err := n.newLeafLocked(); err != nil {
		return err
	}

	if err := n.updateStateLocked(); err != nil {
		return err
	}

	return n.resumeLocked()
}

// eraseStateLocked removes the configuration. The installation stays, so the next configuration installs nothing.
func (n *Node) eraseStateLocked() {
	n.salt++
	n.active = configuration{}
	n.persistent = configuration{}
	n.announceLocked()
}

func (n *Node) eraseDiskLocked() {
	n.eraseStateLocked()
	n.erasePartitionsLocked(func(_ string, p partition) bool { return p.disk == n.systemDisk })
	n.systemDisk = ""
	n.halted = false
	n.fallback = nil
	n.running = n.medium
}

// Wipe returns the node to maintenance mode at once, as with new disks and a new key. If its etcd has other members,
// they still list this node. The record of received configurations is kept.
func (n *Node) Wipe() error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.endStageLocked(StageMaintenance, Shutdown{Cold: true, Abrupt: true})
	n.shutDownLocked()
	n.eraseDiskLocked()
	n.erasePartitionsLocked(func(string, partition) bool { return true })

	return n.startMaintenanceLocked()
}

// PowerCycle switches the node off without waiting for pending responses, and on again. The node then boots from its
// disk.
func (n *Node) PowerCycle() error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.powerCycleLocked()

	return nil
}

func (n *Node) powerCycleLocked() {
	epoch := n.endStageLocked(StageRebooting, Shutdown{Cold: true, Abrupt: true})
	n.shutDownLocked()

	n.goLocked(func() {
		n.sleep(n.options.Reboot)
		n.loadKernel(epoch, true)
		n.comeUp(epoch, n.bootLocked)
	})
}

// PowerOff switches the node off without waiting for pending responses. It stays off until PowerCycle.
func (n *Node) PowerOff() {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.endStageLocked(StageOff, Shutdown{Cold: true, Abrupt: true})
	n.shutDownLocked()
}

// bootLocked boots with the persistent configuration, or into maintenance mode if there is none.
func (n *Node) bootLocked() error {
	if n.halted {
		return errHalted
	}

	if n.persistent.Provider == nil {
		return n.startMaintenanceLocked()
	}

	return n.installLocked()
}

// reboot implements the Reboot call. A node that already goes down or upgrades itself accepts it and does nothing.
func (n *Node) reboot(mode machineapi.RebootRequest_Mode) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.acceptsSequenceLocked() {
		n.rebootLocked(Shutdown{Cold: mode != machineapi.RebootRequest_DEFAULT, Abrupt: mode == machineapi.RebootRequest_FORCE})
	}
}

// acceptsSequenceLocked reports whether a reboot or a reset can start. Both interrupt a boot.
func (n *Node) acceptsSequenceLocked() bool {
	return (n.stage == StageRunning && n.upgrade == notUpgrading) || n.system.unattended
}

func (n *Node) rebootLocked(how Shutdown) {
	n.reboots++
	n.goDownLocked(StageRebooting, how, n.options.Reboot, n.bootLocked)
	n.logf("reboots")
}

// reset wipes the system disk or the given partitions, and then reboots or switches off.
func (n *Node) reset(req *machineapi.ResetRequest) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	if !n.acceptsSequenceLocked() {
		return nil // like a reboot
	}

	wholeDisk := len(req.GetSystemPartitionsToWipe()) == 0 && req.GetMode() != machineapi.ResetRequest_USER_DISKS
	wipes := map[string]bool{}

	for _, spec := range req.GetSystemPartitionsToWipe() {
		wipes[spec.GetLabel()] = wipes[spec.GetLabel()] || spec.GetWipe()
	}

	for _, spec := range req.GetSystemPartitionsToWipe() {
		if req.GetMode() == machineapi.ResetRequest_USER_DISKS {
			return status.Error(codes.Unknown, "reset failed: the mode USER_DISKS allows no system partitions")
		}

		if err := n.checkWipeLocked(spec.GetLabel(), wipes); err != nil {
			return err
		}
	}

	// The response precedes the work, so the client does not learn of this failure. Talos reboots after a failed sequence.
	if req.GetGraceful() && (n.etcdBrokenLocked() || !n.options.Trustd.leaveEtcd(n)) {
		n.logf("reset failed: cannot leave etcd")
		n.goDownLocked(StageRebooting, Shutdown{Cold: true}, n.options.Reboot, n.bootLocked)

		return nil
	}

	up := n.bootLocked
	if !req.GetReboot() {
		up = func() error {
			n.stage = StageOff

			return nil
		}
	}

	n.goDownLocked(StageResetting, Shutdown{Cold: wholeDisk}, n.options.Reboot, up)

	n.erasePartitionsLocked(func(id string, _ partition) bool { return wipes[id] && !n.active.isDirectory(id) })

	switch {
	case wholeDisk:
		n.eraseDiskLocked()
	case wipes[stateVolume]:
		n.eraseStateLocked()
	}

	n.logf("resets")

	return nil
}

// Waits describes what a node that is not running waits for, as text for users. It returns "" if the node waits for
// nothing.
func (n *Node) Waits() string {
	n.mu.Lock()
	defer n.mu.Unlock()

	switch {
	case n.lost:
		return "to be healed"
	case n.stage == StageOff:
		return "to be switched on"
	case n.halted:
		return fmt.Sprintf("to be wiped: %v", errHalted)
	case (n.stage == StageInstalling || n.stage == StageRebooting) && n.persistent.Provider != nil:
		if err := n.checkBootLocked(); err != nil {
			return fmt.Sprintf("to be wiped: %v", err)
		}

		if n.system.install.Error != "" {
			return "for another configuration: " + n.system.install.Error
		}

		if _, err := n.issueLocked(n.persistent); err != nil {
			return fmt.Sprintf("for a control plane: %v", err)
		}
	}

	return ""
}

func (n *Node) sleep(d time.Duration) { sleep(n.ctx, d) }

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()

	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
