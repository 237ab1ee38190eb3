package unit

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: P-14, P-16b
func TestInvalidTagRefusesStart(t *testing.T) {
	for _, tc := range []struct {
		name     string
		reason   string
		override bool
		state    isa88.State
		outcome  v1alpha1.CommandOutcome
	}{
		{"invalid tag", v1alpha1.ReasonTagInvalid, false, isa88.Idle, v1alpha1.CommandRefused},
		{"invalid tag with an override", v1alpha1.ReasonTagInvalid, true, isa88.Running, v1alpha1.CommandDone},
		{"all tags valid", v1alpha1.ReasonResolved, false, isa88.Running, v1alpha1.CommandDone},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.module("flow", v1alpha1.ModuleOnline)
				p.unit("mixer", isa88.Idle, "flow")
				stored, err := p.fake.Tracker().Get(moduleOfTags, ns, "mixer")
				require.NoError(t, err)
				tags := stored.(*v1alpha1.ControlModule).DeepCopy()
				tags.Status.Conditions = []metav1.Condition{{
					Type: v1alpha1.ConditionReferencesResolved, Reason: tc.reason, Message: "no such register",
				}}
				p.mu.Lock()
				p.put(moduleOfTags, tags)
				p.mu.Unlock()
				p.lead()
				p.want("mixer", isa88.Idle)
				p.send("mixer", v1alpha1.CommandStart, tc.override)
				c := p.want("mixer", tc.state).Status.LastCommand
				assert.Equal(t, tc.outcome, c.Outcome)
				assert.Equal(t, tc.reason == v1alpha1.ReasonTagInvalid, strings.Contains(c.Message, "no such register"))
			})
		})
	}
}

// Req: S-08, F-05
func TestSharedOutputRefusesStart(t *testing.T) {
	for name, address := range map[string]string{"address": "x", "channel of a profile": ""} {
		t.Run(name, func(t *testing.T) { sharedOutputRefusesStart(t, address) })
	}
}

// sharedOutputRefusesStart has two Units whose tags write an address, or the channel of a profile if it is empty.
func sharedOutputRefusesStart(t *testing.T, address string) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		channel := ""
		if address == "" {
			channel = "speed"
			p.store(v1alpha1.SchemeGroupVersion.WithResource("deviceprofiles"), &v1alpha1.DeviceProfile{
				ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "drive"},
				Spec: v1alpha1.DeviceProfileSpec{
					Protocol: v1alpha1.ProtocolModbus, Channels: []v1alpha1.Channel{
						{Name: channel, Address: "holding:1", DataType: "uint16"},
					},
				},
			})
			stored, err := p.fake.Tracker().Get(moduleResource, ns, "flow")
			require.NoError(t, err)
			module := stored.(*v1alpha1.IOModule).DeepCopy()
			module.Spec = v1alpha1.IOModuleSpec{
				Protocol:   v1alpha1.ProtocolModbus,
				ProfileRef: &v1alpha1.DeviceProfileReference{Name: "drive"},
				Modbus:     &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.1"},
			}
			p.store(moduleResource, module)
		}
		units := []string{"mixer", "press"}
		for _, name := range units {
			p.unit(name, isa88.Idle)
			c := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}}
			c.Spec.UnitRef.Name = name
			c.Spec.Tags = []v1alpha1.Tag{{
				Name:        "speed",
				IOModuleRef: v1alpha1.IOModuleReference{Name: "flow"},
				Address:     address,
				Channel:     channel,
				Access:      v1alpha1.AccessReadWrite,
			}}
			p.store(moduleOfTags, c)
		}
		p.lead()
		for _, name := range units {
			p.want(name, isa88.Idle)
			p.send(name, v1alpha1.CommandStart, false)
			c := p.want(name, isa88.Idle).Status.LastCommand
			assert.Equal(t, v1alpha1.CommandRefused, c.Outcome, name)
			assert.Contains(t, c.Message, "tag press/speed writes the same output as tag mixer/speed", name)
		}
	})
}

// Req: A-14
func TestStoredUnsafeLogicBlocksStartUntilCorrected(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("mixer", isa88.Idle)
		meter := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "mixer"}}
		meter.Spec.UnitRef.Name = "mixer"
		meter.Spec.Tags = []v1alpha1.Tag{{
			Name: "total", IOModuleRef: v1alpha1.IOModuleReference{Name: "flow"}, Address: "input:0", DataType: "uint16",
			EngineeringUnit: "m3",
		}}
		p.store(moduleOfTags, meter)
		unit := p.get("mixer").DeepCopy()
		unit.Spec.Parameters = []v1alpha1.UnitParameter{{Name: "size", Default: new(60.0), EngineeringUnit: "l"}}
		unit.Spec.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: v1alpha1.TagCondition{Tag: "mixer/total", AboveParameter: "size"}}
		p.store(v1alpha1.SchemeGroupVersion.WithResource("units"), unit)
		p.lead()
		p.want("mixer", isa88.Idle)
		p.send("mixer", v1alpha1.CommandStart, true)
		refused := p.want("mixer", isa88.Idle).Status.LastCommand
		assert.Equal(t, v1alpha1.CommandRefused, refused.Outcome)
		assert.True(t, hasBlocker(refused.Blockers, v1alpha1.ReasonLogicUnsafe))
		assert.False(t, hasBlocker(refused.Blockers, v1alpha1.ReasonLogicInvalid))

		meter = meter.DeepCopy()
		meter.Generation++
		meter.Spec.Tags[0].EngineeringUnit = "l"
		p.store(moduleOfTags, meter)
		time.Sleep(2 * blockerPause)
		assert.False(t, hasBlocker(p.want("mixer", isa88.Idle).Status.Blockers, v1alpha1.ReasonLogicUnsafe))
	})
}

func hasBlocker(blockers []v1alpha1.UnitBlocker, reason string) bool {
	return slices.ContainsFunc(blockers, func(b v1alpha1.UnitBlocker) bool { return b.Reason == reason })
}
