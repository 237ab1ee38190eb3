//go:build extended

package units

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// faultLimit is the time until a device of addModule has failed. Tests in virtual time check it and onlineLimit exactly. The other limits
// end a wait that hangs.
const (
	faultLimit  = 5 * time.Second
	onlineLimit = 15 * time.Second
	// contactLimit is the time until a new Unit can start.
	contactLimit = 90 * time.Second
	settleLimit  = 30 * time.Second
)

// atSafeValues is the condition SafeState of a Unit without safeWhen, whose Outputs show their safe values.
const atSafeValues = "SafeState True SafeValuesConfirmed"

// lastDevice is the last byte of the newest device's IP address.
var lastDevice atomic.Int32

// device is a Modbus device that only one test uses.
type device struct {
	*modbustest.Device
	plant *plant.Plant
}

// Registers of each unit of a device: temperature is an input, speed and valve are outputs.
const (
	temperature = "holding:0"
	speed       = "holding:2"
	valve       = "holding:3"

	speedRegister = 2
	valveRegister = 3
)

// newDevice starts a device with these Modbus units. It stops when the test ends.
func newDevice(t *testing.T, units ...uint8) device {
	t.Helper()
	spec := plant.ModbusSpec{Name: "device", Address: fmt.Sprintf("127.0.91.%d:5020", lastDevice.Add(1))}
	for _, id := range units {
		spec.Units = append(spec.Units, plant.ModbusUnit{
			ID: id, Vendor: "fieldplane", Product: "Mixer", Revision: "1." + strconv.Itoa(int(id)),
			Registers: []plant.ModbusRegisters{{Table: "holding", Values: []uint16{215, 1480, 0, 0}}},
		})
	}
	p, err := plant.Start(plant.Spec{Modbus: []plant.ModbusSpec{spec}}, nil)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return device{Device: p.Modbus("device"), plant: p}
}

// cut causes a fault of the device and returns the time.
func (d device) cut(t *testing.T, mode string) time.Time {
	t.Helper()
	at := time.Now()
	require.NoError(t, d.plant.Fault("device", mode))
	return at
}

func (d device) heal(t *testing.T) {
	t.Helper()
	require.NoError(t, d.plant.Heal("device"))
}

// written returns all writes to a Modbus unit as ADDRESS=VALUE.
func (d device) written(unit uint8) []string {
	var lines []string
	for _, w := range d.Unit(unit).Writes() {
		for i, value := range w.Values {
			lines = append(lines, fmt.Sprintf("%d=%d", int(w.Address)+i, value))
		}
	}
	return lines
}

// writesTo returns the number of writes to a register of Modbus unit 1.
func (d device) writesTo(register int) int {
	ofOthers := func(write string) bool { return !strings.HasPrefix(write, fmt.Sprint(register, "=")) }
	return len(slices.DeleteFunc(d.written(1), ofOthers))
}

// site is a namespace with equipment.
type site struct {
	name   string
	client versioned.Interface
	// registers has a function for each IOModule of addModule, by name, that returns its Modbus unit.
	registers *sync.Map
}

func newSite(t *testing.T) site {
	t.Helper()
	return site{name: env.Namespace(t), client: env.Admin(t), registers: &sync.Map{}}
}

func (s site) modules() typed.IOModuleInterface { return s.client.PhysicalV1alpha1().IOModules(s.name) }

func (s site) units() typed.UnitInterface { return s.client.PhysicalV1alpha1().Units(s.name) }

func (s site) controllers() typed.ControllerInterface {
	return s.client.PhysicalV1alpha1().Controllers(s.name)
}

func (s site) addModule(t *testing.T, name string, d device, unit int32, more ...func(*v1alpha1.IOModuleSpec)) {
	t.Helper()
	module := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: d.Endpoint(), UnitID: new(unit)},
			Channels: []v1alpha1.Channel{{Name: "temperature", Address: temperature, DataType: v1alpha1.DataTypeUint16}},
			// Many tests wait for a fault.
			FaultTime: &scalar.Duration{Duration: 2 * time.Second},
		},
	}
	s.registers.Store(name, func() *modbustest.Unit { return d.Unit(uint8(unit)) })
	for _, change := range more {
		change(&module.Spec)
	}
	_, err := s.modules().Create(t.Context(), module, metav1.CreateOptions{})
	require.NoError(t, err)
}

// fastProbe sets the shortest probe period and fault time, so that a device can fail and recover often.
func fastProbe(spec *v1alpha1.IOModuleSpec) {
	spec.FaultTime = &scalar.Duration{Duration: 250 * time.Millisecond}
	spec.Probe = &v1alpha1.ProbeSettings{
		Period: &scalar.Duration{Duration: 250 * time.Millisecond}, Timeout: &scalar.Duration{Duration: 250 * time.Millisecond},
		SuccessThreshold: ptr.To[int32](1),
	}
}

// addSimulated creates a simulated IOModule and its Controller. The test sends the Controller's heartbeat: silence stops it, beat starts it
// again.
func (s site) addSimulated(t *testing.T, name, controller string) (silence, beat func()) {
	t.Helper()
	_, err := s.controllers().Create(t.Context(), &v1alpha1.Controller{
		ObjectMeta: metav1.ObjectMeta{Name: controller},
		Spec:       v1alpha1.ControllerSpec{Simulation: true, Heartbeat: v1alpha1.HeartbeatExternal},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = s.modules().Create(t.Context(), &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolSimulation, ControllerRef: &v1alpha1.ControllerReference{Name: controller},
			Channels: []v1alpha1.Channel{
				{Name: "temperature", Address: temperature, DataType: v1alpha1.DataTypeUint16},
				{Name: "speed", Address: speed, DataType: v1alpha1.DataTypeUint16, Access: v1alpha1.AccessReadWrite},
			},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	var alive atomic.Bool
	alive.Store(true)
	go func() {
		for ; ; time.Sleep(time.Second) {
			if t.Context().Err() != nil {
				return
			}
			if alive.Load() {
				_, _ = s.controllers().Patch(t.Context(), controller, types.MergePatchType,
					fmt.Appendf(nil, `{"status":{"lastAlive":%q}}`, time.Now().UTC().Format(time.RFC3339)), metav1.PatchOptions{}, "status")
			}
		}
	}()
	return func() { alive.Store(false) }, func() { alive.Store(true) }
}

// addUnit creates a Unit, and a ControlModule of the same name with the tags.
func (s site) addUnit(t *testing.T, name string, spec v1alpha1.UnitSpec, tags ...v1alpha1.Tag) {
	t.Helper()
	for _, tag := range tags {
		s.putAtRest(t, tag)
	}
	_, err := s.units().Create(t.Context(), &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}, metav1.CreateOptions{})
	require.NoError(t, err)
	module := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: name}}
	module.Spec.UnitRef.Name = name
	module.Spec.Tags = tags
	_, err = s.client.PhysicalV1alpha1().ControlModules(s.name).Create(t.Context(), module, metav1.CreateOptions{})
	require.NoError(t, err)
}

// putAtRest gives the register of an Output its safe value, as START requires.
func (s site) putAtRest(t *testing.T, tag v1alpha1.Tag) {
	t.Helper()
	register, isOutput := map[string]uint16{speed: speedRegister, valve: valveRegister}[tag.Address]
	if !isOutput || tag.SafeValue == nil {
		return
	}
	if unit, known := s.registers.Load(tag.IOModuleRef.Name); known {
		value, err := strconv.ParseUint(*tag.SafeValue, 10, 16)
		require.NoError(t, err)
		unit.(func() *modbustest.Unit)().SetHolding(register, uint16(value))
	}
}

// readOnlyTag returns a tag that users cannot write.
func readOnlyTag(name, module, address string) v1alpha1.Tag {
	return v1alpha1.Tag{
		Name: name, IOModuleRef: v1alpha1.IOModuleReference{Name: module}, Address: address, DataType: v1alpha1.DataTypeUint16,
		Period: &scalar.Duration{Duration: 500 * time.Millisecond},
	}
}

// outputTag returns a writable tag with a safe value.
func outputTag(name, module, address, safeValue string) v1alpha1.Tag {
	tag := readOnlyTag(name, module, address)
	tag.Access = v1alpha1.AccessReadWrite
	tag.SafeValue = new(safeValue)
	return tag
}

// tagWithRole returns a writable tag without a safe value.
func tagWithRole(name, module, address string, role v1alpha1.TagRole) v1alpha1.Tag {
	tag := readOnlyTag(name, module, address)
	tag.Access = v1alpha1.AccessReadWrite
	tag.Role = role
	return tag
}

func (s site) unit(t *testing.T, name string) *v1alpha1.Unit {
	t.Helper()
	unit, err := s.units().Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	return unit
}

// waitForModule waits until an IOModule has a state for its current spec.
func (s site) waitForModule(t *testing.T, limit time.Duration, name string, state v1alpha1.ModuleState) *v1alpha1.IOModule {
	t.Helper()
	return harness.GetUntil(t, limit, name, s.modules().Get, func(m *v1alpha1.IOModule) string {
		if m.Status.State != state || m.Status.ObservedGeneration != m.Generation {
			return fmt.Sprintf("is %s (%s), and not %s", m.Status.State, m.Status.Reason, state)
		}
		return ""
	})
}

// waitForState waits until a Unit has a state.
func (s site) waitForState(t *testing.T, limit time.Duration, name string, state v1alpha1.UnitState) *v1alpha1.Unit {
	t.Helper()
	return harness.GetUntil(t, limit, name, s.units().Get, func(u *v1alpha1.Unit) string {
		if u.Status.State != state {
			return fmt.Sprintf("is %s, and not %s", u.Status.State, state)
		}
		return ""
	})
}

// waitForConditions waits until a Unit has all conditions. Each is "Type Status Reason".
func (s site) waitForConditions(t *testing.T, limit time.Duration, name string, want ...string) *v1alpha1.Unit {
	t.Helper()
	return harness.GetUntil(t, limit, name, s.units().Get, func(u *v1alpha1.Unit) string {
		for _, line := range want {
			kind, rest, _ := strings.Cut(line, " ")
			if have := condition(u.Status.Conditions, kind); have != rest {
				return fmt.Sprintf("has %s %s, and not %s", kind, have, rest)
			}
		}
		return ""
	})
}

func (s site) command(t *testing.T, unit string, name v1alpha1.UnitCommandName) error {
	t.Helper()
	_, err := harness.Command(t.Context(), s.units(), unit, v1alpha1.UnitCommandSpec{Command: name})
	return err
}

// override sends a command that ignores the reasons against it.
func (s site) override(t *testing.T, unit string, name v1alpha1.UnitCommandName) error {
	t.Helper()
	_, err := harness.Command(t.Context(), s.units(), unit, v1alpha1.UnitCommandSpec{Command: name, Override: true, Reason: "a test"})
	return err
}

// ready waits until a Unit's runtime is in contact and all of its devices are connected.
func (s site) ready(t *testing.T, unit string) {
	t.Helper()
	s.waitForConditions(t, contactLimit, unit, "RuntimeReady True AsExpected", "EquipmentHealthy True AsExpected")
}

// run sends START or RESTART to a Unit that is ready, and waits until it is Running.
func (s site) run(t *testing.T, unit string, name v1alpha1.UnitCommandName) {
	t.Helper()
	harness.Within(2*settleLimit).Until(t, func() string {
		// After a server start, commands are refused until all devices are measured.
		if err := s.command(t, unit, name); err != nil {
			return err.Error()
		}
		return ""
	})
	s.waitForState(t, settleLimit, unit, v1alpha1.UnitRunning)
}

// write writes a tag of the ControlModule that has the Unit's name.
func (s site) write(t *testing.T, unit, tag, value string) error {
	t.Helper()
	_, err := s.units().WriteTags(t.Context(), unit, &v1alpha1.UnitTags{
		ObjectMeta: metav1.ObjectMeta{Name: unit}, Reason: "a test",
		Writes: []v1alpha1.TagWrite{{Tag: unit + "/" + tag, Value: value}},
	}, metav1.UpdateOptions{})
	return err
}

// set writes a tag and tries again until the write succeeds: the runtime learns the Unit's new state a moment after it is stored.
func (s site) set(t *testing.T, unit, tag, value string) {
	t.Helper()
	harness.Within(contactLimit).Until(t, func() string {
		if err := s.write(t, unit, tag, value); err != nil {
			return err.Error()
		}
		return ""
	})
}

// tag reads a tag of the ControlModule that has the Unit's name.
func (s site) tag(t *testing.T, unit, name string) (v1alpha1.TagValue, error) {
	t.Helper()
	tags, err := s.units().GetTags(t.Context(), unit, metav1.GetOptions{})
	if err != nil {
		return v1alpha1.TagValue{}, err
	}
	for _, tag := range tags.Items {
		if tag.Tag == unit+"/"+name {
			return tag, nil
		}
	}
	return v1alpha1.TagValue{}, fmt.Errorf("Unit %s has no tag %s: %+v", unit, name, tags.Items)
}

// hasCause reports whether a hold has a cause with an object, and with a word in its message.
func hasCause(hold *v1alpha1.UnitHold, cause v1alpha1.HoldCause, object, word string) bool {
	return hold != nil && slices.ContainsFunc(hold.Causes, func(c v1alpha1.UnitHoldCause) bool {
		return c.Cause == cause && c.Object == object && strings.Contains(c.Message, word)
	})
}

// expectDeviceHold checks that a device has begun a hold, and that its cause contains a word.
func expectDeviceHold(t *testing.T, hold *v1alpha1.UnitHold, module, word string) {
	t.Helper()
	require.NotNil(t, hold)
	assert.Equal(t, v1alpha1.HoldCauseDevice, hold.Cause())
	assert.Equal(t, []string{module}, hold.Modules())
	assert.True(t, hasCause(hold, v1alpha1.HoldCauseDevice, module, word), "no cause contains %q: %+v", word, hold.Causes)
}

// states returns the states of a Unit in order, without repetitions.
func states(versions []kubekit.Version[*v1alpha1.Unit]) []v1alpha1.UnitState {
	return kubekit.Changes(versions, func(u *v1alpha1.Unit) v1alpha1.UnitState { return u.Status.State })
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
