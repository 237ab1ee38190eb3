package effective

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// machine describes a Unit. Steps and conditions are texts such as "command=2 button=true". stops is for hold, stop and abort.
type machine struct{ start, restart, stops, hold, safeWhen string }

func (m machine) errors() []string {
	steps := func(text string) (steps []v1alpha1.Step) {
		for step := range strings.FieldsSeq(text) {
			tag, value, _ := strings.Cut(step, "=")
			steps = append(steps, v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: "tank/" + tag, Value: value}})
		}
		return steps
	}
	v := newVessel(v1alpha1.UnitSpec{Sequences: &v1alpha1.Sequences{
		Start: steps(m.start), Restart: steps(m.restart), Hold: steps(m.stops + m.hold), Stop: steps(m.stops), Abort: steps(m.stops),
	}})
	for _, step := range steps(m.safeWhen) {
		v.unit.SafeWhen = append(v.unit.SafeWhen, v1alpha1.TagCondition{Tag: step.Write.Tag, In: strings.Split(step.Write.Value, ",")})
	}
	add := func(name, module, address string, access v1alpha1.Access, holdValue *string) {
		v.tank.Spec.Tags = append(v.tank.Spec.Tags, v1alpha1.Tag{
			Name: name, IOModuleRef: v1alpha1.IOModuleReference{Name: module}, Address: address, Access: access, HoldValue: holdValue,
		})
	}
	add("echo", "plc", "holding:2", v1alpha1.AccessRead, nil)
	add("relay", "plc", "coil:1", v1alpha1.AccessReadWrite, nil)
	add("pump", "drive", "coil:1", v1alpha1.AccessReadWrite, new("false"))
	add("speed", "drive", "holding:1", v1alpha1.AccessReadWrite, nil)
	add("ramp", "same-drive", "holding:2", v1alpha1.AccessReadWrite, nil)
	add("heater", "drive", "coil:2", v1alpha1.AccessReadWrite, nil)
	add("untyped", "server", "ns=2;s=On", v1alpha1.AccessReadWrite, nil)
	add("valve", "server", "ns=2;s=Valve", v1alpha1.AccessReadWrite, new("0"))
	v.tank.Spec.Tags[2].Access = v1alpha1.AccessReadWrite
	v.tank.Spec.Tags[3].Access = v1alpha1.AccessReadWrite
	specs := map[string]*v1alpha1.IOModuleSpec{
		"plc": v.plc, "drive": new(modbusAt("tcp://192.0.2.2")), "same-drive": new(modbusAt("tcp://192.0.2.2:502")),
		"server": new(opcuaAt("opc.tcp://192.0.2.3")),
	}
	config := v.config()
	return Messages(config.CheckReferences(config.Logic.References(), func(name string) *v1alpha1.IOModuleSpec { return specs[name] }))
}

// Req: E-05, E-07
func TestUnitMustStopWhatItStarts(t *testing.T) {
	starts := func(steps string) machine { return machine{start: steps, restart: "pump=true"} }
	stops := func(steps, safeWhen string) machine {
		return machine{start: "command=2", restart: "command=5", stops: steps, safeWhen: safeWhen}
	}
	const readsBack = "spec.safeWhen: Forbidden: only reads back"
	for name, tc := range map[string]struct {
		machine
		want []string
	}{
		"hold values":            {machine{start: "pump=true", restart: "pump=true", hold: "pump=false"}, nil},
		"no restart":             {machine{start: "pump=true"}, []string{"spec.sequences.restart: Required"}},
		"command without a stop": {starts("command=2"), []string{`start[0].write.tag: Invalid value: "tank/command": is a command`}},
		"the same in restart":    {machine{restart: "command=2"}, []string{"restart[0].write.tag"}},
		"hold value at device":   {starts("speed=50 pump=true"), nil},
		"two modules, 1 device":  {starts("ramp=5"), nil},
		"bool left on":           {starts("heater=1"), []string{"stays on"}},
		"bool of the device":     {starts("untyped=true"), []string{"stays on"}},
		"pulse":                  {starts("heater=true heater=false"), nil},
		"on after a pulse":       {starts("heater=true heater=false heater=true"), []string{"start[2].write.tag"}},
		"off only in restart":    {machine{start: "heater=true", restart: "heater=false"}, []string{"stays on"}},
		"pulse without a stop":   {starts("relay=true relay=false"), []string{"nothing stops IOModule plc"}},
		"stop commands":          {stops("command=3", "in-level=2"), nil},
		"no safeWhen":            {stops("command=3", ""), []string{"spec.safeWhen: Required"}},
		"only in hold": {
			machine{hold: "command=4", safeWhen: "in-level=2"}, []string{"sequences.stop: Required", "sequences.abort: Required"},
		},
		"stop has a hold value": {
			machine{stops: "pump=false ", hold: "command=4", safeWhen: "in-level=2"}, []string{"sequences.stop", "sequences.abort"},
		},
		"unknown stop command":     {stops("comand=3", ""), []string{"hold[0]", "stop[0]", "abort[0]"}},
		"own feedback":             {stops("speed=0", "speed=0"), []string{readsBack}},
		"second tag at command":    {stops("command=3", "echo=3"), []string{readsBack}},
		"device changes the value": {stops("command=3", "echo=4"), nil},
		"only a hold value":        {stops("command=3", "pump=0"), []string{readsBack}},
		"one real feedback":        {stops("speed=0", "speed=0 in-level=2"), nil},
		"relay":                    {stops("relay=false", "relay=false"), nil},
		"relay and a command":      {stops("relay=false command=3", "relay=false"), []string{readsBack}},
		"one of two relays":        {stops("relay=false heater=false", "relay=false"), []string{readsBack}},
		"button":                   {stops("relay=true relay=false", "relay=false"), []string{readsBack}},
		"watchdog":                 {stops("command=3", "alive=1"), []string{"spec.safeWhen[0].tag"}},
		"parameter":                {stops("command=3", "size=1"), []string{"spec.safeWhen[0].tag"}},
		"both values of a bool":    {stops("command=3", "in-door=true,0"), []string{"is always true"}},
	} {
		have := tc.errors()
		if assert.Len(t, have, len(tc.want), name) {
			for i, want := range tc.want {
				assert.Contains(t, have[i], want, name)
			}
		}
	}
}

// Req: E-05, S-13
func TestTakenOutputsIncludeCommands(t *testing.T) {
	x := indexWith(module("plc", modbusAt("tcp://192.0.2.1")),
		writer("older", 1, "plc", "holding:1"), writer("newer", 2, "plc", "holding:1"))
	taken := func(unit string, otherStarted bool) []runtimeapi.TagKey {
		return x.TakenOutputs(types.NamespacedName{Namespace: ns, Name: unit}, func(string) bool { return otherStarted })
	}
	assert.Equal(t, []runtimeapi.TagKey{{ControlModule: "newer", Name: "out"}}, taken("newer", false))
	assert.Empty(t, taken("older", false))
	assert.Len(t, taken("older", true), 1)
}
