package lint

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// inputPlant returns a profile with some channels, its IOModule plc, and the ControlModule m. rest has the tags of m, and further objects.
func inputPlant(t *testing.T, channels, rest string) []metav1.Object {
	return parse(t, fmt.Sprintf(`kind: DeviceProfile
metadata: {name: input}
spec: {protocol: modbus, channels: [%s]}
---
kind: IOModule
metadata: {name: plc}
spec: {%s, profileRef: {name: input}}
---
kind: ControlModule
metadata: {name: m}
spec:
  unitRef: {name: u}
  tags:%s`, channels, modbusDevice, rest))
}

// sensorPlant returns a profile whose channel is valid from -4 on, its IOModule, a ControlModule with the tag m/a for it, and a Unit.
func sensorPlant(t *testing.T, tag, unit string) []metav1.Object {
	const channels = `{name: a, address: "holding:0", dataType: int16, validRange: {low: -4}},
  {name: b, address: "holding:1", dataType: int16}`
	return inputPlant(t, channels, fmt.Sprintf(`
  - {name: a, ioModuleRef: {name: plc}, channel: a, %s}
  - {name: b, ioModuleRef: {name: plc}, channel: b}
  - {name: fill, ioModuleRef: {name: plc}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false"}
---
kind: Unit
metadata: {name: u}
spec: {parameters: [{name: p, default: 5, range: {low: 1, high: 90}}], %s}
`, tag, unit))
}

// Req: F-16
func TestValidRangeMustNotHideOrDelayTrips(t *testing.T) {
	interlock := func(condition string) string { return "interlocks: [{name: i, " + condition + "}]" }
	const counter = "completeWhen: {tag: m/a, above: 80, counter: Total}"
	for _, c := range []struct {
		name, tag, unit string
		want            Severity
	}{
		{"open side", "alarm: {high: 70}", interlock("tag: m/a, above: 80"), ""},
		{"safeWhen", "", "safeWhen: [{tag: m/a, below: 1}]", ""},
		{"listed value", "", interlock(`tag: m/a, in: ["-4"]`), ""},
		{"not inherited", "validRange: {}", counter, ""},
		{"writable tag", "access: ReadWrite, role: Setpoint", interlock("tag: m/a, below: -9"), ""},
		{"bound of a limit tag", "range: {low: 0, high: 9}", interlock("tag: m/b, aboveTag: m/a"), ""},
		{"bound of completeWhen", "", "completeWhen: {tag: m/a, below: 20}", ""},
		{"bounds of an alarm", "validRange: {low: -4, high: 100}, alarm: {low: 0, high: 70}", "", ""},
		{"only the bound excludes 0", "range: {low: 4, high: 20}, validRange: {low: 3.6}", interlock("tag: m/a, below: 5"), ""},
		{"own and inherited bound", "range: {low: 0, high: 9}, validRange: {low: -1}", interlock("tag: m/a, below: 5"), Warning},
		{"inherited bound", "", interlock("tag: m/a, below: 5"), Warning},
		{"reversed bound", "scaling: {factor: -1}", interlock("tag: m/a, above: 2"), Warning},
		{"bound in and", "", interlock("tag: m/b, above: 1, and: [{tag: m/a, belowParameter: p}]"), Warning},
		{"both bounds", "validRange: {low: -4, high: 100}", interlock("tag: m/a, above: 80, for: 2s"), Warning},
		{"armed later", "", interlock("tag: m/a, below: 5, armed: Running"), Warning},
		{"cleared manually", "", interlock("tag: m/a, below: 5, allows: [m/fill]"), Warning},
		{"unsafe high side", "validRange: {high: 1500}", "safeWhen: [{tag: m/a, below: 1}]", Warning},
		{"unsafe low side", "", "safeWhen: [{tag: m/a, above: 1}]", Warning},
		{"unreachable low", "dataType: uint16, scaling: {factor: 0.1}, validRange: {low: -2.4}", "", Warning},
		{"unreachable high", "validRange: {high: 32767}", "", Warning},
		{"just reachable", "validRange: {low: -32767, high: 32766}", "", ""},
		{"limit outside", "", interlock("tag: m/a, above: -5"), Error},
		{"limit at the bound", "", "safeWhen: [{tag: m/a, below: -4}]", Error},
		{"parameter outside", "validRange: {high: 50}", interlock("tag: m/a, belowParameter: p"), Error},
		{"listed value outside", "", interlock(`tag: m/a, in: ["-5"]`), Error},
		{"alarm outside", "alarm: {low: 0, lowLow: -5}", "", Error},
		{"counter", "", counter, Error},
		{"other scaleFrom", "scaleFrom: b", "", Error},
		{"on a writable tag", "validRange: {low: 0}, access: ReadWrite, role: Setpoint", "", Error},
		{"on a string", "validRange: {low: 0}, dataType: string, count: 1", "", Error},
		{"low above high", "validRange: {low: 2, high: 1}", "", Error},
	} {
		t.Run(c.name, func(t *testing.T) {
			objects := sensorPlant(t, c.tag, c.unit)
			all := All(t.Context(), objects)
			if c.want == "" {
				require.Empty(t, texts(all))
				return
			}
			require.Len(t, texts(all), 1)
			assert.Equal(t, c.want, all[0].Severity)
			golden.Record(t, all[0].String())
			for i, last := range objects {
				findings := newServer().apply(t, append(slices.Delete(slices.Clone(objects), i, i+1), last)...)
				assert.Contains(t, texts(findings), all[0].String(), "%s last", last.GetName())
			}
		})
	}
}

// Req: F-16
func TestHoldPlanIncludesValidRange(t *testing.T) {
	digest := func(tag string) string {
		objects := sensorPlant(t, tag, "safeWhen: [{tag: m/a, below: 1}]")
		module := plantconfig.WithProfile(objects[1].(*v1alpha1.IOModule), objects[0].(*v1alpha1.DeviceProfile))
		config := plantconfig.Of(plantconfig.Objects{
			Unit: objects[3].(*v1alpha1.Unit), ControlModules: []*v1alpha1.ControlModule{objects[2].(*v1alpha1.ControlModule)},
		})
		return config.HoldPlan(func(string) *v1alpha1.IOModuleSpec { return &module.Spec }).Digest
	}
	assert.Equal(t, digest(""), digest("validRange: {low: -4}"))
	assert.NotEqual(t, digest(""), digest("validRange: {low: -5}"))
	assert.NotEqual(t, digest(""), digest("validRange: {}"))
}
