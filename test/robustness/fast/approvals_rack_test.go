package fast

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	documents "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/test/robustness/approvals"
)

const (
	bootTime    = 10 * time.Second
	installTime = 30 * time.Second
)

// computer is a simulated machine.
type computer struct {
	approvals.Hardware
	uuid, serial, mac, address string
	// node is nil in maintenance mode.
	node  *machinetest.Node
	boots int
	ports int
	off   bool
	// upAt is the end of the boot.
	upAt time.Time
}

// rack has three machines: the first control plane, the subject of the history, and a stranger that no user approves.
type rack struct {
	kubernetes kubernetes.Interface
	start      time.Time

	mu                       sync.Mutex
	first, subject, stranger *computer
	history                  approvals.History
}

// newRack gives the subject some disks.
func newRack(disks []approvals.Nameplate) *rack {
	r := &rack{kubernetes: newHost(), start: time.Now()}
	r.first = newComputer(1, ssd("FIRST", "", 120))
	r.subject = newComputer(2, disks...)
	r.stranger = newComputer(3, disks...)
	for _, c := range []*computer{r.first, r.subject, r.stranger} {
		r.boot(c, "is switched on", bootTime)
	}
	return r
}

func newComputer(n int, disks ...approvals.Nameplate) *computer {
	c := &computer{
		uuid: fmt.Sprintf("6f7a1c52-3b1e-4d8f-9a60-0cc47ab0100%d", n), serial: fmt.Sprintf("SN-000%d-X", n),
		mac: fmt.Sprintf("b4:45:06:00:00:0%d", n), address: fmt.Sprint("192.0.2.", n),
		Hardware: approvals.Hardware{Medium: approvals.Medium{Version: "v1.14.0"}},
	}
	for i, disk := range disks {
		c.connect(disk, i)
	}
	return c
}

// connect adds a disk on a new port. The kernel finds it at a position among the others.
func (c *computer) connect(disk approvals.Nameplate, position int) {
	c.ports++
	c.Disks = slices.Insert(c.Disks, position, approvals.Disk{Nameplate: disk, Bus: fmt.Sprint("/port", c.ports)})
}

// locked runs a function that reads or changes the machines or the history.
func (r *rack) locked(do func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	do()
}

// record, boot, at and install need the lock.
func (r *rack) record(what fmt.Stringer) {
	r.history = append(r.history, approvals.Event{At: time.Since(r.start), What: what})
}

// boot restarts a machine after a change. It loses its configuration together with the disk that has Talos.
func (r *rack) boot(c *computer, title string, takes time.Duration) {
	c.boots++
	c.upAt = time.Now().Add(takes)
	c.Fingerprint = fingerprintOf(fmt.Sprint(c.uuid, " ", c.boots))
	for i := range c.Disks {
		c.Disks[i].Path = fmt.Sprintf("/dev/sd%c", 'a'+i)
	}
	if c.System() == (approvals.Disk{}) {
		c.node = nil
	}

	nodes := r.kubernetes.CoreV1().Nodes()
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: c.hostname()}}
	node.Status.NodeInfo.SystemUUID = c.uuid
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: c.address}}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	if c.node != nil && !c.off {
		c.node.SetHardware(c.report()).Reboot()
		node.Status.Conditions[0].Status = corev1.ConditionTrue
		_, _ = nodes.Create(context.Background(), node.DeepCopy(), metav1.CreateOptions{})
	}
	_, _ = nodes.Update(context.Background(), node, metav1.UpdateOptions{})

	if c == r.subject {
		r.record(approvals.Booted{Title: title, Address: c.address, Hardware: c.snapshot(), Configured: c.node != nil})
	}
}

func fingerprintOf(certificate string) string {
	sum := sha256.Sum256([]byte(certificate))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// at returns the machine that responds at an address, or nil.
func (r *rack) at(address string) *computer {
	for _, c := range []*computer{r.first, r.subject, r.stranger} {
		if c.address+":50000" == address && !c.off && !time.Now().Before(c.upAt) {
			return c
		}
	}
	return nil
}

// install does what Talos does with its first configuration.
func (r *rack) install(c *computer, data []byte) {
	provider := must(configloader.NewFromBytes(data))
	received := approvals.Received{Stranger: c == r.stranger, Hardware: c.snapshot(), Role: provider.Machine().Type().String()}
	received.Disk, received.Installer = c.installation(provider)
	if i := slices.Index(c.Disks, received.Disk); i >= 0 {
		c.Disks[i].System = true
	}
	received.Volumes = c.newVolumes(nil, provider)
	if c != r.first {
		r.record(received)
	}
	c.node = machinetest.NewNode().SetConfiguration(data).SetStatus(machine.Status{
		Stage: machine.StageRunning, Ready: true, TalosVersion: c.Medium.Version, Schematic: c.Medium.Schematic, Hostname: c.hostname(),
	})
	if c == r.first {
		c.node.SetEtcd(machine.EtcdMember{ID: 1, Hostname: c.hostname(), Addresses: []netip.Addr{netip.MustParseAddr(c.address)}})
		r.runStaticPods(c)
	} else {
		r.recordChanges(c)
	}
	c.node.After(machine.OpReset, func(context.Context, machinetest.Call) error {
		r.locked(func() {
			c.node = nil
			r.boot(c, "is erased", bootTime)
		})
		return nil
	})
	r.boot(c, "is installed", installTime)
}

// runStaticPods makes a control plane healthy, so that other machines get changes.
func (r *rack) runStaticPods(c *computer) {
	versions := map[string]string{}
	for _, program := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		versions[program] = machine.PodVersion(nil)
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: program + "-" + c.hostname()}}
		pod.Labels = map[string]string{"tier": "control-plane"}
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		must(r.kubernetes.CoreV1().Pods(metav1.NamespaceSystem).Create(context.Background(), pod, metav1.CreateOptions{}))
	}
	c.node.SetPrograms(machine.Programs{PodVersions: versions})
}

// recordChanges records the later configurations of a configured machine.
func (r *rack) recordChanges(c *computer) {
	node := c.node
	var running []byte
	node.Before(machine.OpApply, func(context.Context, machinetest.Call) error {
		r.locked(func() { running, _ = node.Configuration() })
		return nil
	})
	node.After(machine.OpApply, func(_ context.Context, call machinetest.Call) error {
		r.locked(func() {
			existing := must(configloader.NewFromBytes(running)).UserVolumeConfigs()
			r.record(approvals.Reconfigured{Volumes: c.newVolumes(existing, must(configloader.NewFromBytes(call.Config)))})
		})
		return nil
	})
}

// newVolumes returns the user volumes for which Talos looks for a disk.
func (c *computer) newVolumes(existing []documents.UserVolumeConfig, provider config.Provider) (volumes []approvals.Volume) {
	for _, volume := range provider.UserVolumeConfigs() {
		selector, selects := volume.Provisioning().DiskSelector().Get()
		if selects && !slices.ContainsFunc(existing, func(other documents.UserVolumeConfig) bool { return other.Name() == volume.Name() }) {
			volumes = append(volumes, approvals.Volume{
				Role: volume.Name(), Matches: c.matches(selector, ""), General: len(c.matches(selector, "another")) > 0,
			})
		}
	}
	return volumes
}

// matches evaluates a selector as Talos does. A suffix gives each disk other identifiers.
func (c *computer) matches(selector cel.Expression, suffix string) (disks []approvals.Disk) {
	for i, disk := range c.report().Disks {
		spec := &blockpb.DiskSpec{
			DevPath: disk.DevPath, BusPath: disk.BusPath, Size: disk.SizeBytes, Serial: disk.Serial + suffix, Wwid: disk.WWID + suffix,
			Model: disk.Model, Transport: disk.Transport, Rotational: disk.Rotational,
		}
		if must(selector.EvalBool(celenv.DiskLocator(), map[string]any{"disk": spec, "system_disk": disk.System})) {
			disks = append(disks, c.Disks[i])
		}
	}
	return disks
}

// installation returns the disk that Talos uses, and the installer. Talos stays on the disk that has it. Otherwise it takes the first
// disk that matches.
func (c *computer) installation(provider config.Provider) (disk approvals.Disk, image string) {
	install := provider.Machine().Install()
	image = install.Image()
	selector := must(install.DiskMatchExpression())
	if document := provider.UnattendedInstallConfig(); document != nil {
		image = document.InstallerImage()
		selector = new(document.VolumeSelector())
	}
	disks := approvals.Choice{Path: install.Disk()}.Matches(c.Disks)
	if selector != nil {
		disks = c.matches(*selector, "")
	}
	return cmp.Or(c.System(), cmp.Or(disks...)), image
}

func (c *computer) hostname() string { return strings.ToLower(c.serial) }

func (c *computer) snapshot() approvals.Hardware {
	hardware := c.Hardware
	hardware.Disks = slices.Clone(c.Disks)
	return hardware
}

// report returns what the Talos API shows.
func (c *computer) report() maintenance.Hardware {
	hardware := maintenance.Hardware{
		UUID: c.uuid, Serial: c.serial, Stage: "maintenance", Fingerprint: c.Fingerprint,
		TalosVersion: c.Medium.Version, BootMedium: machinetest.PlainMedium(c.Medium.Version),
		Links: []maintenance.Link{{Name: "eth0", Physical: true, PermanentAddr: c.mac}},
	}
	if c.Medium.Schematic != "" {
		hardware.BootMedium.Schematic = c.Medium.Schematic
		hardware.BootMedium.ImageFactory = "https://factory.talos.dev"
	}
	for _, disk := range c.Disks {
		hardware.Disks = append(hardware.Disks, maintenance.Disk{
			DevPath: disk.Path, BusPath: disk.Bus, Serial: disk.Serial, WWID: disk.WWID, Model: disk.Model,
			SizeBytes: uint64(disk.Gigabytes) * 1e9, Transport: "sata", Rotational: disk.Type == "hdd", System: disk.System,
		})
	}
	return hardware
}

// dial is the maintenance.Factory of the rack.
func (r *rack) dial(_ context.Context, address string) (maintenance.Client, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.at(address)
	switch {
	case c == nil:
		return nil, &nodeerror.Error{Class: nodeerror.Unreachable, Address: address, Op: "dial"}
	case c.node != nil:
		return nil, &nodeerror.Error{Class: nodeerror.NotInMaintenance, Address: address, Op: "dial"}
	}
	return &maintenanceSession{rack: r, computer: c, hardware: c.report()}, nil
}

// dialConfigured is the machine.Factory of the rack.
func (r *rack) dialConfigured(ctx context.Context, address string, access machine.Access) (machine.Client, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	network := machinetest.NewNetwork()
	if c := r.at(address); c != nil {
		if c.node == nil {
			return nil, &nodeerror.Error{Class: nodeerror.InMaintenance, Address: address, Op: "dial", Fingerprint: c.Fingerprint}
		}
		network.Put(address, c.node)
	}
	return network.Dial(ctx, address, access)
}

// maintenanceSession is a connection to one boot of a machine.
type maintenanceSession struct {
	rack     *rack
	computer *computer
	hardware maintenance.Hardware
}

func (s *maintenanceSession) Identity(context.Context) (maintenance.Hardware, error) {
	return s.hardware, nil
}
func (s *maintenanceSession) Fingerprint() string { return s.hardware.Fingerprint }
func (s *maintenanceSession) Close() error        { return nil }

func (s *maintenanceSession) ApplyConfiguration(
	_ context.Context, data []byte, _ maintenance.ApplyOptions,
) (maintenance.ApplyResult, error) {
	s.rack.mu.Lock()
	defer s.rack.mu.Unlock()
	if s.computer.Fingerprint != s.hardware.Fingerprint {
		return maintenance.ApplyResult{}, &nodeerror.Error{Class: nodeerror.Unreachable, Op: "apply"}
	}
	s.rack.install(s.computer, data)
	return maintenance.ApplyResult{}, nil
}
