package hack

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSuiteRunsAgainWhenItsInputsChange(t *testing.T) {
	const (
		withCluster  = "echo '# fieldplane/test/framework/localcluster.Start' >>../program"
		withDocument = `echo '"page.md"' >suite/a_test.go`
	)
	for name, test := range map[string]struct {
		before, between string
		runs            int
	}{
		"nothing":                        {runs: 1},
		"another directory":              {between: "mv ../repo ../clone", runs: 1},
		"the test program":               {between: "echo >>../program", runs: 2},
		"a flag":                         {between: "flag=-test.run=Other", runs: 2},
		"a manifest":                     {between: "echo >>a.yaml", runs: 2},
		"a new file":                     {between: "touch b.yaml", runs: 2},
		"a deleted file":                 {before: "git add a.yaml", between: "rm a.yaml", runs: 2},
		"an unused document":             {between: "echo >>page.md", runs: 1},
		"a used document":                {before: withDocument, between: "echo >>page.md", runs: 2},
		"an unused server":               {between: "echo >>_local/bin/fieldplane-apiserver", runs: 1},
		"a used server":                  {before: withCluster, between: "echo >>_local/bin/fieldplane-apiserver", runs: 2},
		"nothing, with a cluster":        {before: withCluster, runs: 1},
		"nothing, after a failure":       {before: "echo false >>../program", runs: 2},
		"nothing, with RERUN":            {between: "export RERUN=1", runs: 2},
		"a file during the run and back": {before: "echo 'echo >>../a.yaml' >>../program", between: ": >a.yaml", runs: 2},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			command := exec.Command("bash", "-ec", `
				export XDG_CACHE_HOME=$1/cache RERUN=
				mkdir -p "$1"/repo/{hack,suite,_local/bin}
				cp unless-passed.sh "$1/repo/hack"
				cd "$1/repo"
				git init -q
				echo _local >.gitignore
				touch a.yaml page.md suite/a_test.go
				touch _local/bin/{fieldplane-{apiserver,console,local},io-probe,unit-runtime,kubectl{,-fieldplane},plant,controlplane,etcd}
				printf '#!/bin/sh\necho ran >>../../runs\n' >../program
				chmod +x ../program
				flag=-test.run=One
				run() { (cd suite && ../hack/unless-passed.sh ../../program $flag) || true; }
				eval "$2"; run
				eval "$3"; run`, "bash", dir, test.before, test.between)
			output, err := command.CombinedOutput()
			require.NoError(t, err, "%s", output)
			runs, err := os.ReadFile(filepath.Join(dir, "runs"))
			require.NoError(t, err, "%s", output)
			assert.Equal(t, test.runs, strings.Count(string(runs), "ran"), "%s", output)
		})
	}
}
