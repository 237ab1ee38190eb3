//go:build extended

package lifecycle

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/harness"
	"github.com/fieldplane/fieldplane/test/plant/talosnode"
)

// slowPods are as late as the slowest that were seen on real Talos.
var slowPods = talosnode.Options{TalosVersion: newTalos, PodDelay: 20 * time.Second}

// editCluster changes the cluster with a JSON patch of one operation.
func (s *site) editCluster(op, path string, value any) {
	s.Helper()
	patch, err := json.Marshal([]map[string]any{{"op": op, "path": path, "value": value}})
	require.NoError(s, err)
	_, err = s.clusters.Patch(s.Context(), clusterName, types.JSONPatchType, patch, metav1.PatchOptions{})
	require.NoError(s, err)
}

// patchControlPlanes adds the cluster's second patch, or replaces it.
func (s *site) patchControlPlanes(op, text string) {
	s.Helper()
	s.editCluster(op, "/spec/configPatches/1", v1alpha1.ConfigPatch{Role: v1alpha1.RoleControlPlane, Inline: text})
}

// hasText reports whether the running configuration of a machine contains a text.
func (s *site) hasText(name, text string) bool {
	return strings.Contains(string(s.nodes[name].Configuration()), text)
}

// expectInEffect waits until a machine has a text in its configuration and is shown as up to date. The flag must then be in effect.
func (s *site) expectInEffect(name, text string, program talosnode.Program, flag string) {
	s.Helper()
	harness.Within(rolloutLimit).For(s, name+" has "+text, func() bool { return s.hasText(name, text) })
	s.waitFor(stepLimit, name, "up to date", func(m *v1alpha1.TalosMachine) bool {
		return m.Status.Operation == nil && meta.IsStatusConditionTrue(m.Status.Conditions, v1alpha1.ConditionUpToDate)
	})
	flags, _ := s.nodes[name].Flags(program)
	assert.Contains(s, flags, flag, name)
	assert.True(s, s.nodes[name].ServesKubernetes(), name)
}

// consentUntil gives consent whenever a machine waits for it. It returns the number of operations that got it.
func (s *site) consentUntil(name string, done func() bool) int {
	s.Helper()
	page := s.readPage("upgrade.md").on(name)
	operations := map[string]bool{}
	s.waitFor(rolloutLimit, name, "changed", func(m *v1alpha1.TalosMachine) bool {
		if done() {
			return true
		}
		if waitsForConsent(m) {
			page.run(consent, "--yes")
			operations[m.Status.Operation.ID] = true
		}
		return false
	})
	return len(operations)
}

// Talos restarts the API server for each change of the scheduler.
//
// Req: L-11
func TestSchedulerOfOnlyControlPlaneWaitsForConsent(t *testing.T) {
	t.Parallel()
	const name = "control"
	s := newSiteWith(t, slowPods, name)
	s.runUnits(s.anyNode())
	node := s.nodes[name]

	s.patchControlPlanes("add", "cluster: {scheduler: {extraArgs: {kube-api-burst: '150'}}}")
	isSent := func() bool { return s.hasText(name, "kube-api-burst") }
	m := s.waitFor(stepLimit, name, "waiting for consent", func(m *v1alpha1.TalosMachine) bool { return isSent() || waitsForConsent(m) })
	require.False(t, isSent(), "the change was sent without consent")
	assert.True(t, m.Status.Operation.BlockedBy(v1alpha1.ReasonHoldUnavailable))

	s.consentUntil(name, isSent)
	s.expectInEffect(name, "kube-api-burst", talosnode.ProgramScheduler, "--kube-api-burst=150")
	assert.Equal(t, 1, node.Restarts(talosnode.ProgramAPIServer))

	// Another test upgrades the manifests of the shared cluster to newKubernetes.
	s.editCluster("replace", "/spec/kubernetesVersion", "v1.36.1")
	consents := s.consentUntil(name, func() bool { return node.Restarts(talosnode.ProgramScheduler) == 2 })
	assert.GreaterOrEqual(t, consents, node.Restarts(talosnode.ProgramAPIServer)-1, "the upgrade has restarted the API server unasked")
	s.expectNoHold()
}

// Req: L-11
func TestMistypedFlagStopsOneAPIServer(t *testing.T) {
	t.Parallel()
	const mistyped = "audit-log-maxag:"
	s := newSiteWith(t, slowPods, "control-1", "control-2", "control-3")
	affected := func() []string {
		names := slices.DeleteFunc(s.names(), func(name string) bool { return !s.hasText(name, mistyped) })
		require.LessOrEqual(t, len(names), 1, "the bad change has reached %v", names)
		return names
	}

	s.patchControlPlanes("add", "cluster: {apiServer: {extraArgs: {"+mistyped+" '7'}}}")
	harness.Within(stepLimit).For(t, "the first change", func() bool { return len(affected()) == 1 })
	s.waitFor(rolloutLimit, affected()[0], "shown with the failure of its API server", func(m *v1alpha1.TalosMachine) bool {
		affected()
		status, err := json.Marshal(m.Status)
		require.NoError(t, err)
		namesCause := strings.Contains(string(status), "kube-apiserver has failed: unknown flag --audit-log-maxag, exit code 1")
		return namesCause && !meta.IsStatusConditionTrue(m.Status.Conditions, v1alpha1.ConditionUpToDate)
	})
	testkit.Consistently(t, 30*time.Second, time.Second, func() string {
		return testkit.Unless(len(affected()) == 1, "no machine has the change")
	})

	// The correction needs nothing else, and the healthy API servers get it one at a time.
	s.patchControlPlanes("replace", "cluster: {apiServer: {extraArgs: {audit-log-maxage: '7'}}}")
	harness.Within(rolloutLimit).Every(100*time.Millisecond).For(t, "the correction", func() bool {
		down := slices.DeleteFunc(s.names(), func(name string) bool { return s.nodes[name].ServesKubernetes() })
		require.LessOrEqual(t, len(down), 1, "the API servers of %v are down", down)
		return !slices.ContainsFunc(s.names(), func(name string) bool { return !s.hasText(name, "audit-log-maxage:") })
	})
	for _, name := range s.names() {
		s.expectInEffect(name, "audit-log-maxage:", talosnode.ProgramAPIServer, "--audit-log-maxage=7")
	}
}

// The only control plane waits for consent. The worker needs none.
//
// Req: L-02
func TestUpgradeFollowsItsPlan(t *testing.T) {
	t.Parallel()
	s := newSite(t, "v1.13.2", "control", "worker")
	s.runUnits(s.anyNode())
	page := s.readPage("upgrade.md")

	plan := page.run(`--talos \S+ --dry-run$`)
	position := func(name string) int {
		match := regexp.MustCompile(s.uuid(name) + "|" + s.nodeName(name)).FindStringIndex(plan)
		require.NotNil(t, match, "the plan lacks %s", name)
		return match[0]
	}
	planned := s.names()
	slices.SortFunc(planned, func(a, b string) int { return cmp.Compare(position(a), position(b)) })

	page.run(startTalos, "--yes")
	s.waitFor(rolloutLimit, "control", "waiting for consent", waitsForConsent)
	if planned[0] == "control" {
		testkit.Consistently(t, 20*time.Second, time.Second, func() string {
			return testkit.Unless(len(s.nodes["worker"].Shutdowns()) == 0, "the worker has gone first")
		})
	}
	s.acceptUntilUpgraded(page, "control")
	s.acceptUntilUpgraded(page, "worker")

	first := s.nodes[planned[0]].Shutdowns()[0].At
	second := s.nodes[planned[1]].Shutdowns()[0].At
	assert.Less(t, first, second, "the plan has the order %v", planned)
}
