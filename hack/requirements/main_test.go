package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRequirementsAreReadFromComments(t *testing.T) {
	dir := t.TempDir()
	source := `package x

// Req: T-07, P-16a
func TestOne(t *testing.T) {
	// Req: A-01
}

// Req: T-07
func helper() {}

// Req: U-02
func TestSlow(t *testing.T) { testkit.Nightly(t, "TestOne") }

func TestMain(m *testing.M) {
	// Req: A-02
}
` + "// Req: U-03\n//\n//test:extended\nfunc TestMarked(t *testing.T) {}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "x_test.go"), []byte(source), 0o600))
	long := "//go:build extended\n\npackage x\n\n// Req: U-01\nfunc TestLong(t *testing.T) {}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "long_test.go"), []byte(long), 0o600))
	tests, err := findTests(dir)
	require.NoError(t, err)
	for _, id := range []string{"T-07", "P-16a", "A-01"} {
		require.Len(t, tests[id], 1, id)
		assert.True(t, strings.HasSuffix(tests[id][0], ": TestOne"), "%s, %v", id, tests[id])
	}
	assert.Equal(t, []string{filepath.ToSlash(dir) + ": TestLong" + longSuffix}, tests["U-01"])
	assert.Equal(t, []string{filepath.ToSlash(dir) + ": TestSlow" + nightlySuffix}, tests["U-02"])
	assert.Equal(t, []string{filepath.ToSlash(dir) + ": TestMarked" + longSuffix}, tests["U-03"])
	assert.Empty(t, tests["A-02"], "want none because TestMain is not a test")
}

func TestDocumentAndTestsMustAgree(t *testing.T) {
	requirements := parse("# Title\n\n| id | requirement |\n|---|---|\n| T-07 | collision |\n| T-08 | limits |\n")
	for _, c := range []struct {
		name, want string
		tests      map[string][]string
	}{
		{"same ids", "", map[string][]string{"T-07": {"pkg/a: TestA"}, "T-08": {"pkg/a: TestB"}}},
		{"no test", "T-08 has no test", map[string][]string{"T-07": {"pkg/a: TestA"}}},
		{"only a long test", "T-08 has no test that make test runs",
			map[string][]string{"T-07": {"pkg/a: TestA"}, "T-08": {"pkg/a: TestB" + longSuffix}}},
		{"only a nightly test", "T-07 has only nightly tests", map[string][]string{"T-07": {"pkg/a: TestA" + nightlySuffix}}},
		{"unknown id", "pkg/a: TestC names T-09",
			map[string][]string{"T-07": {"pkg/a: TestA"}, "T-08": {"pkg/a: TestB"}, "T-09": {"pkg/a: TestC"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := compare(requirements, c.tests)
			assert.Equal(t, c.want == "", err == nil)
			if err != nil {
				assert.ErrorContains(t, err, c.want)
			}
		})
	}
}
