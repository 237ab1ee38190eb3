//go:build extended

package units

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// lastExample numbers the plants of the examples. They use the networks from 127.0.101.0/24 to 127.0.120.0/24.
var lastExample atomic.Int32

// example is a Unit of artifacts/examples with its own plant.
type example struct {
	site

	t     *testing.T
	unit  string
	plant *plant.Plant
}

// startExamplePlant starts the devices of the demo. It also returns their network, such as "127.0.101.".
func startExamplePlant(t *testing.T) (*plant.Plant, string) {
	t.Helper()
	network := 101 + int(lastExample.Add(1))%20
	spec := plant.ExampleAt(network - 1)
	spec.Talos = nil
	devices, err := plant.Start(spec, nil)
	require.NoError(t, err)
	t.Cleanup(devices.Close)
	return devices, fmt.Sprintf("127.0.%d.", network)
}

// startExample applies the file of a Unit and the IOModules that it names. moves are pairs of an address in the files and its replacement.
func startExample(t *testing.T, unit string, moves ...string) example {
	t.Helper()
	devices, network := startExamplePlant(t)
	e := example{site: newSite(t), t: t, unit: unit, plant: devices}

	manifest := readExample(t, "3?-"+unit+".yaml")
	name := regexp.MustCompile(`name: [\w-]+`)
	for module := range strings.SplitSeq(readExample(t, "10-iomodules.yaml"), "\n---\n") {
		if strings.Contains(manifest, "ioModuleRef: {"+name.FindString(module)+"}") {
			manifest = module + "\n---\n" + manifest
		}
	}
	moves = append(moves, "site-a", e.name, "127.0.51.", network)
	env.MustKubectl(t, strings.NewReplacer(moves...).Replace(manifest), "apply", "-f", "-")
	e.ready(t, unit)
	// The runtime must also have seen each heartbeat change.
	harness.Within(settleLimit).For(t, "the Unit can start", func() bool { return len(e.site.unit(t, unit).Status.Blockers) == 0 })
	return e
}

func readExample(t *testing.T, pattern string) string {
	t.Helper()
	files, err := filepath.Glob("../../../artifacts/examples/" + pattern)
	require.NoError(t, err)
	require.Len(t, files, 1, pattern)
	text, err := os.ReadFile(files[0])
	require.NoError(t, err)
	return string(text)
}

// send runs a command of the plugin, which waits for the result.
func (e example) send(verb string, args ...string) {
	e.t.Helper()
	output, err := e.try(verb, args...)
	require.NoError(e.t, err, "%s: %s", verb, output)
}

func (e example) try(verb string, args ...string) (string, error) {
	output, err := env.Plugin(e.t.Context(), e.name, append([]string{verb, e.unit}, args...)...).CombinedOutput()
	return string(output), err
}

func (e example) do(equipment, action string) {
	e.t.Helper()
	require.NoError(e.t, e.plant.Do(e.t.Context(), equipment, action))
}

func (e example) waitForInterlock(name string) {
	e.t.Helper()
	hold := e.waitForState(e.t, settleLimit, e.unit, v1alpha1.UnitHeld).Status.Hold
	require.NotEmpty(e.t, hold.Causes)
	require.Equal(e.t, name, hold.Causes[0].Object, "%+v", hold.Causes)
}

// commandMachine sends a command to the Unit. When the plugin ends, the machine must be in a state.
func (e example) commandMachine(verb string, want process.MachineState) {
	e.t.Helper()
	e.send(verb)
	require.Equal(e.t, want, e.plant.Equipment().Packer.State, "the machine after %s", verb)
}

func (e example) waitForMachine(want process.MachineState) {
	e.t.Helper()
	harness.Within(settleLimit+process.WatchdogTime).For(e.t, fmt.Sprint("the machine has the state ", want), func() bool {
		return e.plant.Equipment().Packer.State == want
	})
}

// Req: E-03, E-04, E-10
func TestUnitFollowsPackMLMachineToComplete(t *testing.T) {
	t.Parallel()
	e := startExample(t, "packing")
	e.commandMachine("start", process.Execute)
	e.do("packer", "hold")
	e.waitForInterlock("local-hold")

	size := e.plant.Equipment().Packer.Cartons + 6
	e.send("restart", "--set", fmt.Sprint("size=", size))
	e.waitForState(t, settleLimit, e.unit, v1alpha1.UnitComplete)
	e.waitForConditions(t, settleLimit, e.unit, "SafeState True Confirmed")
	machine := e.plant.Equipment().Packer
	assert.Equal(t, process.Stopped, machine.State, "a Unit without a complete sequence uses stop")
	assert.Equal(t, size, machine.Cartons)
	e.commandMachine("reset", process.Idle)
}

// Req: E-02, E-04, E-09
func TestEachCommandSendsItsOwnPackMLCode(t *testing.T) {
	t.Parallel()
	e := startExample(t, "packing")
	e.commandMachine("start", process.Execute)
	e.commandMachine("hold", process.Held)
	e.commandMachine("stop", process.Stopped)
	e.commandMachine("abort", process.Aborted)
	e.commandMachine("reset", process.Idle)

	e.do("packer", "halt")
	e.waitForConditions(t, settleLimit, e.unit, "EquipmentHealthy False DeviceHalted")
	e.runPlugin(t, 1, []string{"start", e.unit}, "packer", "heartbeat")
}

// Req: E-05, E-08, S-19
func TestHeldMachineIsKeptSafe(t *testing.T) {
	t.Parallel()
	e := startExample(t, "packing")
	e.commandMachine("start", process.Execute)
	e.commandMachine("hold", process.Held)

	// The machine ignores all commands. Only its watchdog can stop it.
	e.do("packer", "local")
	e.do("packer", "unhold")
	e.waitForConditions(t, settleLimit, e.unit, "SafeState False StopFailed")
	expectConflict(t, "CLEAR", e.command(t, e.unit, v1alpha1.CommandClear), "has not stopped")
	e.runPlugin(t, 2, []string{"hold", e.unit}, "plc/state")
	e.waitForAlarm(t, e.unit+".not-safe", v1alpha1.AlarmUnacknowledged)
	e.waitForMachine(process.Aborted)
	e.do("packer", "remote")
	harness.Within(settleLimit).For(t, "the server accepts CLEAR", func() bool {
		return e.site.unit(t, e.unit).Status.Stop.Clear == v1alpha1.ClearAllowed
	})
	e.send("clear", "--yes")
	e.send("stop")
	e.commandMachine("reset", process.Idle)
	e.commandMachine("start", process.Execute)

	e.do("packer", "fault")
	unit := e.waitForConditions(t, settleLimit, e.unit, "EquipmentHealthy False DeviceHalted")
	assert.True(t, hasCause(unit.Status.Hold, v1alpha1.HoldCauseDevice, "packer", "major fault"), "%+v", unit.Status.Hold)
	e.waitForState(t, 2*settleLimit, e.unit, v1alpha1.UnitHeld)
	e.runPlugin(t, 1, []string{"restart", e.unit}, "major fault")
}

// Req: E-01, E-02
func TestValveClosesOnlyAfterTheFlowEnds(t *testing.T) {
	t.Parallel()
	e := startExample(t, "mixing")
	e.send("start")
	e.send("hold")
	e.send("write", "dosing/pump-speed=100")
	e.send("restart")
	assert.NotZero(t, e.plant.Modbus("mixer").Unit(1).Holding(1), "RESTART heats without stirring")
	harness.Within(settleLimit).For(t, "the pump has its full flow", func() bool { return e.plant.Equipment().Tank.Flow > 300 })
	e.do("tank", "overfill")
	e.waitForInterlock("overfill")
	output, err := e.try("restart")
	assert.Error(t, err)
	assert.Contains(t, output, "overfill")

	harness.Within(settleLimit).For(t, "the valve is closed", func() bool { return e.plant.Equipment().Tank.Valve == 0 })
	tank := e.plant.Equipment().Tank
	assert.Zero(t, tank.Flow)
	assert.Zero(t, tank.Surges)
}

// Req: E-01, E-02
func TestDriveRunsTripsAndIsReset(t *testing.T) {
	t.Parallel()
	e := startExample(t, "cooling")
	e.runDrive(func() float64 { return e.plant.Equipment().Fan.Speed }, func() { e.do("fan", "overload") })
}

// runDrive takes the Unit cooling through a hold and a fault. speed and trip work directly at the drive.
func (e example) runDrive(speed func() float64, trip func()) {
	reaches := func(rpm float64) {
		e.t.Helper()
		harness.Within(settleLimit).For(e.t, fmt.Sprint("the speed is ", rpm), func() bool { return speed() == rpm })
	}
	e.send("write", "drive/setpoint=600")
	e.send("start")
	reaches(600)
	e.send("hold")
	require.Less(e.t, speed(), 1.0, "the Unit is Held while the motor turns")
	e.send("restart")
	reaches(600)

	trip()
	e.waitForInterlock("drive-fault")
	e.send("stop")
	e.send("reset")
	e.send("start")
	reaches(600)
	e.send("abort")
	require.Less(e.t, speed(), 1.0, "the Unit is Aborted while the motor turns")
}
