package hack

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTotalSumsTheResultsOfThisRun(t *testing.T) {
	// The arguments of suite are the numbers of all, failed and skipped tests.
	const start = `
		suite() { echo "$@" >>_local/log/test-counts; }
		mkdir -p _local/log
		suite 900 90 9
		. "$0"
	`
	script := filepath.Join(newCheckout(t, "checkout").dir, "hack", "test-total.sh")
	for name, test := range map[string]struct {
		commands, want string
		code           int
	}{
		"two suites":               {"suite 1 0 0; suite 3 0 1", "3 passed, 0 failed, 1 skipped", 0},
		"only an earlier run":      {"", "0 passed, 0 failed, 0 skipped", 0},
		"failed tests":             {"suite 5 2 0; false", "3 passed, 2 failed, 0 skipped", 1},
		"a package that breaks":    {"suite 0 1 0; false", "0 passed, 1 failed, 0 skipped", 1},
		"a step outside the tests": {"suite 1 0 0; exit 3", "1 passed, 1 failed, 0 skipped", 3},
		"a signal":                 {"suite 1 0 0; kill $$", "1 passed, 1 failed, 0 skipped", 143},
		"make test inside CI": {
			`(. "$0"; suite 1 0 0); suite 1 0 0`, "1 passed, 0 failed, 0 skipped\n2 passed, 0 failed, 0 skipped", 0,
		},
	} {
		for _, shell := range []string{"sh", "bash"} {
			t.Run(name+" in "+shell, func(t *testing.T) {
				command := exec.Command(shell, "-ec", start+test.commands, script)
				command.Dir = t.TempDir()
				output, err := command.CombinedOutput()
				assert.Equal(t, test.code, command.ProcessState.ExitCode(), err)
				assert.Equal(t, test.want+"\n", string(output))
			})
		}
	}
}
