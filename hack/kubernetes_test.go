package hack

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// checkoutWithFakeTools copies the build scripts into the directory $1. Their go and micromamba make binaries that print their origin.
const checkoutWithFakeTools = `
mkdir -p "$1"/tools
cd ..
cp --parents hack/{build,kubernetes-assets}.sh test/build.sh test/framework/localcluster/version.ldflags "$1"
cd "$1"
echo 1.34 >test/framework/localcluster/download.version
ln -s $(type -P bash chmod dirname echo ln mkdir rm sort xargs) tools
PATH=$PWD/tools
unset KUBERNETES

program() { printf '#!/usr/bin/env bash\n%s\n' "$2" >"$1" && chmod +x "$1"; }
go() {
	[[ $* = *localcluster/controlplane* ]] || return 0
	program "$4/controlplane" 'echo source'
	program "$4/kubectl" 'echo source'
}
micromamba() {
	mkdir -p "$5/bin"
	for name in kube-{apiserver,controller-manager,scheduler} kubectl; do
		program "$5/bin/$name" "${BODY:-echo ${9#*=}}"
		[ -z "${CUT:-}" ] || return 1
	done
}
export -f program go micromamba
data() {
	mkdir -p _local/data/cluster/etcd
	[ -z "$1" ] || echo "$1" >_local/data/cluster/kubernetes-version
}
`

func TestBuildChoosesKubernetes(t *testing.T) {
	for name, test := range map[string]struct{ before, want string }{
		"with micromamba":                  {"", "1.34"},
		"without micromamba":               {"unset micromamba", "source"},
		"without it after a download":      {"test/build.sh; unset micromamba", "1.34"},
		"the download fails":               {"export CUT=1", "source"},
		"after a failed download":          {"CUT=1 test/build.sh", "1.34"},
		"the download does not run":        {"export BODY=false", "source"},
		"source after a download":          {"test/build.sh; export KUBERNETES=source", "source"},
		"and back":                         {"test/build.sh; KUBERNETES=source test/build.sh", "1.34"},
		"older data":                       {"data 1.9", "1.34"},
		"data of the same version":         {"data 1.34", "1.34"},
		"newer data":                       {"test/build.sh; data 1.37", "source"},
		"data of an unknown version":       {"data", "source"},
		"a chosen version":                 {"export KUBERNETES=1.30", "1.30"},
		"a chosen version with newer data": {"data 1.34; export KUBERNETES=1.30", "refused"},
		"a chosen version that fails":      {"export KUBERNETES=1.30 CUT=1", "refused"},
		"a path as version":                {"export KUBERNETES=1.30/../../../neighbour", "refused"},
		"no version":                       {"export KUBERNETES=newest", "refused"},
	} {
		t.Run(name, func(t *testing.T) {
			command := exec.Command("bash", "-ec", checkoutWithFakeTools+test.before+`
				test/build.sh || { echo refused && exit; }
				for name in kube-{apiserver,controller-manager,scheduler} kubectl; do
					_local/bin/$name || echo broken
				done | sort -u`, "bash", t.TempDir()+"/a checkout")
			command.Stderr = t.Output()
			output, err := command.Output()
			require.NoError(t, err)
			assert.Equal(t, test.want+"\n", string(output))
		})
	}
}
