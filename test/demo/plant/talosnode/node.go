// Package talosnode simulates a Talos node on a loopback address. The node starts in maintenance mode. After a valid
// and complete configuration it serves apid, which requires client certificates of the cluster. It uses the real
// protocols (gRPC over TLS 1.3, COSI) and follows the behaviour of Talos 1.12 to 1.15.
//
// The node installs nothing and runs no programs, but it shows what Talos does after a change: services and static pods restart
// late, crash, or keep their previous settings. The package test/talos/quirks compares that with real Talos. Trustd records the members of
// each etcd. The node has other pods only with a Kubelet. The machine API has only the calls that fieldplane and these checks use. It has
// no events, so talosctl needs --wait=false for a reboot or reset.
package talosnode

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"google.golang.org/grpc"
)

// Variant selects the maintenance mode of a range of Talos versions.
type Variant int

// The variants.
const (
	// Since113 is Talos 1.13 and later: apid serves maintenance mode, and every client has the role of a reader.
	Since113 Variant = iota
	// Until112 is Talos 1.9 to 1.12: a separate small service, which does not implement most calls.
	Until112
)

// Link is a network link of the node. MAC is its permanent address. A Virtual link is not physical and has no MAC.
type Link struct {
	Name    string `json:"name"`
	MAC     string `json:"mac,omitempty"`
	Driver  string `json:"driver,omitempty"`
	Virtual bool   `json:"virtual,omitempty"`
}

// Disk is a disk of the node. The serial number of a disk with the transport sata also gives it a default WWID. Before 1.15, Talos reports
// only that WWID.
type Disk struct {
	Path       string `json:"path"`
	SizeBytes  uint64 `json:"sizeBytes"`
	Model      string `json:"model,omitempty"`
	Serial     string `json:"serial,omitempty"`
	WWID       string `json:"wwid,omitempty"`
	Transport  string `json:"transport,omitempty"`
	Rotational bool   `json:"rotational,omitempty"`
	// Content decides whether a user volume formats the disk.
	Content Content `json:"content,omitempty"`
}

// Hardware describes the hardware that the node reports.
type Hardware struct {
	UUID         string `json:"uuid,omitempty"`
	Serial       string `json:"serial,omitempty"`
	Manufacturer string `json:"manufacturer,omitempty"`
	Product      string `json:"product,omitempty"`
	Links        []Link `json:"links,omitempty"`
	Disks        []Disk `json:"disks,omitempty"`
	// Medium is the boot medium, such as a USB stick, which Talos lists like a disk. The default is a CD-ROM, /dev/sr0.
	Medium *Disk `json:"medium,omitempty"`
	// NoSMBIOS removes all system information, as on boards without SMBIOS and early in the boot.
	NoSMBIOS bool `json:"noSMBIOS,omitempty"`
	// NoTPM removes the TPM, so that no volume can have a key in it.
	NoTPM bool `json:"noTPM,omitempty"`
	// MetaUUID overrides UUID with any text, like META key 0x0f.
	MetaUUID string `json:"metaUUID,omitempty"`
}

// Options configures a node.
type Options struct {
	// Name identifies the node in logs.
	Name string
	// Address is a loopback address with port, such as 127.0.50.1:50000. Port 0 selects a free port.
	Address  string
	Hardware Hardware
	// Variant selects the default of TalosVersion.
	Variant Variant
	// TalosVersion is the version of the boot medium. The default is v1.15.0, or v1.12.9 for Until112. After the installation, the
	// node runs the version, the schematic and the extensions of its installer image.
	TalosVersion string
	Build
	// InstalledOn is the path of a disk that has this version of Talos already, as after a reset. The node then installs nothing.
	InstalledOn string
	// HaltIfInstalled makes the boot medium halt if a disk has Talos, like the ISO. Otherwise it behaves like PXE.
	HaltIfInstalled bool
	// NoDHCPHostname means that DHCP gives no host name. Unless the configuration has one, the API is closed during the installation.
	NoDHCPHostname bool
	// MissingImages are images that do not exist. Images of Kubernetes with a patch version above 20 never exist.
	MissingImages []string
	// InstallerExtensions are the names of the system extensions of installer images, by the name of the image without its tag.
	InstallerExtensions map[string][]string
	// Install is the time that an installation with its reboot, or an upgrade, takes; 200 ms by default.
	Install time.Duration
	// Drain is the time after which Talos's own drain gives up; 5 s by default. A real node waits 5 minutes.
	Drain time.Duration
	// Reboot is the time that a reboot takes; 200 ms by default.
	Reboot time.Duration
	// Boot is the time from the start of apid until etcd can be bootstrapped; 0 by default.
	Boot time.Duration
	// EtcdJoin is the time that a control plane needs to join the existing etcd of its cluster; 100 ms by default.
	// Until then it accepts a Bootstrap, like a real node.
	EtcdJoin time.Duration
	// PodDelay is the time for which a static pod keeps running after a change; 3 s by default. A real node needs 3 to 20 s.
	PodDelay time.Duration
	// PodStart is the time that a changed static pod or kubelet needs to start; 500 ms by default.
	PodStart time.Duration
	// NoSMBIOSReads is the number of first readings that find no system information, as early in the boot.
	NoSMBIOSReads int
	// Slow is the delay of each call with FaultSlow; 3 s by default, which is longer than discovery's 2 s.
	Slow time.Duration
	// Trustd connects workers with the control planes that sign their certificates. Without it, a worker does not start
	// after its configuration.
	Trustd *Trustd
	// Logf receives log messages; nil disables them. They never contain the content of a configuration.
	Logf func(format string, args ...any)
}

// Stage is the state of a node, from maintenance mode to operation.
type Stage string

// The stages.
const (
	// StageMaintenance means that the node waits for a configuration.
	StageMaintenance Stage = "maintenance"
	// StageInstalling means that the node has a configuration and installs Talos. Meanwhile it responds with the certificate of the
	// cluster. A worker is unresponsive and stays in this stage until a control plane of its cluster signs its certificate. With
	// UnattendedInstallConfig, the machine itself reports that it boots.
	StageInstalling Stage = "installing"
	// StageRunning means that the node serves apid with mutual TLS. MachineStage returns the stage of the machine
	// itself.
	StageRunning Stage = "running"
	// StageRebooting means that the node listens on no port and keeps its configuration.
	StageRebooting Stage = "rebooting"
	// StageResetting means that the node listens on no port and returns in maintenance mode.
	StageResetting Stage = "resetting"
	// StageOff means that the node was switched off, or reset without a reboot, and waits for PowerCycle.
	StageOff Stage = "off"
)

// Node is a running simulated node.
type Node struct {
	options Options
	// medium is the release on the boot medium.
	medium release

	cancel context.CancelFunc
	ctx    context.Context
	wait   sync.WaitGroup

	states stateSwitch
	record record
	// identity is nil until apid has started once.
	identity atomic.Pointer[apidIdentity]
	// clockOffset is the time.Duration by which the clock is ahead.
	clockOffset atomic.Int64

	mu       sync.Mutex
	address  net.TCPAddr
	stage    Stage
	fault    Fault
	hardware Hardware
	listener net.Listener
	conns    map[net.Conn]struct{}
	server   *server
	leaf     *tls.Certificate
	// active is the running configuration. persistent is the configuration for the next boot. They differ while a
	// configuration is staged or tried.
	active, persistent configuration
	// systemDisk is the path of the disk with the installation.
	systemDisk   string
	installation Installation
	formatted    []Disk
	// halted is true if the system disk cannot boot, and the boot medium halts.
	halted bool
	// partitions are those of the volumes, by label. etcdHome is the label of the one with etcd's data.
	partitions map[string]partition
	etcdHome   string
	// salt stands for the random value in STATE that keys with lockToState need. It changes when STATE is erased.
	salt int
	// unlocated are the user volumes on disconnected disks, and those whose label an earlier disk has too.
	unlocated []userPartition
	// running is the release on the system disk, or else that of the boot medium.
	running release
	// installed is the release that the boot loader starts. fallback is set from an upgrade until the next boot.
	installed release
	fallback  *release
	// installers are the pulled installer images, by the name that the pull has returned. A reboot removes them.
	installers map[string]string
	// installing is true while an installer runs.
	installing bool
	upgrade    upgradePhase
	bootID     string
	// shutdowns has an entry for each time that a running node went down.
	shutdowns []Shutdown
	kubelet   kubeletLink
	// epoch counts shutdowns. A start that belongs to an earlier epoch is cancelled.
	epoch int
	// life is the context of the current run of apid.
	life    context.Context
	endLife context.CancelFunc
	// lost is true if the node went down during a change. It stays down until Heal.
	lost   bool
	system system
	// recovery is the snapshot that EtcdRecover has stored.
	recovery  []byte
	readiness *Readiness
	revert    *time.Timer

	bootstraps, reboots int
	restarts            map[Program]int

	slow atomic.Int64
}

type configuration struct {
	config.Provider

	data []byte
}

func (c configuration) endpoint() *url.URL { return c.K8sClusterConfig().ClusterEndpoint() }

// Start runs a node until Close.
func Start(options Options) (*Node, error) {
	addr, err := net.ResolveTCPAddr("tcp4", options.Address)
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", options.Name, err)
	}

	if !addr.IP.IsLoopback() {
		return nil, fmt.Errorf("node %s: %s is not a loopback address", options.Name, addr.IP)
	}

	if options.TalosVersion == "" {
		options.TalosVersion = "v1.15.0"
		if options.Variant == Until112 {
			options.TalosVersion = "v1.12.9"
		}
	}

	if options.Install == 0 {
		options.Install = 200 * time.Millisecond
	}

	if options.Drain == 0 {
		options.Drain = 5 * time.Second
	}

	if options.Reboot == 0 {
		options.Reboot = 200 * time.Millisecond
	}

	if options.EtcdJoin == 0 {
		options.EtcdJoin = 100 * time.Millisecond
	}

	if options.PodDelay == 0 {
		options.PodDelay = 3 * time.Second
	}

	if options.PodStart == 0 {
		options.PodStart = 500 * time.Millisecond
	}

	if options.Trustd == nil {
		options.Trustd = &Trustd{}
	}

	if options.Slow == 0 {
		options.Slow = 3 * time.Second
	}

	if options.Logf == nil {
		options.Logf = func(string, ...any) {}
	}

	if options.Platform == "" {
		options.Platform = "metal"
	}

	medium, err := newMedium(options.TalosVersion, options.Build)
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", options.Name, err)
	}

	ctx, cancel := context.WithCancel(context.Background())

	n := &Node{
		options:    options,
		medium:     medium,
		running:    medium,
		installed:  medium,
		systemDisk: options.InstalledOn,
		partitions: map[string]partition{},
		restarts:   map[Program]int{},
		bootID:     newBootID(),
		address:    *addr,
		ctx:        ctx,
		cancel:     cancel,
		stage:      StageMaintenance,
		hardware:   options.Hardware,
		conns:      make(map[net.Conn]struct{}),
		life:       ctx,
		endLife:    func() {},
	}

	n.states.refresh = n.updateState
	n.states.absent.Store(int64(options.NoSMBIOSReads))

	if err := n.start(); err != nil {
		cancel()

		return nil, fmt.Errorf("node %s: %w", options.Name, err)
	}

	n.logf("in maintenance mode on %s, fingerprint %s", n.Address(), n.Fingerprint())

	return n, nil
}

func (n *Node) start() error {
	n.mu.Lock()
	defer n.mu.Unlock()

	if err := n.newLeafLocked(); err != nil {
		return err
	}

	if err := n.updateStateLocked(); err != nil {
		return err
	}

	// The first listener selects the port, so that it stays the same after an installation.
	if err := n.listenLocked(); err != nil {
		return err
	}

	n.serveLocked(n.maintenanceServer())

	return nil
}

// Close stops the node and waits for it.
func (n *Node) Close() {
	n.cancel()

	n.mu.Lock()
	n.shutDownLocked()
	n.mu.Unlock()

	n.wait.Wait()

	n.options.Trustd.leave(n)
	n.options.Trustd.withdraw(n)
}

// Name returns the node's name.
func (n *Node) Name() string { return n.options.Name }

// Address returns the node's address with port.
func (n *Node) Address() string {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.address.String()
}

// Stage returns the node's stage.
func (n *Node) Stage() Stage {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.stage
}

// Hardware returns the hardware that the node currently reports.
func (n *Node) Hardware() Hardware {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.hardware
}

// SetHardware changes the hardware that the node reports. Open connections see the change at the next read.
func (n *Node) SetHardware(hardware Hardware) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.hardware = hardware

	return n.updateStateLocked()
}

// SetMetaUUID overrides the node's UUID permanently, like META key 0x0f. An empty text removes the override.
func (n *Node) SetMetaUUID(text string) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.options.Hardware.MetaUUID = text
	n.hardware.MetaUUID = text

	return n.updateStateLocked()
}

// Bootstraps returns how often a Bootstrap has started etcd. For all nodes of a cluster together, the expected number is
// 1.
func (n *Node) Bootstraps() int {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.bootstraps
}

// Reboots returns how often a Reboot call, an upgrade or a configuration rebooted the node.
func (n *Node) Reboots() int {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.reboots
}

func (n *Node) logf(format string, args ...any) {
	n.options.Logf("%s: "+format, append([]any{n.options.Name}, args...)...)
}

type server struct {
	grpc  *grpc.Server
	queue *connQueue
}

// goLocked starts a goroutine that Close waits for.
func (n *Node) goLocked(part func()) {
	if n.ctx.Err() == nil {
		n.wait.Go(part)
	}
}

// serveLocked starts s as the node's server.
func (n *Node) serveLocked(s *server) {
	n.server = s

	n.goLocked(func() {
		s.grpc.Serve(s.queue)
	})
}

// listenLocked opens the port and accepts connections.
func (n *Node) listenLocked() error {
	listener, err := net.ListenTCP("tcp4", &n.address)

	// While this process starts another program, that program briefly inherits all open sockets. A port that was just
	// closed can therefore still be in use.
	for range 100 {
		if !errors.Is(err, syscall.EADDRINUSE) {
			break
		}

		time.Sleep(10 * time.Millisecond)

		listener, err = net.ListenTCP("tcp4", &n.address)
	}

	if err != nil {
		return err
	}

	if n.address.Port == 0 {
		n.address.Port = listener.Addr().(*net.TCPAddr).Port
	}

	n.listener = listener

	n.goLocked(func() { n.accept(listener) })

	return nil
}

func (n *Node) accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return // closed
		}

		n.dispatch(conn)
	}
}

// dispatch passes a connection to the current server, or handles it according to the current fault.
func (n *Node) dispatch(conn net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.ctx.Err() != nil {
		conn.Close()

		return
	}

	tracked := &trackedConn{Conn: conn, node: n}
	n.conns[tracked] = struct{}{}

	switch n.fault {
	case FaultSilent:
		// Keep the connection open without a response, until the client gives up.
	case FaultNotTLS:
		n.goLocked(func() {
			conn.Write([]byte("SSH-2.0-OpenSSH_9.9\r\n"))
		})
	default:
		if n.server == nil {
			delete(n.conns, tracked)
			conn.Close()

			return
		}

		n.server.queue.put(tracked)
	}
}

// shutDownLocked closes the port and all connections, and stops the server.
func (n *Node) shutDownLocked() {
	n.closePortLocked()

	if n.server != nil {
		server := n.server
		n.server = nil

		n.wait.Go(server.grpc.Stop)
	}
}

func (n *Node) closePortLocked() {
	if n.listener != nil {
		n.listener.Close()
		n.listener = nil
	}

	n.breakConnectionsLocked()
}

func (n *Node) breakConnectionsLocked() {
	for conn := range n.conns {
		delete(n.conns, conn)
		conn.(*trackedConn).Conn.Close()
	}
}

// resumeLocked opens the port and starts the server that the current stage and fault require.
func (n *Node) resumeLocked() error {
	if n.fault == FaultClosed || n.lost || n.ctx.Err() != nil {
		return nil
	}

	if n.server == nil {
		switch {
		case n.stage == StageMaintenance || n.fault == FaultTakeover:
			n.serveLocked(n.maintenanceServer())
		case n.stage == StageRunning || n.system.installs:
			server, err := n.apidServerLocked(n.active)
			if err != nil {
				return err
			}

			n.serveLocked(server)
		default:
			return nil
		}
	}

	if n.listener == nil {
		return n.listenLocked()
	}

	return nil
}

// reachableLocked reports whether other nodes of the cluster can reach this node.
func (n *Node) reachableLocked() bool {
	return n.stage == StageRunning && !n.lost && !breaksConnections(n.fault) && n.ctx.Err() == nil
}

// trackedConn removes itself from the node's connections when it is closed.
type trackedConn struct {
	net.Conn

	node *Node
}

func (c *trackedConn) Close() error {
	c.node.mu.Lock()
	delete(c.node.conns, c)
	c.node.mu.Unlock()

	return c.Conn.Close()
}

// connQueue is a listener for connections that the node has already accepted.
type connQueue struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
	addr   net.Addr
}

func newConnQueue(addr net.Addr) *connQueue {
	return &connQueue{conns: make(chan net.Conn, 1024), closed: make(chan struct{}), addr: addr}
}

func (q *connQueue) put(conn *trackedConn) {
	select {
	case q.conns <- conn:
	default:
		delete(conn.node.conns, conn) // the caller holds the node's lock
		conn.Conn.Close()
	}
}

func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

func (q *connQueue) Close() error {
	q.once.Do(func() { close(q.closed) })

	return nil
}

func (q *connQueue) Addr() net.Addr { return q.addr }

var errNoCertificate = errors.New("no certificate yet")
