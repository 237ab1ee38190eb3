package lint

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// timedPlant returns a plant in which the tags m/slow and all/slow have a period. m/fast has the default one.
func timedPlant(t *testing.T, faultTime, period, unit string) []metav1.Object {
	return parse(t, fmt.Sprintf(`kind: IOModule
metadata: {name: plc}
spec: {%s, faultTime: %s, channels: [{name: slow, address: "holding:0", dataType: uint16, range: {low: 0, high: 100}}]}
---
kind: ControlModule
metadata: {name: m}
spec:
  unitRef: {name: u}
  tags:
  - {name: slow, ioModuleRef: {name: plc}, channel: slow, period: %[3]s}
  - {name: fast, ioModuleRef: {name: plc}, address: "holding:1", dataType: uint16}
  - {name: valve, ioModuleRef: {name: plc}, address: "coil:0", access: ReadWrite, safeValue: "false", period: %[3]s}
---
kind: ControlModule
metadata: {name: all}
spec: {unitRef: {name: u}, tagsFrom: [{ioModuleRef: {name: plc}, channels: [slow], period: %[3]s}]}
---
kind: Unit
metadata: {name: u}
spec: {%s}
`, modbusDevice, faultTime, period, unit))
}

// Req: E-01, E-03
func TestConditionIsNeverBlindForLong(t *testing.T) {
	for unit, wrongField := range map[string]string{
		interlocks("tag: m/slow, above: 90"):                                    "spec.interlocks[0].tag",
		interlocks("tag: m/slow, above: 90", "tag: m/slow, below: 5"):           "spec.interlocks[0].tag",
		interlocks("tag: all/slow, above: 90"):                                  "spec.interlocks[0].tag",
		interlocks("tag: m/fast, aboveTag: m/slow"):                             "spec.interlocks[0].aboveTag",
		interlocks("tag: m/fast, above: 9, and: [{tag: m/slow, below: 5}]"):     "spec.interlocks[0].and[0].tag",
		"completeWhen: {tag: m/slow, above: 90}":                                "spec.completeWhen.tag",
		"completeWhen: {tag: all/slow, above: 90, counter: Total}":              "spec.completeWhen.tag",
		"completeWhen: {tag: m/fast, above: 9, and: [{tag: m/slow, below: 5}]}": "spec.completeWhen.and[0].tag",
		interlocks("tag: m/fast, above: 9, allows: [m/valve]"):                  "",
		"safeWhen: [{tag: m/slow, below: 5}]":                                   "",
		"keyValues: [m/slow]":                                                   "",
	} {
		for _, c := range []struct{ faultTime, period, advised string }{
			{"1s", "5s", ""}, {"1s", "5100ms", "5s"}, {"20s", "20s", ""}, {"20s", "21s", "20s"}, {"3s", "10m", "5s"},
		} {
			errs := errorsIn(All(t.Context(), timedPlant(t, c.faultTime, c.period, unit)))
			if c.advised == "" || wrongField == "" {
				assert.Empty(t, errs, unit)
				continue
			}
			require.Len(t, errs, 1, unit)
			assert.Contains(t, errs[0], wrongField)
			assert.True(t, strings.HasSuffix(errs[0], "at most "+c.advised), errs[0])
			assert.Empty(t, errorsIn(All(t.Context(), timedPlant(t, c.faultTime, c.advised, unit))), "the advice works")
		}
	}
}

// Req: E-03
func TestTimedRunDeclaresWhatHoldDoes(t *testing.T) {
	for members, advice := range map[string]string{
		"for: 10s":                                    "",
		"for: 11s":                                    "set Continue for a dose",
		"for: 11s, afterHold: Continue":               "",
		"for: 11s, afterHold: Repeat":                 "",
		"for: 11s, counter: Total":                    "set Repeat",
		"for: 11s, counter: Total, afterHold: Repeat": "",
	} {
		errs := errorsIn(All(t.Context(), timedPlant(t, "3s", "1s", "completeWhen: {tag: m/fast, above: 9, "+members+"}")))
		if advice == "" {
			assert.Empty(t, errs, members)
		} else if assert.Len(t, errs, 1, members) {
			assert.Contains(t, errs[0], advice)
		}
	}
}

// Req: E-12
func TestOnlyWrappingTotalMayExceedItsType(t *testing.T) {
	const register = `address: "holding:0", dataType: uint16, scaling: {factor: 0.01}`
	for _, c := range []struct {
		tag, counter string
		accepted     bool
	}{
		{register, "Total", true},
		{register + ", range: {low: 0, high: 655.35}", "Total", true},
		{`address: "holding:0", dataType: int16, scaling: {factor: 0.01}`, "Total", true},
		{register + ", range: {low: 0, high: 99.99}", "Total", false},
		{register, "Batch", false},
		{`address: "holding:0.4-6"`, "Total", false},
	} {
		for _, limit := range []string{"above: 1000", "aboveParameter: size"} {
			findings := All(t.Context(), inputPlant(t, "", fmt.Sprintf(`
  - {name: total, ioModuleRef: {name: plc}, %s}
---
kind: Unit
metadata: {name: u}
spec:
  parameters: [{name: size, default: 50, range: {low: 1, high: 2000}}]
  completeWhen: {tag: m/total, %s, counter: %s}
`, c.tag, limit, c.counter)))
			all := strings.Join(texts(findings), "\n")
			assert.Equal(t, c.accepted, !strings.Contains(all, "spec.completeWhen"), "%v: %s", c, all)
		}
	}
}
