//go:build extended

package lifecycle

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/kubelet"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

const (
	clusterName = "plant"
	installDisk = "/dev/sda"
	// schematic is that of all boot media. It is not the default.
	schematic = "5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a"
	// installer is the image of all machines without its tag.
	installer = "factory.talos.dev/metal-installer/" + schematic + ":"
	// siteLabel keeps the pods of a test on its own machines.
	siteLabel = "example.com/site"
)

// The first patch of a cluster lets pods run on its control planes. In the format of Talos 1.14, it also gives etcd a partition.
const (
	oldWorkloads = "cluster: {allowSchedulingOnControlPlanes: true}"
	newWorkloads = "apiVersion: v1alpha1\nkind: KubeNodeConfig\ntaints: {node-role.kubernetes.io/control-plane: {$patch: delete}}\n"
	etcdVolume   = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: ETCD\nprovisioning: {maxSize: 8GiB}\n"
)

var secretsBundle = sync.OnceValues(func() ([]byte, error) {
	data, err := render.GenerateBundle("v1.12")
	if err != nil {
		return nil, err
	}
	return kubelet.Bundle(env.Cluster, data)
})

// lastMachine counts the machines of all sites.
var lastMachine atomic.Int32

// site is a namespace with a TalosCluster whose machines join the host cluster. Names that start with "control" are control planes.
type site struct {
	*testing.T

	namespace string
	clusters  typed.TalosClusterInterface
	machines  typed.TalosMachineInterface
	nodes     map[string]*talosnode.Node
	// devices has the device of each Unit.
	devices map[string]*devices.Device
	// target is the version of Talos to which the commands of a page upgrade.
	target string
}

// newSite starts machines and installs a version of Talos with Kubernetes 1.35 on them. The cluster has the format of that version.
func newSite(t *testing.T, talos string, names ...string) *site {
	return newSiteWith(t, talosnode.Options{TalosVersion: talos}, names...)
}

// newSiteWith is like newSite, with more options for all machines.
func newSiteWith(t *testing.T, options talosnode.Options, names ...string) *site {
	s := newEmptySite(t)
	s.target = newTalos
	if strings.HasPrefix(options.TalosVersion, "v1.12.") {
		s.target = oldTalos
	}

	options.Schematic = schematic
	options.Trustd = &talosnode.Trustd{}
	var addresses []string
	for _, name := range names {
		addresses = append(addresses, s.startMachine(name, options))
	}
	t.Cleanup(func() {
		s.explain()
		for _, device := range s.devices {
			device.Close()
		}
	})
	s.createCluster(options.TalosVersion, addresses)

	for _, name := range names {
		s.approve(name)
	}
	for _, name := range names {
		s.waitForReady(name)
	}
	return s
}

func newEmptySite(t *testing.T) *site {
	s := &site{T: t, namespace: env.Namespace(t), nodes: map[string]*talosnode.Node{}, devices: map[string]*devices.Device{}}
	s.clusters = env.Admin(t).TalosV1alpha1().TalosClusters(s.namespace)
	s.machines = env.Admin(t).TalosV1alpha1().TalosMachines(s.namespace)
	return s
}

// startMachine returns the address of the machine. The disks in options are its data disks.
func (s *site) startMachine(name string, options talosnode.Options) string {
	number := lastMachine.Add(1)
	address := fmt.Sprintf("127.0.126.%d", number)
	options.Name = name
	options.Address = address + ":50000"
	options.Hardware = talosnode.Hardware{
		UUID: fmt.Sprintf("7c9e6679-7425-40de-944b-%012x", number), Serial: fmt.Sprintf("LIFE%04d", number),
		Manufacturer: "Example", Product: "Box",
		Links: []talosnode.Link{{Name: "eth0", MAC: fmt.Sprintf("c4:00:ad:7e:00:%02x", number), Driver: "igb"}},
		Disks: append([]talosnode.Disk{{Path: installDisk, SizeBytes: 512e9, Serial: fmt.Sprintf("DISK%04d", number), Transport: "sata"}},
			options.Hardware.Disks...),
	}
	node, err := talosnode.Start(options)
	require.NoError(s, err)
	kubelet.Attach(node, env.Cluster)
	s.nodes[name] = node
	s.Cleanup(func() {
		node.Close()
		assert.NoError(s, env.Cluster.DeleteNode(context.Background(), s.nodeName(name)))
	})
	return address
}

func (s *site) createCluster(talos string, addresses []string) {
	endpoint, stop, err := kubelet.Endpoint(env.Cluster, slices.Collect(maps.Values(s.nodes))...)
	require.NoError(s, err)
	s.Cleanup(stop)
	data, err := secretsBundle()
	require.NoError(s, err)
	secret, err := env.Host().CoreV1().Secrets(installation.Namespace).Create(s.Context(), &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: s.namespace, Labels: map[string]string{bundle.ClusterLabel: s.namespace + "." + clusterName}},
		Data:       map[string][]byte{bundle.Key: data},
	}, metav1.CreateOptions{})
	require.NoError(s, err)
	contract := talos[:strings.LastIndex(talos, ".")]
	patch := oldWorkloads
	if contract >= newContract {
		patch = newWorkloads + "---\n" + etcdVolume
	}
	_, err = s.clusters.Create(s.Context(), &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Name: clusterName},
		Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: endpoint,
			SecretsRef:           v1alpha1.SecretReference{Name: secret.Name},
			VersionContract:      contract,
			KubernetesVersion:    oldKubernetes,
			ConfigPatches:        []v1alpha1.ConfigPatch{{Role: v1alpha1.RoleControlPlane, Inline: patch}},
			Discovery:            v1alpha1.TalosDiscovery{Addresses: addresses},
		},
	}, metav1.CreateOptions{})
	require.NoError(s, err)
}

func (s *site) approve(name string) {
	s.retry(func() error {
		m, err := s.machines.Get(s.Context(), s.uuid(name), metav1.GetOptions{})
		if err != nil {
			return err
		}
		m.Spec.Approved = new(true)
		m.Spec.Role = v1alpha1.RoleWorker
		m.Spec.Install = &v1alpha1.MachineInstall{Disk: installDisk}
		m.Spec.Network = &v1alpha1.MachineNetwork{Hostname: s.nodeName(name)}
		m.Spec.NodeLabels = s.anyNode()
		if strings.HasPrefix(name, "control") {
			m.Spec.Role = v1alpha1.RoleControlPlane
			m.Spec.Trust = v1alpha1.NewFingerprintTrust(s.nodes[name].Fingerprint())
		}
		_, err = s.machines.UpdateApproval(s.Context(), m.Name, m, metav1.UpdateOptions{})
		return err
	})
}

// uuid returns the name of a machine's TalosMachine, or "" if the site has no such machine.
func (s *site) uuid(name string) string {
	if node := s.nodes[name]; node != nil {
		return node.Hardware().UUID
	}
	return ""
}

func (s *site) nodeName(name string) string { return s.namespace + "-" + name }

func (s *site) names() []string { return slices.Sorted(maps.Keys(s.nodes)) }

func (s *site) node(name string) (*corev1.Node, error) {
	return env.Host().CoreV1().Nodes().Get(s.Context(), s.nodeName(name), metav1.GetOptions{})
}

// retry repeats a request until it succeeds.
func (s *site) retry(request func() error) {
	s.Helper()
	harness.Within(stepLimit).Until(s, func() string {
		if err := request(); err != nil {
			return err.Error()
		}
		return ""
	})
}

func (s *site) waitFor(limit time.Duration, name, what string, reached func(*v1alpha1.TalosMachine) bool) *v1alpha1.TalosMachine {
	s.Helper()
	return harness.GetUntil(s, limit, s.uuid(name), s.machines.Get, func(m *v1alpha1.TalosMachine) string {
		return testkit.Unless(reached(m), "(%s) is not %s", name, what)
	})
}

// waitForReady waits until a machine is ready, has its Node, and has no operation.
func (s *site) waitForReady(name string) *v1alpha1.TalosMachine {
	s.Helper()
	return s.waitFor(stepLimit, name, "ready", func(m *v1alpha1.TalosMachine) bool {
		ready := meta.IsStatusConditionTrue(m.Status.Conditions, v1alpha1.ConditionReady)
		return ready && m.Status.NodeName != "" && m.Status.Operation == nil
	})
}

func waitsForConsent(m *v1alpha1.TalosMachine) bool {
	op := m.Status.Operation
	return op != nil && len(op.OverridableBlockers()) > 0 && len(op.FinalBlockers()) == 0
}

// expectInService checks that all machines run the versions with their schematic, and that their Nodes take pods.
func (s *site) expectInService(talos, kubernetes string) {
	s.Helper()
	for _, name := range s.names() {
		require.Equal(s, talos, s.nodes[name].TalosVersion(), name)
		s.waitFor(stepLimit, name, "shown with Talos "+talos, func(m *v1alpha1.TalosMachine) bool { return m.Status.TalosVersion == talos })
		assert.Contains(s, s.nodes[name].Pulls(), talosnode.Pulled{Name: installer + talos, System: true}, name)
		assert.Equal(s, schematic, s.nodes[name].Schematic(), name)
		s.waitForReady(name)
		node, err := s.node(name)
		require.NoError(s, err)
		assert.Equal(s, kubernetes, node.Status.NodeInfo.KubeletVersion, name)
		assert.False(s, node.Spec.Unschedulable, name)
		assert.NotContains(s, node.Labels, v1alpha1.MaintenanceLabel, name)
		s.expectNewProcesses(name)
	}
}

// expectNewProcesses checks that no container of a machine has survived its last reboot.
func (s *site) expectNewProcesses(name string) {
	s.Helper()
	shutdowns := s.nodes[name].Shutdowns()
	reboot := shutdowns[len(shutdowns)-1].At.Truncate(time.Second)
	s.retry(func() error {
		pods, err := env.Host().CoreV1().Pods("").List(s.Context(), metav1.ListOptions{FieldSelector: "spec.nodeName=" + s.nodeName(name)})
		if err != nil {
			return err
		}
		for _, pod := range pods.Items {
			for _, container := range pod.Status.ContainerStatuses {
				if running := container.State.Running; running != nil && running.StartedAt.Time.Before(reboot) {
					return fmt.Errorf("pod %s runs since before the reboot of %s", pod.Name, name)
				}
			}
		}
		return nil
	})
}

// explain logs the Events of the site if the test has failed.
func (s *site) explain() {
	events, err := env.Host().CoreV1().Events(s.namespace).List(context.Background(), metav1.ListOptions{})
	if !s.Failed() || err != nil {
		return
	}
	slices.SortStableFunc(events.Items, func(a, b corev1.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) })
	for _, event := range events.Items {
		if event.InvolvedObject.APIVersion != corev1.SchemeGroupVersion.String() {
			s.Log(event.LastTimestamp.Format(time.TimeOnly), event.InvolvedObject.Name, event.Reason, event.Message)
		}
	}
}

// setpoint is the value of the output of each running Unit. Its safe value is 0.
const setpoint = 30

// runUnits starts a Unit for each selector of nodes. Each has its own device with one output.
func (s *site) runUnits(nodeSelectors ...map[string]string) {
	s.Helper()
	client := env.Admin(s).PhysicalV1alpha1()
	for i, nodeSelector := range nodeSelectors {
		name := fmt.Sprint("line-", i+1)
		points := []physical.DataType{physical.DataTypeInt16}
		device, err := devices.Start(devices.Options{Protocol: physical.ProtocolModbus, Points: points})
		require.NoError(s, err)
		s.devices[name] = device

		named := metav1.ObjectMeta{Name: name}
		module := &physical.IOModule{ObjectMeta: named, Spec: device.Spec()}
		module.Spec.ProbePlacement = &physical.ProbePlacement{NodeSelector: s.anyNode()}
		_, err = client.IOModules(s.namespace).Create(s.Context(), module, metav1.CreateOptions{})
		require.NoError(s, err)

		pump := device.Tag("pump", name, 0)
		pump.Access = physical.AccessReadWrite
		pump.SafeValue = new("0")
		control := physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: name}, Tags: []physical.Tag{pump}}
		_, err = client.ControlModules(s.namespace).
			Create(s.Context(), &physical.ControlModule{ObjectMeta: named, Spec: control}, metav1.CreateOptions{})
		require.NoError(s, err)

		unit := &physical.Unit{ObjectMeta: named, Spec: physical.UnitSpec{NodeSelector: nodeSelector}}
		_, err = client.Units(s.namespace).Create(s.Context(), unit, metav1.CreateOptions{})
		require.NoError(s, err)
	}
	for name, device := range s.devices {
		s.command(name, physical.CommandStart)
		write := &physical.UnitTags{
			ObjectMeta: metav1.ObjectMeta{Name: name}, Reason: "a test",
			Writes: []physical.TagWrite{{Tag: name + "/pump", Value: fmt.Sprint(setpoint)}},
		}
		s.retry(func() error {
			_, err := client.Units(s.namespace).WriteTags(s.Context(), name, write, metav1.UpdateOptions{})
			return err
		})
		require.EqualValues(s, setpoint, device.Value(0))
	}
}

func (s *site) anyNode() map[string]string { return map[string]string{siteLabel: s.namespace} }

// command sends a command until the Unit takes it.
func (s *site) command(unit string, name physical.UnitCommandName) {
	s.Helper()
	units := env.Admin(s).PhysicalV1alpha1().Units(s.namespace)
	s.retry(func() error {
		_, err := harness.Command(s.Context(), units, unit, physical.UnitCommandSpec{Command: name})
		return err
	})
}

// waitForUnit waits until a Unit has a state, a runtime and healthy equipment.
func (s *site) waitForUnit(name string, state physical.UnitState) {
	s.Helper()
	harness.GetUntil(s, stepLimit, name, env.Admin(s).PhysicalV1alpha1().Units(s.namespace).Get, func(u *physical.Unit) string {
		works := meta.IsStatusConditionTrue(u.Status.Conditions, physical.ConditionRuntimeReady) &&
			meta.IsStatusConditionTrue(u.Status.Conditions, physical.ConditionEquipmentHealthy)
		return testkit.Unless(works && u.Status.State == state, "is not %s with a runtime and healthy equipment", state)
	})
}

// leftSetpoint returns when the output of a Unit first got another value after its setpoint, or the zero time.
func (s *site) leftSetpoint(unit string) time.Time {
	reached := false
	for _, entry := range s.devices[unit].Record() {
		if reached && entry.Value != setpoint {
			return entry.At
		}
		reached = entry.Value == setpoint
	}
	return time.Time{}
}

// expectNoHold checks that all Units still run, and that no output has changed. Only a user restarts a held Unit.
func (s *site) expectNoHold() {
	s.Helper()
	for name := range s.devices {
		require.Zero(s, s.leftSetpoint(name), "the output of %s has changed", name)
		s.waitForUnit(name, physical.UnitRunning)
	}
}
