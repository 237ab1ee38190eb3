//go:build extended

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
)

const tutorial = "docs/tutorial.md"

// A new user gets the downloaded Kubernetes, follows one page after the other, restarts the demo, and begins again.
//
// Req: A-01, P-02, P-08, T-01, T-13, T-14
func TestFirstPagesWorkInTheirOrder(t *testing.T) {
	demo := copyCheckout(t)
	version, err := os.ReadFile(filepath.Join(repo, "test", "framework", "localcluster", "download.version"))
	require.NoError(t, err)
	useKubernetes(t, demo, strings.TrimSpace(string(version)))

	require.True(t, t.Run("first start", func(t *testing.T) {
		r := startNewPlant(t, demo)
		suggested := regexp.MustCompile(`(?m)^  .*\n`).FindAllString(readyMessage(demo, "", 0), -1)
		require.Len(t, suggested, 4)
		shell(t, demo, strings.Join(suggested, ""))

		followReadme(r)
		assert.Contains(t, shell(t, demo, "fieldplane-local up"), "already running")
		r.follow(examplesOf(t, repo, quickstart))
		r.follow(examplesOf(t, repo, tutorial))
		doneInQuickstart := func(block docs.Block) bool { return strings.Contains(block.Text, "role: controlplane") }
		r.follow(slices.DeleteFunc(examplesOf(t, repo, kubectlPage), doneInQuickstart))
		writeSetpoints(t, demo)
		downSwitchesOutputOff(t, demo)
	}))

	require.True(t, t.Run("README after a restart", func(t *testing.T) {
		r := startNewPlant(t, demo)
		assert.Contains(t, shell(t, demo, "kubectl get unit light -n default"), " Stopped ", "the start has reset a Unit of the user")
		writeSetpoints(t, demo)
		followReadme(r)
		// The README leaves this step to the console.
		shell(t, demo, `
			kubectl wait unit/pressing -n site-a --for=condition=Ready --timeout=60s
			kubectl wait unit/pressing -n site-a --for=condition=SafeState --timeout=60s
			kubectl fieldplane restart pressing -n site-a`)

		// This page promises to work without the plugin.
		hidePlugin(t, demo)
		r.follow(examplesOf(t, repo, kubectlPage))
	}))

	t.Run("reverse order after a restart", func(t *testing.T) {
		testkit.Nightly(t, "the first two starts")
		r := startNewPlant(t, demo)
		r.follow(examplesOf(t, repo, tutorial))
		r.follow(examplesOf(t, repo, quickstart))
		followReadme(r)
	})
}

// startNewPlant starts the demo, and checks that its Units and machines are as the pages expect them.
func startNewPlant(t *testing.T, demo localPaths) reader {
	startLocal(t, demo)
	units := shell(t, demo, "kubectl get units -n site-a")
	assert.Equal(t, 4, strings.Count(units, " Running "), units)
	machines := shell(t, demo, "kubectl get talosmachines -n site-a")
	assert.Equal(t, 4, strings.Count(machines, " Pending "), machines)
	return newReader(t, demo)
}

// hidePlugin removes the plugin from the PATH until the test ends.
func hidePlugin(t *testing.T, demo localPaths) {
	plugin := filepath.Join(demo.bin, "kubectl-fieldplane")
	hidden := filepath.Join(demo.bin, "hidden")
	require.NoError(t, os.Rename(plugin, hidden))
	t.Cleanup(func() { assert.NoError(t, os.Rename(hidden, plugin)) })
}

// readmeParts returns the blocks of the tour, and the manifest and the commands of the oven.
func readmeParts(t *testing.T) (tour []docs.Block, manifest, commands docs.Block) {
	examples := examplesOf(t, repo, readme)
	oven := len(examples) - 2
	require.Equal(t, "oven.yaml", examples[oven].Marks["file"])
	return examples[:oven], examples[oven], examples[oven+1]
}

func followReadme(r reader) {
	tour, _, _ := readmeParts(r.t)
	r.follow(tour)
	followReadmeOven(r)
}

// followReadmeOven checks that the heater is as the comments of the commands promise.
func followReadmeOven(r reader) {
	_, manifest, commands := readmeParts(r.t)
	r.follow([]docs.Block{manifest})
	output, err := r.run(commands.Text)
	r.t.Logf("%s\n%s%s", commands, commands.Text, output)
	require.NoError(r.t, err)
	heater := regexp.MustCompile(`heater: (on|off)`)
	promised := heater.FindAllString(commands.Text, -1)
	require.NotEmpty(r.t, promised)
	assert.Equal(r.t, promised, heater.FindAllString(strings.Join(strings.Fields(output), " "), -1))
}

// writeSetpoints starts a batch, and writes values that the devices of the next start do not have.
func writeSetpoints(t *testing.T, demo localPaths) {
	shell(t, demo, `
		kubectl fieldplane start mixing -n site-a
		kubectl fieldplane write mixing dosing/pump-speed=20 -n site-a
		kubectl fieldplane write cooling drive/setpoint=900 -n site-a`)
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
kubectl fieldplane -n default device channels relay -o controlmodule --unit light --safe-value lamp=false | kubectl apply -n default -f -
kubectl wait -n default unit/light --for=condition=Ready --timeout=2m
kubectl fieldplane -n default start light
kubectl fieldplane -n default write light relay/lamp=true`)
	require.True(t, outputs.Coil(0))
	shell(t, paths, "fieldplane-local down")
	assert.False(t, outputs.Coil(0))
}

// followSlowly pauses before each command of a page, until the demo has done what it does without a command: a batch ends, and the
// watchdog of a failed device expires. So a pause stands for a break of any length. It does not wait for the end of a manual run.
func followSlowly(t *testing.T, demo localPaths, page string) {
	r := newReader(t, demo)
	output, err := r.run(`pause() {
		sleep 1
		while [[ $(kubectl get unit mixing -n site-a -o jsonpath='{.status.state}{.status.run.manual.until}') = *ing ]]; do sleep 1; done
	}`)
	require.NoError(t, err, output)

	command := regexp.MustCompile(`(?m)^(kubectl|plant) `)
	fault := regexp.MustCompile(`(?m)^plant fault .*`)
	examples := examplesOf(t, demo.repo, page)
	for i, block := range examples {
		text := command.ReplaceAllString(block.Text, "pause\n$0")
		examples[i].Text = fault.ReplaceAllString(text, fmt.Sprint("$0\nsleep ", 1.5*process.WatchdogTime.Seconds()))
	}
	r.follow(examples)
}
