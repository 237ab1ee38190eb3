package hack

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTotalSumsTheResultsOfThisRun(t *testing.T) {
	script, err := filepath.Abs("test-total.sh")
	require.NoError(t, err)
	// The arguments of event are suite, action, package and test. The clock of files is coarse, so it sets their time.
	const start = `
		event() {
			echo "{\"Action\":\"$2\",\"Package\":\"$3\"${4:+,\"Test\":\"$4\"}}" >>_local/log/$1.json
			touch -d '1 minute' _local/log/$1.json
		}
		. "$0"
	`
	for name, test := range map[string]struct {
		commands, want string
		code           int
	}{
		"two suites":               {"event a pass p T; event b pass q T; event b skip q U", "2 passed, 0 failed, 1 skipped", 0},
		"a package without tests":  {"event a pass p T; event a pass p; event b skip q", "1 passed, 0 failed, 0 skipped", 0},
		"an earlier run":           {"event a fail p T; touch -d yesterday _local/log/a.json", "0 passed, 0 failed, 0 skipped", 0},
		"failed tests":             {"event a fail p T; event a fail p U; event a fail p; false", "0 passed, 2 failed, 0 skipped", 1},
		"packages that break":      {"event a pass p T; event a fail p; event a fail q; false", "1 passed, 2 failed, 0 skipped", 1},
		"a step outside the tests": {"event a pass p T; exit 3", "1 passed, 1 failed, 0 skipped", 3},
		"a signal":                 {"event a pass p T; kill $$", "1 passed, 1 failed, 0 skipped", 143},
		"make test inside CI": {
			`(. "$0"; event a pass p T); event b pass q T`, "1 passed, 0 failed, 0 skipped\n2 passed, 0 failed, 0 skipped", 0,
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
