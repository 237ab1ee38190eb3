// Package hack has the tests of the scripts and of rules for all code.
package hack

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBuildShowsProgress(t *testing.T) {
	bin := t.TempDir()
	const goCommand = `#!/bin/sh
case "$1 $TEST" in
list*) printf 'a\n\nb/v2\n' ;;
*compile) printf 'go: downloading example.com/x v1.0.0\na\nb/v2\n' ;;
*error) echo './x.go:3:1: syntax error'; exit 3 ;;
esac
`
	require.NoError(t, os.WriteFile(filepath.Join(bin, "go"), []byte(goCommand), 0o755))
	for _, test := range []struct {
		name, out, errOut string
		code              int
	}{
		{name: "compile", out: "  1 of 2 packages compiled in TIME min\n", errOut: "go: downloading example.com/x v1.0.0\n"},
		{name: "error", errOut: "./x.go:3:1: syntax error\n", code: 3},
		{name: "nothing to do"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var out, errOut bytes.Buffer
			command := exec.Command("./build.sh", filepath.Join(bin, "out"), "./cmd")
			command.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "TEST="+test.name)
			command.Stdout = &out
			command.Stderr = &errOut
			err := command.Run()
			var failed *exec.ExitError
			if err != nil {
				require.ErrorAs(t, err, &failed)
			}
			progress := regexp.MustCompile(`\d+:\d\d`).ReplaceAllString(out.String(), "TIME")
			code := command.ProcessState.ExitCode()
			assert.Equal(t, test.code, code)
			assert.Equal(t, test.out, progress)
			assert.Equal(t, test.errOut, errOut.String())
		})
	}
}
