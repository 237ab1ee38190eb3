package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	pumpModule = `
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: pump}
spec:
  protocol: modbus
  modbus: {endpoint: "tcp://127.0.95.1:5020", unitID: 1}
  channels:
  - {name: temperature, address: "holding:0", dataType: uint16}
`
	valveModules = `
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Controller
metadata: {name: cabinet}
spec: {nodeName: node-2}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: valve}
spec:
  protocol: modbus
  controllerRef: {name: cabinet}
  modbus: {endpoint: "tcp://127.0.95.2:5020", unitID: 1}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: meter}
spec:
  protocol: modbus
  modbus: {endpoint: "tcp://127.0.95.3:5020", unitID: 1}
`
	mixingUnit = `
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: mixing}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: mixer}
spec:
  unitRef: {name: mixing}
  tags:
  - {name: temperature, ioModuleRef: {name: pump}, channel: temperature}
  - {name: speed, ioModuleRef: {name: pump}, address: "holding:1", dataType: uint16, access: ReadWrite, safeValue: "5"}
  - {name: valve, ioModuleRef: {name: valve}, address: "holding:1", dataType: uint16, access: ReadWrite, safeValue: "7"}
`
)

// TestFromDeviceToHeldUnit is the journey of the physical group, with kubectl and the plugin. It reads the outputs at the devices.
// The server has only the shipped permissions. The test kills it, so it runs before any test that keeps a watch open.
//
// Req, P-03, P-04, P-06, P-08, P-11, P-13, P-14, P-15, P-16, P-16b, P-16c, P-18
func TestFromDeviceToHeldUnit(t *testing.T) {
	const output = 1
	var spec plant.Spec
	for i, name := range []string{"pump", "valve", "meter"} {
		spec.Modbus = append(spec.Modbus, plant.ModbusSpec{
			Name: name, Address: fmt.Sprintf("127.0.95.%d:5020", i+1),
			Units: []plant.ModbusUnit{{ID: 1, Registers: []plant.ModbusRegisters{{Table: "holding", Values: []uint16{215, 0}}}}},
		})
	}
	devices := startPlant(t, spec)
	pump := devices.Modbus("pump").Unit(1).SetHolding(output, 5)
	valve := devices.Modbus("valve").Unit(1).SetHolding(output, 7)
	u := newUser(t)
	client := env.Admin(t).PhysicalV1alpha1()
	units := client.Units(u.namespace)
	modules := client.IOModules(u.namespace)
	pods := env.Host().CoreV1().Pods(u.namespace)
	waitForModule := func(name string, state v1alpha1.ModuleState) *v1alpha1.IOModule {
		t.Helper()
		return kubekit.WatchUntil(t, stepLimit, name, modules.Watch, func(module *v1alpha1.IOModule) string {
			return testkit.Unless(module.Status.State == state, "is not %s", state)
		})
	}
	waitForUnit := func(state v1alpha1.UnitState, conditions ...string) *v1alpha1.Unit {
		t.Helper()
		return kubekit.WatchUntil(t, stepLimit, "mixing", units.Watch, func(unit *v1alpha1.Unit) string {
			return testkit.Unless(unit.Status.State == state && areTrue(unit.Status.Conditions, conditions...),
				"is not %s with %q", state, conditions)
		})
	}

	t.Log("Devices without a Controller share one probe. A Controller has its own probe on its node.")
	u.apply(pumpModule)
	assert.Equal(t, "network-io-probe", waitForModule("pump", v1alpha1.ModuleOnline).Status.ProbePodName)
	u.apply(valveModules)
	assert.Equal(t, "network-io-probe", waitForModule("meter", v1alpha1.ModuleOnline).Status.ProbePodName)
	bound, err := pods.Get(t.Context(), waitForModule("valve", v1alpha1.ModuleOnline).Status.ProbePodName, metav1.GetOptions{})
	require.NoError(t, err)
	assert.Equal(t, "node-2", bound.Spec.NodeName)
	controllers, err := client.Controllers(u.namespace).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	require.Len(t, controllers.Items, 1, "want only the declared Controller")

	t.Log("A Unit runs, and an operator reads and writes its tags.")
	u.apply(mixingUnit)
	waitForUnit(v1alpha1.UnitIdle, v1alpha1.ConditionRuntimeReady, v1alpha1.ConditionEquipmentHealthy)
	u.plugin("start", "mixing")
	u.pluginShows(`temperature +215 .*Good`, "tags", "mixing")
	u.pluginSoon("write", "mixing", "mixer/speed=1200", "mixer/valve=50", "--reason", "trial run")
	assert.EqualValues(t, 1200, pump.Holding(output))
	assert.EqualValues(t, 50, valve.Holding(output))

	t.Log("A killed server loses no acknowledged write, and the Unit keeps running.")
	u.kubectl("label", "unit", "mixing", "area=north")
	env.Installation.Kill()
	require.NoError(t, env.Installation.StartServer(t.Context()))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	u.pluginSoon("write", "mixing", "mixer/valve=60", "--reason", "more flow")
	assert.Equal(t, "north", waitForUnit(v1alpha1.UnitRunning, v1alpha1.ConditionEquipmentHealthy).Labels["area"])
	assert.EqualValues(t, 1200, pump.Holding(output))

	// The server stays up from here on, so other tests can run during the waits.
	t.Parallel()

	t.Log("A silent device holds the Unit, and the other device gets its safe value.")
	history := harness.RecordObject[*v1alpha1.Unit](t, "mixing", units.Watch)
	require.NoError(t, devices.Fault("pump", "silent"))
	waitForModule("pump", v1alpha1.ModuleFault)
	hold := waitForUnit(v1alpha1.UnitHeld).Status.Hold
	assert.Equal(t, []string{"pump"}, hold.Modules())
	assert.EqualValues(t, 7, valve.Holding(output))
	env.WaitForEvents(t, stepLimit, u.namespace, "Unit", "mixing", corev1.EventTypeWarning, v1alpha1.ReasonHeld)
	u.pluginShows(`temperature .*Bad`, "tags", "mixing")
	assert.Contains(t, u.pluginFails("write", "mixing", "mixer/valve=50", "--reason", "too early"), "Running")
	assert.Contains(t, u.pluginFails("restart", "mixing"), "Fault")

	t.Log("The device returns and gets its safe value. Only an operator restarts the Unit.")
	require.NoError(t, devices.Heal("pump"))
	waitForUnit(v1alpha1.UnitHeld, v1alpha1.ConditionEquipmentHealthy, v1alpha1.ConditionSafeState)
	assert.EqualValues(t, 5, pump.Holding(output))
	history.First(t, stepLimit, "Held", func(unit *v1alpha1.Unit) bool { return unit.Status.State == v1alpha1.UnitHeld })
	assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning, v1alpha1.UnitHolding, v1alpha1.UnitHeld},
		kubekit.Changes(history.All(), func(unit *v1alpha1.Unit) v1alpha1.UnitState { return unit.Status.State }))
	u.plugin("restart", "mixing")
	u.pluginSoon("write", "mixing", "mixer/valve=50", "--reason", "second run")
	assert.EqualValues(t, 50, valve.Holding(output))
	u.plugin("stop", "mixing")
	assert.EqualValues(t, 7, valve.Holding(output))

	t.Log("The shared probe and its configuration go with the last device.")
	u.kubectl("delete", "units,controlmodules,iomodules", "--all")
	harness.Within(stepLimit).For(t, "the deletion of the probe", func() bool {
		_, pod := pods.Get(t.Context(), "network-io-probe", metav1.GetOptions{})
		_, config := env.Host().CoreV1().ConfigMaps(u.namespace).Get(t.Context(), "network-io-probe", metav1.GetOptions{})
		return apierrors.IsNotFound(pod) && apierrors.IsNotFound(config)
	})
}

// Req: E-08, E-10, E-11
func TestRunWithParameterAndThenByHand(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	u := user{t, e.namespace}
	const steps = "[{write: {tag: drive/speed, valueParameter: speed}}]"
	u.kubectl("patch", "unit", "mixer", "--type=merge", "-p",
		"spec: {parameters: [{name: speed, default: 10, range: {low: 0, high: 50}}], sequences: {start: "+steps+", restart: "+steps+"}}")
	userWith := func(verbs string) string {
		name := strings.ReplaceAll(verbs, ",", "-") + "." + e.namespace
		grant(t, e.namespace, name, rule(verbs, "units/command"))
		return name
	}
	stopper := userWith("create")
	starter := userWith("create,start")
	technician := userWith("create,start,manual")
	e.waitForTags(t)

	t.Log("A step writes the parameter of the run. Users cannot write its tag.")
	tooFast := []v1alpha1.ParameterValue{{Name: "speed", Value: 51}}
	_, err := e.command(t, starter, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Parameters: tooFast})
	assert.ErrorContains(t, err, "spec.parameters[speed]")
	u.pluginSoon("start", "mixer", "--set", "speed=40")
	u.pluginShows(`speed +40 `, "tags", "mixer")
	assert.Contains(t, u.pluginFails("write", "mixer", "drive/speed=7"), "--manual")
	u.plugin("hold", "mixer")

	t.Log("CLEAR needs the verb start, and a failed stop.")
	_, err = e.command(t, stopper, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandClear})
	assert.ErrorContains(t, err, `needs the verb "start"`)
	_, err = e.command(t, starter, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandClear})
	assert.True(t, apierrors.IsConflict(err), "CLEAR without a failed stop: %v", err)

	t.Log("A manual run needs its own verb. It executes no step, and users write the tag.")
	manual := v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandRestart, Manual: true}
	_, err = e.command(t, starter, manual)
	assert.ErrorContains(t, err, `needs the verb "manual"`)
	_, err = e.command(t, technician, manual)
	require.NoError(t, err)
	assert.True(t, areTrue(e.unit(t).Status.Conditions, v1alpha1.ConditionManualRun))
	u.pluginShows(`speed +0 `, "tags", "mixer")
	u.pluginSoon("write", "mixer", "drive/speed=7")
	u.pluginShows(`speed +7 `, "tags", "mixer")

	t.Log("The automatic run continues with its parameter.")
	u.plugin("hold", "mixer")
	u.plugin("restart", "mixer")
	u.pluginShows(`speed +40 `, "tags", "mixer")
}
