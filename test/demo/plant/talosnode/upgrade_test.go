package talosnode_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

const (
	installer    = "ghcr.io/siderolabs/installer:"
	missingImage = installer + "v1.13.99"
)

// controlPlane is a running node that the real client manages.
type controlPlane struct {
	*talosnode.Node

	t      *testing.T
	bundle *secrets.Bundle
	trustd *talosnode.Trustd
}

// startEtcd starts control planes that form an etcd. The first one is its leader.
func startEtcd(t *testing.T, version string, count int) []controlPlane {
	t.Helper()

	first := controlPlane{t: t, bundle: anyBundle(t), trustd: &talosnode.Trustd{}}.startPeer(version, 0, talosnode.FaultNone)
	require.NoError(t, first.admin().Bootstrap(timeoutContext(t)))

	nodes := []controlPlane{first}
	for i := 1; i < count; i++ {
		nodes = append(nodes, first.startPeer(version, i, talosnode.FaultNone))
		patiently.For(t, "a member", func() bool { return len(first.EtcdMembers()) == i+1 })
	}

	return nodes
}

func (c controlPlane) startPeer(version string, number int, fault talosnode.Fault) controlPlane {
	c.Node = start(c.t, func(o *talosnode.Options) {
		o.Name = fmt.Sprint("control-", number)
		o.Address = fmt.Sprintf("127.0.60.%d:0", 70+number)
		o.Trustd = c.trustd
		o.TalosVersion = version
		o.MissingImages = []string{missingImage}
		o.InstallerExtensions = map[string][]string{factoryInstaller: {"iscsi-tools"}}
		o.Reboot = time.Millisecond
		o.EtcdJoin = time.Millisecond
	})
	inject(c.t, c.Node, fault)
	configure(c.t, c.Node, c.bundle, v1alpha1.RoleControlPlane)

	return c
}

var factoryInstaller = "factory.talos.dev/metal-installer-secureboot/" + strings.Repeat("5a", 32)

func (c controlPlane) admin() machine.Client {
	return session(c.t, c.Node, c.bundle, machine.RoleAdmin)
}

func (c controlPlane) bootID() string {
	id, err := c.admin().BootID(timeoutContext(c.t))
	require.NoError(c.t, err)

	return id
}

func (c controlPlane) status() machine.Status {
	status, err := c.admin().Status(timeoutContext(c.t))
	require.NoError(c.t, err)

	return status
}

func (c controlPlane) members() []machine.EtcdMember {
	members, err := c.admin().EtcdMembers(timeoutContext(c.t))
	require.NoError(c.t, err)

	return members
}

func (c controlPlane) waitForBoot(shutdowns int) {
	patiently.For(c.t, "the boot", func() bool { return len(c.Shutdowns()) == shutdowns && c.Stage() == talosnode.StageRunning })
}

func expectClass(t *testing.T, want nodeerror.Class, text string, err error) {
	t.Helper()

	assert.Equal(t, want, nodeerror.ClassOf(err), "%v", err)
	assert.ErrorContains(t, err, text)
}

// Req: L-02
func TestInstalledVersionRunsAfterPowerCut(t *testing.T) {
	t.Parallel()

	node := startEtcd(t, "v1.13.2", 1)[0]
	before := node.bootID()

	expectClass(t, nodeerror.Rejected, "does not exist", node.admin().Install(timeoutContext(t), missingImage))
	tooNew := factoryInstaller + ":v1.16.0"
	expectClass(t, nodeerror.Rejected, "code 1: pre-flight checks failed", node.admin().Install(timeoutContext(t), tooNew))
	operator := session(t, node.Node, node.bundle, machine.RoleOperator)
	expectClass(t, nodeerror.Denied, "not authorized", operator.Install(timeoutContext(t), installer+"v1.13.9"))

	require.NoError(t, node.admin().Install(timeoutContext(t), factoryInstaller+":v1.13.9"))
	assert.Equal(t, "v1.13.2", node.status().TalosVersion)
	assert.Equal(t, before, node.bootID())

	require.NoError(t, node.PowerCycle())
	node.waitForBoot(1)

	status := node.status()
	assert.Equal(t, "v1.13.9", status.TalosVersion)
	assert.Equal(t, strings.Repeat("5a", 32), status.Schematic)
	assert.Equal(t, []string{"iscsi-tools"}, status.Extensions)
	assert.False(t, status.SecureBoot, "the firmware decides")
	assert.NotEqual(t, before, node.bootID())
}

func TestBrokenStreamDoesNotCancelInstaller(t *testing.T) {
	t.Parallel()

	node := startEtcd(t, "v1.13.2", 1)[0]
	inject(t, node.Node, talosnode.FaultInstallerHangs)

	// The call that arrives second is refused at once. The other one runs the installer.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	results := make(chan error)
	for _, client := range []machine.Client{node.admin(), node.admin()} {
		go func() { results <- client.Install(ctx, installer+"v1.13.9") }()
	}

	expectClass(t, nodeerror.Busy, "in progress", <-results)
	cancel()
	expectClass(t, nodeerror.OutcomeUnknown, "Canceled", <-results)
	expectClass(t, nodeerror.Busy, "in progress", node.admin().Install(timeoutContext(t), factoryInstaller+":v1.16.0"))

	require.NoError(t, node.Heal())
	patiently.For(t, "the end of the installer", func() bool {
		return nodeerror.ClassOf(node.admin().Install(timeoutContext(t), factoryInstaller+":v1.16.0")) == nodeerror.Rejected
	})

	require.NoError(t, node.admin().PowerCycle(timeoutContext(t)))
	node.waitForBoot(1)
	assert.Equal(t, "v1.13.9", node.TalosVersion())
}

// Req: L-02
func TestFaultDeterminesVersionAfterUpgrade(t *testing.T) {
	t.Parallel()

	for _, tc := range []struct {
		name  string
		fault talosnode.Fault
		// failure is the error of Install. since113 and until112 are the versions that run after the upgrade.
		failure, since113, until112 string
	}{
		{"no fault", talosnode.FaultNone, "", "v1.13.9", "v1.13.9"},
		{"installer fails", talosnode.FaultInstallerFails, "1: failed to install bootloader: no space left", "v1.13.2", "v1.12.9"},
		{"talos#10999", talosnode.FaultInstallerFailsLate, "1: failed to create boot entry", "v1.13.9", "v1.13.9"},
		{"fallback", talosnode.FaultFallback, "", "v1.13.2", "v1.12.9"},
		{"talos#10364", talosnode.FaultOlderBoots, "", "v1.12.0", "v1.11.0"},
		{"talos#8467", talosnode.FaultMediumBoots, "", "v1.13.2", "v1.12.9"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()

			node := startEtcd(t, "v1.13.2", 1)[0]
			inject(t, node.Node, tc.fault)

			if err := node.admin().Install(timeoutContext(t), installer+"v1.13.9"); tc.failure != "" {
				expectClass(t, nodeerror.Rejected, tc.failure, err)
			} else {
				require.NoError(t, err)
			}

			require.NoError(t, node.admin().PowerCycle(timeoutContext(t)))
			node.waitForBoot(1)
			assert.Equal(t, tc.since113, node.status().TalosVersion)

			old := startEtcd(t, "v1.12.9", 1)[0]
			inject(t, old.Node, tc.fault)
			require.NoError(t, old.admin().Upgrade(timeoutContext(t), installer+"v1.13.9", false))
			old.waitForBoot(1)
			assert.Equal(t, tc.until112, old.status().TalosVersion)
			assert.True(t, old.Shutdowns()[0].Cold)
		})
	}
}

// talos#14146: a version that starts with kexec can hang in the firmware.
func TestOnlyPowerCycleFindsColdBootFault(t *testing.T) {
	t.Parallel()

	node := startEtcd(t, "v1.13.2", 1)[0]
	inject(t, node.Node, talosnode.FaultColdBootHangs)

	require.NoError(t, node.admin().Reboot(timeoutContext(t)))
	node.waitForBoot(1)

	require.NoError(t, node.admin().PowerCycle(timeoutContext(t)))
	patiently.For(t, "the node to hang", func() bool { return node.Waits() == "to be healed" })

	require.NoError(t, node.Heal())
	node.waitForBoot(2)
}

func TestOldUpgradeReportsEachRefusal(t *testing.T) {
	t.Parallel()

	nodes := startEtcd(t, "v1.12.9", 2)
	node := nodes[0]
	upgrade := func(image string, force bool) error { return node.admin().Upgrade(timeoutContext(t), image, force) }

	expectClass(t, nodeerror.Rejected, "unknown service", node.admin().Install(timeoutContext(t), installer+"v1.13.9"))
	expectClass(t, nodeerror.Rejected, "does not exist", upgrade(missingImage, true))
	expectClass(t, nodeerror.NodeError, "member count(2)", upgrade(installer+"v1.13.9", false))

	third := node.startPeer("v1.12.9", 2, talosnode.FaultNone)
	patiently.For(t, "a member", func() bool { return len(node.EtcdMembers()) == 3 })
	third.PowerOff()
	expectClass(t, nodeerror.NodeError, "is not healthy", upgrade(installer+"v1.13.9", false))
	assert.Zero(t, node.EtcdOutages())

	inject(t, node.Node, talosnode.FaultInstallerHangs)
	require.NoError(t, upgrade(installer+"v1.13.9", true))
	require.NoError(t, node.admin().PowerCycle(timeoutContext(t)))
	assert.Equal(t, "upgrading", node.status().Stage, "a reboot has interrupted the upgrade")

	require.NoError(t, node.Heal())
	node.waitForBoot(1)
	assert.Equal(t, "v1.13.9", node.TalosVersion())
	assert.Equal(t, 1, node.EtcdOutages())
}

// talos#8993: a reset of the whole disk also erases the firmware of a board.
//
// Req: L-06
func TestResetErasesDataAndKeepsInstallation(t *testing.T) {
	t.Parallel()

	nodes := startEtcd(t, "v1.13.9", 3)
	require.NoError(t, nodes[2].admin().Reset(timeoutContext(t)))
	patiently.For(t, "maintenance", func() bool { return nodes[2].Stage() == talosnode.StageMaintenance })

	assert.NotEmpty(t, nodes[2].SystemDisk())
	assert.Empty(t, nodes[2].PersistentConfiguration())
	assert.Empty(t, nodes[2].EtcdMembers())
	assert.Len(t, nodes[0].EtcdMembers(), 3, "the node has left etcd by itself")
}

func TestLeaderTransfersLeadership(t *testing.T) {
	t.Parallel()

	only := startEtcd(t, "v1.13.9", 1)[0]
	require.NoError(t, only.admin().ForfeitLeadership(timeoutContext(t)))

	nodes := startEtcd(t, "v1.13.9", 3)
	members := nodes[0].members()

	for _, step := range []struct{ caller, leader int }{{2, 0}, {0, 1}, {0, 1}} {
		require.NoError(t, nodes[step.caller].admin().ForfeitLeadership(timeoutContext(t)))

		status, err := apidClient(t, nodes[0].Node, nodes[0].bundle, role.Reader).EtcdStatus(timeoutContext(t))
		require.NoError(t, err)
		assert.Equal(t, members[step.leader].ID, status.GetMessages()[0].GetMemberStatus().GetLeader(), "%+v", step)
	}
}

// omni#1995: a peer removes a member whose etcd is broken.
//
// Req: L-10
func TestMemberRemovalNeedsQuorum(t *testing.T) {
	t.Parallel()

	nodes := startEtcd(t, "v1.13.9", 3)
	members := nodes[0].members()
	remove := func(index int) error { return nodes[0].admin().RemoveEtcdMember(timeoutContext(t), members[index].ID) }

	assert.Equal(t, []netip.Addr{netip.MustParseAddr("127.0.60.72")}, members[2].Addresses)

	inject(t, nodes[2].Node, talosnode.FaultBrokenEtcd)
	assert.False(t, nodes[2].status().Ready)
	expectClass(t, nodeerror.NodeError, "unhealthy cluster", remove(1))

	inject(t, nodes[1].Node, talosnode.FaultClosed)
	expectClass(t, nodeerror.NodeError, "no leader", remove(2))
	require.NoError(t, nodes[1].Heal())

	require.NoError(t, remove(2))
	require.NoError(t, remove(2), "again")
	assert.Equal(t, members[:2], nodes[0].members())

	require.NoError(t, nodes[2].Heal())
	assert.False(t, nodes[2].status().Ready, "the removed member runs again")

	_, err := nodes[2].admin().EtcdMembers(timeoutContext(t))
	expectClass(t, nodeerror.NodeError, "does not respond", err)
}

// talos#7903: a new member can stay a learner.
func TestLearnerHasNoVote(t *testing.T) {
	t.Parallel()

	nodes := startEtcd(t, "v1.13.9", 2)
	learner := nodes[0].startPeer("v1.13.9", 2, talosnode.FaultLearner)
	patiently.For(t, "the learner", func() bool { return len(nodes[0].EtcdMembers()) == 3 })

	assert.True(t, nodes[0].members()[2].Learner)
	assert.False(t, learner.status().Ready)

	nodes[1].PowerOff()
	assert.Equal(t, 1, nodes[0].EtcdOutages())

	require.NoError(t, nodes[1].PowerCycle())
	nodes[1].waitForBoot(1)
	require.NoError(t, learner.Heal())
	assert.False(t, nodes[0].members()[2].Learner)
	assert.True(t, learner.status().Ready)
}
