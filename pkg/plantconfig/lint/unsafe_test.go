package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// loop is a transmitter that maps 4000 to 20000 µA to 0 to 10 bar.
const loop = "scaling: {factor: 0.000625, offset: -2.5}, range: {low: 0, high: 10}"

// loopPlant returns a plant whose channel p is read by the tags m/a and m/copy, and by all/p of a tagsFrom. m/b is another input.
func loopPlant(t *testing.T, channel, tag, unit string) []metav1.Object {
	return inputPlant(t, `{name: p, address: "holding:0", dataType: int16, `+channel+"}", fmt.Sprintf(`
  - {name: a, ioModuleRef: {name: plc}, channel: p, %s}
  - {name: b, ioModuleRef: {name: plc}, address: "holding:1", dataType: int16, engineeringUnit: bar, range: {low: 1, high: 9}}
  - {name: copy, ioModuleRef: {name: plc}, channel: p, scaling: {factor: 0.000625, offset: -2.5}, validRange: {low: -0.2}}
  - {name: text, ioModuleRef: {name: plc}, address: "holding:10", dataType: string, count: 10, access: ReadWrite, safeValue: "Aus"}
---
kind: ControlModule
metadata: {name: all}
spec: {unitRef: {name: u}, tagsFrom: [{ioModuleRef: {name: plc}, channels: [p]}]}
---
kind: Unit
metadata: {name: u}
spec: {parameters: [{name: limit, default: 5, range: {low: 1, high: 9}, engineeringUnit: bar}], %s}
`, tag, unit))
}

func errorsIn(findings []Finding) []string {
	return texts(slices.DeleteFunc(findings, func(f Finding) bool { return f.Severity != Error }))
}

func interlocks(conditions ...string) string {
	for i := range conditions {
		conditions[i] = fmt.Sprintf("{name: i%d, %s}", i, conditions[i])
	}
	return "interlocks: [" + strings.Join(conditions, ", ") + "]"
}

// Req: F-16
func TestComparedTagWithOffsetDeclaresItsReadings(t *testing.T) {
	const (
		offset = "scaling: {factor: 0.000625, offset: -2.5}"
		high   = "tag: m/a, above: 9"
		alarm  = "alarm: {high: 8, instruction: Look.}"
	)
	for _, c := range []struct {
		name, channel, tag, unit string
		refused                  bool
	}{
		{"interlock", "", offset, interlocks(high), true},
		{"inherited scaling", offset, "", interlocks(high), true},
		{"tagsFrom", offset, "", interlocks("tag: all/p, above: 9"), true},
		{"in and", offset, "", interlocks("tag: m/b, below: 5, and: [{" + high + "}]"), true},
		{"listed value", offset, "", interlocks(`tag: m/a, in: ["10"]`), true},
		{"completeWhen", offset, "", "completeWhen: {" + high + "}", true},
		{"counter", offset, "", "completeWhen: {" + high + ", counter: Total}", true},
		{"safeWhen", offset, "", "safeWhen: [{tag: m/a, below: 1}]", true},
		{"until", offset, "", "sequences: {reset: [{until: {tag: m/a, below: 1, timeout: 5s}}]}", true},
		{"alarm", offset, alarm, "", true},
		{"reversed", "scaling: {factor: -0.000625, offset: 12.5}", "", interlocks(high), true},
		{"open range", offset + ", range: {low: 0}", "", interlocks(high), true},
		{"other bound", offset + ", validRange: {high: 10.6}", "", interlocks("tag: m/a, below: 1"), true},
		{"bound too far out", offset + ", validRange: {low: -3}", "", interlocks(high), true},
		{"other marker", offset + `, noValue: ["32767"]`, "", interlocks(high), true},

		{"range", "", loop + ", " + alarm, interlocks(high), false},
		{"range of the channel", loop, alarm, interlocks(high), false},
		{"raw 0 in the range", "scaling: {factor: 0.01, offset: -40}, range: {low: -40, high: 80}", "", interlocks(high), false},
		{"validRange", offset + ", validRange: {low: -0.24}", alarm, interlocks(high), false},
		{"marker", offset + `, noValue: ["0"]`, "", interlocks(high), false},
		{"the profile opts out", offset + ", validRange: {}", alarm, interlocks(high), false},
		{"not compared", offset, "", "keyValues: [m/a]", false},
		{"no offset", "scaling: {factor: 0.001}", alarm, interlocks(high), false},
		{"writable", offset, "access: ReadWrite, role: Setpoint", interlocks(high), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			objects := loopPlant(t, c.channel, c.tag, c.unit)
			errs := errorsIn(All(t.Context(), objects))
			for i, last := range objects {
				findings := newServer().apply(t, append(slices.Delete(slices.Clone(objects), i, i+1), last)...)
				// Without an error in the whole plant, no part of it has one.
				isAbout := func(text string) bool { return strings.Contains(text, "wire break") }
				assert.Equal(t, c.refused, slices.ContainsFunc(texts(findings), isAbout), "%s last", last.GetName())
			}
			if !c.refused {
				require.Empty(t, errs)
				return
			}
			require.Len(t, errs, 1)
			golden.Record(t, errs[0])
			for _, advised := range []string{"range: {low: 0, high: 10}", "validRange: {}"} {
				channel, tag := c.channel, strings.TrimPrefix(c.tag+", "+advised, ", ")
				if strings.Contains(errs[0], "give its channel") {
					channel, tag = c.channel+", "+advised, c.tag
				}
				assert.Empty(t, errorsIn(All(t.Context(), loopPlant(t, channel, tag, c.unit))), advised)
			}
		})
	}
}

// Req: A-14
func TestLimitAtEndOfRangeBlocksStart(t *testing.T) {
	for unit, blocked := range map[string]bool{
		"completeWhen: {tag: m/a, above: 9}":                               true,
		"completeWhen: {tag: m/a, aboveParameter: limit}":                  true,
		"completeWhen: {tag: m/b, above: 5, and: [{tag: m/a, below: 0}]}":  true,
		interlocks("tag: m/a, below: 0"):                                   true,
		"safeWhen: [{tag: m/a, below: 0}]":                                 true,
		"sequences: {reset: [{until: {tag: m/a, above: 9, timeout: 5s}}]}": true,
		"completeWhen: {tag: m/a, above: 8.9}":                             false,
		"completeWhen: {tag: m/a, below: 9}":                               false,
		"completeWhen: {tag: m/a, above: 9, counter: Batch}":               false,
		"completeWhen: {tag: m/a, aboveParameter: limit, counter: Total}":  false,
	} {
		findings := strings.Join(texts(All(t.Context(), loopPlant(t, "range: {low: 0, high: 9}", "", unit))), "\n")
		assert.Equal(t, blocked, strings.Contains(findings, "cannot start"), "%s: %s", unit, findings)
	}
}

// Req: A-14
func TestEngineeringUnitsMustBeAlike(t *testing.T) {
	uses := []string{
		"completeWhen: {tag: m/a, aboveParameter: limit}",
		interlocks("tag: m/a, belowParameter: limit"),
		interlocks("tag: m/a, aboveTag: m/b"),
		interlocks("tag: m/b, above: 2, and: [{tag: m/a, belowTag: m/b}]"),
		"sequences: {reset: [{write: {tag: m/a, valueParameter: limit}}]}",
		"sequences: {reset: [{until: {tag: m/a, aboveParameter: limit, timeout: 5s}}]}",
	}
	for _, c := range []struct {
		own, other string
		errors     int
	}{
		{"m3", "l", 1}, {"l", "liter", 1}, {"m³", "m²", 1}, {"mW", "MW", 1}, {"MPa", "mPa", 1}, {"m3", "M3", 0}, {"kW", "KW", 0},
		{"m³", "m3", 0}, {"℃", "°C", 0}, {"\u00b5S", "\u03bcS", 0}, {"L", "l", 0}, {"ℓ", "l", 0}, {"", "l", 0}, {"l", "", 0},
	} {
		for _, use := range uses {
			objects := loopPlant(t, fmt.Sprintf("engineeringUnit: %q", c.own), "access: ReadWrite, role: Setpoint", use)
			objects[2].(*v1alpha1.ControlModule).Spec.Tags[1].EngineeringUnit = c.other
			objects[4].(*v1alpha1.Unit).Spec.Parameters[0].EngineeringUnit = c.other
			assert.Len(t, errorsIn(All(t.Context(), objects)), c.errors, "%v, %s", c, use)
		}
	}
}

// Req: A-14
func TestGarbledValuesAreErrors(t *testing.T) {
	for unit, want := range map[string]int{
		interlocks(`tag: m/text, in: [Aus, "St\uFFFDrung"]`):                    1,
		`sequences: {complete: [{write: {tag: m/text, value: "\uFFFDffnen"}}]}`: 1,
		interlocks(`tag: m/text, in: [Störung], instruction: "Pr\uFFFDfen"`):    0,
		`description: "K\uFFFDhlung"`:                                           0,
	} {
		assert.Len(t, errorsIn(All(t.Context(), loopPlant(t, "", "", unit))), want, unit)
	}
	objects := loopPlant(t, "", "", "")
	objects[2].(*v1alpha1.ControlModule).Spec.Tags[3].SafeValue = new("Zur\uFFFDck")
	golden.Record(t, strings.Join(errorsIn(All(t.Context(), objects)), "\n"))
}

// Req: A-14
func TestOnlySilentContradictionsAreErrors(t *testing.T) {
	const never = "tag: m/a, above: 8, and: [{tag: m/a, below: 2}]"
	for unit, want := range map[string]Severity{
		interlocks(never):                                                          Error,
		"completeWhen: {" + never + "}":                                            Error,
		"safeWhen: [{" + never + "}]":                                              Warning,
		"sequences: {reset: [{until: {" + never + ", timeout: 5s}}]}":              Warning,
		interlocks("tag: m/a, aboveParameter: limit, and: [{tag: m/a, below: 2}]"): Warning,
	} {
		findings := All(t.Context(), loopPlant(t, "", "", unit))
		require.Len(t, findings, 1, unit)
		assert.Equal(t, want, findings[0].Severity, unit)
	}
}

// Req: A-14
func TestUnreachableLimitIsAnError(t *testing.T) {
	const never = "tag: m/a, above: 16000"
	inAnd := interlocks("tag: m/b, above: 2, and: [{" + never + "}]")
	for _, unit := range []string{interlocks(never), "completeWhen: {" + never + "}", inAnd} {
		for channel, want := range map[string]Severity{
			"scaling: {factor: 0.000625}":                           Error,
			"scaling: {factor: 0.000625}, range: {low: 0, high: 9}": Error,
			"range: {low: 0, high: 16000}":                          Warning,
		} {
			findings := All(t.Context(), loopPlant(t, channel, "", unit))
			require.Len(t, findings, 1, "%s, %s: %v", channel, unit, texts(findings))
			assert.Equal(t, want, findings[0].Severity, "%s, %s", channel, unit)
		}
	}
}
