package node

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// way is one of the ways to install fieldplane, as docs/howto/install.md describes them.
type way struct {
	install, uninstall string
	// keeps is what uninstall keeps.
	keeps []string
}

var (
	// keptPolicy has the objects that every uninstall keeps.
	keptPolicy = []string{
		"validatingadmissionpolicy.admissionregistration.k8s.io/fieldplane-active-units",
		"validatingadmissionpolicybinding.admissionregistration.k8s.io/fieldplane-active-units",
	}
	manifests = way{
		install:   "kubectl apply -k ../../artifacts/deploy/base",
		uninstall: "kubectl fieldplane uninstall --yes --delete-data",
	}
	chart = way{
		install: "helm install fieldplane ../../artifacts/chart/fieldplane --namespace fieldplane-system --create-namespace --values " +
			"testdata/values.yaml",
		uninstall: "helm uninstall fieldplane --namespace fieldplane-system",
		keeps:     []string{"persistentvolumeclaim/fieldplane-apiserver", "persistentvolume/fieldplane-apiserver"},
	}
)

// Req: I-04, I-05
func TestManifestsOnRealNodes(t *testing.T) {
	before := prepare(t)
	kubectl(t, "cordon node-2")
	runSteps(t, []step{
		{"install", func(t *testing.T, _ *modbustest.Device) { loadImages(t); install(t, manifests) }},
		{"Unit runs and is held", runUnit},
		{"server is replaced", replaceServer},
		{"power fails", failPower},
		{"kubelet stops", stopKubelet},
		{"node is drained", drain},
		{"uninstall", func(t *testing.T, _ *modbustest.Device) { uninstall(t, manifests, before) }},
	})
}

// Req: I-03, I-04, I-05, I-11
func TestChartOnRealNodes(t *testing.T) {
	before := prepare(t)
	runSteps(t, []step{
		{"install as on Talos", installOnControlPlane},
		{"helm test", func(t *testing.T, _ *modbustest.Device) { run(t, "helm test fieldplane --namespace fieldplane-system") }},
		{"Unit runs and is held", runUnit},
		{"uninstall is refused while a Unit runs", refuseUninstall},
		{"console admits a station", admitStation},
		{"uninstall", func(t *testing.T, _ *modbustest.Device) { uninstall(t, chart, before) }},
	})
}

// It uses only the files of a release, as a user without the Internet does.
//
// Req: I-02, I-05
func TestBundleOnRealNodes(t *testing.T) {
	file := requireBundle(t)
	directory := t.TempDir()
	// fieldplane_v0.2.0_bundle.tar has the directory fieldplane-v0.2.0.
	script := filepath.Join(directory, strings.NewReplacer("_bundle.tar", "", "_", "-").Replace(filepath.Base(file)), "install.sh")
	t.Setenv("PATH", directory+string(os.PathListSeparator)+os.Getenv("PATH"))
	before := prepare(t)
	runSteps(t, []step{
		{"check and unpack", func(t *testing.T, _ *modbustest.Device) { unpack(t, file, directory) }},
		{"install without a registry", func(t *testing.T, _ *modbustest.Device) {
			run(t, nodes[1].command(script+" --containerd --images-only"))
			install(t, way{install: nodes[0].command(script + " --containerd")})
		}},
		{"Unit runs and is held", runUnit},
		{"upgrade to this source", func(t *testing.T, device *modbustest.Device) {
			loadImages(t)
			upgrade(t, device, manifests)
		}},
		{"go back, with a registry", func(t *testing.T, device *modbustest.Device) {
			upgrade(t, device, way{install: script + " --registry " + registryName + "/fieldplane"})
		}},
		{"uninstall", func(t *testing.T, _ *modbustest.Device) { uninstall(t, manifests, before) }},
	})
}

// requireBundle returns the bundle of the release to test, and skips the test if there is none.
func requireBundle(t *testing.T) string {
	file := os.Getenv("BUNDLE")
	if file == "" {
		t.Skip("there is no release to test: make test-node BUNDLE=FILE")
	}
	return file
}

// step is a part of a test. It needs the steps before it.
type step struct {
	name string
	do   func(*testing.T, *modbustest.Device)
}

func runSteps(t *testing.T, steps []step) {
	device := newDevice(t)
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, device) }) {
			return
		}
	}
}

// unpack checks the files of a release, and unpacks its bundle and the kubectl plugin in it.
func unpack(t *testing.T, file, directory string) {
	release := "env --chdir=" + filepath.Dir(file) + " "
	// A release that was built without SIGN_KEY has no key.
	if _, err := os.Stat(filepath.Join(filepath.Dir(file), "cosign.pub")); err == nil {
		cosign, err := filepath.Abs("../../_local/release-tools/bin/cosign")
		require.NoError(t, err)
		run(t, release+cosign+" verify-blob --key cosign.pub --insecure-ignore-tlog --bundle SHA256SUMS.sigstore.json SHA256SUMS")
	}
	run(t, release+"sha256sum --check --ignore-missing SHA256SUMS")
	run(t, "tar -xf "+file+" -C "+directory)
	plugin, err := filepath.Glob(filepath.Join(directory, "*", "kubectl-fieldplane_*_linux_"+runtime.GOARCH+".tar.gz"))
	require.NoError(t, err)
	run(t, "tar -xf "+strings.Join(plugin, " ")+" -C "+directory)
}

// upgrade installs another version while the Unit runs.
func upgrade(t *testing.T, device *modbustest.Device, to way) {
	const images = "-n site get pods -o jsonpath={.items[*].spec.containers[*].image}"
	before := state(t)
	imagesBefore := strings.Fields(kubectl(t, images))
	install(t, to)
	harness.Within(time.Minute).Until(t, func() string {
		now := strings.Fields(kubectl(t, images))
		if len(now) != len(imagesBefore) ||
			slices.ContainsFunc(now, func(image string) bool { return slices.Contains(imagesBefore, image) }) {
			return fmt.Sprintf("the images are %v, and were %v", now, imagesBefore)
		}
		return ""
	})
	kubectl(t, "-n site wait unit/mixing --for=condition=Ready --timeout=1m")
	expectState(t, before)
	speed := device.Unit(1).Holding(0) + 1
	kubectl(t, fmt.Sprintf("fieldplane write mixing drive/speed=%d --reason=test -n site", speed))
	expect(t, device, speed)
}

// installOnControlPlane installs the chart in a cluster without storage. The store is in a directory of root on a control plane.
func installOnControlPlane(t *testing.T, _ *modbustest.Device) {
	kubectl(t, "delete pv store --timeout=1m")
	output, err := try(t, chart.install+" --set storage.local.node=")
	require.Error(t, err, "an installation without storage is not refused")
	require.Contains(t, output, "no default StorageClass", "an installation without storage is not refused")
	const taint = "taint node node-1 node-role.kubernetes.io/control-plane:NoSchedule"
	kubectl(t, taint)
	defer kubectl(t, taint+"-")
	// Talos does this for a UserVolumeConfig.
	require.NoError(t, nodes[0].Run(t.Context(), "mkdir", "-p", "/var/mnt/fieldplane"))
	loadImages(t)
	// Helm creates a namespace without this label.
	kubectl(t, "label namespace fieldplane-system fieldplane.dev/keep-")
	install(t, chart)
	output, err = try(t, "kubectl delete namespace fieldplane-system --dry-run=server")
	require.Error(t, err, "the namespace of the store can be deleted")
	assert.Contains(t, output, "fieldplane-namespace")
}

func refuseUninstall(t *testing.T, _ *modbustest.Device) {
	output, err := try(t, chart.uninstall)
	assert.Error(t, err, "fieldplane is uninstalled while a Unit runs:\n%s", output)
	reason := kubectl(t, "-n fieldplane-system logs job/fieldplane-uninstall")
	assert.Contains(t, reason, "site/mixing (Running)", "the log does not name the Unit")
	// Helm refuses an upgrade until then.
	run(t, "helm rollback fieldplane 1 --namespace fieldplane-system")
	run(t, strings.Replace(chart.install, "install", "upgrade", 1))
	waitForServer(t)
	// The pods of the site can pull from a registry with a login.
	kubectl(t, "-n site get secret fieldplane-pull")
}

// admitStation turns the console on. Its pods then ask the cluster about the token of a station.
//
// Req: U-06
func admitStation(t *testing.T, _ *modbustest.Device) {
	origin := "https://" + nodes[1].address() + ":30443"
	run(t, strings.Replace(chart.install, "install", "upgrade", 1)+
		" --set console.url="+origin+",console.service.type=NodePort,console.service.nodePort=30443")
	kubectl(t, "-n fieldplane-system wait deployment/fieldplane-console --for=jsonpath={.status.readyReplicas}=2 --timeout=2m")
	secret := `-n fieldplane-system get secret fieldplane-console-generated-tls -o jsonpath={.data.ca\.crt}`
	ca, err := base64.StdEncoding.DecodeString(kubectl(t, secret))
	require.NoError(t, err)
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(ca))
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}, Timeout: 10 * time.Second}

	_, printed, found := strings.Cut(kubectl(t, "fieldplane station enrol wall -n site --console "+origin), "#station=")
	require.True(t, found)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, origin+"/account", nil)
	require.NoError(t, err)
	request.AddCookie(&http.Cookie{Name: "__Host-station", Value: strings.Fields(printed)[0]})
	harness.Within(30*time.Second).Until(t, func() string {
		response, err := client.Do(request)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		return testkit.Unless(len(response.Cookies()) == 1, "the console does not renew the cookie: %s", response.Status)
	})
	kubectl(t, "fieldplane station revoke wall -n site")
}

// loadImages loads the images of this source into the nodes.
func loadImages(t *testing.T) {
	t.Helper()
	images, err := filepath.Abs("../../_local/images")
	require.NoError(t, err)
	for _, node := range nodes {
		require.NoError(t, node.Run(t.Context(), "sh", "-c", "tar -c -C "+images+" . | ctr --namespace=k8s.io images import -"))
	}
}

// prepare prepares the cluster for an installation, and returns the names of its objects.
func prepare(t *testing.T) []string {
	t.Helper()
	store := filepath.Join(dir, "store")
	require.NoError(t, os.RemoveAll(store))
	require.NoError(t, os.Mkdir(store, 0o755))
	// It has Pod Security restricted.
	kubectl(t, "apply -f ../../artifacts/deploy/base/namespace.yaml")
	apply(t, "testdata/cluster.yaml", "DIR", store)
	kubectl(t, "-n site wait --for=create serviceaccount/default configmap/kube-root-ca.crt")
	return objects(t)
}

// install installs fieldplane and waits until it serves.
func install(t *testing.T, by way) {
	t.Helper()
	began := time.Now()
	run(t, by.install)
	waitForServer(t)
	t.Logf("installed in %s", time.Since(began).Round(time.Millisecond))
}

func waitForServer(t *testing.T) {
	t.Helper()
	kubectl(t, "-n fieldplane-system rollout status deployment/fieldplane-apiserver --timeout=2m")
	for _, name := range []string{"v1alpha1.physical.fieldplane.dev", "v1alpha1.talos.fieldplane.dev"} {
		kubectl(t, "wait --for=create --timeout=1m apiservice/"+name)
	}
	kubectl(t, "wait apiservices -l app.kubernetes.io/part-of=fieldplane --for=condition=Available --timeout=1m")
}

// uninstall removes fieldplane and compares the cluster with the objects from before the installation.
func uninstall(t *testing.T, by way, before []string) {
	t.Helper()
	kubectl(t, "fieldplane stop mixing --reason=test -n site")
	run(t, by.uninstall)
	harness.Within(30*time.Second).Until(t, func() string {
		left := slices.DeleteFunc(objects(t), func(object string) bool {
			return slices.Contains(slices.Concat(before, keptPolicy, by.keeps), object)
		})
		if len(left) > 0 {
			return "these objects are left: " + strings.Join(left, " ")
		}
		return ""
	})
	deleteData(t)
}

// deleteData deletes the namespaces, volumes and policy that an uninstall keeps. It fails if the policy is already gone.
func deleteData(t *testing.T) {
	t.Helper()
	kubectl(t, "delete namespace site fieldplane-system --timeout=1m")
	kubectl(t, "delete pv --all --timeout=1m")
	kubectl(t, "delete "+strings.Join(keptPolicy, " "))
}

// objects returns the names of all objects in the cluster, except Events and the Leases of nodes.
func objects(t *testing.T) []string {
	t.Helper()
	kinds := slices.DeleteFunc(strings.Fields(kubectl(t, "api-resources --verbs=list,create -o name")), func(kind string) bool {
		return strings.HasPrefix(kind, "events")
	})
	return slices.DeleteFunc(strings.Fields(kubectl(t, "get "+strings.Join(kinds, ",")+" -A -o name")), func(object string) bool {
		return strings.HasPrefix(object, "lease.coordination.k8s.io/node-")
	})
}

// newDevice starts a device that pods can reach.
func newDevice(t *testing.T) *modbustest.Device {
	t.Helper()
	device := modbustest.New(address + ":5020")
	device.Unit(1).SetHolding(0, 7)
	require.NoError(t, device.Start())
	t.Cleanup(func() { _ = device.Close() })
	return device
}

func runUnit(t *testing.T, device *modbustest.Device) {
	apply(t, "testdata/site.yaml", "ENDPOINT", device.Endpoint())
	kubectl(t, "-n site wait iomodule/mixer --for=jsonpath={.status.state}=Online --timeout=1m")
	kubectl(t, "-n site wait unit/mixing --for=condition=Ready --timeout=1m")
	kubectl(t, "fieldplane start mixing -n site")
	kubectl(t, "fieldplane write mixing drive/speed=1450 --reason=test -n site")
	expect(t, device, 1450)
	kubectl(t, "fieldplane hold mixing --reason=test -n site")
	expect(t, device, 7)
	kubectl(t, "fieldplane restart mixing --reason=test -n site")
}

// state returns the state of the Unit and since when it has it.
func state(t *testing.T) string {
	t.Helper()
	return kubectl(t, "-n site get unit mixing -o jsonpath={.status.state}/{.status.lastTransitionTime}")
}

func expectState(t *testing.T, before string) {
	t.Helper()
	assert.Equal(t, before, state(t))
}

func replaceServer(t *testing.T, device *modbustest.Device) {
	before := state(t)
	kubectl(t, "-n fieldplane-system rollout restart deployment/fieldplane-apiserver")
	waitForServer(t)
	expectState(t, before)
	kubectl(t, "fieldplane write mixing drive/speed=900 --reason=test -n site")
	expect(t, device, 900)
}

// cutPower cuts the power of the node with the server and the runtime, and waits until the Unit is held and ready again.
func cutPower(t *testing.T, device *modbustest.Device) {
	nodes[0].PowerOff()
	require.NoError(t, nodes[0].Boot(t.Context()))
	// The kubelet may not have noticed yet that the containers ended.
	harness.Within(time.Minute).Until(t, func() string {
		restarts := kubectl(t, "-n fieldplane-system get pods -l app.kubernetes.io/name=fieldplane-apiserver "+
			"-o jsonpath={.items[*].status.containerStatuses[*].restartCount}")
		if restarts != "1" {
			return "restarts of the server: " + restarts
		}
		return ""
	})
	waitForServer(t)
	kubectl(t, "-n site wait unit/mixing --for=jsonpath={.status.state}=Held --timeout=1m")
	assert.Contains(t, kubectl(t, "-n site get unit mixing -o jsonpath={.status.hold.causes[*].object}"), "supervision")
	expect(t, device, 7)
	kubectl(t, "-n site wait unit/mixing --for=condition=Ready --timeout=1m")
}

func failPower(t *testing.T, device *modbustest.Device) {
	cutPower(t, device)
	restartUnit(t, device)
}

// restartUnit restarts the held Unit, and writes its speed.
func restartUnit(t *testing.T, device *modbustest.Device) {
	// The new server may not have measured the device yet.
	harness.Within(time.Minute).Until(t, func() string {
		if output, err := try(t, "kubectl fieldplane restart mixing --reason=test -n site"); err != nil {
			return fmt.Sprintf("%v: %s", err, output)
		}
		return ""
	})
	kubectl(t, "fieldplane write mixing drive/speed=1000 --reason=test -n site")
	expect(t, device, 1000)
}

// Req: S-11
func stopKubelet(t *testing.T, device *modbustest.Device) {
	const pods = "get pods -A -o jsonpath={.items[*].metadata.uid}"
	before := state(t)
	podsBefore := kubectl(t, pods)
	nodes[0].StopKubelet()
	kubectl(t, "wait node/node-1 --for=condition=Ready=Unknown --timeout=1m")
	// After this time, the server would replace pods that do not respond.
	time.Sleep(25 * time.Second)
	expectState(t, before)
	assert.Equal(t, podsBefore, kubectl(t, pods), "pods were replaced")
	kubectl(t, "fieldplane hold mixing --reason=test -n site")
	expect(t, device, 7)
	require.NoError(t, nodes[0].StartKubelet(t.Context()))
	waitForServer(t)
	kubectl(t, "fieldplane restart mixing --reason=test -n site")
}

// Req: S-05
func drain(t *testing.T, device *modbustest.Device) {
	before := state(t)
	const command = "drain node-1 --ignore-daemonsets --force --delete-emptydir-data "
	output, err := try(t, "kubectl "+command+"--pod-selector=fieldplane.dev/runtime --timeout=10s")
	assert.Error(t, err, "the runtime was evicted, and no other node takes it:\n%s", output)
	kubectl(t, "uncordon node-2")
	t.Log(kubectl(t, command+"--timeout=2m"))
	waitForServer(t)
	kubectl(t, "-n site wait unit/mixing --for=condition=Ready --timeout=1m")
	expectState(t, before)
	assert.NotContains(t, kubectl(t, "get pods -A -o jsonpath={.items[*].spec.nodeName}"), "node-1")
	kubectl(t, "fieldplane write mixing drive/speed=1100 --reason=test -n site")
	expect(t, device, 1100)
	kubectl(t, "uncordon node-1")
}

// expect waits until the device has a speed.
func expect(t *testing.T, device *modbustest.Device, speed uint16) {
	t.Helper()
	harness.Within(20*time.Second).Until(t, func() string {
		if have := device.Unit(1).Holding(0); have != speed {
			return fmt.Sprintf("the speed is %d, not %d", have, speed)
		}
		return ""
	})
}

// apply applies a file in which a placeholder is replaced.
func apply(t *testing.T, file, placeholder, value string) {
	t.Helper()
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), filepath.Base(file))
	require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(content), placeholder, value)), 0o600))
	kubectl(t, "apply -f "+path)
}

// kubectl runs kubectl as the cluster's administrator.
func kubectl(t *testing.T, args string) string {
	t.Helper()
	return run(t, "kubectl "+args)
}

// run runs a command that must succeed, and returns its output.
func run(t *testing.T, command string) string {
	t.Helper()
	output, err := try(t, command)
	require.NoError(t, err, output)
	return output
}

// try runs a command, logs its duration, and returns its output.
func try(t *testing.T, command string) (string, error) {
	t.Helper()
	began := time.Now()
	words := strings.Fields(command)
	output, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput()
	t.Logf("%5.1f s: %.150s", time.Since(began).Seconds(), command)
	return string(output), err
}
