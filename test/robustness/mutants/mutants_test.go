// Package mutants tests the robustness test: it must find faults that are put into the product on purpose.
package mutants

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var build = flag.Bool("build", false, "build and run each mutant; otherwise only check that it still fits the source")

// mutant replaces one text in one file. rule matches the rules that must find it.
type mutant struct{ name, file, correct, faulty, rule string }

func mutants() []mutant {
	return []mutant{{
		name:    "a confirmation never ends",
		file:    "pkg/field/runtime/outputs/compare.go",
		correct: `case shows == holdValue && h.difference == "":`,
		faulty:  `case h.wasConfirmed:`,
		rule:    "True/kept",
	}, {
		name:    "an unanswered write stops the next",
		file:    "pkg/field/runtime/outputs/reconcile.go",
		correct: `if a.target.device.CheckNow(ctx, a.target.path) != nil {`,
		faulty:  `if true {`,
		rule:    "Complete/written",
	}, {
		name:    "a device without values holds nothing",
		file:    "pkg/field/runtime/values/health.go",
		correct: `return api.DeviceUnreadable,`,
		faulty:  `return api.DeviceWithoutValues,`,
		rule:    "Awake/unreadable",
	}, {
		name:    "an idle Unit writes hold values",
		file:    "pkg/field/runtime/outputs/policy.go",
		correct: `final != "" {`,
		faulty:  `final != "" || order.State == isa88.Idle {`,
		rule:    "Quiet/written",
	}, {
		name:    "the guard ignores ControlModules",
		file:    "pkg/admission/unitguard/admission.go",
		correct: `if len(current.effects) > 0 {`,
		faulty:  `if len(current.effects) > 0 && a.GetKind().Kind != "ControlModule" {`,
		rule:    `\w+/\w+`,
	}}
}

func TestFastFormFindsEachMutant(t *testing.T) {
	for _, m := range mutants() {
		t.Run(m.name, func(t *testing.T) {
			overlay := m.writeOverlay(t)
			if *build {
				m.find(t, overlay)
			}
		})
	}
}

// find runs the seeds of make test, which pass without the mutant.
func (m mutant) find(t *testing.T, overlay string) {
	output, _ := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "../fast", "-shrink=false").CombinedOutput()
	found := regexp.MustCompile(`seed \d+ at \S+ s: `+m.rule+`: .*`).FindAll(output, -1)
	require.NotEmpty(t, found, "no seed breaks the rule %s:\n%.2000s", m.rule, output)
	t.Logf("found %d times, first by %s", len(found), found[0])
}

// writeOverlay returns the path of a file for go test -overlay.
func (m mutant) writeOverlay(t *testing.T) string {
	original, err := filepath.Abs(filepath.Join("../../..", m.file))
	require.NoError(t, err)
	source, err := os.ReadFile(original)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(source), m.correct), "%s must contain %q once: adapt the mutant", m.file, m.correct)

	changed := filepath.Join(t.TempDir(), "mutant.go")
	require.NoError(t, os.WriteFile(changed, []byte(strings.Replace(string(source), m.correct, m.faulty, 1)), 0o600))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "overlay.json")
	require.NoError(t, os.WriteFile(path, overlay, 0o600))
	return path
}
