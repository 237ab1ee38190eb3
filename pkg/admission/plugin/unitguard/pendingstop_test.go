package unitguard

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// drive is a device with its ControlModule, profile and Controller, which all have its name.
type drive struct {
	tags       *physical.ControlModule
	module     *physical.IOModule
	profile    *physical.DeviceProfile
	controller *physical.Controller
}

// The positions of the tags of a drive.
const (
	speedTag = iota
	levelTag
	stopTag
	limitTag
)

func newDrive(name string, host int) drive {
	d := drive{
		tags: storedControlModule(), module: storedIOModule(),
		profile: &physical.DeviceProfile{ObjectMeta: objectMeta(name)}, controller: &physical.Controller{ObjectMeta: objectMeta(name)},
	}
	d.tags.Name = name
	d.tags.Spec.Tags = append(d.tags.Spec.Tags,
		physical.Tag{Name: "stop", Address: "holding:3", DataType: "uint16", Access: physical.AccessWrite, Role: physical.TagRoleCommand},
		physical.Tag{Name: "limit", Address: "holding:4", DataType: "uint16", Access: physical.AccessWrite, Role: physical.TagRoleSetpoint})
	for i := range d.tags.Spec.Tags {
		d.tags.Spec.Tags[i].IOModuleRef.Name = name
	}
	d.module.Name = name
	d.module.Spec.Modbus.Endpoint = fmt.Sprint("tcp://192.0.2.", host)
	d.module.Spec.ProfileRef = &physical.DeviceProfileReference{Name: name}
	d.module.Spec.ControllerRef = &physical.ControllerReference{Name: name}
	d.module.Spec.AllowedIdentities = []physical.DeviceIdentity{{Product: "spare"}}
	d.profile.Spec.Protocol = physical.ProtocolModbus
	d.profile.Spec.Channels = []physical.Channel{{Name: "hours", Address: "input:0", DataType: "uint16"}}
	return d
}

// twoDrives returns a Unit that stops a pump and a fan. The pump has a pending stop, unless stop is empty.
func twoDrives(state physical.UnitState, stop physical.PendingStopState) (unit *physical.Unit, pump, fan drive, p *unitPlant) {
	pump = newDrive("pump", 1)
	fan = newDrive("fan", 2)
	unit = storedUnit(state)
	unit.Spec.Sequences = &physical.Sequences{Stop: []physical.Step{
		{Write: &physical.WriteStep{Tag: "pump/stop", Value: "1"}}, {Write: &physical.WriteStep{Tag: "fan/stop", Value: "1"}},
	}}
	unit.Status.OutOfService = []physical.DeviceOutOfService{{Name: "fan"}, {Name: "pump", PendingStop: stop}}
	p = &unitPlant{objects: []runtime.Object{unit}, reviewer: reviewer{may: []string{""}}, live: site(false)}
	for _, d := range []drive{pump, fan} {
		p.objects = append(p.objects, d.controller, d.profile, d.module, d.tags)
	}
	return unit, pump, fan, p
}

// editsOf returns the edits that remove or redirect the stop of a drive, and other edits.
func editsOf(unit *physical.Unit, d drive) (ofStop, others []write) {
	tags := func(name string, edit func(*physical.ControlModuleSpec)) write {
		return write{name: name, stored: d.tags, updated: changed(d.tags, func(c *physical.ControlModule) { edit(&c.Spec) })}
	}
	remove := func(name string, i int) write {
		return tags(name, func(s *physical.ControlModuleSpec) { s.Tags = slices.Delete(s.Tags, i, i+1) })
	}
	module := func(name string, edit func(*physical.IOModuleSpec)) write {
		return write{name: name, stored: d.module, updated: changed(d.module, func(m *physical.IOModule) { edit(&m.Spec) })}
	}
	steps := func(name string, edit func(s *physical.Sequences, i int)) write {
		i := slices.IndexFunc(unit.Spec.Sequences.Stop, func(s physical.Step) bool { return s.Write.Tag == d.tags.Name+"/stop" })
		return write{name: name, stored: unit, updated: changed(unit, func(u *physical.Unit) { edit(u.Spec.Sequences, i) })}
	}
	ofStop = []write{
		{name: "delete the ControlModule", stored: d.tags},
		{name: "delete the IOModule", stored: d.module},
		{name: "delete the profile", stored: d.profile},
		{name: "delete the Controller", stored: d.controller},
		remove("remove the Output", speedTag),
		remove("remove the Command", stopTag),
		tags("move to another Unit", func(s *physical.ControlModuleSpec) { s.UnitRef.Name = "other" }),
		tags("remove the safe value", func(s *physical.ControlModuleSpec) { s.Tags[speedTag].SafeValue = nil }),
		tags("another safe value", func(s *physical.ControlModuleSpec) { s.Tags[speedTag].SafeValue = new("1") }),
		tags("a further safe value", func(s *physical.ControlModuleSpec) { s.Tags[limitTag].SafeValue = new("1") }),
		tags("another address of the Output", func(s *physical.ControlModuleSpec) { s.Tags[speedTag].Address = "holding:9" }),
		tags("another address of the Command", func(s *physical.ControlModuleSpec) { s.Tags[stopTag].Address = "holding:9" }),
		tags("another device", func(s *physical.ControlModuleSpec) { s.Tags[speedTag].IOModuleRef.Name = "spare" }),
		module("another endpoint", func(s *physical.IOModuleSpec) { s.Modbus.Endpoint = "tcp://192.0.2.9" }),
		module("another unit ID", func(s *physical.IOModuleSpec) { s.Modbus.UnitID = new(int32(9)) }),
		module("a missing profile", func(s *physical.IOModuleSpec) { s.ProfileRef.Name = "missing" }),
		module("another framing", func(s *physical.IOModuleSpec) { s.Modbus.Framing = physical.ModbusFramingRTU }),
		module("a shorter timeout", func(s *physical.IOModuleSpec) { s.Probe.Timeout.Duration /= 2 }),
		module("no Controller", func(s *physical.IOModuleSpec) { s.ControllerRef = nil }),
		module("no allowed identity", func(s *physical.IOModuleSpec) { s.AllowedIdentities = nil }),
		{name: "another write function", stored: d.profile, updated: changed(d.profile, func(p *physical.DeviceProfile) {
			p.Spec.Modbus = &physical.ModbusSettings{RegisterWriteFunction: new(int32(6))}
		})},
		{name: "another node", stored: d.controller, updated: changed(d.controller, func(c *physical.Controller) {
			c.Spec.NodeName = "far"
		})},
		steps("remove the step", func(s *physical.Sequences, i int) { s.Stop = slices.Delete(s.Stop, i, i+1) }),
		steps("another value of the step", func(s *physical.Sequences, i int) { s.Stop[i].Write.Value = "2" }),
		steps("keep the step only in abort", func(s *physical.Sequences, i int) {
			s.Abort = slices.Clone(s.Stop)
			s.Stop = slices.Delete(s.Stop, i, i+1)
		}),
	}
	others = []write{
		remove("remove a sensor", levelTag),
		remove("remove a Setpoint", limitTag),
		tags("another period", func(s *physical.ControlModuleSpec) { s.Tags[speedTag].Period.Duration *= 2 }),
		module("accept a replacement", func(s *physical.IOModuleSpec) {
			s.AllowedIdentities = append(s.AllowedIdentities, physical.DeviceIdentity{Product: "replacement"})
		}),
		module("a longer timeout", func(s *physical.IOModuleSpec) { s.Probe.Timeout.Duration *= 2 }),
		steps("a start sequence", func(s *physical.Sequences, i int) { s.Start = []physical.Step{s.Stop[i]} }),
		{name: "another channel", stored: d.profile, updated: changed(d.profile, func(p *physical.DeviceProfile) {
			p.Spec.Channels[0].Address = "input:9"
		})},
	}
	return ofStop, others
}

// The user is a GitOps tool, which has all permissions.
//
// Req: A-13
func TestDroppingPendingStopNeedsUnlock(t *testing.T) {
	states := []physical.UnitState{
		physical.UnitIdle, physical.UnitStopped, physical.UnitAborted, physical.UnitComplete, physical.UnitRunning,
	}
	for _, state := range states {
		for _, stop := range []physical.PendingStopState{physical.PendingStopPending, physical.PendingStopOverdue} {
			unit, pump, _, p := twoDrives(state, stop)
			ofStop, _ := editsOf(unit, pump)
			moved := changed(unit, func(u *physical.Unit) { u.Spec.NodeSelector = map[string]string{"hall": "far"} })
			ofStop = append(ofStop, write{name: "another node selector", stored: unit, updated: moved})
			for _, w := range append(ofStop, write{name: "delete the Unit", stored: unit}) {
				p.overrides = nil
				err := p.write(t, w.stored, w.updated, "flux", true)
				assert.ErrorContains(t, err, "needs an unlock", "%s, %s: %s", state, stop, w.name)
				p.overrides = unlocks("flux", time.Hour, "mixer")
				p.warnings = nil
				assert.NoError(t, p.write(t, w.stored, w.updated, "flux", true), "%s, %s: %s", state, stop, w.name)
				assert.NotEmpty(t, p.warnings, "%s, %s: %s", state, stop, w.name)
			}
		}
	}
}

// Req: A-13
func TestPendingStopLocksNoOtherEdit(t *testing.T) {
	unit, pump, fan, p := twoDrives(physical.UnitIdle, physical.PendingStopPending)
	_, ofPump := editsOf(unit, pump)
	stopOfFan, ofFan := editsOf(unit, fan)
	for _, w := range slices.Concat(ofPump, stopOfFan, ofFan) {
		assert.NoError(t, p.write(t, w.stored, w.updated, "flux", true), "%s of %s", w.name, w.stored.(metav1.Object).GetName())
	}

	unit, pump, _, p = twoDrives(physical.UnitIdle, "")
	delivered, _ := editsOf(unit, pump)
	for _, w := range append(delivered, write{name: "delete the Unit", stored: unit}) {
		assert.NoError(t, p.write(t, w.stored, w.updated, "flux", true), "%s, after the delivery", w.name)
	}
}

// Req: A-13
func TestPendingStopDoesNotBlockBegunDeletions(t *testing.T) {
	unit, pump, _, p := twoDrives(physical.UnitIdle, physical.PendingStopPending)
	require.EqualValues(t, http.StatusForbidden, admissiontest.Code(p.write(t, pump.tags, nil, "flux", true)))
	p.live = site(true)
	assert.NoError(t, p.write(t, unit, nil, "flux", true), "in a terminating namespace")
	p.live = site(false)
	unit.DeletionTimestamp = &metav1.Time{}
	assert.NoError(t, p.write(t, pump.tags, nil, "flux", true), "with its Unit")
}

func TestRefusalNamesThePendingStop(t *testing.T) {
	unit, pump, _, p := twoDrives(physical.UnitIdle, physical.PendingStopPending)
	for _, object := range []runtime.Object{unit, pump.module} {
		golden.Record(t, fmt.Sprint(p.write(t, object, nil, "flux", true)))
	}
	serial := changed(pump.module, func(m *physical.IOModule) { m.Spec.Modbus.Framing = physical.ModbusFramingRTU })
	golden.Record(t, fmt.Sprint(p.write(t, pump.module, serial, "flux", true)))
}
