//go:build extended

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const (
	gitopsPage   = "docs/howto/gitops.md"
	machinesPage = "docs/howto/operate-machines-with-kubectl.md"
)

// gitopsSteps returns the blocks of the page, divided into its steps for machines.
func gitopsSteps(t *testing.T) (approve, upgrade, remove []docs.Block) {
	examples := examplesOf(t, repo, gitopsPage)
	index := func(text string) int {
		return slices.IndexFunc(examples, func(block docs.Block) bool { return strings.Contains(block.Text, text) })
	}
	upgradeAt := index("talosVersion")
	removeAt := index("machine erase")
	return examples[:upgradeAt], examples[upgradeAt:removeAt], examples[removeAt:]
}

// manageMachinesFromGit follows the page on a demo whose machines are pending.
func manageMachinesFromGit(t *testing.T, demo localPaths) {
	r := newReader(t, demo)
	approve, upgrade, remove := gitopsSteps(t)
	r.follow(approve)
	assert.NotContains(t, r.mustRun("deploy"), "Warning", "a sync that changes nothing")
	output, err := r.run("kubectl delete -f machines/mixer-1.yaml --as system:serviceaccount:site-a:machines")
	require.Error(t, err)
	assert.Contains(t, output, "an approved machine cannot be deleted")

	r.follow(upgrade)
	const versions = "kubectl get -f machines/control-1.yaml -f machines/mixer-1.yaml -o jsonpath='{..status.talosVersion}'"
	assert.Equal(t, "v1.15.1 v1.15.1", r.mustRun(versions))

	installed := r.mustRun("plant configs worker-2")
	r.follow(remove)
	assert.Equal(t, installed, r.mustRun("plant configs worker-2"), "the erased machine has received a configuration")
}

// Req: L-04, L-06, L-10
func TestMachinesLiveWithoutThePlugin(t *testing.T) {
	testkit.Nightly(t, "the pages that use the plugin, which sends the same requests")
	root, err := filepath.Abs(repo)
	require.NoError(t, err)
	demo := copyCheckout(t)
	startLocal(t, demo)
	hidePlugin(t, demo)
	r := newDeveloper(t, demo, root)
	approve, _, _ := gitopsSteps(t)
	r.follow(approve)
	r.mustRun(`echo '  nodeLabels: {line: mixing}' >> machines/mixer-1.yaml
		deploy
		kubectl wait node/mixer-1 --for=create --timeout=3m
		kubectl wait node/mixer-1 --for=jsonpath='{.metadata.labels.line}'=mixing --timeout=3m`)
	r.follow(examplesOf(t, repo, machinesPage))

	newCluster := examplesOf(t, repo, "docs/howto/approve-machines.md")[:1]
	r.follow(newCluster)
	r.mustRun("kubectl apply -f cluster.yaml; kubectl wait -f cluster.yaml --for=condition=BundleReady --timeout=3m")
}

// docs/questions.md gives both answers.
//
// Req: L-02, L-09
func TestOtherCNIIsInstalledAndUpgradeIsUndone(t *testing.T) {
	testkit.Nightly(t, "the dry run of the patch, and the tests of versions")
	r := startNewPlant(t, copyCheckout(t))
	cilium := docs.Open(t, repo+"/docs/howto/configure-machines.md").Block("name: cilium")
	r.mustRun("kubectl -n site-a patch taloscluster plant --type=merge --patch-file=/dev/stdin <<'END'\n" + cilium + "END")
	approve, _, _ := gitopsSteps(t)
	r.follow(approve)
	config := r.mustRun("kubectl fieldplane -n site-a machine config control-1")
	assert.NotContains(t, config, "Flannel")
	assert.Equal(t, 2, strings.Count(config, "kind: KubeExternalManifestConfig"))

	const setVersion = `kubectl -n site-a patch taloscluster plant --type=merge -p '{"spec":{"upgrade":{"talosVersion":"%s"}}}'`
	for _, version := range []string{"v1.15.0", "v1.15.0-rc.0"} {
		r.mustRun(fmt.Sprintf(setVersion, version))
		r.mustRun("kubectl wait -f machines/mixer-1.yaml --timeout=3m --for=jsonpath='{.status.talosVersion}'=" + version)
	}
	output, err := r.run(fmt.Sprintf(setVersion, "v1.14.9"))
	require.Error(t, err)
	assert.Contains(t, output, "spec.upgrade.talosVersion")
}
