package golden

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// run lets tests with these outputs end, and returns the error of each comparison and that of the search for stale sections.
func run(path string, update bool, texts sections) (differences []error, stale error) {
	f := newDirectory(path, update)
	for name, text := range texts {
		f.running[name] = text
		if err := f.compare(name); err != nil {
			differences = append(differences, err)
		}
	}
	return differences, f.prune()
}

func TestUpdatedFilesPass(t *testing.T) {
	path := filepath.Join(t.TempDir(), "testdata")
	for _, update := range []bool{true, false} {
		differences, stale := run(path, update, sections{"TestA/b": "two\n\n", "TestA/a": "", "TestA": "\none\n"})
		assert.Empty(t, differences)
		assert.NoError(t, stale)
	}
	content, err := os.ReadFile(filepath.Join(path, "TestA.golden"))
	require.NoError(t, err)
	assert.Equal(t, "=== TestA\n\none\n\n=== TestA/a\n\n\n=== TestA/b\ntwo\n", string(content))
}

func TestDifferenceIsShownWithAdvice(t *testing.T) {
	path := t.TempDir()
	run(path, true, sections{"TestA": "one\ntwo\n"})
	differences, _ := run(path, false, sections{"TestA": "one\nthree\n"})
	require.Len(t, differences, 1)
	assert.ErrorContains(t, differences[0], " one\n-two\n+three\n"+advice)

	differences, _ = run(path, false, sections{"TestB": ""})
	assert.Len(t, differences, 1, "a missing section passes")
}

func TestStaleSectionsFailOrAreRemoved(t *testing.T) {
	path := t.TempDir()
	run(path, true, sections{"TestA/kept": "a", "TestA/renamed": "a", "TestB": "b"})
	kept := sections{"TestA/kept": "a"}
	_, stale := run(path, false, kept)
	assert.ErrorContains(t, stale, `["TestA/renamed"]`)
	assert.ErrorContains(t, stale, `["TestB"]`)

	run(path, true, kept)
	differences, stale := run(path, false, kept)
	assert.Empty(t, differences)
	assert.NoError(t, stale)
	assert.NoFileExists(t, filepath.Join(path, "TestB.golden"))
}

func TestRecordsAreComparedWhenTheTestEnds(t *testing.T) {
	f := newDirectory(t.TempDir(), true)
	t.Run("case", func(t *testing.T) {
		f.record(t, "one")
		f.record(t, "two\n")
	})
	stored, err := read(filepath.Join(f.path, t.Name()+extension))
	require.NoError(t, err)
	assert.Equal(t, sections{t.Name() + "/case": "one\ntwo"}, stored)
}
