package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/gen/xslices"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

const plantWithButtons = `kind: IOModule
metadata: {name: plc}
spec:
  protocol: modbus
  modbus: {endpoint: "tcp://192.0.2.1"}
  heartbeat: {address: "input:0", dataType: int16}
---
kind: ControlModule
metadata: {name: motor}
spec:
  unitRef: {name: line}
  tags:
  - {name: button, ioModuleRef: {name: plc}, address: "coil:0", access: ReadWrite, role: Command, pulse: 300ms}
  - {name: halt, ioModuleRef: {name: plc}, address: "coil:1", access: ReadWrite, role: Command, pulse: 300ms}
  - {name: ack, ioModuleRef: {name: plc}, address: "coil:2", access: ReadWrite, role: Command, pulse: 300ms}
  - {name: bit, ioModuleRef: {name: plc}, address: "coil:3", access: ReadWrite, role: Command}
  - {name: valve, ioModuleRef: {name: plc}, address: "coil:4", access: ReadWrite, safeValue: "false"}
  - {name: code, ioModuleRef: {name: plc}, address: "holding:0", dataType: uint16, access: ReadWrite, role: Command}
  - {name: mode, ioModuleRef: {name: plc}, address: "holding:1", dataType: uint16, access: ReadWrite, safeValue: "0"}
  - {name: speed, ioModuleRef: {name: plc}, address: "holding:2", dataType: uint16, access: ReadWrite, role: Setpoint}
  - {name: runs, ioModuleRef: {name: plc}, address: "discrete:0"}
---
kind: ControlModule
metadata: {name: fan}
spec:
  unitRef: {name: line}
  tags:
  - {name: start, ioModuleRef: {name: plc}, address: "coil:10", access: ReadWrite, role: Command, pulse: 300ms}
  - {name: stop, ioModuleRef: {name: plc}, address: "coil:11", access: ReadWrite, role: Command, pulse: 300ms}
---
kind: Unit
metadata: {name: line}
spec:
  safeWhen: [{tag: motor/runs, in: ["false"]}]
  sequences:
`

// withSequences returns plantWithButtons with sequences such as "start: code=1 wait button; stop: fan/stop". The default ControlModule is
// motor, and the default value is true.
func withSequences(sequences string) string {
	text := plantWithButtons
	for sequence := range strings.SplitSeq(sequences, "; ") {
		words := strings.Fields(sequence)
		text += "    " + words[0] + "\n"
		for _, step := range words[1:] {
			if step == "wait" {
				text += "    - wait: 1s\n"
				continue
			}
			tag, value, hasValue := strings.Cut(step, "=")
			if !hasValue {
				value = "true"
			}
			if !strings.Contains(tag, "/") {
				tag = "motor/" + tag
			}
			text += fmt.Sprintf("    - write: {tag: %s, value: %q}\n", tag, value)
		}
	}
	return text
}

// Req: A-14
func TestOnlyTogglesAreRefused(t *testing.T) {
	for sequences, want := range map[string][]string{
		"start: button; stop: button":                                     {"stop[0]"},
		"start: button; restart: button; stop: button=1":                  {"stop[0]"},
		"start: bit; restart: button; stop: button":                       {"stop[0]"},
		"start: button; hold: button; stop: halt":                         {"hold[0]"},
		"start: button; stop: halt; abort: halt button":                   {"abort[1]"},
		"start: button; hold: button; stop: button; abort: button":        {"hold[0]", "stop[0]", "abort[0]"},
		"start: bit bit=false; stop: bit bit=false":                       {"stop[0]"},
		"start: bit=false bit; stop: bit=false bit":                       {"stop[1]"},
		"start: code=1; stop: code=1":                                     {"stop[0]"},
		"start: code=1 button; stop: code=1 button":                       {"stop[0]", "stop[1]"},
		"start: speed=50 button; stop: button":                            {"stop[0]"},
		"start: mode=50 button; stop: button":                             {"stop[0]"},
		"start: speed=1 button; stop: speed=2 button":                     nil,
		"start: valve button; stop: valve=false button":                   {"stop[1]"},
		"start: button fan/start; stop: fan/stop button":                  {"stop[1]"},
		"start: fan/start button; stop: button fan/stop":                  {"stop[0]"},
		"start: button; stop: halt; reset: button":                        nil,
		"start: bit; stop: bit=false":                                     nil,
		"start: bit=false bit; stop: bit=false":                           nil,
		"start: code=6 code=7 code=15; stop: code=7 code=6":               nil,
		"start: button wait halt; stop: halt":                             nil,
		"start: code=1 wait code=2; stop: code=2":                         nil,
		"start: halt wait button; stop: halt":                             nil,
		"start: valve wait button wait; stop: button wait":                {"stop[0]"},
		"start: bit wait bit=false; stop: bit wait bit=false":             {"stop[0]"},
		"start: button wait button; stop: button":                         {"stop[0]"},
		"start: halt button; stop: halt":                                  nil,
		"start: ack button; stop: ack halt":                               nil,
		"start: button ack; stop: halt ack":                               nil,
		"start: code=1 button; stop: code=2 button":                       nil,
		"start: code=1 button code=0; stop: code=0 button":                nil,
		"start: code=1 bit bit=false; stop: code=2 bit bit=false":         nil,
		"start: code=2 button code=1 button; stop: code=2 button":         nil,
		"start: code=0 button; stop: code=2 button":                       nil,
		"start: code=1 fan/start; stop: code=2 fan/start":                 nil,
		"start: mode=1 button; stop: mode=0 button":                       nil,
		"start: bit button; stop: bit=false button; abort: code=9 button": nil,
	} {
		t.Run(sequences, func(t *testing.T) {
			objects := parse(t, withSequences(sequences))
			steps := func(findings []Finding) (all []string) {
				for _, f := range findings {
					if strings.Contains(f.Err.Detail, "toggle") && assert.Equal(t, Error, f.Severity) {
						all = append(all, strings.TrimSuffix(strings.TrimPrefix(f.Err.Field, "spec.sequences."), ".write.tag"))
					}
				}
				return all
			}
			assert.Equal(t, want, steps(All(t.Context(), objects)))
			for i, last := range objects {
				findings := newServer().apply(t, append(slices.Delete(slices.Clone(objects), i, i+1), last)...)
				assert.Subset(t, steps(findings), want, "%s last", last.GetName())
			}
		})
	}
}

// Req: A-14
func TestCloseButtonHasAWayOut(t *testing.T) {
	const gate = `kind: ControlModule
metadata: {name: gate}
spec:
  unitRef: {name: line}
  tags: [{name: close, ioModuleRef: {name: plc}, address: "coil:20", access: ReadWrite, role: Command, pulse: 300ms}]
---
`
	const move, remove = "move its tag to a new ControlModule", "remove it from start"
	for _, c := range []struct {
		start, stop, advice string
		// after are the findings when the user has followed the advice.
		after []Severity
	}{
		{"ack valve", "ack", move, []Severity{Warning}},
		{"valve ack", "valve=false ack", move, []Severity{Warning}},
		{"ack fan/start", "fan/stop ack", move, []Severity{Warning}},
		{"ack wait", "ack", remove, nil},
		{"speed=5 ack", "ack", remove, nil},
		{"valve=false ack speed=5", "ack", remove, nil},
	} {
		lint := func(start, stop string) []Finding {
			return All(t.Context(), parse(t, gate+withSequences("start: "+start+"; restart: wait; stop: "+stop)))
		}
		findings := slices.DeleteFunc(lint(c.start, c.stop), func(f Finding) bool { return f.Severity != Error })
		require.Len(t, findings, 1, c)
		require.Contains(t, findings[0].String(), c.advice, c)

		moved := strings.NewReplacer("ack", "gate/close")
		findings = lint(moved.Replace(c.start), moved.Replace(c.stop))
		if c.advice == remove {
			require.Contains(t, strings.Join(texts(findings), ""), remove, "a move must not admit the only button: %v", c)
			findings = lint(strings.NewReplacer("valve=false", "valve", "ack", "").Replace(c.start), c.stop)
		}
		assert.Equal(t, c.after, xslices.Map(findings, func(f Finding) Severity { return f.Severity }), c)
	}
}

// Req: A-14
func TestToggleErrorNamesTheSequenceToCorrect(t *testing.T) {
	for sequences, name := range map[string]string{
		"start: ack; restart: ack":       "start",
		"start: ack; restart: ack valve": "start",
		"start: ack valve; restart: ack": "restart",
		"start: valve; restart: ack":     "restart",
	} {
		errs := errorsIn(All(t.Context(), parse(t, withSequences(sequences+"; stop: ack"))))
		require.Len(t, errs, 1, sequences)
		assert.Regexp(t, ": "+name+" writes the same value.* remove it from "+name+"$", errs[0], sequences)
	}
}

// Req: A-14
func TestMissingCodeMakesNoToggle(t *testing.T) {
	findings := All(t.Context(), parse(t, withSequences("start: later/code=1 button; restart: wait; stop: later/code=2 button")))
	require.Len(t, findings, 1)
	assert.Equal(t, field.ErrorTypeNotFound, findings[0].Err.Type)
}

// Req: A-14
func TestToggleWithTwoTagsIsAnError(t *testing.T) {
	text := strings.Replace(withSequences("start: button; restart: button; stop: halt"), `"coil:1"`, `"coil:0"`, 1)
	findings := All(t.Context(), parse(t, text))
	if assert.Len(t, findings, 1) {
		assert.Equal(t, Error, findings[0].Severity)
		assert.Equal(t, "spec.tags[1]", findings[0].Err.Field)
	}
}
