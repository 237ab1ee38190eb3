//go:build extended

package gitops

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// It follows docs/howto/gitops.md. The test repeats syncs as the controllers do with the settings of that page.
//
// Req: A-13
func TestCommitWaitsForTheRunningUnit(t *testing.T) {
	t.Parallel()
	page := docs.Open(t, repo+"/docs/howto/gitops.md")
	assert.Regexp(t, `serviceAccountName: gitops`, page.Block("kind: Kustomization"))
	assert.Regexp(t, `(?s)prune: true.*retry: \{limit: -1`, page.Block("kind: Application"))
	prepare := page.Block("create namespace")
	refusal := page.Block("needs an unlock")
	unlock := page.Block("--reason")
	endUnlock := page.Block("--end")

	forEachTool(t, func(t *testing.T, name string, start starter) {
		here := strings.NewReplacer("station-1", name).Replace
		shell(t, here(prepare))
		t.Cleanup(func() { assert.NoError(t, env.DeleteNamespace(name)) })
		s := newStation(t, name)
		// The guard must not take another spelling for a change.
		s.manifests = s.manifests.with("Unit/pump-1", "spec.unknownHoldAfter", "1m").
			with("Unit/pump-1", "spec.nodeSelector", map[string]any{}).
			with("ControlModule/pump-1", "spec.tagsFrom", []any{}).with("IOModule/pump-1", "spec.channels", []any{}).writtenFor(name)
		tool := start(t, kubeconfigOfAccount(t, name), name)
		expectRefusal := func(c commit, force bool) {
			t.Helper()
			err := tool.sync(c, force)
			require.Error(t, err)
			for line := range strings.Lines(here(refusal)) {
				assert.Regexp(t, strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(line)), "…", ".*"), err.Error())
			}
		}
		retry := func(c commit) {
			t.Helper()
			harness.Within(waitLimit).NoError(t, func() error { return tool.sync(c, false) })
		}

		require.NoError(t, tool.sync(s.manifests, false))
		if f, ok := tool.(*flux); ok {
			harness.Within(waitLimit).NoError(t, f.wait)
		}
		started := s.start()

		t.Log("a sync keeps timed overrides")
		plugin(t, name, "bypass", "pump-1", "no-flow", "--for=1h", "--reason=test")
		plugin(t, name, "device", "out-of-service", "pump-2", "--for=1h", "--reason=test")
		require.NoError(t, tool.sync(s.manifests.labelled(), false))
		expectInSync(t, tool, s.manifests.labelled())
		assert.Len(t, s.unit("pump-1").Status.TimedOverrides, 1)
		module, err := s.admin.IOModules(name).Get(t.Context(), "pump-2", metav1.GetOptions{})
		require.NoError(t, err)
		assert.Len(t, module.Status.TimedOverrides, 1)

		t.Log("an unlock lets a commit through")
		expectRefusal(s.withLimit(0.4), false)
		shell(t, here(unlock))
		require.NoError(t, tool.sync(s.withLimit(0.4), false))
		assert.Len(t, s.unit("pump-1").Status.TimedOverrides, 2)
		shell(t, here(endUnlock))
		s.expectRunningSince(started)

		t.Log("a cluster-admin cannot disarm the pump")
		env.MustKubectl(t, "", "create", "clusterrolebinding", name, "--clusterrole=cluster-admin", "--serviceaccount="+name+":gitops")
		waiting := s.withLimit(0.1).with("Unit/pump-2", "spec.description", "changed")
		expectRefusal(waiting, false)
		assert.Equal(t, name == argoName, s.unit("pump-2").Spec.Description == "changed", "the rest of the commit is applied")
		expectRefusal(waiting, true)
		s.expectRunningSince(started)
		s.setLevel(0.3)
		s.waitFor(v1alpha1.UnitHeld)
		assert.False(t, s.pumpIsOn(), "the pump runs dry")
		held := time.Now()
		expectRefusal(waiting, false)
		s.bringToRest()
		retry(waiting)
		assert.InDelta(t, 0.1, s.limit(), 0)
		assert.False(t, s.switchedSince(held, 1), "the pump was switched on")

		t.Log("a cluster-admin cannot prune the pump")
		started = s.start()
		pruned := waiting.without("pump-1").with("Unit/pump-2", "spec.description", "alone")
		expectRefusal(pruned, false)
		expectRefusal(pruned, false)
		assert.Equal(t, name == fluxName, s.unit("pump-2").Spec.Description == "alone", "the rest of the commit is applied")
		s.expectRunningSince(started)
		s.bringToRest()
		retry(pruned)
		harness.Within(waitLimit).For(t, "the Unit, its ControlModule and its IOModule are gone", func() bool {
			_, unitErr := s.admin.Units(name).Get(t.Context(), "pump-1", metav1.GetOptions{})
			_, controlErr := s.admin.ControlModules(name).Get(t.Context(), "pump-1", metav1.GetOptions{})
			_, moduleErr := s.admin.IOModules(name).Get(t.Context(), "pump-1", metav1.GetOptions{})
			return apierrors.IsNotFound(unitErr) && apierrors.IsNotFound(controlErr) && apierrors.IsNotFound(moduleErr)
		})
		assert.False(t, s.pumpIsOn(), "the pump is on")
	})
}
