//go:build extended

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// The picture of the README is overfill.png, which this test writes into the folder that FIELDPLANE_SCREENSHOTS names.
// After the overfill, the operator follows the advice of the page.
//
// Req: E-13
func TestPrintedLinkShowsTheLivingPlant(t *testing.T) {
	paths := copyCheckout(t)
	browser.Run(t, "demo.mjs", startLocal(t, paths), map[string]func() error{
		"overfill": func() error {
			command := exec.Command("sh", "-ec", "kubectl fieldplane start mixing -n site-a; plant do tank overfill")
			command.Env = environment(paths)
			return command.Run()
		},
	})
}

func TestUnitsRunAfterEachStart(t *testing.T) {
	paths := copyCheckout(t)
	for _, name := range []string{"new cluster", "kept cluster"} {
		t.Run(name, func(t *testing.T) {
			startLocal(t, paths)
			units := shell(t, paths, "kubectl get units -n site-a")
			assert.Equal(t, 4, strings.Count(units, " Running "), units)
			shell(t, paths, "kubectl fieldplane start mixing -n site-a")
			// The devices of the next start do not have these values.
			shell(t, paths, "kubectl fieldplane write mixing dosing/pump-speed=20 -n site-a")
			shell(t, paths, "kubectl fieldplane write cooling drive/setpoint=900 -n site-a")
			if name == "kept cluster" {
				downSwitchesOutputOff(t, paths)
			}
		})
	}
}

// downSwitchesOutputOff uses a device that outlives the demo, as a real one does.
func downSwitchesOutputOff(t *testing.T, paths localPaths) {
	device := modbustest.New("127.0.0.1:0")
	outputs := device.Unit(1).SetCoil(0, false)
	require.NoError(t, device.Start())
	defer device.Close()
	shell(t, paths, `kubectl apply -n default -f - <<END
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: relay}
spec: {protocol: modbus, modbus: {endpoint: "`+device.Endpoint()+`"}, channels: [{name: lamp, address: "coil:0"}]}
END
kubectl wait -n default iomodule/relay --for=condition=Ready --timeout=2m
kubectl fieldplane -n default device channels relay -o controlmodule --unit light --hold-value lamp=false | kubectl apply -n default -f -
kubectl wait -n default unit/light --for=condition=Ready --timeout=2m
kubectl fieldplane -n default start light
kubectl fieldplane -n default write light relay/lamp=true`)
	require.True(t, outputs.Coil(0))
	shell(t, paths, "fieldplane-local down")
	assert.False(t, outputs.Coil(0))
}

// The other tests type without a pause. Without -short, this test has the slow reader, so that it needs no cluster of its own.
//
// Req: I-10
func TestQuickstartWorksOnOldestKubernetes(t *testing.T) {
	const oldest = "1.30"
	paths := copyCheckout(t)
	useKubernetes(t, paths, oldest)
	startLocal(t, paths)
	follow := testkit.Cases(followQuickly, followSlowly)
	t.Run("quickstart", func(t *testing.T) { follow(t, paths, quickstart) })
	t.Run("tutorial", func(t *testing.T) { follow(t, paths, tutorial) })
	t.Run("README", func(t *testing.T) { runReadmeExample(t, paths) })
	assert.Contains(t, shell(t, paths, "kubectl version"), "Server Version: v"+oldest+".", "the cluster is not Kubernetes %s", oldest)
}

// Req: I-02
func TestQuickstartWorksInDemoArchive(t *testing.T) {
	archive := filepath.Join(repo, "_local", "fieldplane-demo_linux_"+runtime.GOARCH+".tar.gz")
	_, err := os.Stat(archive)
	require.NoError(t, err)
	dir := shortTempDir(t)
	mustRun(t, exec.Command("tar", "-xf", archive, "-C", dir))
	paths := newPlace(filepath.Join(dir, "fieldplane-demo"))
	followQuickstart(t, paths)
	followQuickly(t, paths, tutorial)
}
