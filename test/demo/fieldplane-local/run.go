package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/kubelet"
	"github.com/fieldplane/fieldplane/test/demo/plant/sandbox"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// startLimit limits the whole start. It takes about 20 s, but several minutes on a slow and busy computer.
const startLimit = 10 * time.Minute

// run starts everything, reports when it is ready, and stops it when ctx ends.
func run(ctx context.Context, paths localPaths) (err error) {
	began := time.Now()
	if _, err := os.Stat(paths.cluster); err == nil {
		fmt.Println("The demo resets its examples, including the TalosCluster plant. Your own objects stay.")
		fmt.Println("To start from scratch, stop the demo and delete _local/data.")
	}
	for _, dir := range []string{paths.logs, paths.server} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	// The libraries of the virtual nodes log many details, which are useful only if a node fails.
	nodeLog, err := os.Create(filepath.Join(paths.logs, "nodes.log"))
	if err != nil {
		return err
	}
	defer nodeLog.Close()
	klog.LogToStderr(false)
	klog.SetOutput(nodeLog)

	starting, started := context.WithTimeout(ctx, startLimit)
	defer started()
	// An interrupted step reports only a symptom, such as "signal: killed".
	defer func() {
		if ctx.Err() != nil && err != nil {
			err = errors.New("the start was interrupted")
		}
		if errors.Is(starting.Err(), context.DeadlineExceeded) && err != nil {
			err = fmt.Errorf("not ready after %s, see the logs in %s: %w", startLimit, paths.logs, err)
		}
	}()

	cluster, err := localcluster.Start(starting, localcluster.Options{
		Dir: paths.cluster, BinDir: paths.bin, LogDir: paths.logs, Progress: progress,
		Endpoint: netip.MustParseAddrPort(exampleEndpoint),
		Nodes: []localcluster.Node{
			{Name: "node-1", Labels: map[string]string{"zone": "a"}},
			{Name: "node-2", Labels: map[string]string{"zone": "b"}},
		},
	})
	if err != nil {
		return err
	}
	defer cluster.Stop()
	if err := localcluster.WriteKubeconfig(paths.kubeconfig, cluster.AdminConfig()); err != nil {
		return err
	}
	if err := sandbox.ApplyPolicies(starting, cluster.AdminConfig()); err != nil {
		return err
	}

	devices, err := startPlant(ctx, paths)
	if err != nil {
		return fmt.Errorf("plant: %w", err)
	}
	defer devices.Close()
	if err := attachMachines(starting, cluster, devices); err != nil {
		return fmt.Errorf("machines: %w", err)
	}
	if stop, err := cluster.ServeEndpoint(); err != nil {
		fmt.Printf("The simulated machines cannot be drained, because their Kubernetes API has no address: %v\n", err)
	} else {
		defer stop()
	}

	server, err := installation.Start(starting, installation.Options{
		Cluster: cluster, BinDir: paths.bin, RepoDir: paths.repo, Dir: paths.server, LogDir: paths.logs,
		Port: installation.Port, Progress: progress,
	})
	if err != nil {
		return err
	}
	defer func() {
		stopping, cancel := context.WithTimeout(context.Background(), installation.StopLimit)
		defer cancel()
		server.Stop(stopping)
	}()

	if err := applyExamples(starting, paths, cluster, server); err != nil {
		return err
	}
	if err := deleteSimulation(starting, cluster); err != nil {
		return err
	}
	// A later failure must not be reported as a late start.
	started()
	console, link, err := startConsole(paths)
	if err != nil {
		return err
	}
	defer console.Stop(context.Background(), time.Second)

	fmt.Print(readyMessage(paths, link, time.Since(began)))
	if err := os.WriteFile(paths.ready, nil, 0o600); err != nil {
		return err
	}
	defer os.Remove(paths.ready)

	select {
	case <-ctx.Done():
		fmt.Println("Stopping the Units, and then the demo.")
		stopUnits(cluster.AdminConfig(), os.Stdout)
		return nil
	case <-cluster.Failed():
		return cluster.Err()
	case <-server.Server().Done():
		return fmt.Errorf("fieldplane-apiserver ended, see %s: %w", server.Log(), server.Server().Err())
	}
}

// deleteSimulation deletes the objects of plant simulate. Their devices have ended with the previous demo.
func deleteSimulation(ctx context.Context, cluster *localcluster.Cluster) error {
	simulated, err := sandbox.NewCluster(cluster.AdminConfig())
	if err != nil {
		return err
	}
	return simulated.Delete(ctx)
}

// progress prints the duration of each completed step.
func progress(step string, took time.Duration) {
	if took > 0 {
		fmt.Printf("  %-45s %6.1f s\n", step, took.Seconds())
	}
}

// startPlant starts the simulated plant and the control socket for the plant command.
func startPlant(ctx context.Context, paths localPaths) (*plant.Plant, error) {
	began := time.Now()
	devices, err := plant.Start(plant.Example(), func(string, ...any) {})
	if err != nil {
		return nil, err
	}
	listener, err := plant.Listen(paths.plantSocket)
	if err != nil {
		devices.Close()
		return nil, err
	}
	go func() {
		if err := devices.Serve(ctx, listener); err != nil && !errors.Is(err, net.ErrClosed) && ctx.Err() == nil {
			fmt.Fprintln(os.Stderr, "plant control:", err)
		}
	}()
	progress("simulated plant", time.Since(began))
	return devices, nil
}

// attachMachines makes the machines of the plant join the cluster when they are approved. The plant is new at each start, so it first
// deletes the Nodes of previous machines.
func attachMachines(ctx context.Context, cluster *localcluster.Cluster, devices *plant.Plant) error {
	nodes, err := cluster.Client().CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, node := range nodes.Items {
		if node.Status.NodeInfo.SystemUUID == "" {
			continue
		}
		if err := cluster.DeleteNode(ctx, node.Name); err != nil {
			return err
		}
	}
	for _, machine := range plant.Example().Talos {
		kubelet.Attach(devices.Node(machine.Name), cluster)
	}
	return nil
}

// readyMessage returns the last lines of a start: the link of the console, the environment, and three commands to try. The commands
// change nothing that the README or the quickstart needs.
func readyMessage(paths localPaths, link string, took time.Duration) string {
	return fmt.Sprintf(`
Ready after %s. Open the console: %s
The link works once. For another one: kubectl fieldplane console -n site-a
To use kubectl, set the environment of a terminal:
  export KUBECONFIG=%q PATH=%q
Then try these commands, or follow docs/quickstart.md:
  kubectl get talosmachines -n site-a           # computers that wait for your approval
  kubectl fieldplane status -n site-a           # the equipment and its alarms
  kubectl fieldplane hold conveying -n site-a   # stop a conveyor, and see it in the console
`, took.Round(time.Second), link, paths.kubeconfig, paths.bin+":$PATH")
}
