// Package node tests fieldplane on real Kubernetes nodes: containerd, kubelet and kube-proxy, with the images and manifests that users
// install. `make test-node` runs it. Nodes and control plane are in networks of their own (isolate.sh), and no packet leaves these.
package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/test/framework/localcluster"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// address is where nodes and pods reach the control plane and the devices. 198.18.0.0/15 is reserved for network tests (RFC 2544).
const address = "198.18.0.1"

// Node is a Kubernetes node.
type Node struct {
	name   string
	number int
	// dir is the disk of the node. It survives a power failure.
	dir     string
	binDir  string
	logDir  string
	cluster *localcluster.Cluster

	// pid is the first process of the node.
	pid     string
	power   *child.Process
	kubelet *child.Process
}

// sourcePath returns the absolute path of a file in this directory, in which the tests run.
func sourcePath(name string) string {
	path, _ := filepath.Abs(name)
	return path
}

// install writes the files that a node needs before its first boot.
func (n *Node) install() error {
	if err := os.MkdirAll(filepath.Join(n.dir, "cni"), 0o700); err != nil {
		return err
	}
	kubelet, err := n.cluster.UserConfig("system:node:"+n.name, "system:nodes")
	if err != nil {
		return err
	}
	proxy, err := n.cluster.UserConfig("system:kube-proxy")
	if err != nil {
		return err
	}
	for name, config := range map[string]*rest.Config{"kubelet": kubelet, "kube-proxy": proxy} {
		if err := writeKubeconfig(filepath.Join(n.dir, name+".kubeconfig"), config); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(n.dir, "ca.crt"), kubelet.CAData, 0o600); err != nil {
		return err
	}
	network := fmt.Sprintf(`{
		"cniVersion": "1.0.0", "name": "pods",
		"plugins": [{
			"type": "bridge", "bridge": "pods", "isGateway": true, "hairpinMode": true,
			"ipam": {"type": "host-local", "dataDir": "/run/cni", "ranges": [[{"subnet": %q}]], "routes": [{"dst": "0.0.0.0/0"}]}
		}]
	}`, n.pods())
	return os.WriteFile(filepath.Join(n.dir, "cni", "pods.conflist"), []byte(network), 0o600)
}

// writeKubeconfig writes a kubeconfig that works on nodes too.
func writeKubeconfig(path string, config *rest.Config) error {
	config.Host = strings.Replace(config.Host, "127.0.0.1", address, 1)
	config.ServerName = "kubernetes"
	return localcluster.WriteKubeconfig(path, config)
}

// address returns the IP address of the node.
func (n *Node) address() string { return fmt.Sprintf("198.18.%d.2", n.number) }

// pods returns the network of the node's pods.
func (n *Node) pods() string { return fmt.Sprintf("10.244.%d.0/24", n.number) }

// Boot starts the node and waits until it is Ready.
func (n *Node) Boot(ctx context.Context) error {
	pidFile := filepath.Join(n.dir, "pid")
	if err := os.Remove(pidFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var err error
	if n.power, err = n.start("boot", sourcePath("isolate.sh"), sourcePath("boot.sh"), n.dir); err != nil {
		return err
	}
	if err := n.wait(ctx, n.power, func(context.Context) error {
		pid, err := os.ReadFile(pidFile)
		n.pid = strings.TrimSpace(string(pid))
		return err
	}); err != nil {
		return err
	}
	if err := n.connect(ctx); err != nil {
		return err
	}
	containerd, err := n.start("containerd", n.enter("containerd", "--config="+sourcePath("etc/containerd.toml"))...)
	if err != nil {
		return err
	}
	if err := n.wait(ctx, containerd, func(ctx context.Context) error { return n.Run(ctx, "ctr", "version") }); err != nil {
		return err
	}
	if err := n.Run(ctx, "ctr", "--namespace=k8s.io", "images", "import", filepath.Join(n.binDir, "pause.tar")); err != nil {
		return err
	}
	if _, err := n.start("kube-proxy", n.enter("kube-proxy", "--kubeconfig=/run/node/kube-proxy.kubeconfig", "--hostname-override="+n.name,
		"--proxy-mode=iptables", "--cluster-cidr=10.244.0.0/16",
		// These limits are those of the whole machine.
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")...); err != nil {
		return err
	}
	return n.StartKubelet(ctx)
}

// connect gives the node its network. The control plane routes between nodes and pods.
func (n *Node) connect(ctx context.Context) error {
	gateway := fmt.Sprintf("198.18.%d.1", n.number)
	address := n.address()
	for _, command := range []string{
		"ip link add " + n.name + " type veth peer name eth0 netns " + n.pid,
		"ip addr add " + gateway + "/24 dev " + n.name,
		"ip link set " + n.name + " up",
		"ip route add " + n.pods() + " via " + address,
	} {
		if err := execute(ctx, strings.Fields(command)); err != nil {
			return err
		}
	}
	for _, command := range []string{
		"ip addr add " + address + "/24 dev eth0",
		"ip link set eth0 up",
		"ip route add default via " + gateway,
	} {
		if err := n.Run(ctx, strings.Fields(command)...); err != nil {
			return err
		}
	}
	return nil
}

// StartKubelet starts the kubelet and waits until the node is Ready.
func (n *Node) StartKubelet(ctx context.Context) error {
	started := time.Now().Truncate(time.Second)
	var err error
	n.kubelet, err = n.start("kubelet",
		n.enter("kubelet", "--config="+sourcePath("etc/kubelet.yaml"), "--kubeconfig=/run/node/kubelet.kubeconfig",
			"--hostname-override="+n.name, "--node-ip=198.18."+strconv.Itoa(n.number)+".2")...)
	if err != nil {
		return err
	}
	return n.wait(ctx, n.kubelet, func(ctx context.Context) error {
		node, err := n.cluster.Client().CoreV1().Nodes().Get(ctx, n.name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		for _, condition := range node.Status.Conditions {
			// The last report may be older than this kubelet.
			if condition.Type == corev1.NodeReady && condition.Status == corev1.ConditionTrue &&
				!condition.LastHeartbeatTime.Time.Before(started) {
				return nil
			}
		}
		return fmt.Errorf("node %s is not Ready: %+v", n.name, node.Status.Conditions)
	})
}

// StopKubelet kills the kubelet. Containers continue.
func (n *Node) StopKubelet() {
	n.kubelet.Kill()
	<-n.kubelet.Done()
}

// PowerOff kills all processes of the node at once.
func (n *Node) PowerOff() {
	n.power.Kill()
	<-n.power.Done()
}

// Run runs a command on the node.
func (n *Node) Run(ctx context.Context, command ...string) error {
	return execute(ctx, n.enter(command...))
}

// command returns a command that runs a command on the node.
func (n *Node) command(command string) string { return strings.Join(n.enter(command), " ") }

// enter returns a command that runs a command on the node.
func (n *Node) enter(command ...string) []string {
	return append([]string{"nsenter", "--all", "--target=" + n.pid}, command...)
}

func (n *Node) start(name string, command ...string) (*child.Process, error) {
	name = n.name + "-" + name
	log, err := os.OpenFile(filepath.Join(n.logDir, name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	path, err := exec.LookPath(command[0])
	if err != nil {
		return nil, err
	}
	return child.Start(child.Spec{Name: name, Path: path, Args: command[1:], Output: log})
}

// wait repeats check until it succeeds or the process ends.
func (n *Node) wait(ctx context.Context, process *child.Process, check func(context.Context) error) error {
	var last error
	err := wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		select {
		case <-process.Done():
			return false, fmt.Errorf("it ended:\n%s", child.Tail(filepath.Join(n.logDir, process.Name()+".log"), 10))
		default:
			last = check(ctx)
			return last == nil, nil
		}
	})
	if err != nil {
		return fmt.Errorf("%s: %w (last: %w)", process.Name(), err, last)
	}
	return nil
}

func execute(ctx context.Context, command []string) error {
	if output, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, output)
	}
	return nil
}
