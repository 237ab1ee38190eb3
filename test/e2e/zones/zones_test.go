//go:build extended

// Package zones tests that an IOModule is measured from nodes that can reach its device. The nodes are in two network namespaces without a
// route between them. Only root can create these. For other users the test is skipped.
package zones

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// device is an address in the loopback network of zone b. Other zones cannot reach it.
const device = "127.0.74.1:5020"

// onlineLimit is a limit of P-16. firstLimit includes the start of a pod.
const (
	onlineLimit = 30 * time.Second
	firstLimit  = 45 * time.Second
)

var (
	// env is the cluster of this package.
	env *harness.Env
	// zones has the network of each node by its label zone.
	zones = map[string]*localcluster.Network{}
)

func TestMain(m *testing.M) {
	os.Exit(run(m))
}

func run(m *testing.M) int {
	var nodes []localcluster.Node
	for i, zone := range []string{"a", "b"} {
		network, err := harness.NewNetwork(i)
		defer network.Remove()
		if err != nil {
			fmt.Fprintf(os.Stderr, "zone %s: %v\n", zone, err)
			return 1
		}
		zones[zone] = &network.Network
		nodes = append(nodes, localcluster.Node{Name: "node-" + zone, Labels: map[string]string{"zone": zone}, Network: &network.Network})
	}
	return harness.Run(m, harness.Options{Nodes: nodes}, func(started *harness.Env) { env = started })
}

func startDevice(t *testing.T, zone string) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "plant.yaml")
	socket := filepath.Join(dir, "plant.sock")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil,
		"modbus: [{name: tank, address: %q, units: [{id: 1, registers: [{table: holding, address: 0, values: [7]}]}]}]\n", device), 0o600))
	log, err := os.Create(filepath.Join(dir, "plant.log"))
	require.NoError(t, err)
	defer log.Close()
	process, err := child.Start(child.Spec{
		Name: "plant", Path: "ip", Output: log, PidFile: filepath.Join(dir, "plant.pid"),
		Args: []string{
			"netns", "exec", zones[zone].Namespace, filepath.Join(env.BinDir, "plant"), "--control", socket, "--file", file, "run",
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { process.Stop(context.Background(), 5*time.Second) })
	harness.Within(onlineLimit).Until(t, func() string {
		if list, err := plant.Connect(socket).List(t.Context()); err != nil || len(list) != 1 {
			return fmt.Sprintf("the plant has %v, %v", list, err)
		}
		return ""
	})
}

// Req: P-06, P-09
func TestModuleIsMeasuredFromZoneOfDevice(t *testing.T) {
	namespace := env.Namespace(t)
	modules := env.Admin(t).PhysicalV1alpha1().IOModules(namespace)
	startDevice(t, "b")

	declare := func(name, zone string) {
		t.Helper()
		module := &v1alpha1.IOModule{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: v1alpha1.IOModuleSpec{
				Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://" + device},
			},
		}
		if zone != "" {
			module.Spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: map[string]string{"zone": zone}}
		}
		_, err := modules.Create(t.Context(), module, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	waitForState := func(limit time.Duration, name, want, node string) {
		t.Helper()
		harness.Within(limit).Until(t, func() string {
			module, err := modules.Get(t.Context(), name, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			status := module.Status
			if have := fmt.Sprintf("%s %s", status.State, status.Reason); have != want || status.ObservedGeneration != module.Generation {
				return fmt.Sprintf("%s is %s (%s), not %s", name, have, status.Message, want)
			}
			pod, err := env.Host().CoreV1().Pods(namespace).Get(t.Context(), status.ProbePodName, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			if pod.Spec.NodeName != node {
				return fmt.Sprintf("%s is measured from %s, not %s", name, pod.Spec.NodeName, node)
			}
			return ""
		})
	}

	declare("placed", "b")
	waitForState(firstLimit, "placed", "Online Connected", "node-b")
	declare("misplaced", "a")
	waitForState(firstLimit, "misplaced", "Fault Refused", "node-a")

	// Without a placement, the probe may run on any node. Here it runs in the wrong zone.
	cordon(t, "node-b")
	declare("unplaced", "")
	waitForState(firstLimit, "unplaced", "Fault Refused", "node-a")
	waitForState(onlineLimit, "placed", "Online Connected", "node-b")

	patch := func(name, text string) {
		t.Helper()
		_, err := modules.Patch(t.Context(), name, types.MergePatchType, []byte(text), metav1.PatchOptions{})
		require.NoError(t, err)
	}
	patch("unplaced", `{"spec":{"probePlacement":{"nodeSelector":{"zone":"b"}}}}`)
	waitForState(onlineLimit, "unplaced", "Online Connected", "node-b")
	patch("placed", `{"spec":{"probePlacement":{"nodeSelector":{"zone":"a"}}}}`)
	waitForState(onlineLimit, "placed", "Fault Refused", "node-a")
}

// cordon keeps new pods off a node until the test ends.
func cordon(t *testing.T, node string) {
	t.Helper()
	set := func(ctx context.Context, on bool) (*corev1.Node, error) {
		return env.Host().CoreV1().Nodes().Patch(ctx, node, types.MergePatchType, fmt.Appendf(nil, `{"spec":{"unschedulable":%t}}`, on),
			metav1.PatchOptions{})
	}
	_, err := set(t.Context(), true)
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = set(context.Background(), false) })
}
