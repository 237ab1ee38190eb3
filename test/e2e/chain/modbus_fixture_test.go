//go:build extended

package chain

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
)

// These limits end a wait that hangs. firstLimit includes the start of a pod. Tests in virtual time check the limits of P-16.
const (
	faultLimit  = 20 * time.Second
	onlineLimit = 30 * time.Second
	firstLimit  = 45 * time.Second
)

// probeName is the name of the shared probe without a selector.
const probeName = "network-io-probe"

// device is a Modbus device that only one test uses.
type device struct {
	*modbustest.Device
	plant *plant.Plant
}

// newDevice starts a device with these Modbus units. Each has a nameplate and two registers.
func newDevice(t *testing.T, units ...uint8) device {
	t.Helper()
	spec := plant.ModbusSpec{Name: "device", Address: fmt.Sprintf("127.0.78.%d:5020", lastDevice.Add(1))}
	for _, id := range units {
		spec.Units = append(spec.Units, plant.ModbusUnit{
			ID: id, Vendor: "fieldplane", Product: "Mixer", Revision: "1." + strconv.Itoa(int(id)),
			Registers: []plant.ModbusRegisters{{Table: "holding", Values: []uint16{215, 1480}}},
		})
	}
	p := startPlant(t, plant.Spec{Modbus: []plant.ModbusSpec{spec}})
	return device{Device: p.Modbus("device"), plant: p}
}

func (d device) fault(t *testing.T, mode string) {
	t.Helper()
	require.NoError(t, d.plant.Fault("device", mode))
}

func (d device) heal(t *testing.T) {
	t.Helper()
	require.NoError(t, d.plant.Heal("device"))
}

type site struct {
	name    string
	client  versioned.Interface
	modules typed.IOModuleInterface
}

func newSite(t *testing.T) site {
	t.Helper()
	namespace := env.Namespace(t)
	client := env.Admin(t)
	return site{name: namespace, client: client, modules: client.PhysicalV1alpha1().IOModules(namespace)}
}

func (s site) addModule(t *testing.T, name string, d device, unit int32, more ...func(*v1alpha1.IOModuleSpec)) *v1alpha1.IOModule {
	t.Helper()
	module := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus,
			Modbus:   &v1alpha1.ModbusConnection{Endpoint: d.Endpoint(), UnitID: new(unit)},
			Channels: []v1alpha1.Channel{
				{Name: "temperature", Address: "holding:0", DataType: v1alpha1.DataTypeInt16},
				{Name: "speed", Address: "holding:1", DataType: v1alpha1.DataTypeUint16},
			},
		},
	}
	for _, change := range more {
		change(&module.Spec)
	}
	created, err := s.modules.Create(t.Context(), module, metav1.CreateOptions{})
	require.NoError(t, err)
	return created
}

// inZone places the probe on the nodes of a zone.
func inZone(zone string) func(*v1alpha1.IOModuleSpec) {
	return func(spec *v1alpha1.IOModuleSpec) {
		spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: map[string]string{"zone": zone}}
	}
}

// change edits an IOModule's spec and tries again after a conflict.
func (s site) change(t *testing.T, name string, edit func(*v1alpha1.IOModuleSpec)) *v1alpha1.IOModule {
	t.Helper()
	for {
		module, err := s.modules.Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		edit(&module.Spec)
		updated, err := s.modules.Update(t.Context(), module, metav1.UpdateOptions{})
		if err == nil {
			return updated
		}
		require.True(t, isConflict(err), err)
	}
}

// waitForState waits for an IOModule's state and reason for its current spec.
func (s site) waitForState(t *testing.T, limit time.Duration, name string, state v1alpha1.ModuleState, reason string) *v1alpha1.IOModule {
	t.Helper()
	return kubekit.WatchUntil(t, limit, name, s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.State != state || m.Status.Reason != reason || m.Status.ObservedGeneration != m.Generation {
			return fmt.Sprintf("is %s of generation %d/%d, not %s %s", stateOf(m), m.Status.ObservedGeneration, m.Generation, state, reason)
		}
		return ""
	})
}

func (s site) waitForOnline(t *testing.T, limit time.Duration, name string) *v1alpha1.IOModule {
	t.Helper()
	return s.waitForState(t, limit, name, v1alpha1.ModuleOnline, "Connected")
}

func stateOf(m *v1alpha1.IOModule) string {
	return fmt.Sprintf("%s %s", m.Status.State, m.Status.Reason)
}

// recordStates records the states and reasons of a device from now on.
func (s site) recordStates(t *testing.T, name string) history {
	t.Helper()
	return record(t, name, s.modules.Watch, stateOf)
}

// expectNoFault fails the test if the IOModule was ever in another state than Online or Unknown.
func (lines history) expectNoFault(t *testing.T) {
	t.Helper()
	for _, line := range lines() {
		if state, _, _ := strings.Cut(line, " "); state != string(v1alpha1.ModuleOnline) && state != string(v1alpha1.ModuleUnknown) {
			t.Errorf("the device was well all the time, and the module was %q: %q", line, lines())
		}
	}
}

// waitForProbe waits until a probe's pod is Ready.
func (s site) waitForProbe(t *testing.T, name string) *corev1.Pod {
	t.Helper()
	return kubekit.WatchUntil(t, firstLimit, name, env.Host().CoreV1().Pods(s.name).Watch, func(pod *corev1.Pod) string {
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue {
				return ""
			}
		}
		return "the pod is not Ready"
	})
}

// pidOf returns the process ID of a pod's container.
func pidOf(t *testing.T, pod *corev1.Pod) int {
	t.Helper()
	for _, c := range pod.Status.ContainerStatuses {
		if pid, err := strconv.Atoi(strings.TrimPrefix(c.ContainerID, "process://")); err == nil && c.State.Running != nil {
			return pid
		}
	}
	t.Fatalf("pod %s runs no process: %+v", pod.Name, pod.Status.ContainerStatuses)
	return 0
}
