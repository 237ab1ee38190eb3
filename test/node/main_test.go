package node

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// startLimit limits the start of the control plane and the nodes.
const startLimit = 3 * time.Minute

var (
	// dir has the files of the cluster.
	dir     string
	cluster *localcluster.Cluster
	// nodes are the nodes of the cluster.
	nodes []*Node
)

func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv("ISOLATED_PID") == "" {
		fmt.Fprintln(os.Stderr, "skipped: these tests need their own network namespace. Run make test-node.")
		if err := flag.Set("test.skip", "."); err != nil {
			panic(err)
		}
		os.Exit(m.Run())
	}
	os.Exit(runTests(m))
}

func runTests(m *testing.M) int {
	var err error
	if dir, err = os.MkdirTemp("", "fp"); err == nil {
		err = start()
	}
	code := 1
	if err == nil {
		code = m.Run()
	} else {
		fmt.Fprintln(os.Stderr, "node:", err)
	}
	for _, node := range nodes {
		node.PowerOff()
	}
	if cluster != nil {
		cluster.Stop()
	}
	if code != 0 {
		fmt.Fprintln(os.Stderr, "node: logs are kept in", filepath.Join(dir, "log"))
		return code
	}
	_ = os.RemoveAll(dir)
	return 0
}

func start() error {
	bin, err := filepath.Abs("../../_local/bin")
	if err != nil {
		return err
	}
	if err := os.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH")); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startLimit)
	defer cancel()
	if err := execute(ctx, []string{"ip", "addr", "add", address + "/32", "dev", "lo"}); err != nil {
		return err
	}
	// The control plane routes between the nodes. This setting belongs to its network.
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0); err != nil {
		return err
	}
	if err := startRegistry(); err != nil {
		return err
	}
	logs := filepath.Join(dir, "log")
	cluster, err = localcluster.Start(ctx, localcluster.Options{
		Dir: filepath.Join(dir, "cluster"), BinDir: bin, LogDir: logs,
		ExtraArgs: map[string][]string{
			"kube-apiserver": {
				"--bind-address=0.0.0.0", "--advertise-address=" + address, "--endpoint-reconciler-type=lease",
				// There is no kube-proxy beside the kube-apiserver.
				"--enable-aggregator-routing",
				// Kubelets make their certificates themselves.
				"--kubelet-certificate-authority=",
			},
			"kube-controller-manager": {"--node-monitor-grace-period=20s"},
		},
	})
	if err != nil {
		return err
	}
	kubeconfig := filepath.Join(dir, "kubeconfig")
	if err := writeKubeconfig(kubeconfig, cluster.AdminConfig()); err != nil {
		return err
	}
	for name, value := range map[string]string{
		"KUBECONFIG":      kubeconfig,
		"HELM_CACHE_HOME": dir, "HELM_CONFIG_HOME": dir, "HELM_DATA_HOME": dir,
	} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	results := make(chan error)
	for i := range 2 {
		node := &Node{
			name: fmt.Sprintf("node-%d", i+1), number: i + 1, dir: filepath.Join(dir, fmt.Sprintf("node-%d", i+1)),
			binDir: bin, logDir: logs, cluster: cluster,
		}
		nodes = append(nodes, node)
		go func() {
			err := node.install()
			if err == nil {
				err = node.Boot(ctx)
			}
			results <- err
		}()
	}
	for range nodes {
		if err := <-results; err != nil {
			return err
		}
	}
	return nil
}
