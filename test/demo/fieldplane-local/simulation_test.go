//go:build extended

package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// checkSimulationIsIsolated writes the address of a real device into a simulation in many ways, and then operates the simulation.
func checkSimulationIsIsolated(t *testing.T, demo localPaths) {
	device, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer device.Close()
	manifests, err := os.ReadFile("testdata/simulated.yaml")
	require.NoError(t, err)
	withAddress := strings.NewReplacer("$REAL", device.Addr().String()).Replace
	r := newReader(t, demo)
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "oven.yaml"), []byte(withAddress(string(manifests))), 0o600))
	r.mustRun(`plant simulate -f oven.yaml; kubectl config set-context --current --namespace sim`)

	for _, write := range []string{
		`kubectl apply -f oven.yaml`,
		`kubectl apply -f oven.yaml --server-side --force-conflicts`,
		`kubectl replace -f oven.yaml`,
		`KUBE_EDITOR='sed -i s,tcp://127.*,tcp://$REAL,' kubectl edit iomodule oven-io`,
		`kubectl patch unit baking --type=merge -p 'spec: {publish: {broker: "mqtt://$REAL", format: JSON, tags: ["*"]}}'`,
		`kubectl patch unit baking --type=merge -p 'spec: {interlocks: null}'`,
		`sed '/^---/,$d; s/oven-io/second/' oven.yaml | kubectl create -f -`,
		`sed '/^---/,$d; s/oven-io/third/' oven.yaml | kubectl apply --server-side -f -`,
		`kubectl fieldplane device scan 127.0.0.1`,
		`kubectl create -f - <<<'{"apiVersion": "talos.fieldplane.dev/v1alpha1", "kind": "TalosCluster", "metadata": {"name": "real"},
			"spec": {"controlPlaneEndpoint": "https://$REAL", "secretsRef": {"name": "real"}, "versionContract": "v1.14",
			"kubernetesVersion": "v1.36.0"}}'`,
	} {
		output, err := r.run(withAddress(write))
		assert.Error(t, err, write)
		assert.Contains(t, output, "run `plant simulate` again", write)
	}
	for _, write := range []string{
		`kubectl label namespace sim demo.fieldplane.dev/simulated-`,
		`kubectl create namespace sim --dry-run=client -o yaml | kubectl replace -f -`,
	} {
		output, err := r.run(write)
		assert.Error(t, err, write)
		assert.Contains(t, output, "plant simulate --end", write)
	}

	output, err := r.run(`
		kubectl create namespace sim --dry-run=client -o yaml | kubectl apply -f -
		kubectl label unit baking tested=yes
		kubectl fieldplane start baking --manual --reason test
		kubectl fieldplane write baking oven/heater=true
		test "$(plant get oven/heater)" = true
		kubectl fieldplane bypass baking door --for 1m --reason test
		kubectl fieldplane unlock baking --for 1m --reason test
		kubectl fieldplane stop baking
		kubectl patch iomodule plc --type=merge -p 'spec: {allowedIdentities: [{serial: "1"}]}'
		kubectl delete iomodule plc --cascade=foreground --timeout=2m
		plant simulate --end`)
	assert.NoError(t, err, output)

	// A connection stays in the listener's queue, even if the client has closed it.
	require.NoError(t, device.SetDeadline(time.Now().Add(time.Second)))
	_, err = device.Accept()
	assert.ErrorIs(t, err, os.ErrDeadlineExceeded, "the simulation has connected to the real device")
}
