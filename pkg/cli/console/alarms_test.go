package console

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
)

// Req: U-02
func TestAlarmsHaveOneEntryForEachCause(t *testing.T) {
	thousand := func(edit func(int) []metav1.Object) []metav1.Object {
		var all []metav1.Object
		for i := range 1000 {
			all = append(all, edit(i)...)
		}
		return all
	}
	ready := plugintest.UnitCondition(physical.ConditionRuntimeReady, metav1.ConditionFalse, "RuntimeUnreachable",
		"no runtime of the Unit answers")
	for name, test := range map[string]struct {
		objects []metav1.Object
		want    []string
	}{
		"all is well": {
			[]metav1.Object{mixer("mixing"), wire("mixing", "pump"), device("pump", "192.0.2.1:502", physical.ModuleOnline, "Connected")},
			nil,
		},
		"a device of no Unit": {[]metav1.Object{device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout")},
			[]string{"3 pump does not answer (Timeout). Affects 0"}},
		"a device that starts": {
			[]metav1.Object{
				mixer("mixing"), wire("mixing", "pump"), device("pump", "192.0.2.1:502", physical.ModuleUnknown, "ProbePending"),
			},
			nil,
		},
		"a device out of service": {
			[]metav1.Object{
				mixer("mixing"), wire("mixing", "pump"), device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout", outOfService),
			},
			nil,
		},
		"a Unit that will be held": {
			[]metav1.Object{
				mixer("mixing"), wire("mixing", "pump"), device("pump", "192.0.2.1:502", physical.ModuleUnknown, "ProbeUnavailable"),
			},
			[]string{"2 pump is not measured: its probe does not answer. Affects 1"},
		},
		"a thousand Units need one device": {
			append(thousand(func(i int) []metav1.Object {
				name := fmt.Sprintf("line-%d", i)
				return []metav1.Object{mixer(name, plugintest.HeldByFault("plc")), wire(name, "plc")}
			}), device("plc", "192.0.2.1:502", physical.ModuleFault, "Refused")),
			[]string{"1 plc refuses the connection (Refused). Affects 1000"},
		},
		"a switch fails": {
			thousand(func(i int) []metav1.Object {
				name := fmt.Sprintf("line-%03d", i)
				return []metav1.Object{
					mixer(name, plugintest.HeldByFault(name)), wire(name, name),
					device(name, fmt.Sprintf("10.0.%d.%d:502", i/250, i%250), physical.ModuleFault, "Timeout"),
				}
			}),
			[]string{"1 line-000 does not answer (Timeout). 999 more devices have the same problem. Affects 1000"},
		},
		"devices fail one after another": {
			[]metav1.Object{
				device("a", "192.0.2.1:502", physical.ModuleFault, "Timeout"),
				device("b", "192.0.2.2:502", physical.ModuleFault, "Timeout"),
			},
			[]string{"3 a does not answer (Timeout). Affects 0", "3 b does not answer (Timeout). Affects 0"},
		},
		"a gateway fails": {
			[]metav1.Object{
				device("a", "192.0.2.1:502", physical.ModuleFault, "Timeout"),
				device("b", "192.0.2.1:502", physical.ModuleFault, "Timeout"),
			},
			[]string{"3 a does not answer (Timeout). b has the same problem. Affects 0"},
		},
		"a device is back": {
			[]metav1.Object{
				mixer("mixing", plugintest.HeldByFault("pump")), wire("mixing", "pump"), mixer("dosing", plugintest.HeldByFault("pump")),
				wire("dosing", "pump"),
				device("pump", "192.0.2.1:502", physical.ModuleOnline, "Connected"),
			},
			[]string{"2 pump works again. The Units that it held wait for RESTART. Affects 2"},
		},
		"an operator holds": {[]metav1.Object{mixer("mixing", heldByOperator)}, nil},
		"a node with two runtimes": {[]metav1.Object{mixer("mixing", ready), mixer("dosing", ready)},
			[]string{"2 dosing No runtime of the Unit answers. Affects 2"}},
		"hold values are missing": {
			[]metav1.Object{
				mixer("mixing", plugintest.HeldByFault("pump"),
					plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, "HoldValuesRefused",
						"refused: a/b")),
			},
			[]string{"1 mixing NOT SAFE: refused: a/b. Affects 1"},
		},
		"a device that does not exist": {
			[]metav1.Object{mixer("mixing"), wire("mixing", "pump")}, []string{"2 pump does not exist, but tags use it. Affects 1"},
		},
		"a value is outside its limits": {
			[]metav1.Object{mixer("mixing", tagAlarms("outlet above 90 °C Medium"))},
			[]string{"2 mixing/outlet is above 90 °C. Affects 1"},
		},
		"a held Unit has consequences, and one that cannot wait": {
			[]metav1.Object{
				mixer("mixing", plugintest.HeldByFault("pump"),
					tagAlarms("pressure above 80 bar High", "flow below 2 m³/h Medium", "level below 10 % Low")), wire("mixing", "pump"),
				device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout"),
			},
			[]string{"1 mixing/pressure is above 80 bar. Affects 1", "1 pump does not answer (Timeout). Affects 1 and 2 grouped"},
		},
		"an operator held a Unit with alarms": {
			[]metav1.Object{mixer("mixing", heldByOperator, tagAlarms("flow below 2 m³/h Medium", "level below 10 % Low"))},
			[]string{"2 mixing/flow is below 2 m³/h. Affects 1 and 1 grouped"},
		},
		"a device is lost, but holds no Unit": {
			[]metav1.Object{
				mixer("mixing", plugintest.InState(physical.UnitIdle),
					tagAlarms("pump above 80 bar Low", "flow below 2 m³/h Low", "valve above 3 bar Medium")),
				wire("mixing", "pump", "valve"),
				device("pump", "192.0.2.1:502", physical.ModuleFault, "Timeout"),
				device("valve", "192.0.2.2:502", physical.ModuleFault, "Refused"),
			},
			[]string{
				"2 mixing/valve is above 3 bar. Affects 1", "3 mixing/flow is below 2 m³/h. Affects 1",
				"3 pump does not answer (Timeout). Affects 1 and 1 grouped",
				"3 valve refuses the connection (Refused). Affects 1",
			},
		},
		"a Unit has more alarms than its status lists": {
			[]metav1.Object{
				mixer("mixing", tagAlarms("a above 1 High", "b above 1 High", "c above 1 High", "d above 1 High", "e above 1 Low"),
					func(u *physical.Unit) { u.Status.AlarmCount = 40 }),
			},
			[]string{
				"1 mixing/a is above 1. Affects 1 and 36 grouped", "1 mixing/b is above 1. Affects 1", "1 mixing/c is above 1. Affects 1",
				"1 mixing/d is above 1. Affects 1",
			},
		},
		"the voltage drops in a thousand Units": {
			thousand(func(i int) []metav1.Object {
				return []metav1.Object{mixer(fmt.Sprintf("line-%d", i), tagAlarms("voltage below 360 V Medium"))}
			}),
			[]string{"2 voltage is below 360 V. Affects 1000"},
		},
		"machines wait": {[]metav1.Object{plugintest.PendingMachine()}, []string{"3 7MK1J33 waits for approval. Affects 0"}},
	} {
		t.Run(name, func(t *testing.T) {
			began := time.Now()
			have := names(alarmsOf(plantOf(test.objects...), now).list, func(a *Alarm) string {
				text := fmt.Sprintf("%d %s %s Affects %d", a.Priority, a.Subject, a.What, a.Affected)
				if a.Grouped > 0 {
					text += fmt.Sprintf(" and %d grouped", a.Grouped)
				}
				return text
			})
			assert.Equal(t, fmt.Sprint(test.want), fmt.Sprint(have))
			t.Log(time.Since(began))
		})
	}
}

// Req: U-02
func TestPageShowsMostUrgentAlarms(t *testing.T) {
	var all []metav1.Object
	for i := range 300 {
		priority := "Low"
		if i == 299 {
			priority = "High"
		}
		all = append(all, mixer(fmt.Sprintf("line-%03d", i), tagAlarms(fmt.Sprintf("level-%d above 9 m %s", i, priority))))
	}
	v := alarmView(alarmsOf(plantOf(all...), now))
	assert.Equal(t, 100, v.head)
	require.Len(t, v.rows, 200)
	assert.Equal(t, "tag/line-299/line-299/level-299/above 9 m", v.rows[0].key)
}
