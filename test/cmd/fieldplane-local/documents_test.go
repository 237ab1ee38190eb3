//go:build extended

package main

import (
	"flag"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
)

var useRunningDemo = flag.Bool("running", false, "follow the documents on the demo of make up")

// TestDocumentsWorkOnTheDemo follows all documents but the quickstart on one demo. None of them may change the objects of the examples.
func TestDocumentsWorkOnTheDemo(t *testing.T) {
	root, err := filepath.Abs(repo)
	require.NoError(t, err)
	texts, err := docs.Read(root)
	require.NoError(t, err)
	delete(texts, quickstart)
	demo := newPlace(root)
	if !*useRunningDemo {
		demo = copyCheckout(t)
		startLocal(t, demo)
	}
	for _, page := range slices.Sorted(maps.Keys(texts)) {
		examples := docs.Examples(page, texts[page])
		if !slices.ContainsFunc(examples, docs.Block.OnDemo) {
			continue
		}
		t.Run(path.Base(page), func(t *testing.T) {
			before := exampleSpecs(t, demo)
			newReader(t, demo).follow(examples)
			assert.Equal(t, before, exampleSpecs(t, demo), "%s changes the objects of the demo", page)
		})
	}
}

func exampleSpecs(t *testing.T, demo localPaths) string {
	return shell(t, demo, `kubectl get -f ~/artifacts/examples -o jsonpath='{range .items[*]}{.metadata.name} {.spec}{"\n"}{end}'`)
}
