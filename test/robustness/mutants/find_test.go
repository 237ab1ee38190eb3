//go:build robustness

package mutants

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFastFormFindsEachMutant(t *testing.T) {
	for _, m := range mutants() {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			m.find(t, m.writeOverlay(t))
		})
	}
}

// find runs seeds until one breaks the mutant's rule.
func (m mutant) find(t *testing.T, overlay string) {
	const seeds = 1000
	program := filepath.Join(t.TempDir(), "fast.test")
	output, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-o", program, "-overlay", overlay, "../fast").CombinedOutput()
	require.NoError(t, err, "%s", output)

	tests := "SingleOutput|FirstCause|OverridesEnd|Accidents|RefusedStops|OnlyItsOutput|RefreshRevives|GeneratedScenarios"
	if m.batches != "" {
		tests += "|" + m.batches
	}
	violation := regexp.MustCompile(`seed \d+ at \S+ s: ` + m.rule + `: .*`)
	if strings.HasPrefix(m.rule, "Owed/") {
		// The stories check these rules, and have no seeds.
		tests = "OwedStops"
		violation = regexp.MustCompile(`.*: ` + m.rule + `: .*`)
	}
	search := exec.CommandContext(t.Context(), program, "-test.v", "-test.run="+tests, "-shrink=false", fmt.Sprint("-seeds=", seeds))
	search.Dir = "../fast"
	search.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	search.Stderr = t.Output()
	stdout, err := search.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, search.Start())
	// The end of the test's context kills the search.
	t.Cleanup(func() { _ = search.Wait() })

	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		if found := violation.FindString(lines.Text()); found != "" {
			t.Logf("found by %s", found)
			return
		}
	}
	require.NoError(t, lines.Err())
	t.Errorf("the search has ended, and no seed has broken the rule %s", m.rule)
}
