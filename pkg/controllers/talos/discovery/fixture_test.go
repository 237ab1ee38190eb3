package discovery

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr/funcr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	clientretry "k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

func TestMain(m *testing.M) {
	// The watch of the fake clientset panics if more events than this wait.
	watch.DefaultChanSize = 1 << 12
	os.Exit(m.Run())
}

const namespace = "site-a"

// node is a simulated machine or another device at an address.
type node struct {
	hardware maintenance.Hardware
	// dialErr and readErr are the errors of dialing and reading.
	dialErr, readErr error
	// unresponsive: the node accepts connections and sends nothing.
	silent bool
	// dialTakes and readTakes are the durations of dialing and reading.
	dialTakes, readTakes time.Duration
}

// noRouteAfter is the time after which the simulated router reports that an address has no node.
const noRouteAfter = 500 * time.Millisecond

// plant is the simulated network. It opens no socket (T-19).
type plant struct {
	mu       sync.Mutex
	nodes    map[string]*node
	dials    map[string]int
	open     int
	mostOpen int
	calls    int
	mostCall int
	odd      []string
}

func newPlant() *plant {
	return &plant{nodes: make(map[string]*node), dials: make(map[string]int)}
}

func (p *plant) put(addr string, n *node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n == nil {
		delete(p.nodes, addr)
	} else {
		p.nodes[addr] = n
	}
}

func (p *plant) at(address string) *node {
	p.mu.Lock()
	defer p.mu.Unlock()
	target, err := netip.ParseAddrPort(address)
	if err != nil || target.Port() != 50000 {
		p.odd = append(p.odd, address)
		return nil
	}
	p.dials[target.Addr().String()]++
	return p.nodes[target.Addr().String()]
}

func (p *plant) enter() func() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls++
	p.mostCall = max(p.mostCall, p.calls)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.calls--
	}
}

func unreachable(ctx context.Context, address string) error {
	<-ctx.Done()
	return &nodeerror.Error{Class: nodeerror.Unreachable, Address: address, Op: "dial", Detail: "i/o timeout"}
}

func (p *plant) Dial(ctx context.Context, address string) (maintenance.Client, error) {
	defer p.enter()()
	n := p.at(address)
	switch {
	case n == nil:
		ctx, cancel := context.WithTimeout(ctx, noRouteAfter)
		defer cancel()
		return nil, unreachable(ctx, address)
	case n.dialErr != nil:
		return nil, n.dialErr
	}
	if err := wait(ctx, n.dialTakes); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open++
	p.mostOpen = max(p.mostOpen, p.open)
	return &session{plant: p, node: n, address: address}, nil
}

func wait(ctx context.Context, d time.Duration) error {
	if d == 0 {
		return ctx.Err()
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

type session struct {
	maintenance.Client

	plant   *plant
	node    *node
	address string
}

func (s *session) Identity(ctx context.Context) (maintenance.Hardware, error) {
	if s.node.silent {
		return maintenance.Hardware{}, unreachable(ctx, s.address)
	}
	if err := wait(ctx, s.node.readTakes); err != nil {
		return maintenance.Hardware{}, err
	}
	return s.node.hardware, s.node.readErr
}

func (s *session) Close() error {
	s.plant.mu.Lock()
	defer s.plant.mu.Unlock()
	s.plant.open--
	return nil
}

func (p *plant) dialed(addr string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dials[addr]
}

func (p *plant) touched() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	total := len(p.odd)
	for _, n := range p.dials {
		total += n
	}
	return total
}

// fixture is a running controller with all around it. It lives in a synctest bubble: its time stands still while anything
// can run.
type fixture struct {
	t      *testing.T
	api    *fakeapi.API
	plant  *plant
	events *kubekit.Events
	stop   func()

	mu   sync.Mutex
	logs []string
}

func start(t *testing.T, p *plant, objects ...runtime.Object) *fixture {
	t.Helper()
	w := &fixture{t: t, api: fakeapi.New(objects...), plant: p, events: &kubekit.Events{}}
	w.run()
	t.Cleanup(func() { w.stop() })
	return w
}

// run starts a controller, like a new process.
func (w *fixture) run() {
	logger := funcr.New(func(prefix, args string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.logs = append(w.logs, prefix+" "+args)
	}, funcr.Options{Verbosity: 10})
	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), logger))
	factory := informers.NewSharedInformerFactory(w.api.Fake, 0)
	controller := w.controller(factory)
	factory.Start(ctx.Done())
	done := make(chan error, 1)
	go func() { done <- controller.Run(ctx) }()
	w.stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(w.t, <-done, "Run")
		factory.Shutdown()
	})
}

func (w *fixture) controller(factory informers.SharedInformerFactory) *Controller {
	return New(Options{
		Dependencies: fleet.Dependencies{
			Client:   w.api,
			Clusters: caches.Of(factory.Talos().V1alpha1().TalosClusters()),
			Machines: caches.Of(factory.Talos().V1alpha1().TalosMachines()),
			Recorder: w.events,
			Clock:    clock.RealClock{},
		},
		Dial: w.plant.Dial,
	})
}

// unstarted returns a controller with empty informers.
func (w *fixture) unstarted() *Controller {
	w.t.Helper()
	c := w.controller(informers.NewSharedInformerFactory(w.api.Fake, 0))
	w.t.Cleanup(func() {
		c.queue.ShutDown()
		c.unswept.ShutDown()
	})
	return c
}

func candidatesOf(cluster *v1alpha1.TalosCluster) []netip.Addr {
	candidates, _ := readiness(cluster)
	return candidates
}

// settle waits until the caches are full and all immediate work is done.
func (w *fixture) settle() { w.pass(250 * time.Millisecond) }

// pass lets time pass.
func (w *fixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (w *fixture) machine(name string) *v1alpha1.TalosMachine {
	w.t.Helper()
	machine, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).Get(context.Background(), name, metav1.GetOptions{})
	require.NoError(w.t, err, "machine %s", name)
	return machine
}

func (w *fixture) machines() []v1alpha1.TalosMachine {
	w.t.Helper()
	list, err := w.api.Fake.TalosV1alpha1().TalosMachines("").List(context.Background(), metav1.ListOptions{})
	require.NoError(w.t, err)
	return list.Items
}

// query requests a sweep for a user. Like the API server, it records the time in whole seconds.
func (w *fixture) query(name string) time.Time {
	w.t.Helper()
	queried := time.Now().Truncate(time.Second)
	if queried.Before(time.Now()) {
		queried = queried.Add(time.Second)
	}
	w.retried(func() error {
		cluster := w.cluster(name)
		if cluster.Status.Discovery == nil {
			cluster.Status.Discovery = &v1alpha1.DiscoveryStatus{}
		}
		if last := cluster.Status.Discovery.RequestedAt; last != nil && !queried.After(last.Time) {
			queried = last.Add(time.Second)
		}
		cluster.Status.Discovery.RequestedAt = &metav1.Time{Time: queried}
		_, err := w.api.Fake.TalosV1alpha1().TalosClusters(namespace).UpdateStatus(context.Background(), cluster, metav1.UpdateOptions{})
		return err
	})
	return queried
}

// register creates a machine for a user.
func (w *fixture) register(machine *v1alpha1.TalosMachine) {
	w.t.Helper()
	_, err := w.api.Fake.TalosV1alpha1().TalosMachines(machine.Namespace).Create(context.Background(), machine, metav1.CreateOptions{})
	require.NoError(w.t, err)
}

func (w *fixture) remove(name string) {
	w.t.Helper()
	require.NoError(w.t, w.api.Fake.TalosV1alpha1().TalosMachines(namespace).Delete(context.Background(), name, metav1.DeleteOptions{}))
}

// byHand returns a machine that a user registered with the identity on its label.
func byHand(read maintenance.Hardware) *v1alpha1.TalosMachine {
	return &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: read.UUID},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "c"},
			Identity:   inventory.Stored(inventory.Identity(read)),
		},
	}
}

func (w *fixture) cluster(name string) *v1alpha1.TalosCluster {
	w.t.Helper()
	cluster, err := w.api.Fake.TalosV1alpha1().TalosClusters(namespace).Get(context.Background(), name, metav1.GetOptions{})
	require.NoError(w.t, err)
	return cluster
}

func (w *fixture) found(name string) v1alpha1.DiscoveryStatus {
	w.t.Helper()
	status := w.cluster(name).Status.Discovery
	require.NotNil(w.t, status, "cluster %s", name)
	return *status
}

func (w *fixture) change(name string, edit func(*v1alpha1.TalosCluster)) {
	w.t.Helper()
	w.retried(func() error {
		cluster := w.cluster(name)
		edit(cluster)
		_, err := w.api.Fake.TalosV1alpha1().TalosClusters(namespace).Update(context.Background(), cluster, metav1.UpdateOptions{})
		return err
	})
}

// retried repeats a write after a conflict, like kubectl.
func (w *fixture) retried(write func() error) {
	w.t.Helper()
	require.NoError(w.t, clientretry.RetryOnConflict(clientretry.DefaultRetry, write))
}

func clusterOf(name string, discovery v1alpha1.TalosDiscovery) *v1alpha1.TalosCluster {
	return &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Generation: 1},
		Spec:       v1alpha1.TalosClusterSpec{Discovery: discovery},
	}
}

func addresses(list ...string) v1alpha1.TalosDiscovery {
	return v1alpha1.TalosDiscovery{Addresses: list}
}

const (
	uuidA = "6f7a1c52-3b1e-4d8f-9a60-0cc47ab01056"
	uuidB = "0c1d2e3f-8899-4aab-bccd-ddeeff001122"
)

// box returns a machine with a complete identity. n determines its serial number and MAC addresses.
func box(uuid string, n int) maintenance.Hardware {
	return maintenance.Hardware{
		UUID:         uuid,
		Serial:       fmt.Sprintf("SN-%04d-X", n),
		Manufacturer: "Example Inc.",
		Product:      "Box 9",
		Links: []maintenance.Link{
			{Name: "eth1", Physical: true, PermanentAddr: fmt.Sprintf("b4:45:06:%02x:%02x:02", n>>8, n&0xff), Driver: "igb"},
			{Name: "eth0", Physical: true, PermanentAddr: fmt.Sprintf("b4:45:06:%02x:%02x:01", n>>8, n&0xff), Driver: "igb", Up: true},
			{Name: "bond0"},
		},
		Disks: []maintenance.Disk{
			{DevPath: "/dev/sr0", CDROM: true},
			{DevPath: "/dev/sda", SizeBytes: 1 << 40, Model: "Disk", Serial: "D1", WWID: "w1", Transport: "sata", Rotational: true},
			{DevPath: "/dev/nvme0n1", SizeBytes: 1 << 39, Transport: "nvme"},
		},
		TalosVersion: "v1.13.9",
		Stage:        "maintenance",
		Fingerprint:  "FINGERPRINT",
	}
}

func uuidOf(n int) string { return fmt.Sprintf("6f7a1c52-3b1e-4d8f-9a60-%012x", n) }
