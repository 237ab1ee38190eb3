package plantconfig

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func withRole(role v1alpha1.TagRole) func(*v1alpha1.Tag) {
	return func(tag *v1alpha1.Tag) { tag.Role = role }
}

// machine describes a Unit. Steps and conditions are texts such as "word=2 button=1". It has the Commands that commands names.
type machine struct{ commands, start, hold, stop, abort, reset, safeWhen string }

// refusedFields returns the field of each error, without the prefix "spec.".
func (m machine) refusedFields() []string {
	steps := func(text string) (steps []v1alpha1.Step) {
		for step := range strings.FieldsSeq(text) {
			tag, value, _ := strings.Cut(step, "=")
			steps = append(steps, v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: "tank/" + tag, Value: value}})
		}
		return steps
	}
	v := newVessel(v1alpha1.UnitSpec{Sequences: &v1alpha1.Sequences{
		Start: steps(m.start), Restart: steps(m.start), Hold: steps(m.hold), Stop: steps(m.stop), Abort: steps(m.abort),
		ResetSteps: steps(m.reset),
	}})
	for _, step := range steps(m.safeWhen) {
		v.unit.SafeWhen = append(v.unit.SafeWhen, v1alpha1.TagCondition{Tag: step.Write.Tag, In: strings.Split(step.Write.Value, ",")})
	}
	v.tank.Spec.Tags = nil
	add := func(name, module, address string, edit func(*v1alpha1.Tag)) {
		tag := writer("", 0, module, address, edit).Spec.Tags[0]
		tag.Name = name
		if tag.Role != v1alpha1.TagRoleCommand || strings.Contains(m.commands, name) {
			v.tank.Spec.Tags = append(v.tank.Spec.Tags, tag)
		}
	}
	reads := func(tag *v1alpha1.Tag) { tag.Access = v1alpha1.AccessRead }
	add("valve", "plc", "holding:1", withSafeValue)
	add("speed", "plc", "holding:2", withRole(v1alpha1.TagRoleSetpoint))
	add("alive", "plc", "holding:3", withRole(v1alpha1.TagRoleWatchdog))
	add("word", "plc", "holding:4", withRole(v1alpha1.TagRoleCommand))
	add("button", "plc", "holding:5", func(tag *v1alpha1.Tag) {
		tag.Role = v1alpha1.TagRoleCommand
		tag.Pulse = &scalar.Duration{Duration: 4 * time.Second}
	})
	add("echo", "same-plc", "holding:1", reads)
	add("state", "plc", "holding:6", reads)
	add("remote", "drive", "holding:1", reads)
	specs := map[string]*v1alpha1.IOModuleSpec{
		"plc": v.plc, "same-plc": new(modbusAt("tcp://192.0.2.1:502")), "drive": new(modbusAt("tcp://192.0.2.2")),
	}
	config := v.config()
	var fields []string
	for _, err := range config.CheckReferences(config.Logic.References(), func(name string) *v1alpha1.IOModuleSpec { return specs[name] }) {
		fields = append(fields, strings.TrimPrefix(err.Field, "spec."))
	}
	return fields
}

// Req: E-05, E-08, E-12
func TestErrorsOfStopsNameTheirFields(t *testing.T) {
	for name, tc := range map[string]struct {
		machine
		want string
	}{
		"only Outputs":          {machine{start: "valve=1 speed=5", hold: "valve=0.0"}, ""},
		"Output switched on":    {machine{abort: "valve=0 valve=1"}, "sequences.abort[1].write.value"},
		"reset drains":          {machine{reset: "valve=1 speed=5 valve=0.0"}, ""},
		"reset leaves it open":  {machine{reset: "valve=0 valve=1 speed=5"}, "sequences.reset[1].write.tag"},
		"Setpoint in a stop":    {machine{stop: "speed=0"}, "sequences.stop[0].write.tag"},
		"Command without logic": {machine{commands: "word"}, "sequences.stop safeWhen"},
		"only stop":             {machine{commands: "word", stop: "word=0", safeWhen: "state=0"}, ""},
		"only hold":             {machine{commands: "word", hold: "word=4", safeWhen: "state=0"}, "sequences.stop"},
		"hold has no Command":   {machine{commands: "word", hold: "valve=0", stop: "word=3", safeWhen: "state=0"}, "sequences.hold"},
		"button only released":  {machine{commands: "button", stop: "button=0", safeWhen: "state=0"}, "sequences.stop"},
		"pulses too long":       {machine{commands: "button", stop: "button=1 button=2 button=3", safeWhen: "state=0"}, "sequences.stop"},
		"unknown tags":          {machine{commands: "word", stop: "x=3", safeWhen: "y=0"}, "safeWhen[0].tag sequences.stop[0].write.tag"},
		"only read back":        {machine{safeWhen: "valve=0 echo=0"}, "safeWhen"},
		"another device":        {machine{safeWhen: "valve=0 remote=0"}, ""},
		"watchdog":              {machine{safeWhen: "alive=1 state=0"}, "safeWhen[0].tag"},
		"Setpoint":              {machine{safeWhen: "speed=1 state=0"}, "safeWhen[0].tag"},
		"both values of a bool": {machine{safeWhen: "in-door=true,0"}, "safeWhen[0].in"},
	} {
		assert.Equal(t, tc.want, strings.Join(tc.refusedFields(), " "), name)
	}
}

// The test compares the rules with what the runtime sends for HOLD, STOP and ABORT, and with what safeWhen can show.
//
// Req: E-08
func TestExactlyUnitsThatCanStopAreAccepted(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	some := func(choices ...string) string {
		var chosen []string
		for range random.IntN(3) {
			chosen = append(chosen, choices[random.IntN(len(choices))])
		}
		return strings.Join(chosen, " ")
	}
	hasAny := func(text string, parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
	}
	acceptedWithCommands := 0
	for range testkit.Cases(1000, 20_000) {
		m := machine{commands: some("word", "button"), safeWhen: some("state=0", "remote=0", "valve=0", "echo=0")}
		writes := []string{"valve=0", "valve=0", "valve=0", "valve=1", "speed=0"}
		for command := range strings.FieldsSeq(m.commands) {
			writes = append(writes, command+"=0", command+"=1", command+"=1", command+"=1")
		}
		m.start = some(writes...)
		m.hold = some(writes...)
		m.stop = some(writes...)
		m.abort = some(writes...)

		safe := hasAny(m.safeWhen, "state", "remote") || (m.safeWhen == "" && m.commands == "")
		for _, sent := range []string{m.hold, m.stop, m.abort} {
			if sent == "" {
				sent = m.stop
			}
			stopsEquipment := m.commands == "" || hasAny(sent, "word", "button=1")
			safe = safe && stopsEquipment && !hasAny(sent, "valve=1", "speed")
		}
		refused := m.refusedFields()
		require.Equal(t, safe, len(refused) == 0, "%+v: %v", m, refused)
		if safe && m.commands != "" {
			acceptedWithCommands++
		}
	}
	assert.Greater(t, acceptedWithCommands, 10)
}

// Req: E-08
func TestPulseMustBeAbleToEnd(t *testing.T) {
	plc := ChannelsOf(new(modbusAt("tcp://192.0.2.1")))
	for name, tc := range map[string]struct {
		tag     v1alpha1.Tag
		refused bool
	}{
		"bool":            {v1alpha1.Tag{Address: "coil:0"}, false},
		"word":            {v1alpha1.Tag{Address: "holding:0", DataType: "uint16", Range: &v1alpha1.ValueRange{High: new(9.)}}, false},
		"range without 0": {v1alpha1.Tag{Address: "holding:0", DataType: "uint16", Range: &v1alpha1.ValueRange{Low: new(1.)}}, true},
		"string":          {v1alpha1.Tag{Address: "holding:0", DataType: v1alpha1.DataTypeString, Count: new(int32(2))}, true},
	} {
		tc.tag.Access = v1alpha1.AccessWrite
		tc.tag.Pulse = &scalar.Duration{Duration: time.Second}
		assert.Equal(t, tc.refused, len(plc.CheckWritten(&tc.tag, nil)) > 0, name)
	}
}

// Req: E-05, S-13
func TestTakenOutputsIncludeCommands(t *testing.T) {
	command := withRole(v1alpha1.TagRoleCommand)
	x := indexWith(module("plc", modbusAt("tcp://192.0.2.1")),
		writer("older", 1, "plc", "holding:1", command), writer("newer", 2, "plc", "holding:1", command))
	taken := func(unit string, otherStarted bool) []runtimeapi.TagKey {
		return x.TakenOutputs(types.NamespacedName{Namespace: ns, Name: unit}, func(string) bool { return otherStarted })
	}
	assert.Equal(t, []runtimeapi.TagKey{{ControlModule: "newer", Name: "out"}}, taken("newer", false))
	assert.Empty(t, taken("older", false))
	assert.Len(t, taken("older", true), 1)
}
