// Package localcluster runs a real Kubernetes cluster on loopback. etcd, kube-apiserver,
// kube-controller-manager and kube-scheduler run as processes. Virtual-kubelet nodes run pods as local processes.
//
// The package does not link k8s.io/kubernetes; test/build.sh builds the binaries that it starts.
package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/transport"

	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/provider"
)

// Options configures a cluster.
type Options struct {
	// Dir holds all state: etcd's data, certificates, ports, kubeconfigs and pods. A second start with the same Dir
	// continues with that state. It fails if its Kubernetes is older than that of the last start.
	Dir string
	// BinDir holds etcd, kube-apiserver, kube-controller-manager and kube-scheduler.
	BinDir string
	// PodBinDir holds the binaries that pods run. The default is BinDir.
	PodBinDir string
	// LogDir holds one log per component and pods/<pod>/<container>. The default is Dir/log.
	LogDir string
	// ClaimDir holds a directory for each PersistentVolumeClaim. Without it, a pod with a claim does not start.
	ClaimDir string
	// Nodes are added when the cluster starts.
	Nodes []Node
	// VolumeRefresh is the delay before a changed ConfigMap or Secret reaches the files of pods that mount it. A
	// changed pod annotation refreshes them at once. The default is 10 s; a kubelet takes up to about 90 s.
	VolumeRefresh time.Duration
	// Endpoint is another loopback address of the API, such as the endpoint of a Talos cluster. The first start puts it into the
	// certificate. The API responds there after ServeEndpoint.
	Endpoint netip.AddrPort
	// ExtraArgs are additional flags, by name of component.
	ExtraArgs map[string][]string
	// Progress, if set, is called when a step begins (took is zero) and when it ends. Calls do not overlap.
	Progress func(step string, took time.Duration)
	// PodStopLimit limits how long each pod may take to stop when the cluster stops, even if its
	// terminationGracePeriodSeconds is longer. The default is 3 s.
	PodStopLimit time.Duration
}

// Node describes a virtual node.
type Node struct {
	Name   string
	Labels map[string]string
	// Network is the pod network of the node. If nil, pods use the network of the cluster.
	Network *Network
	// Taints are set when the Node is created.
	Taints []corev1.Taint
	// SystemUUID and BootID are reported if they are set. KubeletVersion and OSImage have defaults.
	SystemUUID, BootID, KubeletVersion, OSImage string
}

// Network is a network namespace, as `ip netns` names it, and the IPv4 /24 network of its pods. This machine needs a
// route to that network. Only root can use network namespaces.
type Network struct {
	Namespace string
	Pods      netip.Prefix
}

// Cluster is a running cluster.
type Cluster struct {
	options    Options
	lock       *os.File
	version    *version.Version
	pki        *pki
	ports      ports
	etcdSocket string
	// socketDir is set if the path of Dir is too long for a unix socket.
	socketDir string
	admin     *rest.Config
	client    kubernetes.Interface
	// informers watch ConfigMaps, Secrets and Services for all nodes.
	informers     informers.SharedInformerFactory
	stopInformers context.CancelFunc
	events        record.EventBroadcaster
	addresses     *provider.Addresses

	mu           sync.Mutex
	components   []*child.Process
	nodes        map[string]*virtualNode
	reservations []net.PacketConn
	stopping     bool
	stopOnce     sync.Once

	failOnce sync.Once
	failed   chan struct{}
	failure  error

	progressMu sync.Mutex
}

// Start starts a cluster and waits until the control plane, the default ServiceAccount and all nodes are ready. ctx
// limits only the start; the cluster runs until Stop. If Start fails, it stops all processes.
func Start(ctx context.Context, options Options) (*Cluster, error) {
	var err error
	for _, dir := range []*string{&options.Dir, &options.BinDir, &options.PodBinDir, &options.LogDir, &options.ClaimDir} {
		if *dir != "" {
			// Child processes have another working directory, so they need absolute paths.
			if *dir, err = filepath.Abs(*dir); err != nil {
				return nil, err
			}
		}
	}
	if options.Dir == "" || options.BinDir == "" {
		return nil, errors.New("localcluster: Dir and BinDir are required")
	}
	if options.PodBinDir == "" {
		options.PodBinDir = options.BinDir
	}
	if options.LogDir == "" {
		options.LogDir = filepath.Join(options.Dir, "log")
	}
	if options.VolumeRefresh == 0 {
		options.VolumeRefresh = 10 * time.Second
	}
	if options.PodStopLimit == 0 {
		options.PodStopLimit = 3 * time.Second
	}
	c := &Cluster{options: options, nodes: map[string]*virtualNode{}, failed: make(chan struct{})}
	if err := c.start(ctx); err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context) error {
	if err := c.prepare(ctx); err != nil {
		return err
	}
	if err := c.recordVersion(ctx); err != nil {
		return fmt.Errorf("localcluster: %w", err)
	}
	if err := c.step("etcd", func() error { return c.startEtcd(ctx) }); err != nil {
		return err
	}
	admin, err := c.httpClient()
	if err != nil {
		return err
	}
	if err := c.step("kube-apiserver", func() error {
		if err := c.startComponent("kube-apiserver", c.apiserverArgs()); err != nil {
			return err
		}
		return c.waitHealthy(ctx, "kube-apiserver", admin, c.URL()+"/readyz")
	}); err != nil {
		return err
	}
	if err := c.step("kube-controller-manager and kube-scheduler", func() error {
		if err := c.startComponent("kube-controller-manager", c.controllerManagerArgs()); err != nil {
			return err
		}
		if err := c.startComponent("kube-scheduler", c.schedulerArgs()); err != nil {
			return err
		}
		err := c.waitHealthy(ctx, "kube-controller-manager", admin, "https://127.0.0.1:"+strconv.Itoa(c.ports.ControllerManager)+"/healthz")
		if err != nil {
			return err
		}
		if err := c.waitHealthy(ctx, "kube-scheduler", admin, "https://127.0.0.1:"+strconv.Itoa(c.ports.Scheduler)+"/healthz"); err != nil {
			return err
		}
		return c.waitDefaultServiceAccount(ctx)
	}); err != nil {
		return err
	}

	informerCtx, cancel := context.WithCancel(context.Background())
	c.stopInformers = cancel
	c.informers = informers.NewSharedInformerFactory(c.client, 0)
	c.informers.Core().V1().ConfigMaps().Informer()
	c.informers.Core().V1().Secrets().Informer()
	c.informers.Core().V1().Services().Informer()
	c.informers.Start(informerCtx.Done())
	c.events = record.NewBroadcaster()
	c.events.StartRecordingToSink(&corev1client.EventSinkImpl{Interface: c.client.CoreV1().Events(metav1.NamespaceAll)})
	c.addresses = provider.NewAddresses(c.ports.APIServer)

	if len(c.options.Nodes) == 0 {
		return nil
	}
	names := make([]string, 0, len(c.options.Nodes))
	for _, node := range c.options.Nodes {
		names = append(names, node.Name)
	}
	return c.step("nodes "+strings.Join(names, ", "), func() error {
		results := make(chan error, len(c.options.Nodes))
		for _, node := range c.options.Nodes {
			go func() { results <- c.JoinNode(ctx, node) }()
		}
		var all []error
		for range c.options.Nodes {
			all = append(all, <-results)
		}
		return errors.Join(all...)
	})
}

// prepare creates directories, lock, certificates, ports and kubeconfigs. It starts no process.
func (c *Cluster) prepare(ctx context.Context) error {
	for _, dir := range []string{c.options.Dir, c.options.LogDir, c.path("run"), c.path("kubeconfig")} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("localcluster: %w", err)
		}
	}
	var err error
	if c.lock, err = lockDir(c.options.Dir); err != nil {
		return err
	}
	if err := endLeftovers(ctx, c.path("run")); err != nil {
		return err
	}
	if err := os.RemoveAll(c.podLogDir()); err != nil {
		return fmt.Errorf("localcluster: %w", err)
	}
	if c.pki, err = preparePKI(c.path("pki"), c.options.Endpoint.Addr()); err != nil {
		return err
	}
	if err := c.choosePorts(); err != nil {
		return fmt.Errorf("localcluster: %w", err)
	}
	c.etcdSocket = c.path("run", "etcd.sock")
	// The path of a unix socket has at most 108 bytes, and etcd's peer socket has a longer name.
	if len(c.etcdSocket) > 95 {
		if c.socketDir, err = os.MkdirTemp("", "localcluster"); err != nil {
			return fmt.Errorf("localcluster: %w", err)
		}
		c.etcdSocket = filepath.Join(c.socketDir, "etcd.sock")
	}
	for name, leaf := range map[string]string{
		"admin":                   "admin",
		"kube-controller-manager": "kube-controller-manager",
		"kube-scheduler":          "kube-scheduler",
	} {
		cfg, err := c.leafConfig(leaf)
		if err != nil {
			return err
		}
		if err := WriteKubeconfig(c.path("kubeconfig", name), cfg); err != nil {
			return err
		}
		if name == "admin" {
			c.admin = cfg
		}
	}
	c.client, err = kubernetes.NewForConfig(c.admin)
	return err
}

func (c *Cluster) leafConfig(leaf string) (*rest.Config, error) {
	certPEM, err := os.ReadFile(c.pki.path(leaf + ".crt"))
	if err != nil {
		return nil, fmt.Errorf("pki: %w", err)
	}
	keyPEM, err := os.ReadFile(c.pki.path(leaf + ".key"))
	if err != nil {
		return nil, fmt.Errorf("pki: %w", err)
	}
	return c.config(rest.TLSClientConfig{CertData: certPEM, KeyData: keyPEM}), nil
}

// URL returns the address of the kube-apiserver.
func (c *Cluster) URL() string {
	return "https://127.0.0.1:" + strconv.Itoa(c.ports.APIServer)
}

// Kubeconfig returns the path of the admin kubeconfig (group system:masters).
func (c *Cluster) Kubeconfig() string { return c.path("kubeconfig", "admin") }

// Client returns a client of group system:masters.
func (c *Cluster) Client() kubernetes.Interface { return c.client }

// LogDir returns the directory of the logs.
func (c *Cluster) LogDir() string { return c.options.LogDir }

// Failed returns a channel that is closed when a control plane component ends unexpectedly. Err returns the cause.
func (c *Cluster) Failed() <-chan struct{} { return c.failed }

// Err returns the error that closed Failed, or nil while Failed is open.
func (c *Cluster) Err() error {
	select {
	case <-c.failed:
		return c.failure
	default:
		return nil
	}
}

// stopLimits limit how long each component may take to stop before it is killed. The kube-apiserver would wait up to
// a minute for open watches. Killing it loses no data, because etcd has every acknowledged write.
var stopLimits = map[string]time.Duration{
	"etcd":                    10 * time.Second,
	"kube-apiserver":          3 * time.Second,
	"kube-controller-manager": 5 * time.Second,
	"kube-scheduler":          5 * time.Second,
}

// Stop stops the pods' processes, then the components in reverse order of their start. It waits until all processes
// have ended, at most about 20 s. API objects are kept, and pods run again after the next start.
func (c *Cluster) Stop() {
	c.stopOnce.Do(func() {
		c.mu.Lock()
		c.stopping = true
		nodes := make([]*virtualNode, 0, len(c.nodes))
		for _, node := range c.nodes {
			nodes = append(nodes, node)
		}
		components := c.components
		c.mu.Unlock()

		var group sync.WaitGroup
		for _, node := range nodes {
			group.Go(node.stop)
		}
		group.Wait()
		if c.stopInformers != nil {
			c.stopInformers()
			c.informers.Shutdown()
			c.events.Shutdown()
		}
		byName := map[string]*child.Process{}
		for _, process := range components {
			byName[process.Name()] = process
		}
		for _, together := range [][]string{{"kube-scheduler", "kube-controller-manager"}, {"kube-apiserver"}, {"etcd"}} {
			for _, name := range together {
				if process := byName[name]; process != nil {
					group.Go(func() { process.Stop(context.Background(), stopLimits[name]) })
				}
			}
			group.Wait()
		}
		c.releasePorts()
		if c.socketDir != "" {
			_ = os.RemoveAll(c.socketDir)
		}
		if c.lock != nil {
			_ = os.Remove(c.path("run", clusterPidFile))
			_ = c.lock.Close()
		}
	})
}

func (c *Cluster) path(elements ...string) string {
	return filepath.Join(append([]string{c.options.Dir}, elements...)...)
}

func (c *Cluster) step(name string, do func() error) error {
	c.progress(name, 0)
	begin := time.Now()
	if err := do(); err != nil {
		return err
	}
	c.progress(name, max(time.Since(begin), 1))
	return nil
}

func (c *Cluster) progress(step string, took time.Duration) {
	if c.options.Progress == nil {
		return
	}
	c.progressMu.Lock()
	defer c.progressMu.Unlock()
	c.options.Progress(step, took)
}

func (c *Cluster) podLogDir() string { return filepath.Join(c.options.LogDir, "pods") }

func (c *Cluster) logFile(component string) string {
	return filepath.Join(c.options.LogDir, component+".log")
}

func (c *Cluster) startComponent(name string, args []string) error {
	return c.startProcess(name, append(args, c.options.ExtraArgs[name]...))
}

func (c *Cluster) startProcess(name string, args []string) error {
	// Keep only the log of the previous start.
	_ = os.Rename(c.logFile(name), c.logFile(name)+".previous")
	log, err := os.OpenFile(c.logFile(name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("localcluster: %w", err)
	}
	defer log.Close()
	process, err := child.Start(child.Spec{
		Name:    name,
		Path:    filepath.Join(c.options.BinDir, name),
		Args:    args,
		Dir:     c.options.Dir,
		Output:  log,
		PidFile: c.path("run", name+".pid"),
	})
	if err != nil {
		return fmt.Errorf("%w (make build builds it)", err)
	}
	c.mu.Lock()
	c.components = append(c.components, process)
	c.mu.Unlock()
	go func() {
		<-process.Done()
		c.mu.Lock()
		stopping := c.stopping || !slices.Contains(c.components, process)
		c.mu.Unlock()
		if !stopping {
			c.failOnce.Do(func() {
				c.failure = fmt.Errorf("%s ended by itself with code %d, see %s:\n%s",
					name, process.ExitCode(), c.logFile(name), child.Tail(c.logFile(name), 10))
				close(c.failed)
			})
		}
	}()
	return nil
}

// waitHealthy polls url until it returns status 200.
func (c *Cluster) waitHealthy(ctx context.Context, component string, client *http.Client, url string) error {
	defer client.CloseIdleConnections()
	var last error
	err := wait.PollUntilContextCancel(ctx, 200*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		select {
		case <-c.failed:
			return false, c.failure
		default:
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return false, err
		}
		response, err := client.Do(request)
		if err != nil {
			last = err
			return false, nil
		}
		response.Body.Close()
		last = fmt.Errorf("%s answered %s", url, response.Status)
		return response.StatusCode == http.StatusOK, nil
	})
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%s is not ready: %w (last: %v), see %s:\n%s",
			component, ctx.Err(), last, c.logFile(component), child.Tail(c.logFile(component), 10))
	}
	return err
}

// waitDefaultServiceAccount waits for the ServiceAccount of the default namespace. Admission refuses pods until it
// exists.
func (c *Cluster) waitDefaultServiceAccount(ctx context.Context) error {
	var last error
	err := wait.PollUntilContextCancel(ctx, 200*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		if err := c.Err(); err != nil {
			return false, err
		}
		_, last = c.client.CoreV1().ServiceAccounts(metav1.NamespaceDefault).Get(ctx, "default", metav1.GetOptions{})
		if last != nil && !apierrors.IsNotFound(last) && ctx.Err() == nil {
			return false, last
		}
		return last == nil, nil
	})
	if err != nil {
		return fmt.Errorf("waiting for ServiceAccount default/default: %w (last: %v)", err, last)
	}
	return nil
}

func (c *Cluster) unixClient(socket string) *http.Client {
	return &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		},
	}}
}

// httpClient returns a client with admin credentials that trusts the cluster's CA.
func (c *Cluster) httpClient() (*http.Client, error) {
	transportConfig, err := c.admin.TransportConfig()
	if err != nil {
		return nil, err
	}
	tlsConfig, err := transport.TLSConfigFor(transportConfig)
	if err != nil {
		return nil, err
	}
	return &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: tlsConfig}}, nil
}

// lockDir ensures that only one cluster at a time uses dir.
func lockDir(dir string) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(dir, "LOCK"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("localcluster: %w", err)
	}
	pidFile := filepath.Join(dir, "run", clusterPidFile)
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		lock.Close()
		return nil, fmt.Errorf("localcluster: a cluster already runs on %s (pid %d)", dir, child.Alive(pidFile))
	}
	return lock, child.WritePidFile(pidFile, os.Getpid())
}
