//go:build extended

package lifecycle

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// pageTalos is the version of Talos in docs/howto/upgrade.md. Each test replaces it with its own target.
const pageTalos = "v1.15.0"

// The default target with its contract, the previous version, and that of Kubernetes.
const (
	newTalos      = "v1.14.1"
	newContract   = "v1.14"
	oldTalos      = "v1.13.9"
	oldKubernetes = "v1.35.4"
)

// The commands of that page.
const (
	startTalos = `--talos-version \S+$`
	showStatus = `cluster status plant$`
	waitForEnd = `cluster status .* --wait$`
	consent    = `machine consent`
	resume     = `cluster resume`
)

func (s *site) isUpgraded(m *v1alpha1.TalosMachine) bool {
	return m.Status.Operation == nil && m.Status.TalosVersion == s.target
}

// Req: L-02, L-03, L-11
func TestOnlyNodeHoldsItsUnitBeforeTheReboot(t *testing.T) {
	t.Parallel()
	s := newSite(t, "v1.14.0", "control")
	s.runUnits(s.anyNode())
	page := s.readPage("upgrade.md")

	page.run(startTalos, "--yes")
	var units []*v1alpha1.BlockerObject
	for _, blocker := range s.expectOutage(page, "control").Blockers {
		if blocker.Reason == v1alpha1.ReasonUnitNeedsMachine {
			units = append(units, blocker.Object)
		}
	}
	assert.Equal(t, []*v1alpha1.BlockerObject{{Kind: "Unit", Namespace: s.namespace, Name: "line-1"}}, units)
	s.expectNoHold()

	require.NoError(t, s.nodes["control"].Inject(talosnode.FaultColdBootHangs))
	s.acceptUntil(page, "control", "down", func(*v1alpha1.TalosMachine) bool { return len(s.nodes["control"].Shutdowns()) > 0 })
	s.expectNoStart("line-1")
	require.NoError(t, s.nodes["control"].Heal())

	s.acceptUntilUpgraded(page, "control")
	page.run(waitForEnd)
	s.expectInService(s.target, oldKubernetes)
	shutdowns := s.nodes["control"].Shutdowns()
	require.Len(t, shutdowns, 1)
	assert.True(t, shutdowns[0].Cold, "talos#14146")
	held := s.leftSetpoint("line-1")
	require.NotZero(t, held)
	assert.Less(t, held, shutdowns[0].At, "the output got its safe value after the reboot")
	assert.Zero(t, s.devices["line-1"].Value(0))

	// The pods return with the machine.
	s.waitForUnit("line-1", physical.UnitHeld)
	s.command("line-1", physical.CommandRestart)
	s.waitForUnit("line-1", physical.UnitRunning)
}

// Talos 1.12 itself refuses to upgrade one of two members.
//
// Req: L-02, L-03
func TestTwoMembersWaitForConsent(t *testing.T) {
	t.Parallel()
	s := newSite(t, "v1.12.9", "control-1", "control-2")
	s.runUnits(s.anyNode())
	page := s.readPage("upgrade.md")

	page.run(startTalos, "--yes")
	for _, name := range s.names() {
		s.expectOutage(page, name)
		s.acceptUntilUpgraded(page, name)
	}
	page.run(waitForEnd)
	s.expectInService(s.target, oldKubernetes)
	s.expectNoHold()
}

// expectOutage checks that a machine waits for consent because etcd would lose its quorum.
func (s *site) expectOutage(page page, name string) *v1alpha1.MachineOperation {
	s.Helper()
	operation := s.waitFor(stepLimit, name, "waiting for consent", waitsForConsent).Status.Operation
	assert.True(s, operation.BlockedBy(v1alpha1.ReasonQuorumLoss))
	assert.True(s, operation.BlockedBy(v1alpha1.ReasonHoldUnavailable))
	assert.Contains(s, operation.Message, "Kubernetes API that fieldplane needs")
	assert.Contains(s, operation.RequiredConsent.Namespaces, s.namespace)
	assert.Contains(s, page.run(showStatus), "quorum")
	assert.Equal(s, talosnode.StageRunning, s.nodes[name].Stage())
	assert.Empty(s, s.nodes[name].Shutdowns())
	return operation
}

// expectNoStart checks that an operation refuses RESTART of a held Unit and START of a new one, also with override.
func (s *site) expectNoStart(held string) {
	s.Helper()
	units := env.Admin(s).PhysicalV1alpha1().Units(s.namespace)
	idle := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Name: "spare"}, Spec: physical.UnitSpec{NodeSelector: s.anyNode()}}
	_, err := units.Create(s.Context(), idle, metav1.CreateOptions{})
	require.NoError(s, err)
	isOperation := func(b physical.UnitBlocker) bool {
		return b.Reason == physical.ReasonMachineOperation && !b.Overridable
	}
	for name, command := range map[string]physical.UnitCommandName{held: physical.CommandRestart, idle.Name: physical.CommandStart} {
		harness.GetUntil(s, stepLimit, name, units.Get, func(u *physical.Unit) string {
			return testkit.Unless(slices.ContainsFunc(u.Status.Blockers, isOperation), "has the blockers %+v", u.Status.Blockers)
		})
		_, err := harness.Command(s.Context(), units, name, physical.UnitCommandSpec{Command: command, Override: true, Reason: "a test"})
		require.Error(s, err, command)
		unit, err := units.Get(s.Context(), name, metav1.GetOptions{})
		require.NoError(s, err)
		last := unit.Status.LastCommand
		assert.Equal(s, physical.CommandRefused, last.Outcome, command)
		assert.True(s, slices.ContainsFunc(last.Blockers, isOperation), "%s has the blockers %+v", command, last.Blockers)
	}
	require.NoError(s, units.Delete(s.Context(), idle.Name, metav1.DeleteOptions{}))
}

func (s *site) acceptUntilUpgraded(page page, name string) {
	s.Helper()
	s.acceptUntil(page, name, "upgraded", s.isUpgraded)
}

// acceptUntil gives consent whenever a machine waits for it. The Units of other tests can make a consent incomplete.
func (s *site) acceptUntil(page page, name, what string, reached func(*v1alpha1.TalosMachine) bool) {
	s.Helper()
	s.waitFor(rolloutLimit, name, what, func(m *v1alpha1.TalosMachine) bool {
		if waitsForConsent(m) {
			page.on(name).run(consent, "--yes")
		}
		return reached(m)
	})
}

// The cluster also serves the check of missing mirror pods, which needs three control planes.
//
// Req: L-02, L-11
func TestFallbackStopsTheRolloutUntilResume(t *testing.T) {
	t.Parallel()
	s := newSite(t, oldTalos, "control-1", "control-2", "control-3")
	require.NoError(t, s.nodes["control-1"].Inject(talosnode.FaultFallback))
	page := s.readPage("upgrade.md")
	env.MustKubectl(t, "", "patch", "taloscluster", clusterName, "-n", s.namespace, "--dry-run=server", "--type=merge",
		"--patch", page.Block("windows:"))

	output, err := page.try(startTalos, "--yes", "--wait")
	require.Error(t, err)
	assert.Contains(t, output, "its previous Talos "+oldTalos)
	assert.Contains(t, output, "cluster resume "+clusterName)
	assert.Empty(t, s.nodes["control-2"].Shutdowns())
	assert.Empty(t, s.nodes["control-3"].Shutdowns())

	require.NoError(t, s.nodes["control-1"].Heal())
	page.run(resume)
	page.run(waitForEnd)
	s.expectInService(s.target, oldKubernetes)
	assert.Zero(t, s.nodes["control-1"].EtcdOutages())

	s.expectWaitForMirrorPods("control-1", "control-3")
}

// talos#9882: Talos's own drain continues despite a budget. So only the server's drain keeps the Units of the other tests running.
func TestDrainOfTalosIgnoresBudgets(t *testing.T) {
	testkit.Nightly(t, "TestDrainRespectsBudgets")
	t.Parallel()
	s := newSite(t, "v1.12.9", "control")
	s.runUnits(s.anyNode())
	node := s.nodes["control"]
	data, err := secretsBundle()
	require.NoError(t, err)
	bundle, err := render.ParseBundle(data)
	require.NoError(t, err)
	session, err := machine.Dial(t.Context(), node.Address(), machine.Access{Bundle: bundle, Role: machine.RoleAdmin})
	require.NoError(t, err)
	defer session.Close()

	require.NoError(t, session.Upgrade(t.Context(), installer+s.target, false))
	harness.Within(stepLimit).For(t, "the reboot ends the runtime", func() bool {
		// A runtime that had the time to step down gets a new pod.
		pod, err := env.Host().CoreV1().Pods(s.namespace).Get(t.Context(), "unit-runtime-line-1", metav1.GetOptions{})
		restarted := err == nil && len(pod.Status.ContainerStatuses) > 0 && pod.Status.ContainerStatuses[0].RestartCount > 0
		return restarted || apierrors.IsNotFound(err)
	})
	s.expectInService(s.target, oldKubernetes)
}
