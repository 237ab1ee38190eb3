package scenario

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Manifests returns the objects of a plant whose devices have been started.
func (p Plant) Manifests(started []history.Device) []history.Object {
	var objects []history.Object
	declared := map[string]bool{}
	for _, unit := range p.Units {
		name := metav1.ObjectMeta{Namespace: unit.Namespace, Name: unit.Name}
		spec := unit.spec()
		spec.Publish = unit.Publish.DeepCopy()
		objects = append(objects, &v1alpha1.Unit{ObjectMeta: name, Spec: spec})
		for i, device := range started {
			if !declared[unit.Namespace] {
				objects = append(objects, p.module(unit.Namespace, i, device)...)
			}
			objects = append(objects, p.controlModule(unit, i, device))
		}
		declared[unit.Namespace] = true
	}
	if p.SlowLink {
		declareSlowLink(objects)
	}
	if p.UnitLast {
		return append(objects[1:], objects[0])
	}
	return objects
}

// module returns the IOModule of a device, after its DeviceProfile if it has one.
func (p Plant) module(namespace string, index int, device history.Device) []history.Object {
	module := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: moduleName(index)}, Spec: *device.Spec.DeepCopy(),
	}
	var channels []v1alpha1.Channel
	for point, address := range device.Addresses {
		channel := v1alpha1.Channel{
			Name: channelName(point), Address: address, DataType: device.Points[point], Access: v1alpha1.AccessReadWrite,
		}
		channels = append(channels, channel)
	}
	if p.FaultTime > 0 {
		module.Spec.FaultTime = duration(p.FaultTime)
	}
	if point := p.Devices[index].Heartbeat; point != nil {
		beat := channels[*point]
		module.Spec.Heartbeat = &v1alpha1.DeviceHeartbeat{Channel: beat.Name}
		if p.Devices[index].Declared == InTags {
			module.Spec.Heartbeat = &v1alpha1.DeviceHeartbeat{Address: beat.Address, DataType: beat.DataType}
		}
	}
	switch p.Devices[index].Declared {
	case InModule:
		module.Spec.Channels = channels
	case InProfile:
		profile := &v1alpha1.DeviceProfile{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprint("profile", index)},
			Spec:       v1alpha1.DeviceProfileSpec{Protocol: device.Protocol, Channels: channels},
		}
		if module.Spec.Modbus != nil {
			profile.Spec.Modbus = &v1alpha1.ModbusSettings{WordOrder: module.Spec.Modbus.WordOrder}
		}
		module.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: profile.Name}
		return []history.Object{profile, module}
	}
	return []history.Object{module}
}

func (p Plant) controlModule(unit Unit, index int, device history.Device) *v1alpha1.ControlModule {
	module := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: unit.Namespace, Name: controlModuleName(unit, index)}}
	module.Spec.UnitRef.Name = unit.Name
	module.Spec.MonitorOnly = p.Devices[index].MonitorOnly
	for _, tag := range unit.allTags() {
		if tag.Device != index {
			continue
		}
		declared := v1alpha1.Tag{
			Name:         tag.Name,
			IOModuleRef:  v1alpha1.IOModuleReference{Name: moduleName(index)},
			Access:       tag.Access,
			Period:       &scalar.Duration{Duration: tag.Period},
			OnDifference: tag.OnDifference,
			Role:         tag.Role,
			Alarm:        tag.Alarm.DeepCopy(),
		}
		if tag.RefreshPeriod > 0 {
			declared.RefreshPeriod = duration(tag.RefreshPeriod)
		}
		if tag.Pulse > 0 {
			declared.Pulse = duration(tag.Pulse)
		}
		if tag.Name == limitTag {
			declared.Range = &v1alpha1.ValueRange{Low: new(0.0), High: new(100.0)}
		}
		if p.Equipment != nil && slices.Contains([]string{levelTag, meterTag, flowTag}, tag.Name) {
			p.declareSensor(&declared, index)
		}
		if p.Devices[index].Declared == InTags {
			declared.Address = device.Addresses[tag.Point]
			declared.DataType = device.Points[tag.Point]
		} else {
			declared.Channel = channelName(tag.Point)
		}
		if tag.Access != v1alpha1.AccessRead && slices.Contains(unit.Tags, tag) {
			declared.SafeValue = new(p.text(tag, tag.Point))
		}
		module.Spec.Tags = append(module.Spec.Tags, declared)
	}
	return module
}

// declareSensor declares how a dead sensor shows. The same rules apply to each way. The random delay of the device chooses between two.
func (p Plant) declareSensor(tag *v1alpha1.Tag, device int) {
	// A counter cannot have validRange.
	counts := tag.Name == meterTag
	switch vessel := p.Equipment.Vessel; {
	case counts && vessel != nil && vessel.Pulses > 0:
		// It passes through all values, so none can mean "no value".
		tag.Scaling = &v1alpha1.Scaling{Factor: new(1 / vessel.Pulses)}
	case !counts && p.OnlyRanges:
		tag.Range = &v1alpha1.ValueRange{Low: new(0.0), High: new(100.0)}
	case counts || p.Devices[device].Delay > 2*time.Millisecond:
		tag.NoValue = []string{strconv.Itoa(devices.NoValue)}
	default:
		tag.ValidRange = &v1alpha1.ValueRange{Low: new(-100.0)}
	}
}

// SetSafeValues puts the outputs of new devices at rest, as START requires.
func (p Plant) SetSafeValues(started []*devices.Device) {
	for _, unit := range p.Units {
		for _, tag := range unit.Tags {
			startsAtRest := tag.Point == 0 || p.Devices[tag.Device].Points[tag.Point] == v1alpha1.DataTypeBool
			if tag.Access == v1alpha1.AccessReadWrite && !startsAtRest {
				started[tag.Device].Set(tag.Point, float64(tag.Point))
			}
		}
	}
}

// text returns a number as the value of a tag. A bool is true for users' values and false for safe values.
func (p Plant) text(tag Tag, value int) string {
	if p.Devices[tag.Device].Points[tag.Point] == v1alpha1.DataTypeBool {
		return strconv.FormatBool(value >= history.FirstUserValue)
	}
	return strconv.Itoa(value)
}

func moduleName(device int) string { return fmt.Sprint("device", device) }
func channelName(point int) string { return fmt.Sprint("point", point) }

func controlModuleName(unit Unit, device int) string { return unit.Name + "-" + moduleName(device) }
