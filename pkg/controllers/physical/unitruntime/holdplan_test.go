package unitruntime

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	runtimeconfig "github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// Req: S-16
func TestPreviousHoldPlanStaysWhileItIsNeeded(t *testing.T) {
	module := modbusModule("drive", "tcp://192.0.2.1", 0)
	dosing := controlModule("dosing", "mixer", "drive")
	dosing.Spec.Tags[0].Access = v1alpha1.AccessReadWrite
	dosing.Spec.Tags[0].SafeValue = new("0")
	editTag := func(edit func(*v1alpha1.Tag)) func(*plant) {
		return func(p *plant) { p.put(next(dosing, func(c *v1alpha1.ControlModule) { edit(&c.Spec.Tags[0]) })) }
	}
	editModule := func(edit func(*v1alpha1.IOModule)) func(*plant) {
		return func(p *plant) { p.put(next(module, edit)) }
	}
	missing := &v1alpha1.DeviceProfileReference{Name: "missing"}
	edits := []struct {
		name, reason string
		apply        func(*plant)
	}{
		{"renamed", "", editTag(func(tag *v1alpha1.Tag) { tag.Name = "speed" })},
		{"another safe value", "", editTag(func(tag *v1alpha1.Tag) { tag.SafeValue = new("1") })},
		{"no safe value", v1alpha1.ReasonOutputsRemoved, editTag(func(tag *v1alpha1.Tag) { tag.SafeValue = nil })},
		{"another address", v1alpha1.ReasonOutputsRemoved, editTag(func(tag *v1alpha1.Tag) { tag.Address = "holding:2" })},
		{"another device", v1alpha1.ReasonOutputsRemoved,
			editModule(func(m *v1alpha1.IOModule) { m.Spec.Modbus.UnitID = ptr.To[int32](2) })},
		{"no ControlModule", v1alpha1.ReasonOutputsRemoved, func(p *plant) { p.remove(dosing) }},
		{"no IOModule", v1alpha1.ReasonHoldPlanIncomplete, func(p *plant) { p.remove(module) }},
		{"no profile", v1alpha1.ReasonHoldPlanIncomplete, editModule(func(m *v1alpha1.IOModule) { m.Spec.ProfileRef = missing })},
	}
	both := []string{v1alpha1.ReasonOutputsRemoved, v1alpha1.ReasonHoldPlanIncomplete}
	for _, c := range []struct {
		state   v1alpha1.UnitState
		written metav1.ConditionStatus
		keptFor []string
	}{
		{v1alpha1.UnitIdle, "", nil},
		{v1alpha1.UnitRunning, "", both},
		{v1alpha1.UnitHolding, metav1.ConditionUnknown, both},
		{v1alpha1.UnitHolding, metav1.ConditionFalse, both[1:]},
		{v1alpha1.UnitHeld, metav1.ConditionTrue, both[1:]},
		{v1alpha1.UnitStopped, metav1.ConditionUnknown, both[1:]},
	} {
		for _, edit := range edits {
			t.Run(fmt.Sprintf("%s %s, %s", c.state, c.written, edit.name), func(t *testing.T) {
				p := newPlant(t)
				plan := func() string {
					p.settle("mixer")
					parsed, err := runtimeconfig.Parse([]byte(p.config("mixer")))
					require.NoError(t, err)
					return parsed.HoldPlan
				}
				unit := unitNamed("mixer")
				unit.Status.State = c.state
				if c.written != "" {
					unit.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionSafeState, Status: c.written}}
				}
				p.put(unit, module, dosing)
				previous := plan()
				edit.apply(p)
				kept := slices.Contains(c.keptFor, edit.reason)
				assert.Equal(t, kept, plan() == previous)
				condition, _ := p.deployed("mixer")
				assert.Equal(t, kept, condition == "False "+edit.reason, condition)
			})
		}
	}
}

// Req: S-16
func TestPreviousPlanSurvivesLossOfBothProfiles(t *testing.T) {
	previous := &v1alpha1.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "v1", UID: "v1", Generation: 1},
		Spec: v1alpha1.DeviceProfileSpec{
			Protocol: v1alpha1.ProtocolModbus,
			Modbus:   &v1alpha1.ModbusSettings{WriteBlocks: []v1alpha1.ModbusWriteBlock{{Address: "holding:1", Count: 2}}},
			Channels: []v1alpha1.Channel{{Name: "speed", Address: "holding:1", DataType: v1alpha1.DataTypeUint16}},
		},
	}
	newer := previous.DeepCopy()
	newer.Name = "v2"
	newer.UID = "v2"
	module := modbusModule("drive", "tcp://192.0.2.1", 0)
	module.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: previous.Name}
	dosing := controlModule("dosing", "mixer", "drive")
	dosing.Spec.Tags[0].Address = ""
	dosing.Spec.Tags[0].Channel = "speed"
	dosing.Spec.Tags[0].Access = v1alpha1.AccessReadWrite
	dosing.Spec.Tags[0].SafeValue = new("0")
	unit := unitNamed("mixer")
	unit.Status.State = v1alpha1.UnitRunning
	edits := []func(*plant){
		func(p *plant) {
			p.put(next(module, func(m *v1alpha1.IOModule) { m.Spec.ProfileRef.Name = newer.Name }))
		},
		func(p *plant) { p.remove(newer) },
		func(p *plant) { p.remove(previous) },
	}
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			p := newPlant(t)
			plan := func() string {
				p.settle("mixer")
				parsed, err := runtimeconfig.Parse([]byte(p.config("mixer")))
				require.NoError(t, err)
				require.Nil(t, parsed.Module("drive").Err)
				require.Len(t, parsed.Outputs, 1)
				require.Empty(t, parsed.Outputs[0].Problem)
				return parsed.HoldPlan
			}
			p.put(unit, previous, newer, module, dosing)
			want := plan()
			for _, i := range order {
				edits[i](p)
				assert.Equal(t, want, plan())
			}
			condition, _ := p.deployed("mixer")
			assert.Equal(t, "False "+v1alpha1.ReasonHoldPlanIncomplete, condition)
		})
	}
}

// Req: S-12, A-13
func TestPreviousPlanFollowsOutOfService(t *testing.T) {
	p := newPlant(t)
	module := modbusModule("drive", "tcp://192.0.2.1", 0)
	dosing := controlModule("dosing", "mixer", "drive")
	dosing.Spec.Tags[0].Access = v1alpha1.AccessReadWrite
	dosing.Spec.Tags[0].SafeValue = new("0")
	unit := unitNamed("mixer")
	unit.Status.State = v1alpha1.UnitRunning
	outOfService := func() bool {
		p.settle("mixer")
		parsed, err := runtimeconfig.Parse([]byte(p.config("mixer")))
		require.NoError(t, err)
		require.Equal(t, "tcp://192.0.2.1", parsed.Module("drive").Spec.Modbus.Endpoint)
		return !parsed.Module("drive").OutOfServiceUntil.IsZero()
	}
	p.put(unit, module, dosing)
	require.False(t, outOfService())

	// The previous plan stays, because the IOModule names another device.
	in := next(module, func(m *v1alpha1.IOModule) { m.Spec.Modbus.Endpoint = "tcp://192.0.2.2" })
	out := in.DeepCopy()
	until := metav1.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	out.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideOutOfService, Until: until}}
	for i, version := range []*v1alpha1.IOModule{out, in, out} {
		p.put(version)
		assert.Equal(t, version == out, outOfService(), i)
	}
	p.remove(out)
	assert.False(t, outOfService(), "the IOModule is deleted")
}

// Req: S-12, A-13
func TestTooLargeConfigStillEndsOutOfService(t *testing.T) {
	p := newPlant(t)
	module := modbusModule("flow", "tcp://192.0.2.1", 0)
	until := metav1.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	module.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideOutOfService, Until: until}}
	small := controlModule("inlet", "mixer", "flow")
	p.put(unitNamed("mixer"), module, small)
	p.settle("mixer")
	require.Contains(t, p.config("mixer"), "outOfServiceUntil")

	p.put(withHugeTags(small), next(module, func(m *v1alpha1.IOModule) { m.Status.TimedOverrides = nil }))
	p.settle("mixer")
	assert.NotContains(t, p.config("mixer"), "outOfServiceUntil")
	condition, _ := p.deployed("mixer")
	assert.Equal(t, "False ConfigTooLarge", condition)
}

// Req: S-22
func TestRuntimeLearnsWhichDevicesAreOnlyMonitored(t *testing.T) {
	p := newPlant(t)
	energy := controlModule("energy", "mixer", "drive", "meter")
	energy.Spec.MonitorOnly = true
	p.put(unitNamed("mixer"), controlModule("dosing", "mixer", "drive"), energy)
	p.put(modbusModule("drive", "tcp://192.0.2.1", 0), modbusModule("meter", "tcp://192.0.2.2", 0))
	p.settle("mixer")
	parsed, err := runtimeconfig.Parse([]byte(p.config("mixer")))
	require.NoError(t, err)
	assert.False(t, parsed.Module("drive").MonitorOnly)
	assert.True(t, parsed.Module("meter").MonitorOnly)
}
