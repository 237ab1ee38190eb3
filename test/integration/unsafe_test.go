package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// loopPlant returns a Unit with an interlock on a 4 to 20 mA signal, its ControlModule, IOModule and profile. The arguments are further
// fields of the channels and the tag. A profile is immutable, so each version has another name.
func loopPlant(channel, tag string) string {
	return strings.ReplaceAll(fmt.Sprintf(`kind: Unit
metadata: {name: chilling}
spec: {interlocks: [{name: high, tag: coolant/pressure, above: 9}]}
---
kind: ControlModule
metadata: {name: coolant}
spec: {unitRef: {name: chilling}, tags: [{name: pressure, ioModuleRef: {name: chiller}, channel: pressure, %[1]s}]}
---
kind: IOModule
metadata: {name: chiller}
spec:
  protocol: modbus
  modbus: {endpoint: "tcp://127.0.0.1:1"}
  profileRef: {name: input-%[3]d}
  channels: [{name: spare, address: "input:1", dataType: int16, %[2]s}]
---
kind: DeviceProfile
metadata: {name: input-%[3]d}
spec:
  protocol: modbus
  channels:
  - {name: pressure, address: "input:0", dataType: int16, scaling: {factor: 0.000625, offset: -2.5}, %[2]s}
`, tag, channel, len(channel)), "kind: ", "apiVersion: physical.fieldplane.dev/v1alpha1\nkind: ")
}

// Req: F-16
func TestEmptyValidRangeSurvivesEachApply(t *testing.T) {
	t.Parallel()
	const none, bound, empty = "", "validRange: {low: -0.24}", "validRange: {}"
	for _, flag := range []string{"--server-side=false", "--server-side"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			u := newUser(t)
			units := env.Admin(t).PhysicalV1alpha1().Units(u.namespace)
			apply := func(channel, tag string, blocked bool) {
				env.MustKubectl(t, loopPlant(channel, tag), "apply", flag, "-n", u.namespace, "-f", "-")
				for object, path := range map[string]string{"iomodule/chiller": "channels", "controlmodule/coolant": "tags"} {
					declared := map[string]string{"channels": channel, "tags": tag}[path]
					stored := u.kubectl("get", object, "-o=jsonpath={.spec."+path+"[0].validRange}")
					require.Equal(t, map[string]string{bound: `{"low":-0.24}`, empty: "{}"}[declared], stored, object)
				}
				harness.GetUntil(t, stepLimit, "chilling", units.Get, func(unit *v1alpha1.Unit) string {
					unsafe := func(b v1alpha1.UnitBlocker) bool { return b.Reason == v1alpha1.ReasonLogicUnsafe }
					blockers := unit.Status.Blockers
					return testkit.Unless(slices.ContainsFunc(blockers, unsafe) == blocked, "blockers: %v", blockers)
				})
			}
			apply(none, none, true)
			apply(empty, none, false)
			apply(none, none, true)
			apply(bound, none, false)
			apply(empty, none, false)
			apply(empty, bound, false)
			apply(none, empty, false)
			apply(none, empty, false)
			output, err := env.Kubectl(t, loopPlant(none, none), "apply", flag, "-n", u.namespace, "-f", "-")
			require.Error(t, err)
			assert.Contains(t, output+err.Error(), "on a wire break")
		})
	}
}

// Req: A-14
func TestApplyRefusesFileInWindows1252(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	manifests := loopPlant("validRange: {}", "description: K\xfchlung")
	output, err := env.Kubectl(t, manifests, "apply", "-n", u.namespace, "-f", "-")
	require.Error(t, err)
	assert.Regexp(t, `spec.tags\[0\].description: .* save the file as UTF-8`, output+err.Error())
	u.apply(strings.ReplaceAll(manifests, "\xfc", "ü"))
}
