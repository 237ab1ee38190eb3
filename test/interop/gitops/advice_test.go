//go:build extended

package gitops

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// exampleCluster returns the TalosCluster and the worker of artifacts/examples, at addresses where no machine responds.
func exampleCluster(t *testing.T, namespace string) (cluster, machine commit) {
	t.Helper()
	here := strings.NewReplacer("127.0.50.", "127.0.187.", "3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c03", string(uuid.NewUUID()))
	read := func(file string) commit {
		text, err := os.ReadFile(repo + "/artifacts/examples/" + file)
		require.NoError(t, err)
		return parse(t, namespace, here.Replace(string(text)))
	}
	return read("20-taloscluster.yaml"), read("machines/mixer-1.yaml")
}

// clusterPatches returns the commands of a guide that patch the TalosCluster plant.
func clusterPatches(t *testing.T, page string) (commands []string) {
	t.Helper()
	command := regexp.MustCompile(`(?m)^kubectl .*patch taloscluster plant (.*\\\n)*.*`)
	for _, block := range examplesOf(t, page) {
		commands = append(commands, command.FindAllString(block.Text, -1)...)
	}
	require.NotEmpty(t, commands, page)
	return commands
}

// The guides pause a cluster, upgrade it, and turn on its backups.
//
// Req: A-13
func TestSyncKeepsThePatchesOfTheGuides(t *testing.T) {
	t.Parallel()
	admin := newClient(t, env.Cluster.Kubeconfig())
	forEachTool(t, func(t *testing.T, name string, start starter) {
		namespace := env.Namespace(t)
		manifests, _ := exampleCluster(t, namespace)
		tool := start(t, account(t, namespace, "fieldplane-approver"), namespace)
		require.NoError(t, tool.sync(manifests, false))
		spec := func() any { return stored(t, admin, manifests[0]).Object["spec"] }
		// survives runs a command, and then syncs a new commit.
		survives := func(command string) bool {
			t.Helper()
			before := spec()
			shell(t, command+" -n "+namespace)
			patched := spec()
			require.NotEqual(t, before, patched, command)
			manifests = manifests.with("TalosCluster/plant", "metadata.labels.commit", string(uuid.NewUUID()))
			require.NoError(t, tool.sync(manifests, false))
			return assert.ObjectsAreEqual(patched, spec())
		}

		for _, page := range []string{"rotate-cas.md", "operate-machines-with-kubectl.md", "backup.md"} {
			for _, command := range clusterPatches(t, page) {
				assert.True(t, survives(command), "%s: %s", page, command)
			}
		}

		pause := clusterPatches(t, "rotate-cas.md")[0]
		require.Contains(t, pause, `"paused":true`)
		plainPause := strings.Replace(pause, "--field-manager=fieldplane", "", 1)
		if name == fluxName {
			assert.False(t, survives(plainPause), "a pause by the field manager of kubectl")
		}
		manifests = manifests.with("TalosCluster/plant", "spec.paused", false)
		require.NoError(t, tool.sync(manifests, false))
		assert.False(t, survives(pause), "a pause of a cluster whose manifest has the field")
	})
}

// idleStation returns Flux, after it has applied the pump station.
func idleStation(t *testing.T) (*station, *flux) {
	t.Helper()
	namespace := env.Namespace(t)
	s := newStation(t, namespace)
	f := startFlux(t, account(t, namespace), namespace)
	require.NoError(t, f.sync(s.manifests, false))
	harness.Within(waitLimit).NoError(t, f.wait)
	return s, f
}

// Req: A-13
func TestOnlyForceDeletesAnInvalidUnit(t *testing.T) {
	t.Parallel()
	admin := newClient(t, env.Cluster.Kubeconfig())
	s, f := idleStation(t)
	mistake := s.manifests.with("Unit/pump-1", "spec.safeWithin", "-10s")
	isKept := func() bool {
		unit := stored(t, admin, mistake.find("Unit/pump-1"))
		return unit != nil && unit.GetDeletionTimestamp() == nil
	}

	require.ErrorContains(t, f.sync(mistake, false), "spec.safeWithin")
	assert.True(t, isKept(), "with the Kustomization of the page")
	require.ErrorContains(t, f.sync(mistake, true), "spec.safeWithin")
	assert.False(t, isKept(), "with force")
}

// Req: A-13
func TestFluxRenamesAWatchdogInTwoCommits(t *testing.T) {
	t.Parallel()
	s, f := idleStation(t)
	var removed commit
	for _, object := range s.manifests {
		if object != s.manifests.find("ControlModule/pump-1") {
			removed = append(removed, object)
		}
	}
	renamed := s.manifests.clone()
	renamed.find("ControlModule/pump-1").SetName("drive")
	unit := renamed.find("Unit/pump-1")
	text, err := json.Marshal(unit)
	require.NoError(t, err)
	require.NoError(t, unit.UnmarshalJSON([]byte(strings.ReplaceAll(string(text), "pump-1/", "drive/"))))

	require.ErrorContains(t, f.sync(renamed, false), "watchdog")
	require.NoError(t, f.sync(removed, false))
	harness.Within(waitLimit).NoError(t, func() error { return f.sync(renamed, false) })
	harness.Within(waitLimit).NoError(t, f.wait)
	s.start()
	s.bringToRest()
}

// Req: A-14
func TestFluxNeedsAClusterBeforeItsMachines(t *testing.T) {
	t.Parallel()
	admin := newClient(t, env.Cluster.Kubeconfig())
	for name, createCluster := range map[string]func(*testing.T, *flux, commit){
		"two commits": func(t *testing.T, f *flux, cluster commit) { require.NoError(t, f.sync(cluster, false)) },
		"an empty store": func(t *testing.T, _ *flux, cluster commit) {
			manifest, err := json.Marshal(cluster[0])
			require.NoError(t, err)
			env.MustKubectl(t, string(manifest), "apply", "-f", "-")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			f := startFlux(t, account(t, namespace, "fieldplane-approver"), namespace)
			cluster, machine := exampleCluster(t, namespace)
			both := commit{cluster[0], machine[0]}

			require.ErrorContains(t, f.sync(both, false), "talosmachines/endpoint")
			require.Nil(t, stored(t, admin, cluster[0]), "Flux has applied a part of the commit")
			createCluster(t, f, cluster)
			require.NoError(t, f.sync(both, false))
			expectInSync(t, f, both)
			approved, _, _ := unstructured.NestedBool(stored(t, admin, machine[0]).Object, "spec", "approved")
			assert.True(t, approved)
		})
	}
}
