//go:build extended

package main

import (
	"flag"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
)

var useRunningDemo = flag.Bool("running", false, "follow the documents on the demo of make up")

// TestDocumentsWorkOnTheDemo runs the documentation examples on one demo. They must leave its equipment as it was.
//
// Req: I-06, I-16, U-08
func TestDocumentsWorkOnTheDemo(t *testing.T) {
	root, err := filepath.Abs(repo)
	require.NoError(t, err)
	texts, err := docs.Read(root)
	require.NoError(t, err)
	// These pages approve the same machines, so other tests follow them.
	for _, page := range []string{readme, quickstart, kubectlPage, gitopsPage, machinesPage} {
		delete(texts, page)
	}
	demo := newPlace(root)
	if !*useRunningDemo {
		demo = copyCheckout(t)
		startLocal(t, demo)
	}
	before := equipment(t, demo)
	var readers sync.WaitGroup
	for _, pages := range readingLists(texts) {
		readers.Go(func() {
			for _, page := range pages {
				if examples := docs.Examples(page, texts[page]); slices.ContainsFunc(examples, docs.Block.OnDemo) {
					t.Run(path.Base(page), func(t *testing.T) { newDeveloper(t, demo, root).follow(examples) })
				}
			}
		})
	}
	readers.Wait()
	assert.Equal(t, before, equipment(t, demo), "a page has changed the equipment of the demo")
	t.Run("isolated simulation", func(t *testing.T) { checkSimulationIsIsolated(t, demo) })
	t.Run("Prometheus", func(t *testing.T) {
		monitorWithPrometheus(t, demo, root, docs.Open(t, filepath.Join(root, "docs/howto/send-alarms-to-a-phone.md")))
	})
}

// readingLists divides the pages into lists that do not disturb each other.
func readingLists(texts map[string]string) [][]string {
	machines := []string{
		"docs/howto/approve-machines.md", "docs/howto/access-clusters.md", "docs/howto/configure-machines.md", "docs/howto/upgrade.md",
		"docs/reference/machines.md", "docs/howto/replace-a-machine.md", "docs/howto/rotate-cas.md",
	}
	ownNamespace := []string{"docs/tutorial.md", "docs/howto/add-a-device.md", "docs/howto/build-a-station.md"}
	ownDevices := []string{"docs/howto/simulate-your-plant.md", "docs/howto/read-a-meter.md"}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(texts)), func(page string) bool {
		return slices.Contains(slices.Concat(machines, ownNamespace, ownDevices), page)
	})
	return [][]string{machines, ownNamespace, ownDevices, others}
}

// newDeveloper returns a reader who also has the Go module of the repository, and the binaries of hack/prerequisites.sh.
func newDeveloper(t *testing.T, demo localPaths, root string) reader {
	r := newReader(t, demo)
	r.env = append(r.env, "REPOSITORY="+root, "GOWORK=auto")
	output, err := r.run(`
		go work init "$REPOSITORY"
		PATH=$PATH:$REPOSITORY/_local/talosctl/bin
		python3() { /usr/bin/python3 -u "$@"; }`)
	require.NoError(t, err, output)
	return r
}

// equipment returns the state and the specification of each Unit of the demo, and of its parts.
func equipment(t *testing.T, demo localPaths) string {
	const format = `{range .items[*]}{.metadata.name} {.status.state} {.spec}{"\n"}{end}`
	return shell(t, demo, "kubectl get units,controlmodules,iomodules -n "+exampleNamespace+" -o jsonpath='"+format+"'")
}
