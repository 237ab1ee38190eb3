package hack

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// compiling is the output of the fake go command, which then fails.
const compiling = "go is compiling"

// checkout is a scratch copy of the Makefile and its scripts. The binaries in fakes come first on its PATH.
type checkout struct {
	t          *testing.T
	dir, fakes string
}

func newCheckout(t *testing.T, name string) checkout {
	// The path of t.TempDir contains the test's name, which preflight.sh may refuse.
	parent, err := os.MkdirTemp("", "make")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(parent)) })
	c := checkout{t: t, dir: filepath.Join(parent, name), fakes: filepath.Join(parent, "fakes")}
	for _, pattern := range []string{"Makefile", "hack/*.sh", "test/build.sh", "test/framework/localcluster/version.ldflags"} {
		paths, err := filepath.Glob("../" + pattern)
		require.NoError(t, err)
		for _, path := range paths {
			content, err := os.ReadFile(path)
			require.NoError(t, err)
			c.write(strings.TrimPrefix(path, "../"), string(content))
		}
	}
	c.write("go.mod", "go 1.27.2\n")
	c.fakeGo("1.27.2")
	c.fake("timeout", "false") // No port answers.
	return c
}

func (c checkout) write(path, content string) {
	path = filepath.Join(c.dir, path)
	require.NoError(c.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(c.t, os.WriteFile(path, []byte(content), 0o700))
}

func (c checkout) fake(program, script string) { c.write("../fakes/"+program, "#!/bin/sh\n"+script) }

func (c checkout) fakeGo(version string) {
	c.fake("go", fmt.Sprintf(`[ "$1" = version ] || { echo %s "$@" >&2; exit 1; }; echo go version go%s linux/amd64`, compiling, version))
}

// run returns the output of a shell command, followed by its exit status if it fails.
func (c checkout) run(script string) string {
	command := exec.Command("sh", "-c", script+` || echo "exit status $?"`)
	command.Dir = c.dir
	command.Env = []string{"PATH=" + c.fakes + ":" + os.Getenv("PATH"), "KUBERNETES=source"}
	output, err := command.CombinedOutput()
	require.NoError(c.t, err, "%s", output)
	return string(output)
}

func (c checkout) assertRefuses(target, reason string) {
	c.t.Helper()
	output := c.run("make " + target)
	assert.Contains(c.t, output, reason, target)
	assert.Contains(c.t, output, "exit status", target)
	assert.NotContains(c.t, output, compiling, target)
}

// Req: U-09
func TestCleanDeletesOnlyInTheCheckout(t *testing.T) {
	for _, character := range " \t\n!\"#$%&'()*,:;<=>?[\\]`{|}~ü" {
		c := newCheckout(t, "work"+string(character)+"copy")
		neighbours := []string{"../work/_local/file", "../work-copy/_local/file", "copy/_local/file"}
		for _, path := range neighbours {
			c.write(path, "")
		}
		c.write("_local/bin/fieldplane-local", "#!/bin/sh\necho demo $1")
		assert.Contains(t, c.run("make clean"), "demo down", c.dir)
		assert.NoDirExists(t, filepath.Join(c.dir, "_local"))
		assert.Contains(t, c.run("cd copy && make -f ../Makefile clean"), "Run make in the checkout")
		for _, path := range neighbours {
			assert.FileExists(t, filepath.Join(c.dir, path))
		}
	}
}

// Req: U-09
func TestEveryTargetChecksGoBeforeCompiling(t *testing.T) {
	c := newCheckout(t, "checkout")
	c.write(".git", "")
	c.fake("git", "")
	c.fakeGo("1.19.8")
	targets := regexp.MustCompile(`(?m)^  (\S+)`).FindAllStringSubmatch(c.run("make help"), -1)
	require.NotEmpty(t, targets)
	for _, match := range targets {
		if target := match[1]; target == "help" || target == "down" || target == "clean" {
			assert.NotContains(t, c.run("make "+target), "exit status")
		} else {
			c.assertRefuses(target, "Go 1.19.8 is too old: install Go 1.27.2")
		}
	}
}

func TestGoVersionsAreComparedAsNumbers(t *testing.T) {
	c := newCheckout(t, "checkout")
	for version, accepted := range map[string]bool{
		"1.9": false, "1.27rc1": false, "1.27.1": false, "1.27.2": true, "1.27.10": true, "1.28rc1": true, "1.27.3-X:nodwarf5": true,
	} {
		c.fakeGo(version)
		assert.Equal(t, accepted, c.run("hack/preflight.sh") == "", version)
	}
}

// Req: U-09
func TestTargetsAcceptOrRefuseThePath(t *testing.T) {
	for _, name := range []string{"work copy", "Zoë's R&D (1)", "v1.2+a@b"} {
		for _, target := range []string{"run", "up", "test"} {
			assert.Contains(t, newCheckout(t, name).run("make "+target), compiling)
		}
	}
	for _, character := range "\n:,#%*[]$\\\"" {
		newCheckout(t, "a"+string(character)+"b").assertRefuses("test", `"`+string(character)+`" in the path`)
	}
	newCheckout(t, strings.Repeat("a", 90)).assertRefuses("up", "too long")
	newCheckout(t, "work copy").assertRefuses("test-acceptance", `" " in the path`)
}

func TestFileArgumentsMayContainSpaces(t *testing.T) {
	c := newCheckout(t, "work copy")
	c.write(".git", "")
	c.fake("git", "")
	c.write("hack/prerequisites.sh", "#!/bin/sh")
	c.fake("go", `[ "$1" = version ] || printf '<%s>' "$@"; echo go version go1.27.2 linux/amd64`)
	assert.Contains(t, c.run("make release 'SIGN_KEY=my cosign.key'"), "<-key><my cosign.key>")
	assert.Contains(t, c.run("make release"), "<-key><>")
}

// Req: U-09
func TestTargetsNameAMissingPrerequisite(t *testing.T) {
	c := newCheckout(t, "checkout")
	c.assertRefuses("images", "git")
	c.assertRefuses("test-acceptance MACHINES=127.0.0.2", "-registry")
	c.run("chmod -x hack/*.sh")
	c.assertRefuses("test", "not executable")
	c.fake("uname", "echo Darwin")
	c.assertRefuses("run", "needs Linux, not Darwin")
	c.assertRefuses("test", "needs Linux, not Darwin")
}

// Req: U-09
func TestDemoNamesAPortInUse(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	c := newCheckout(t, "checkout")
	// The real demo may be running, so the copy checks another address.
	c.run(fmt.Sprintf(`rm ../fakes/timeout; sed -i -E 's/^(plant_addresses|server_address)=.*/\1=%s/' hack/preflight.sh`, listener.Addr()))

	c.assertRefuses("up", fmt.Sprintf("TCP port %d is in use", listener.Addr().(*net.TCPAddr).Port))
	assert.Contains(t, c.run("make test"), compiling, "tests use other addresses")
	c.write("_local/data/cluster/run/localcluster.pid", fmt.Sprint(os.Getpid(), " 1"))
	assert.Contains(t, c.run("make up"), compiling, "the port belongs to the demo of this checkout")
}

func TestPackagesAreInstalledOnlyOnRequest(t *testing.T) {
	c := newCheckout(t, "checkout")
	c.fake("id", "echo 0")
	c.fake("protoc", "false")
	c.fake("apt-get", `echo "apt-get ran" >&2`)
	for setting, installs := range map[string]bool{
		"": false, "CI=false": false, "CI=true": true, "INSTALL_PACKAGES=true": true, "CI=true INSTALL_PACKAGES=false": false,
	} {
		output := c.run(setting + " hack/prerequisites.sh codegen")
		assert.Equal(t, installs, strings.Contains(output, "apt-get ran"), setting)
		assert.Equal(t, !installs, strings.Contains(output, "apt-get install --no-install-recommends protobuf-compiler"), setting)
	}
}

func TestBuildJobsFitTheMemory(t *testing.T) {
	for name, test := range map[string]struct {
		availableGiB, want       int
		cgroup, limitFile, limit string
	}{
		"much memory":     {64, 16, "0::/", "memory.max", "max"},
		"8 GB":            {7, 4, "0::/", "memory.max", "max"},
		"little memory":   {1, 1, "0::/", "memory.max", "max"},
		"a container":     {64, 2, "0::/", "memory.max", "4294967296"},
		"a parent cgroup": {64, 2, "0::/user/shell", "user/memory.max", "4294967296"},
		"cgroup v1":       {64, 2, "4:memory:/job", "memory/job/memory.limit_in_bytes", "4294967296"},
	} {
		c := newCheckout(t, "checkout")
		c.write("proc/meminfo", fmt.Sprintf("MemAvailable: %d kB\n", test.availableGiB<<20))
		c.write("proc/self/cgroup", test.cgroup)
		c.write("sys/fs/cgroup/"+test.limitFile, test.limit)
		assert.Equal(t, fmt.Sprintln(test.want), c.run(". hack/env.sh; build_jobs 16 ."), name)
	}
}
