package node

import (
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/version"
	"github.com/fieldplane/fieldplane/test/framework/controlroom"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const ctrImages = "ctr --namespace=k8s.io images "

// The commands of the page run on the first node. The test itself is the browser on another computer.
//
// Req: I-16
func TestOneComputerAsDocumented(t *testing.T) {
	page := docs.Open(t, "../../docs/howto/install-on-one-computer.md")
	directory := t.TempDir()
	device := newDevice(t)
	kubectl(t, "cordon node-2")
	defer kubectl(t, "uncordon node-2")
	forgetImages(t)
	writePlant(t, directory, device)

	adapt := pageAdapter(directory, provideBundle(t, directory))
	output := runOnFirstNode(t, directory, adapt.Replace(strings.Join(page.Blocks("sh"), "")))
	assert.Regexp(t, `unit-runtime@.*pinned=pinned`, runOnFirstNode(t, directory, ctrImages+"list"))

	origin := "https://" + nodes[0].address() + ":30443"
	browser := newBrowser(t, origin, filepath.Join(directory, "console-ca.crt"))
	waitForConsole(t, browser, origin)
	require.Empty(t, browser.OpenLink(t, regexp.MustCompile(origin+`/#station=\S+`).FindString(output)))
	operate(t, browser, "START", device)
	cutPower(t, device)
	waitForConsole(t, browser, origin)
	operate(t, browser, "RESTART", device)
	harness.Within(20*time.Second).Until(t, func() string {
		actors := kubectl(t, `-n site get journalrecords -o jsonpath={.items[?(@.action=="RESTART")].actor}`)
		return testkit.Unless(strings.Contains(actors, "site:station-desk.operator"), "the journal names %q", actors)
	})

	eraseComputer(t)
}

// Req: I-16, L-07
func TestReplaceComputerAsDocumented(t *testing.T) {
	requireBundle(t)
	page := docs.Open(t, "../../docs/howto/install-on-one-computer.md")
	directory := t.TempDir()
	device := newDevice(t)
	kubectl(t, "cordon node-2")
	defer kubectl(t, "uncordon node-2")
	forgetImages(t)
	adapt := pageAdapter(directory, provideBundle(t, directory))
	preparation := page.Block("^tar") + page.Block("^CONSOLE=") + page.Block("^kind: PersistentVolume")
	installation := page.Block("^helm upgrade")

	runOnFirstNode(t, directory, adapt.Replace(preparation+installation))
	kubectl(t, "create namespace site")
	runUnit(t, device)
	takeBackups(t)
	runOnFirstNode(t, directory, "cp -r /var/lib/fieldplane/backups .")
	eraseComputer(t)
	// A computer that fails leaves the drive running.
	device.Unit(1).SetHolding(0, 1450)

	lastSteps := page.Block("station enrol") + page.Block("backup fetch")
	runOnFirstNode(t, directory, adapt.Replace(preparation+page.Block("snapshot restore")+installation+lastSteps))
	kubectl(t, "-n site wait unit/mixing --for=jsonpath={.status.state}=Held --timeout=1m")
	expect(t, device, 7)
	assert.Contains(t, strings.Fields(kubectl(t, "-n site get journalrecords -o jsonpath={.items[*].action}")), "START")
	restartUnit(t, device)
	eraseComputer(t)
}

// forgetImages removes the images that other tests have left on the first node. It also removes the kubelet's records of them: once the
// kubelet has pulled an image, it asks a registry before it uses that image under another name.
func forgetImages(t *testing.T) {
	nodes[0].StopKubelet()
	runOnFirstNode(t, "/", ctrImages+"list --quiet name~=fieldplane | xargs -r "+ctrImages+"remove")
	runOnFirstNode(t, "/", "rm -rf /var/lib/kubelet/image_manager")
	require.NoError(t, nodes[0].StartKubelet(t.Context()))
}

// takeBackups waits for new backups of the store and the journal. A server that starts without their status takes them at once.
func takeBackups(t *testing.T) {
	const status = " -n fieldplane-system configmap/fieldplane-store-backup"
	kubectl(t, "delete"+status)
	kubectl(t, "-n fieldplane-system rollout restart deployment/fieldplane-apiserver")
	waitForServer(t)
	kubectl(t, "wait --timeout=1m --for=create"+status)
	kubectl(t, "wait --timeout=1m --for=jsonpath={.data.name}"+status)
	kubectl(t, `wait --timeout=1m --for=jsonpath={.data.journal\.name}`+status)
}

// eraseComputer removes the installation of the page, with its data and backups.
func eraseComputer(t *testing.T) {
	kubectl(t, "fieldplane stop mixing --reason=test -n site")
	run(t, chart.uninstall)
	deleteData(t)
	runOnFirstNode(t, "/", "rm -r /var/lib/fieldplane")
}

// pageAdapter replaces the example values of the page with those of the test.
func pageAdapter(directory, release string) *strings.Replacer {
	return strings.NewReplacer(
		"0.1.0", release, "amd64", runtime.GOARCH, "192.0.2.5", nodes[0].address(), "site-a", "site",
		// The node shares this directory with the machine that runs the test.
		"/usr/local/bin", directory,
	)
}

// runOnFirstNode runs a shell script in a directory, and returns its output. Programs in the directory come first.
func runOnFirstNode(t *testing.T, directory, script string) string {
	t.Helper()
	began := time.Now()
	words := nodes[0].enter("env", "--chdir="+directory, "PATH="+directory+":"+os.Getenv("PATH"), "bash", "-euo", "pipefail", "-c", script)
	output, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	t.Logf("%5.1f s: %.60q", time.Since(began).Seconds(), script)
	return string(output)
}

// provideBundle puts a bundle into a directory, and returns its version. It uses the release in BUNDLE if there is one.
func provideBundle(t *testing.T, directory string) string {
	file := os.Getenv("BUNDLE")
	if file == "" {
		run(t, "./bundle.sh "+version.Version+" "+runtime.GOARCH+" "+directory)
		return version.Version
	}
	name := filepath.Base(file)
	require.NoError(t, os.Symlink(file, filepath.Join(directory, name)))
	return strings.TrimSuffix(strings.TrimPrefix(name, "fieldplane_v"), "_bundle.tar")
}

// writePlant writes the manifests that the reader of the page brings.
func writePlant(t *testing.T, directory string, device *modbustest.Device) {
	template, err := os.ReadFile("testdata/site.yaml")
	require.NoError(t, err)
	manifests := strings.ReplaceAll(string(template), "ENDPOINT", device.Endpoint())
	require.NoError(t, os.Mkdir(filepath.Join(directory, "plant"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(directory, "plant", "site.yaml"), []byte(manifests), 0o600))
}

func newBrowser(t *testing.T, origin, caFile string) *controlroom.Client {
	ca, err := os.ReadFile(caFile)
	require.NoError(t, err)
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(ca))
	return controlroom.At(origin, roots).NewClient()
}

func waitForConsole(t *testing.T, browser *controlroom.Client, origin string) {
	kubectl(t, "-n fieldplane-system wait pods -l app.kubernetes.io/name=fieldplane-console --for=condition=Ready --timeout=1m")
	harness.Within(time.Minute).NoError(t, func() error {
		response, err := browser.Get(origin)
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
}

// operate starts the Unit in the console, and writes its speed.
func operate(t *testing.T, browser *controlroom.Client, command string, device *modbustest.Device) {
	page := browser.Open(t, "")
	// The server may not have measured the device yet.
	harness.Within(time.Minute).Until(t, func() string { return page.Command(t, command, "mixing") })
	kubectl(t, "-n site wait unit/mixing --for=jsonpath={.status.state}=Running --timeout=1m")
	require.Empty(t, page.Do(t, `{"write": {"unit": "mixing", "tag": "drive/speed", "value": "1200", "reason": "test"}}`))
	expect(t, device, 1200)
}
