package checker

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// plan is what the objects of a Unit mean at the devices. Random edits also make nonsense, so there are three levels of knowledge:
//
//   - A plain tag or IOModule has only settings that certainly work. All promises apply.
//   - For other tags and IOModules in the plan, only point and device are known. The product may fail, but must not report success.
//   - Tags whose point or raw value is unknown are not in the plan.
type plan struct {
	modules []*module
	// tags and outputs are in the declared order. Outputs are the tags with a safe value.
	tags, outputs []*tag
	// inNamespace has the tags of all ControlModules, also of those without a Unit or an IOModule.
	inNamespace []v1alpha1.Tag
	// complete means that the plan explains all writes, and plain that the Unit and all its tags are plain.
	complete, plain bool
	logic
}

type module struct {
	name     string
	device   int
	spec     *v1alpha1.IOModuleSpec
	channels []v1alpha1.Channel
	plain    bool
	// holds is false if only ControlModules with monitorOnly use the device.
	holds bool
	// tags and outputs are the numbers of the Unit's tags and outputs at this device.
	tags, outputs int
	// rewrites is the number of these outputs that need a read before their write.
	rewrites int
	// neighbours is the number of other devices on its line.
	neighbours   int
	outOfService overrides
}

// devicePoint is a point of a device.
type devicePoint struct{ device, point int }

type tag struct {
	devicePoint
	name   string
	spec   v1alpha1.Tag
	module *module
	// hold is the raw safe value.
	hold  float64
	plain bool
	// monitorOnly is that of its ControlModule.
	monitorOnly bool
	// group has the points that are read and written with this one, or none.
	group []int
}

func (t *tag) String() string { return t.name }
func (t *tag) readable() bool { return t.spec.Access != v1alpha1.AccessWrite }

func (t *tag) isEvent() bool {
	return t.spec.Role == v1alpha1.TagRoleCommand || t.spec.Role == v1alpha1.TagRoleTrigger
}

// rewritten reports whether an output is written again after a difference, if its device is in service.
func (t *tag) rewritten() bool {
	return cmp.Or(t.spec.OnDifference, v1alpha1.DifferenceRewrite) == v1alpha1.DifferenceRewrite
}

// raw converts a value in engineering units. It returns NaN if the result is not exact in every type of point.
func (t *tag) raw(text string) float64 {
	if t.spec.DataType == v1alpha1.DataTypeBool {
		text = map[string]string{"false": "0", "true": "1"}[text]
	}
	value, err := strconv.ParseFloat(text, 64)
	if scaling := t.spec.Scaling; scaling != nil {
		value = (value - ptr.Deref(scaling.Offset, 0)) / ptr.Deref(scaling.Factor, 1)
	}
	if err != nil || value != math.Trunc(value) {
		return math.NaN()
	}
	return value
}

func (m *moment) planOf(u *v1alpha1.Unit) *plan {
	p := &plan{complete: true}
	p.plain = hasOnly(u.Spec,
		"UnknownHoldAfter", "Metrics", "KeyValues", "Interlocks", "CompleteWhen", "Sequences", "Publish", "Parameters", "HoldPriority")
	for _, controlModule := range objectsOf[*v1alpha1.ControlModule](m, u.Namespace) {
		p.inNamespace = append(p.inNamespace, controlModule.Spec.Tags...)
		if controlModule.Spec.UnitRef.Name != u.Name {
			continue
		}
		p.complete = p.complete && hasOnly(controlModule.Spec, "UnitRef", "Tags", "MonitorOnly")
		for _, spec := range controlModule.Spec.Tags {
			t := &tag{name: controlModule.Name + "/" + spec.Name, spec: spec, module: m.require(p, u.Namespace, spec.IOModuleRef.Name)}
			t.monitorOnly = controlModule.Spec.MonitorOnly
			if t.module != nil && !t.monitorOnly {
				t.module.holds = true
			}
			if t.module == nil || !t.locate(&m.Devices[t.module.device]) {
				p.complete = false
				continue
			}
			p.add(t)
		}
	}
	m.addLogic(p, u)
	p.plain = p.plain && p.complete
	return p
}

func (p *plan) add(t *tag) {
	p.tags = append(p.tags, t)
	t.module.tags++
	p.plain = p.plain && t.plain
	// Only the rules for a process count stop commands and the ends of pulses.
	p.complete = p.complete && !t.isEvent()
	if t.spec.SafeValue != nil {
		p.plain = p.plain && p.outputAt(t.devicePoint) == nil
		p.outputs = append(p.outputs, t)
		t.module.outputs++
		if t.group != nil {
			t.module.rewrites++
		}
	}
}

func (p *plan) outputAt(at devicePoint) *tag {
	return find(p.outputs, func(t *tag) bool { return t.devicePoint == at })
}

// locate finds the point and the raw safe value of a tag, and reports whether both are known.
func (t *tag) locate(device *history.Device) bool {
	isWatchdog := t.spec.Role == v1alpha1.TagRoleWatchdog
	t.plain = t.module.plain && !isWatchdog && hasOnly(t.spec, "Name", "IOModuleRef", "Address", "Channel", "DataType", "Access",
		"Period", "EngineeringUnit", "SafeValue", "Alarm", "OnDifference", "Role", "RefreshPeriod")
	channel := find(t.module.channels, func(c v1alpha1.Channel) bool { return c.Name == t.spec.Channel || c.Address == t.spec.Address })
	if channel.Name != "" {
		t.plain = t.plain && channel.Access == v1alpha1.AccessReadWrite && cmp.Or(t.spec.DataType, channel.DataType) == channel.DataType
		t.spec.Address = channel.Address
		t.spec.DataType = cmp.Or(t.spec.DataType, channel.DataType)
		t.spec.Scaling = cmp.Or(t.spec.Scaling, channel.Scaling)
	}
	t.devicePoint = devicePoint{t.module.device, slices.Index(device.Addresses, t.spec.Address)}
	if t.point >= 0 {
		t.group = device.Rewritten(t.point)
		t.plain = t.plain && (t.group == nil || t.readable()) && t.fitsFallback(device)
	}
	if t.spec.SafeValue != nil {
		t.hold = t.raw(*t.spec.SafeValue)
	}
	otherEncoding := cmp.Or(t.spec.WordOrder, channel.WordOrder) != "" || cmp.Or(t.spec.ScaleFrom, channel.ScaleFrom) != "" ||
		cmp.Or(t.spec.Count, channel.Count) != nil
	return t.point >= 0 && t.spec.DataType == device.Points[t.point] && !otherEncoding && !math.IsNaN(t.hold) && !isWatchdog
}

// require adds an IOModule to a plan. It returns nil if the IOModule's device or encoding is unknown.
func (m *moment) require(p *plan, namespace, name string) *module {
	if known := find(p.modules, func(known *module) bool { return known.name == name }); known != nil {
		return known
	}
	object := named[*v1alpha1.IOModule](m, namespace, name)
	if object == nil {
		return nil
	}
	spec := &object.Spec
	added := &module{name: name, spec: spec, channels: spec.Channels}
	added.outOfService = m.overridesOf(object, v1alpha1.OverrideOutOfService, "")
	added.device = slices.IndexFunc(m.Devices, func(d history.Device) bool { return targetOf(&d.Spec) == targetOf(spec) })
	if spec.ProfileRef != nil {
		profile := named[*v1alpha1.DeviceProfile](m, namespace, spec.ProfileRef.Name)
		if profile == nil || !addsOnlyChannels(&profile.Spec, spec.Protocol) {
			return nil
		}
		added.channels = slices.Concat(spec.Channels, profile.Spec.Channels)
	}
	if added.device < 0 {
		return nil
	}
	for other := range m.Devices {
		if other != added.device && m.sameLine(other, added.device) {
			added.neighbours++
		}
	}
	added.plain = added.isPlain(&m.Devices[added.device])
	p.modules = append(p.modules, added)
	return added
}

func (m *module) isPlain(device *history.Device) bool {
	for _, channel := range m.channels {
		point := slices.Index(device.Addresses, channel.Address)
		isPlain := hasOnly(channel, "Name", "Address", "DataType", "Access", "EngineeringUnit")
		if point < 0 || channel.DataType != device.Points[point] || !isPlain {
			return false
		}
		if channel.Access == v1alpha1.AccessWrite && device.Rewritten(point) != nil {
			return false
		}
	}
	working := &v1alpha1.IOModule{Spec: *device.Spec.DeepCopy()}
	v1alpha1.SetObjectDefaults_IOModule(working)
	working.Spec.Channels = m.spec.Channels
	working.Spec.ProfileRef = m.spec.ProfileRef
	working.Spec.Probe = m.spec.Probe
	working.Spec.FaultTime = m.spec.FaultTime
	return reflect.DeepEqual(&working.Spec, m.spec) && m.spec.Probe.Timeout.Duration >= time.Second
}

// addsOnlyChannels reports whether a profile leaves the known settings of a device as they are. An IOModule has its own word order.
func addsOnlyChannels(profile *v1alpha1.DeviceProfileSpec, protocol v1alpha1.Protocol) bool {
	if profile.Modbus != nil && !hasOnly(*profile.Modbus, "WordOrder") {
		return false
	}
	return profile.Protocol == protocol && hasOnly(*profile, "Protocol", "Devices", "Channels", "Modbus")
}

// targetOf returns the settings that select a device and the meaning of its addresses.
func targetOf(spec *v1alpha1.IOModuleSpec) string {
	var target string
	switch {
	case spec.Modbus != nil:
		target = fmt.Sprintln(spec.Modbus.Endpoint, *spec.Modbus.UnitID, spec.Modbus.WordOrder, spec.Modbus.Addressing,
			spec.Modbus.WriteBlocks)
	case spec.OPCUA != nil:
		target = spec.OPCUA.Endpoint
	case spec.Ethernetip != nil:
		target = fmt.Sprintln(spec.Ethernetip.Endpoint, spec.Ethernetip.Path)
	case spec.S7 != nil:
		s7 := spec.S7
		target = fmt.Sprintln(s7.Endpoint, ptr.Deref(s7.Rack, 0), ptr.Deref(s7.Slot, 1), s7.LocalTSAP, s7.RemoteTSAP)
	}
	return strings.Replace(target, "localhost", "127.0.0.1", 1)
}

// hasOnly reports whether no other fields of a struct are set. So a new field is not plain until it is listed.
func hasOnly(object any, names ...string) bool {
	for field, value := range reflect.ValueOf(object).Fields() {
		if !value.IsZero() && !slices.Contains(names, field.Name) {
			return false
		}
	}
	return true
}

// objectsOf returns the objects of one kind in a namespace, sorted by name.
func objectsOf[T history.Object](m *moment, namespace string) (objects []T) {
	for _, name := range slices.Sorted(maps.Keys(m.objects)) {
		if object, ok := m.objects[name].(T); ok && object.GetNamespace() == namespace {
			objects = append(objects, object)
		}
	}
	return objects
}

func named[T history.Object](m *moment, namespace, name string) T {
	return find(objectsOf[T](m, namespace), func(object T) bool { return object.GetName() == name })
}

// find returns the first matching item, or the zero value.
func find[T any](items []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(items, matches); i >= 0 {
		return items[i]
	}
	return found
}
