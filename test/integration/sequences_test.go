package integration

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Req: E-01, E-02, A-04
func TestBadInterlocksAndStepsAreExplained(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	const high = "{name: high, tag: drive/level, above: 90}"
	many := "[" + strings.Repeat(`"1",`, 33) + "]"
	for spec, want := range map[string]string{
		"interlocks: [" + high + ", " + high + "]":                        "spec.interlocks[1]: Duplicate value",
		"interlocks: [{name: a, above: 90}]":                              "spec.interlocks[0].tag: Required value",
		"interlocks: [{name: a, tag: a/b, above: 90, armed: Never}]":      "spec.interlocks[0].armed: Unsupported value",
		"interlocks: [{name: a, tag: a/b, in: " + many + "}]":             "spec.interlocks[0].in: Too many",
		"interlocks: [{name: a, tag: a/b, in: [17]}]":                     "spec.interlocks[0].in[0]: must be a string, not 17",
		"interlocks: [{name: a, tag: drive/levl, above: 90}]":             "must be a tag of ControlModule drive",
		"sequences: {reset: [{until: {below: 1, timeout: 1s}}]}":          "spec.sequences.reset[0].until.tag: Required value",
		"sequences: {reset: [" + strings.Repeat("{wait: 1s},", 33) + "]}": "spec.sequences.reset: Too many",
		"sequences: {hold: [{write: {tag: drive/speed, value: 0}}]}":      "spec.sequences.hold[0].write.value: must be a string, not 0",
		`sequences: {hold: [{write: {tag: drive/level, value: "0"}}]}`:    "is read-only",
		"sequences: {start: [{wait: 1s}]}":                                "spec.sequences.restart: Required value",
		"safeWhen: [{tag: drive/levl, below: 1}]":                         "must be a tag of ControlModule drive",
		"sequences: {hold: [{wait: 5}]}":                                  "spec.sequences.hold[0].wait: must be a duration",
	} {
		out, err := env.Kubectl(t, "", "patch", "units.physical.fieldplane.dev", "mixer", "-n", e.namespace, "--type=merge",
			"-p", "spec: {"+spec+"}")
		if assert.Error(t, err, spec) {
			assert.Contains(t, out+err.Error(), want, spec)
		}
	}
}
